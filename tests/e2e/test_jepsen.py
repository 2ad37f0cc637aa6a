"""Short versions of `make jepsen` and `make jepsen MODE=operator`."""

import os

import pytest

from harness.cluster import run

JEPSEN = os.path.join(os.path.dirname(__file__), "..", "..", "jepsen")


def check_passes(program, *flags):
    output = run([os.path.join(JEPSEN, program), *flags], timeout_s=600).stdout.decode()
    if "skipped" in output:
        pytest.skip(output.partition("\n")[0])
    assert output.endswith("\n1 passed, 0 failed\n")


def test_a_short_trial():
    check_passes("run", "--minutes", "0", "--seconds", "30", "--faults", "kill-leader partition-halves power-some")


def test_a_removal_that_commits_after_its_timeout():
    """This seed stalls two of five disks and removes a third member, so the change waits for the disks."""
    check_passes("run", "--minutes", "0", "--seconds", "0", "--seed", "16", "--workloads", "set",
                 "--faults", "disk-stalls+remove-and-add")


def test_the_operators_deployment_and_final_checks():
    """The random actions are left out, since the oracle's limits on them are in seconds."""
    check_passes("operate", "--seconds", "0", "--seed", "14")
