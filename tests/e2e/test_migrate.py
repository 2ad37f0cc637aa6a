"""holdfastctl migrate: from a live etcd to Holdfast and back, with the same revisions."""

import json
import os
import subprocess
import threading

import pytest

from harness.backup import fill
from harness.cluster import BUILD, HOLDFASTCTL, Cluster, Etcd, NewEtcd, etcdctl, holdfastctl, run, wait_until


class Writer(threading.Thread):
    """Sends puts and transactions until one is rejected. A plain delete would not be: it needs no space."""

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
            if done.returncode != 0:
                self.refusal = done.stderr
                return
            self.written += 1

    def expect_refusal(self, why):
        """Asserts that the cluster has stopped accepting writes."""
        self.join()
        assert why in self.refusal


def keys(endpoint, revision=0):
    out = etcdctl(endpoint, "get", "", "--from-key", f"--rev={revision}", "-w", "json").stdout
    found = json.loads(out)
    return found["header"]["revision"], found.get("kvs", [])


def migrate(target, source):
    """Runs `migrate` through the cutover, and returns its output."""
    return holdfastctl(target, "migrate", "--from", source, "--take-over").stdout.decode()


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
        writer.expect_refusal(b"database space exceeded")
        assert "Cutover complete at revision" in output and "DIFFER" not in output
        revision, old_keys = keys(old.endpoint)
        assert keys(new.endpoint) == (revision, old_keys)
        assert keys(new.endpoint, revision - 10)[1] == keys(old.endpoint, revision - 10)[1]
        assert lease.encode() in etcdctl(new.endpoint, "lease", "list").stdout

        writer = Writer(new.endpoint)
        writer.start()
        wait_until(lambda: writer.written > 20, "the writer made no progress")
        etcdctl(old.endpoint, "alarm", "disarm")
        migrate(old.endpoint, new.endpoint)
        writer.expect_refusal(b"this cluster has been superseded")
        assert b"alarm:MOVED" in holdfastctl(new.endpoint, "alarm", "list").stdout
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
