"""holdfastctl migrate: from a live etcd to Holdfast and back, with the same revisions."""

import contextlib
import json
import os
import signal
import subprocess
import threading

import pytest

from harness.backup import fill
from harness.cluster import BUILD, HOLDFASTCTL, WAIT_S, Cluster, Etcd, NewEtcd, etcdctl, holdfastctl, run, wait_until


class Writer(threading.Thread):
    """Sends puts, transactions and deletes until one is rejected."""

    def __init__(self, endpoint):
        super().__init__(daemon=True)
        self.endpoint = endpoint
        self.written = 0
        self.refusal = None

    def run(self):
        while True:
            key = f"live/{self.written % 40}"
            done = etcdctl(self.endpoint, "put", key, f"value {self.written}", check=False)
            if done.returncode == 0 and self.written % 10 == 5:
                done = etcdctl(self.endpoint, "txn", check=False,
                               stdin=f"\nput live/deleted {key}\ndel {key} {key}~\n\n\n".encode())
            if done.returncode == 0 and self.written % 3 == 1:
                done = etcdctl(self.endpoint, "del", key, check=False)
            if done.returncode != 0:
                self.refusal = done.stderr
                return
            self.written += 1

    def expect_refusal(self, *reasons):
        """Asserts that the cluster has stopped accepting writes."""
        self.join()
        assert any(why in self.refusal for why in reasons), self.refusal


def keys(endpoint, revision=0):
    out = etcdctl(endpoint, "get", "", "--from-key", f"--rev={revision}", "-w", "json").stdout
    found = json.loads(out)
    return found["header"]["revision"], found.get("kvs", [])


def migrate(target, source):
    """Runs `migrate` through the cutover, and returns its output."""
    return holdfastctl(target, "migrate", "--from", source, "--take-over").stdout.decode()


def roll_back(output):
    """Runs the two commands that a cutover printed, and returns the output of the second."""
    disarm, back = (line.split()[1:] for line in output.splitlines()[-2:])
    run([HOLDFASTCTL, *disarm])
    return run([HOLDFASTCTL, *back]).stdout.decode()


def expect_no_deletes(endpoint, lease, why):
    """Tries the writes that need no space, which a NOSPACE alarm would let through."""
    assert why in etcdctl(endpoint, "del", "leased", check=False).stderr
    assert why in etcdctl(endpoint, "txn", stdin=b"\ndel leased\n\n\n", check=False).stderr
    assert why in etcdctl(endpoint, "lease", "revoke", lease, check=False).stderr


@pytest.fixture(params=[Etcd, NewEtcd])
def old(request):
    if not os.path.exists(request.param.program):
        pytest.skip("`make peers` builds it")
    with Cluster(1, node_class=request.param) as cluster:
        yield cluster.start().nodes[0]


