"""SIGKILL, SIGTERM and SIGSTOP under load: every acknowledged write survives, and is applied once."""

import signal

import pytest

import crash_loop
from harness.cluster import STOPPED, WAIT_S, Cluster, leader_of
from harness.faults import FAST, Rpc, Writers, error_of, verify_all
from harness.rpc import Client, Put, Range, txn

WRITES_PER_STEP = 300  # acknowledged writes between two faults
FOLLOWS = '"role":"follower"'


def test_each_node_killed_in_turn_under_load():
    with Cluster(3, FAST) as cluster:
        cluster.start()
        with Writers(cluster.nodes) as writers:
            writers.run().wait(WRITES_PER_STEP)
            for node in cluster.nodes:
                node.kill()
                writers.wait(WRITES_PER_STEP)
                node.start().wait_ready()
                writers.wait(WRITES_PER_STEP)
            writers.stop()
            verify_all(cluster, writers)


@pytest.mark.parametrize("size", [1, 3])
def test_all_nodes_killed_at_once_under_load(size):
    crash_loop.loop(size, rounds=5)


@pytest.mark.parametrize("size", [1, 3])
def test_restart_by_sigterm_under_load(size):
    with Cluster(size, FAST) as cluster:
        cluster.start()
        with Writers(cluster.nodes) as writers:
            for _ in range(2):
                writers.run().wait(WRITES_PER_STEP)
                for node in cluster.nodes:
                    node.signal(signal.SIGTERM)
                for node in cluster.nodes:
                    assert node.wait_exit() == STOPPED, node.log
                writers.stop()
                cluster.start()
                verify_all(cluster, writers)


def test_restarting_a_follower_fails_no_write():
    """Clients of the other two members see no errors."""
    with Cluster(3, FAST) as cluster:
        cluster.start()
        leader = leader_of(cluster)
        follower = next(n for n in cluster.nodes if n is not leader)
        others = [n for n in cluster.nodes if n is not follower]
        with Writers(others, timeout_ms=10000) as writers:
            writers.run().wait(WRITES_PER_STEP)
            follower.stop()
            writers.wait(WRITES_PER_STEP)
            follower.start().wait_ready()
            writers.wait(WRITES_PER_STEP)
            assert writers.stop()["unknown"] == 0
            verify_all(cluster, writers)


@pytest.mark.parametrize("mode", ["put", "create"])
def test_writes_through_followers_survive_the_leader(mode):
    """Writes that were in flight to the dead leader are resent to the next one, and applied once."""
    with Cluster(3, FAST) as cluster:
        cluster.start()
        leader = leader_of(cluster)
        followers = [n for n in cluster.nodes if n is not leader]
        with Writers(followers, count=16, timeout_ms=15000, mode=mode) as writers:
            writers.run().wait(WRITES_PER_STEP)
            leader.kill()
            writers.wait(WRITES_PER_STEP)
            leader.start().wait_ready()
            writers.wait(WRITES_PER_STEP)
            counts = writers.stop()
            assert (counts["unknown"], counts["duplicates"]) == (0, 0), counts
            verify_all(cluster, writers)


def test_paused_leader_rejoins_as_follower():
    with Cluster(3, FAST) as cluster:
        cluster.start()
        old = leader_of(cluster)
        followed = old.log.count(FOLLOWS)
        others = [n for n in cluster.nodes if n is not old]
        with Rpc(old) as rpc:
            rpc.put(b"k", b"before")
            with Writers(others, timeout_ms=15000) as writers:
                writers.run().wait(WRITES_PER_STEP)
                old.signal(signal.SIGSTOP)
                # Sent while the old leader is stopped. It must not be served from stale state.
                stale = rpc.kv.Range.future(_get(b"k"), timeout=WAIT_S)
                writers.wait(WRITES_PER_STEP)
                with Rpc(others[0]) as other:
                    other.put(b"k", b"after")
                old.signal(signal.SIGCONT)
                assert stale.result().kvs[0].value == b"after"
                assert rpc.get(b"k").kvs[0].value == b"after"
                old.wait_for(FOLLOWS, count=followed + 1)
                writers.wait(WRITES_PER_STEP)
                assert writers.stop()["unknown"] == 0
                verify_all(cluster, writers)


