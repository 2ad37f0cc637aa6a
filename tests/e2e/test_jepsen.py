"""A short version of `make jepsen`."""

import os

import pytest

from harness.cluster import run

JEPSEN = os.path.join(os.path.dirname(__file__), "..", "..", "jepsen", "run")


def test_a_short_trial():
    output = run([JEPSEN, "--minutes", "0", "--seconds", "30", "--faults",
                  "kill-leader partition-halves power-some"], timeout_s=600).stdout.decode()
    if "skipped" in output:
        pytest.skip(output.partition("\n")[0])
    assert output.endswith("\n1 passed, 0 failed\n")