def test_from_a_live_etcd_and_back(old, tmp_path):
    lease = etcdctl(old.endpoint, "lease", "grant", "3000").stdout.split()[1].decode()
    etcdctl(old.endpoint, "put", f"--lease={lease}", "leased", "x")
    fill(old, "many/", 200)
    writer = Writer(old.endpoint)
    writer.start()
    wait_until(lambda: writer.written > 5, "the writer made no progress")

    snapshot = str(tmp_path / "etcd.db")
    etcdctl(old.endpoint, "snapshot", "save", snapshot)
    etcdctl(old.endpoint, "del", "many/", "many0")  # one revision with more than --max-txn-ops keys
    # A backlog for which one watch is not enough.
    run([f"{BUILD}/holdfast-bench", "put-random", f"--endpoints={old.endpoint}", "--total=7500", "--keys=700",
         "--key-prefix=much/"])
    with Cluster(1) as cluster:
        new = cluster.nodes[0]
        holdfastctl("", "snapshot", "restore", snapshot, "--keep-revisions", "--name", new.name,
                    "--data-dir", new.data_dir, "--initial-cluster", f"{new.name}={new.peer_url}",
                    "--initial-advertise-peer-urls", new.peer_url,
                    "--initial-cluster-token", "test")
        new.start().wait_ready()
        output = migrate(new.endpoint, old.endpoint)
        writer.expect_refusal(b"corrupt cluster", b"database space exceeded")
        expect_no_deletes(old.endpoint, lease, b"corrupt cluster")
        assert "Cutover complete at revision" in output and "DIFFER" not in output
        revision, old_keys = keys(old.endpoint)
        assert keys(new.endpoint) == (revision, old_keys)
        assert keys(new.endpoint, revision - 10)[1] == keys(old.endpoint, revision - 10)[1]
        assert lease.encode() in etcdctl(new.endpoint, "lease", "list").stdout

        writer = Writer(new.endpoint)
        writer.start()
        wait_until(lambda: writer.written > 20, "the writer made no progress")
        assert b"requires --take-over" in holdfastctl(old.endpoint, "migrate", "--from", new.endpoint,
                                                      check=False).stderr
        roll_back(output)
        writer.expect_refusal(b"this cluster is read-only")
        expect_no_deletes(new.endpoint, lease, b"this cluster is read-only")
        assert b"alarm:READONLY" in holdfastctl(new.endpoint, "alarm", "list").stdout
        assert keys(new.endpoint) == keys(old.endpoint)


def test_a_target_that_is_not_a_copy_is_refused(old):
    with Cluster(1) as cluster:
        new = cluster.start().nodes[0]
        for i in range(3):
            etcdctl(new.endpoint, "put", "own", str(i))
        result = holdfastctl(new.endpoint, "migrate", "--from", old.endpoint, check=False)
        assert result.returncode == 1
        assert b"the target is at revision 4, ahead of the source's 1" in result.stderr


def read_until(stream, text):
    for line in stream:
        if text in line:
            return
    raise AssertionError(f"migrate exited without printing {text!r}")