def _get(key):
    from harness import etcdrpc
    return etcdrpc.RangeRequest(key=key)


def test_follower_catches_up_from_the_log_store():
    """More data than the leader keeps in memory is written while the follower is down."""
    with Cluster(3, FAST) as cluster:
        cluster.start()
        leader = leader_of(cluster)
        follower = next(n for n in cluster.nodes if n is not leader)
        follower.kill()
        with Writers([n for n in cluster.nodes if n is not follower], count=16, value_bytes=65536,
                     timeout_ms=20000) as writers:
            writers.run().wait(2500)  # 164 MB
            writers.stop()
            follower.start().wait_ready()
            verify_all(cluster, writers)


def test_no_leader():
    with Cluster(3, FAST) as cluster:
        cluster.start()
        last, *others = cluster.nodes
        with Rpc(last) as rpc:
            rpc.put(b"k", b"v")
            for node in others:
                node.kill()
            check_without_leader(rpc)
            others[0].start().wait_ready()
            assert rpc.put(b"k", b"w").header.revision > 2
            assert rpc.get(b"k").kvs[0].value == b"w"


def check_without_leader(rpc):
    import grpc
    from harness import etcdrpc
    writes = rpc.kv.Put.future(etcdrpc.PutRequest(key=b"k", value=b"x"), timeout=WAIT_S)
    reads = rpc.kv.Range.future(_get(b"k"), timeout=WAIT_S)
    assert rpc.get(b"k", serializable=True).kvs[0].value == b"v"
    for future in (writes, reads):
        error = future.exception()
        assert error.code() == grpc.StatusCode.UNAVAILABLE, error
        assert error.details() in (
            "etcdserver: request timed out",
            "etcdserver: request timed out, possibly due to previous leader failure"), error
    code, text = error_of(rpc.put, b"k", b"x", metadata=[("hasleader", "true")])
    assert (code, text) == (grpc.StatusCode.UNAVAILABLE, "etcdserver: no leader")


def test_sigterm_while_a_long_read_runs():
    """A read job keeps running after its client disconnects, so the store must stay open until it ends."""
    with Cluster(1) as cluster:
        node = cluster.start().nodes[0]
        with Client(node.endpoint) as client:
            for i in range(1000):
                client.send(txn(success=[Put(key=b"%d/%d" % (i, j)) for j in range(128)]))
        node.stop()
        node.start().wait_ready()  # so that the next shutdown has nothing to flush
        with Client(node.endpoint) as client:
            # No key is this recent, so all keys are scanned and none is returned.
            scan_all = Range(key=b"\0", range_end=b"\0", min_mod_revision=1 << 40)
            long_read = txn(success=[scan_all] * 128)
            reads = [client.kv.Txn.future(long_read) for _ in range(8)]
            client.send(Range(key=b"later", range_end=b"m"))
            node.stop()
            assert any(read.exception() for read in reads)


def test_a_shutdown_logs_no_metrics():
    with Cluster(size=1) as cluster:
        node = cluster.start().nodes[0]
        node.signal(signal.SIGTERM)
        assert node.wait_exit() == STOPPED
        assert not any(line["msg"] == "metrics" for line in node.log_lines())


def test_simultaneous_signals_are_all_handled():
    """A node that receives SIGUSR1 and SIGTERM while stopped both logs its metrics and exits."""
    with Cluster(size=1) as cluster:
        node = cluster.start().nodes[0]
        node.signal(signal.SIGSTOP)
        node.signal(signal.SIGUSR1)
        node.signal(signal.SIGTERM)
        node.signal(signal.SIGCONT)
        assert node.wait_exit() == STOPPED
        assert any(line["msg"] == "metrics" for line in node.log_lines())
