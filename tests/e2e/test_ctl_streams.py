"""The long-running commands of holdfastctl: watch and lease keep-alive."""

import re
import signal
import subprocess

import pytest

from harness.cluster import HOLDFASTCTL, Cluster, holdfastctl


class Running:
    """A running holdfastctl, whose output is read line by line."""

    def __init__(self, endpoints, *arguments):
        self.process = subprocess.Popen(
            [HOLDFASTCTL, f"--endpoints={endpoints}", *arguments], text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)

    def lines(self, count):
        return [self.process.stdout.readline().rstrip("\n") for _ in range(count)]

    def send_line(self, line):
        self.process.stdin.write(line + "\n")
        self.process.stdin.flush()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.send_signal(signal.SIGKILL)
        self.process.communicate()


@pytest.fixture(scope="module")
def endpoint(cluster):
    return cluster.nodes[-1].endpoint


def test_watch(endpoint):
    holdfastctl(endpoint, "put", "watched/a", "0")
    with Running(endpoint, "watch", "watched/", "--prefix", "--rev=1") as watch:
        assert watch.lines(3) == ["PUT", "watched/a", "0"]
        holdfastctl(endpoint, "put", "watched/b", "1")
        holdfastctl(endpoint, "del", "watched/a")
        assert watch.lines(6) == ["PUT", "watched/b", "1", "DELETE", "watched/a", ""]


def test_watch_runs_a_program_for_each_event(endpoint):
    holdfastctl(endpoint, "put", "program", "1")
    with Running(endpoint, "watch", "program", "--rev=1", "--",
                 "sh", "-c", "echo $ETCD_WATCH_EVENT_TYPE $ETCD_WATCH_VALUE") as watch:
        assert watch.lines(4) == ["PUT", "program", "1", '"PUT" "1"']


def test_interactive_watch(endpoint):
    with Running(endpoint, "watch", "--interactive") as watch:
        watch.send_line("watch lines --prev-kv")
        watch.send_line("progress")  # the response shows that the watch exists
        assert watch.lines(1)[0].startswith("progress notify: ")
        holdfastctl(endpoint, "put", "lines", "1")
        assert watch.lines(3) == ["PUT", "lines", "1"]


def test_a_watch_resumes_after_its_member_is_killed():
    with Cluster(1) as cluster:
        node = cluster.start().nodes[0]
        holdfastctl(node.endpoint, "put", "k", "1")
        with Running(node.endpoint, "watch", "k", "--rev=1") as watch:
            assert watch.lines(3) == ["PUT", "k", "1"]
            for value in "2", "3":
                # Like etcdctl, it would exit if it reconnected before the member had a leader.
                watch.process.send_signal(signal.SIGSTOP)
                node.kill()
                node.start().wait_ready()
                holdfastctl(node.endpoint, "put", "k", value)
                watch.process.send_signal(signal.SIGCONT)
                assert watch.lines(3) == ["PUT", "k", value]


def test_a_lease_is_kept_alive(endpoint):
    output = holdfastctl(endpoint, "lease", "grant", "6").stdout.decode()
    lease = re.match(r"lease ([0-9a-f]{16}) granted with TTL\(6s\)", output)[1]
    with Running(endpoint, "lease", "keep-alive", lease) as kept:
        assert kept.lines(1) == [f"lease {lease} keepalived with TTL(6)"]
        holdfastctl(endpoint, "put", "leased", "1", f"--lease={lease}")
        assert b'"lease"' in holdfastctl(endpoint, "get", "leased", "-w", "json").stdout
        keys = holdfastctl(endpoint, "get", "leased", "--keys-only", "-w", "json").stdout
        assert b'"lease"' in keys  # etcd 3.7 omits it, but Vitess's locks need it
        assert kept.lines(2) == [f"lease {lease} keepalived with TTL(6)"] * 2
        holdfastctl(endpoint, "lease", "revoke", lease)
        assert kept.lines(1) == [f"lease {lease} expired or revoked."]
    assert holdfastctl(endpoint, "get", "leased").stdout == b""