def test_migrate_waits_for_unreachable_clusters():
    """migrate starts before the target is up, and resumes after a member of either cluster restarts."""
    with Cluster(1) as source, Cluster(1) as target:
        old_node, new_node = source.start().nodes[0], target.nodes[0]
        with subprocess.Popen(
                [HOLDFASTCTL, f"--endpoints={new_node.endpoint}", "--command-timeout=500ms", "migrate",
                 "--from", old_node.endpoint],
                stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
            try:
                read_until(process.stderr, "retrying")
                new_node.start().wait_ready()
                read_until(process.stdout, "equal")
                for node, value in ((old_node, "1"), (new_node, "2")):
                    node.kill()
                    read_until(process.stderr, "retrying")
                    node.start().wait_ready()
                    holdfastctl(old_node.endpoint, "put", "key", value)
                    wait_until(lambda: keys(new_node.endpoint) == keys(old_node.endpoint),
                               "the change was not replicated")
            finally:
                process.kill()


@pytest.fixture
def pair():
    """An empty source and an empty target, which is therefore a copy of it."""
    with Cluster(1) as source, Cluster(1) as target:
        yield source.start().nodes[0].endpoint, target.start().nodes[0].endpoint


@contextlib.contextmanager
def following(target, source):
    with subprocess.Popen([HOLDFASTCTL, f"--endpoints={target}", "migrate", "--from", source],
                          stdout=subprocess.PIPE, text=True) as process:
        try:
            read_until(process.stdout, "equal")
            yield process
        finally:
            process.kill()


@pytest.mark.parametrize("is_paused", [False, True], ids=["running", "paused"])
def test_a_command_that_is_left_behind_cannot_change_the_new_cluster(pair, is_paused):
    source, target = pair
    lease = etcdctl(source, "lease", "grant", "3000").stdout.split()[1].decode()
    etcdctl(source, "put", f"--lease={lease}", "lock", "mine")
    with following(target, source) as follower:
        if is_paused:
            follower.send_signal(signal.SIGSTOP)
        migrate(target, source)
        before = keys(target)
        holdfastctl(source, "alarm", "disarm")
        etcdctl(source, "lease", "revoke", lease)
        follower.send_signal(signal.SIGCONT)
        read_until(follower.stdout, "has taken over")
        assert follower.wait(WAIT_S) == 0
    restarted = holdfastctl(target, "migrate", "--from", source, check=False)
    assert restarted.returncode == 1 and b"completed a cutover at revision 2" in restarted.stderr
    assert keys(target) == before and len(before[1]) == 1
    assert lease.encode() in etcdctl(target, "lease", "list").stdout


def test_a_rollback_reopens_a_former_target(pair):
    first, second = pair
    output = migrate(second, first)
    for serving, fenced in ((second, first), (first, second)):
        etcdctl(serving, "put", serving, "x")
        output = roll_back(output)
        assert keys(fenced) == keys(serving)
    etcdctl(second, "put", "last", "x")


def test_compactions_and_revocations_are_copied(old):
    lease = etcdctl(old.endpoint, "lease", "grant", "3000").stdout.split()[1].decode()
    with Cluster(1) as cluster:
        target = cluster.start().nodes[0].endpoint
        with following(target, old.endpoint):
            for i in range(8):
                etcdctl(old.endpoint, "put", "key", str(i))
            wait_until(lambda: keys(target)[0] == 9, "the changes were not replicated")
            etcdctl(old.endpoint, "compact", "6")
            wait_until(lambda: b"compacted" in etcdctl(target, "get", "key", "--rev=5", check=False).stderr,
                       "the compaction was not copied")
            assert keys(target, 6) == keys(old.endpoint, 6)
        assert lease.encode() in etcdctl(target, "lease", "list").stdout
        etcdctl(old.endpoint, "lease", "revoke", lease)
        migrate(target, old.endpoint)
        assert lease.encode() not in etcdctl(target, "lease", "list").stdout


def test_a_full_target_is_refused_before_writes_stop():
    with Cluster(1) as source, Cluster(1, flags=["--quota-backend-bytes", str(2 << 20)]) as target:
        old_node, new_node = source.start().nodes[0], target.start().nodes[0]
        for i in range(4):
            etcdctl(old_node.endpoint, "put", str(i), stdin=b"v" * (900 << 10))
        result = holdfastctl(new_node.endpoint, "migrate", "--from", old_node.endpoint, "--take-over", check=False)
        assert result.returncode == 1 and b"migrate again" in result.stderr
        assert b"Stopping writes" not in result.stdout
        etcdctl(old_node.endpoint, "put", "still", "writable")


def test_a_source_is_cut_over_to_only_one_target(old):
    with Cluster(1) as first, Cluster(1) as second:
        holdfastctl(first.start().endpoints, "migrate", "--from", old.endpoint, "--take-over")
        result = holdfastctl(second.start().endpoints, "migrate", "--from", old.endpoint, "--take-over", check=False)
        assert result.returncode == 1 and b"may have been cut over to another cluster" in result.stderr


def test_the_endpoints_must_be_one_cluster(old):
    with Cluster(1) as first, Cluster(1) as second:
        endpoints = f"{first.start().endpoints},{second.start().endpoints}"
        result = holdfastctl(endpoints, "migrate", "--from", old.endpoint, "--take-over", check=False)
        assert result.returncode == 1 and b"not in the same cluster" in result.stderr
        etcdctl(old.endpoint, "put", "still", "writable")


def test_an_aborted_cutover_leaves_the_source_writable(old):
    with Cluster(1) as cluster:
        target = cluster.start().nodes[0].endpoint
        result = holdfastctl(target, "migrate", "--from", old.endpoint, "--take-over", "--max-pause=0s", check=False)
        assert result.returncode == 1 and b"the old cluster accepts writes again" in result.stderr
        assert b"Stopping writes" in result.stdout and b"Cutover complete" not in result.stdout
        etcdctl(old.endpoint, "put", "still", "writable")
        migrate(target, old.endpoint)
        assert keys(target) == keys(old.endpoint)
