"""Every write that a user causes is throttled and audited as that user's (docs/internals/limits.md, "When space is short")."""

import contextlib
import signal
import time

import pytest

from harness import etcdrpc as pb
from harness.auth import FLAGS, READWRITE, User, create_users, events, permit
from harness.cluster import WAIT_S, Cluster, leader_of, status, wait_until
from harness.faults import FarNode, SlowLink
from harness.locks import LOCK, lock_request
from harness.metrics import MB, watches
from harness.rpc import Client, Put, Range, alarm, send_all
from harness.small_machine import REQUEST_MEMORY

LONG_TIMEOUT = ["--election-timeout=3000"]
LARGE_DELETE = pb.DeleteRangeRequest(key=bytes(MB))


def raise_nospace(node):
    alarm(node, pb.AlarmRequest.ACTIVATE, pb.NOSPACE, status(node)["header"]["member_id"])


def follower_of(cluster):
    leader = leader_of(cluster)
    return next(node for node in cluster.nodes if node is not leader)


def park(node, user, name, lease, count):
    """Starts Lock calls that queue behind an older key."""
    user.send(Put(key=name + b"/older"))
    user.call(user.lease.LeaseGrant, pb.LeaseGrantRequest(ID=lease, TTL=600))
    calls = []
    while len(calls) < count:
        calls.append(user.channel.unary_unary(LOCK).future(lock_request(name, lease), metadata=user.metadata))
        wait_until(lambda: watches(node) == len(calls))
    return calls


@pytest.mark.parametrize("members", [1, 3])
def test_the_cleanups_of_cancelled_locks_are_paced(members):
    """With three members, the cleanups are forwarded to the leader."""
    watched_keys = f"--max-watches={1 << 20}"  # also raises the limit on their total size
    with Cluster(members, [*LONG_TIMEOUT, REQUEST_MEMORY, watched_keys]) as cluster:
        cluster.start()
        node = follower_of(cluster) if members > 1 else cluster.nodes[0]
        with User(node.endpoint) as user:
            calls = park(node, user, bytes(500_000), 2, 60)
            raise_nospace(node)

            def index():
                return user.call(user.maintenance.Status, pb.StatusRequest()).raftIndex
            last = index() + len(calls)
            started = time.monotonic()
            for call in calls:
                call.cancel()
            wait_until(lambda: index() >= last)
            assert time.monotonic() - started > 3, "60 MB at 16 MiB/s, minus the burst"


@pytest.mark.parametrize("is_deleted", [False, True])
def test_the_cleanup_of_a_cancelled_lock_is_audited(tmp_path, is_deleted):
    log = str(tmp_path / "audit.log")
    with Cluster(1, ["--audit-log", log, *FLAGS]) as cluster:
        node = cluster.start().nodes[0]
        create_users(node.endpoint).channel.close()
        with User(node.endpoint, "root", "root's") as root:
            permit(root, "ann", READWRITE, b"q/", b"q0")
            with User(node.endpoint, "ann", "ann's") as ann:
                calls = park(node, ann, b"q", 2, 1)
                if is_deleted:
                    root.call(root.auth.UserDelete, pb.AuthUserDeleteRequest(name="ann"))
                calls[0].cancel()
                wait_until(lambda: len(events(log, "/Txn")) == 2)
            after = root.send(Range(key=b"q/2"))
    record = events(log, "/Txn")[1]
    assert after.count == 0
    assert (record["user"], record["code"], record["revision"]) == ("ann", "OK", after.header.revision)
    assert record["from"].startswith("127.0.0.1:")
    assert "delete" in str(record["writes"]) and "q/2" in str(record["writes"])


def test_users_wait_for_a_slow_voter_while_space_is_short():
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(Cluster(3, LONG_TIMEOUT, node_class=FarNode))
        links = {node: SlowLink(node.peer_port, node.listen_port, 1000 * MB, 0) for node in cluster.nodes}
        for link in links.values():
            stack.callback(link.close)
        cluster.start()
        leader, slow = leader_of(cluster), follower_of(cluster)
        raise_nospace(leader)
        links[slow].there.bytes_per_s = 3 * MB
        with Client(leader.endpoint) as client:
            for _ in range(20):
                client.kv.DeleteRange(LARGE_DELETE, timeout=WAIT_S)
                assert status(leader)["raftIndex"] - status(slow)["raftIndex"] <= 8


def test_users_do_not_wait_for_a_voter_that_is_stuck():
    with Cluster(3, [*LONG_TIMEOUT, REQUEST_MEMORY]) as cluster:
        cluster.start()
        leader, stuck = leader_of(cluster), follower_of(cluster)
        raise_nospace(leader)
        stuck.process.send_signal(signal.SIGSTOP)
        with Client(leader.endpoint) as client:
            assert send_all(client.kv.DeleteRange, [LARGE_DELETE] * 12) == 12
        stuck.kill()
