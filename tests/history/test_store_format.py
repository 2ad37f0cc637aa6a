"""Stores that the real 1.0.0-rc.2 has written are converted, and a cluster can go back to that release in the ways
that docs/operations.md#roll-back-to-100-rc2 describes."""

import pathlib
import random
import shutil
import signal

import pytest

from harness.cluster import HOLDFASTD, Cluster, holdfastctl, wait_until
from harness.faults import flush
from harness.history import RC2, Version
from harness.metrics import metric
from harness.rpc import Client, Put, txn
from harness.saved import fill_journal, fill_store, key_flags, served, without
from harness.store_conversion import CONVERTED, interrupt_conversion, run_traced, store_of

OLD = Version(RC2)
NEWER = 11
SHORT_LOG = ["--snapshot-count=2", "--snapshot-catchup-entries=1"]


def old_cluster(size, *flags):
    return Cluster(size, flags, node_class=OLD.node_class())


def churn(node, seed):
    """Writes several blocks of records and keys, and leaves a compaction that has yet to remove anything."""
    numbers = random.Random(seed)
    with Client(node.endpoint) as client:
        for _ in range(200):
            keys = [b"churn/%d" % key for key in numbers.sample(range(10_000), 100)]
            client.send(txn(success=[Put(key=key, value=numbers.randbytes(40)) for key in keys]))
        client.put(b"large", numbers.randbytes(700_000))
        client.delete(b"churn/2", range_end=b"churn/3")
        client.compact(client.revision() - 20)


def restart_with(node, program):
    node.stop()
    node.program = program
    return node.start()


def expect_refusal(node):
    """Reinstalls the old version."""
    restart_with(node, OLD.holdfastd)
    before = (store_of(node) / "db").read_bytes()
    assert node.wait_exit() == NEWER and "written by a newer version" in node.log
    assert (store_of(node) / "db").read_bytes() == before


@pytest.mark.parametrize("is_encrypted", [False, True], ids=["plain", "encrypted"])
def test_the_old_version_continues_after_an_interrupted_conversion(tmp_path, is_encrypted):
    with old_cluster(1, *(key_flags(tmp_path) if is_encrypted else [])) as cluster:
        node, = cluster.start().nodes
        fill_store(node)
        churn(node, 1)
        node.stop()
        node.program = HOLDFASTD
        assert interrupt_conversion(node, "KILL") == -signal.SIGKILL
        assert (store_of(node) / "db.converting").exists()

        node.program = OLD.holdfastd
        churn(node.start().wait_ready(), 2)
        flush(node)
        churn(node, 3)
        fill_journal(node)
        expected = served(node)
        node.kill()
        node.program = HOLDFASTD
        node.flags += ["--scrub-interval=1s"]
        assert CONVERTED in node.start().wait_ready().log and served(node) == expected
        flush(node)
        passed = metric(node, "holdfast_scrub_completed_timestamp_seconds")
        wait_until(lambda: metric(node, "holdfast_scrub_completed_timestamp_seconds") > passed)
        assert served(node) == expected


def test_a_snapshot_that_the_old_version_has_committed_is_installed():
    with old_cluster(3, *SHORT_LOG) as cluster:
        n1, n2, n3 = cluster.start().nodes
        n3.stop()
        wait_until(lambda: holdfastctl(n1.endpoint, "put", "key", "value", check=False).returncode == 0)
        fill_store(n1)
        for node in n1, n2, n1, n2:  # the second flush trims the log
            holdfastctl(n1.endpoint, "put", "key", "value")
            flush(node)
        for node in n1, n2:  # or they could send the log from memory
            restart_with(node, OLD.holdfastd)
        assert run_traced(n3, "-f", "-P", store_of(n3), "--inject=/^rename:signal=KILL") == -signal.SIGKILL
        assert pathlib.Path(n3.member_dir, "store.new").exists()
        n3.program = HOLDFASTD
        log = n3.start().wait_ready().log
        assert "finished installing a snapshot" in log and CONVERTED in log and "damaged" not in log
        assert served(n3) == served(n1)


def test_a_cluster_goes_back_by_replacing_its_members():
    with old_cluster(3, *SHORT_LOG) as cluster:
        nodes = cluster.start().nodes
        fill_store(nodes[0])
        for node in nodes:
            assert CONVERTED in restart_with(node, HOLDFASTD).wait_ready().log
        churn(nodes[0], 1)
        for node in nodes:
            expected = without(served(node), "members")
            for other in 2 * nodes:  # the second flush trims the log
                flush(other)
            expect_refusal(node)
            shutil.rmtree(node.data_dir)
            node.start().wait_for("installed a snapshot").wait_ready()
            wait_until(lambda node=node: not any(is_learner for _, is_learner in served(node)["members"].values()))
            assert without(served(node), "members") == expected
            holdfastctl(node.endpoint, "put", node.name, "is back")


@pytest.mark.parametrize("is_finished", [False, True], ids=["unfinished", "finished"])
def test_a_single_member_goes_back_with_a_snapshot(tmp_path, is_finished):
    with old_cluster(1) as cluster:
        node, = cluster.start().nodes
        fill_store(node)
        assert CONVERTED in restart_with(node, HOLDFASTD).wait_ready().log
        if is_finished:
            wait_until(lambda: holdfastctl(node.endpoint, "upgrade", "finish", check=False).returncode == 0)
        churn(node, 1)
        fill_journal(node)
        expected = without(served(node), "cluster", "members")
        holdfastctl(node.endpoint, "snapshot", "save", tmp_path / "back.db")
        expect_refusal(node)
        shutil.rmtree(node.data_dir)
        OLD.ctl("snapshot", "restore", tmp_path / "back.db", "--keep-revisions", "--data-dir", node.data_dir,
                "--name", node.name, "--initial-advertise-peer-urls", node.peer_url, *node.flags[:4])
        assert without(served(node.start().wait_ready()), "cluster", "members") == expected
