"""holdfastctl migrate: from a live etcd to Holdfast and back, with the same revisions."""

import json
import os
import subprocess
import threading

import pytest

from harness.backup import fill
from harness.cluster import BUILD, HOLDFASTCTL, Cluster, Etcd, NewEtcd, etcdctl, holdfastctl, run, wait_until


class Writer(threading.Thread):
    """Puts and transactions, until one is refused. A delete alone would not be: it needs no room."""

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
        """Nothing can be written to the cluster any more."""
        self.join()
        assert why in self.refusal


def keys(endpoint, revision=0):
    out = etcdctl(endpoint, "get", "", "--from-key", f"--rev={revision}", "-w", "json").stdout
    found = json.loads(out)
    return found["header"]["revision"], found.get("kvs", [])


def migrate(target, source):
    """Runs until it has taken over; its output."""
    return holdfastctl(target, "migrate", "--from", source, "--take-over").stdout.decode()


@pytest.fixture(params=[Etcd, NewEtcd])
def old(request):
    if not os.path.exists(request.param.program):
        pytest.skip("`make peers` builds it")
    with Cluster(1, node_class=request.param) as made:
        yield made.start().nodes[0]


def test_from_a_live_etcd_and_back(old, tmp_path):
    lease = etcdctl(old.endpoint, "lease", "grant", "3000").stdout.split()[1].decode()
    etcdctl(old.endpoint, "put", f"--lease={lease}", "leased", "x")
    fill(old, "many/", 200)
    writer = Writer(old.endpoint)
    writer.start()
    wait_until(lambda: writer.written > 5, "nothing is written")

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
        said = migrate(new.endpoint, old.endpoint)
        writer.expect_refusal(b"database space exceeded")
        assert "Cutover complete at revision" in said and "DIFFER" not in said
        revision, there = keys(old.endpoint)
        assert keys(new.endpoint) == (revision, there)
        assert keys(new.endpoint, revision - 10)[1] == keys(old.endpoint, revision - 10)[1]
        assert lease.encode() in etcdctl(new.endpoint, "lease", "list").stdout

        writer = Writer(new.endpoint)
        writer.start()
        wait_until(lambda: writer.written > 20, "nothing is written")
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
        said = holdfastctl(new.endpoint, "migrate", "--from", old.endpoint, check=False)
        assert said.returncode == 1
        assert b"the target is at revision 4, ahead of the source's 1" in said.stderr


def read_until(stream, text):
    for line in stream:
        if text in line:
            return
    raise AssertionError(f"migrate ended without {text!r}")


def test_it_waits_for_clusters_that_do_not_answer():
    """It begins before there is a target, and goes on when a process of either cluster is back."""
    with Cluster(1) as source, Cluster(1) as target:
        there, here = source.start().nodes[0], target.nodes[0]
        with subprocess.Popen(
                [HOLDFASTCTL, f"--endpoints={here.endpoint}", "--command-timeout=500ms", "migrate",
                 "--from", there.endpoint],
                stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as follower:
            try:
                read_until(follower.stderr, "retrying")
                here.start().wait_ready()
                read_until(follower.stdout, "equal")
                for node, value in ((there, "1"), (here, "2")):
                    node.kill()
                    read_until(follower.stderr, "retrying")
                    node.start().wait_ready()
                    holdfastctl(there.endpoint, "put", "key", value)
                    wait_until(lambda: keys(here.endpoint) == keys(there.endpoint),
                               "the change has not come")
            finally:
                follower.kill()
