"""holdfastctl top: the statistics of all members, once and live, with and without a leader."""

import json
import os
import pty
import re

import pytest

from harness.cluster import HOLDFASTCTL, Cluster, holdfastctl, wait_until
from harness.faults import FAST


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3, FAST) as cluster:
        yield cluster.start()


def top(node):
    return holdfastctl(node.endpoint, "top", "--interval=100ms").stdout.decode()


def test_once(cluster):
    node = cluster.nodes[0]
    for _ in range(10):
        holdfastctl(node.endpoint, "put", "key", "value")
    verdict = "Healthy: tolerates 1 failure. 3 of 3 voters are healthy; quorum is 2.\n"

    def rows(text):
        found = re.findall(r"^(n\d) +- +(leader|follower) +healthy +[\d.]+ ", text, re.MULTILINE)
        return [name for name, _ in found], sorted(role for _, role in found)

    def is_shown():
        text = top(node)
        assert "\nNo archive is configured: point-in-time recovery is unavailable\n" in text
        return text.startswith(verdict) and rows(text) == (
            ["n1", "n2", "n3"], ["follower", "follower", "leader"])
    wait_until(is_shown, "the members are missing or unhealthy")


def test_shows_the_latest_restore_point(tmp_path):
    with Cluster(1, [*FAST, f"--backup-repository=file://{tmp_path}"]) as cluster:
        node = cluster.start().nodes[0]
        latest = r"^Latest restore point: \d{4}-\d\d-\d\d \d\d:\d\d:\d\d$"
        wait_until(lambda: re.search(latest, top(node), re.M))


def test_control_characters_in_names_are_escaped():
    with Cluster(1, [*FAST, "--zone=\u009b2J\u00fc"]) as cluster:
        node = cluster.start().nodes[0]
        wait_until(lambda: "2J" in top(node))
        assert " \\u009b2J\u00fc " in top(node)


def test_in_a_terminal(cluster):
    """Runs until q is pressed, and then restores the screen."""
    command = [HOLDFASTCTL, f"--endpoints={cluster.nodes[0].endpoint}", "top"]
    process, terminal = pty.fork()
    if process == 0:
        os.execv(command[0], command)
    seen = b""
    while b"SLOWEST" not in seen:
        seen += os.read(terminal, 4096)
    os.write(terminal, b"w")
    while b"PREFIX (1 MIN)" not in seen:
        seen += os.read(terminal, 4096)
    os.write(terminal, b"q")
    while b"\x1b[?1049l" not in seen:
        seen += os.read(terminal, 4096)
    assert os.waitstatus_to_exitcode(os.waitpid(process, 0)[1]) == 0
    os.close(terminal)


def test_without_a_leader():
    with Cluster(3, FAST) as cluster:
        node, *others = cluster.start().nodes
        wait_until(lambda: "n1 " in top(node) and "n2 " in top(node))  # wait until the names are published
        for other in others:
            other.kill()
        wait_until(lambda: top(node).startswith("Unavailable: quorum is lost. 1 of 3"))
        wait_until(lambda: ["n2", "-", "voter", "down"] in [
            line.split()[:4] for line in top(node).splitlines()], "n2 is not shown as down")


def test_without_the_root_role():
    """The leader's view of the members is denied, so their state comes from their statistics."""
    with Cluster(3, [*FAST, "--bcrypt-cost=4"]) as cluster:
        node, second, third = cluster.start().nodes
        for command in ("user add root:secret", "user grant-role root root", "user add ann:secret", "auth enable"):
            holdfastctl(node.endpoint, *command.split())

        def shows(verdict, *rows):
            text = holdfastctl(node.endpoint, "--user=ann:secret", "top", "--interval=100ms", check=False).stdout.decode()
            found = re.findall(r"^n\d +- +(\w+ +\w+)", text, re.MULTILINE)
            return text.startswith(verdict) and set(rows) <= {" ".join(row.split()) for row in found}
        wait_until(lambda: shows("Healthy: tolerates 1 failure. 3 of 3", "leader healthy", "follower healthy"))

        def fields(user):
            report = holdfastctl(node.endpoint, f"--user={user}:secret", "top", "--interval=100ms", "-w", "json", check=False)
            return set(json.loads(report.stdout)["members"][0])
        wait_until(lambda: fields("root") - fields("ann") == {"zone", "is_started", "is_in_maintenance"})
        third.kill()
        wait_until(lambda: shows("Degraded: one more failure loses quorum. 2 of 3", "leader healthy"))
