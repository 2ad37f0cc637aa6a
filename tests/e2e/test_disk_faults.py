"""Disks that fail under real processes (tests/faultfs): once the fault has gone the cluster serves
again, and nothing that was acknowledged is missing."""

import contextlib
import itertools
import os
import threading
import time

import grpc
import pytest

from harness.cluster import WAIT_S, Cluster, leader_of, wait_until
from harness.disks import reads_everything
from harness.faultfs import FaultFs
from harness.faults import FAST, Rpc, Writers, flush, verify_all
from harness.rpc import Client, pb

EXIT_IO = 8
WAITS = "waiting for a disk write from the previous process to complete"


def test_a_start_waits_for_the_last_write_of_the_process_before():
    """1. A follower is killed while its journal write is under way. 2. Its next process acknowledges
    other entries in that place. 3. The write lands on top of them. With the third member down these
    entries are on the leader alone then."""
    with FaultFs() as disk, Cluster(3, FAST, directory=disk.mount) as cluster:
        cluster.start()
        leader = leader_of(cluster)
        follower, third = [n for n in cluster.nodes if n is not leader]
        with Writers([leader, follower]) as writers:
            writers.run().wait(100)
            third.stop()
            writers.wait(100)
            disk.tell(f"hold write {follower.name}/journal/*.seg", "await")
            follower.kill()
            follower.start().wait_for(WAITS)
            disk.tell("release")
            follower.wait_ready()
            writers.wait(100)
            writers.stop()
            leader.kill()
            follower.kill()
            for node in (follower, third):
                node.start()
            for node in (follower, third):
                writers.verify(node.wait_ready())
            leader.start().wait_ready()
            verify_all(cluster, writers)


def test_a_snapshot_tells_that_the_disk_is_slow():
    """The store does not take the last puts for a while. The client hears that the server is there."""
    asked = b"\xc0\x3e\x01"  # SnapshotRequest { is_resumable: true }
    with FaultFs() as disk, Cluster(1, directory=disk.mount) as cluster:
        with Client(cluster.start().endpoints) as client:
            client.put(b"key", b"value")
            disk.tell("hold write n1/store/data.mdb")
            snapshot = client.channel.unary_stream(
                "/etcdserverpb.Maintenance/Snapshot",
                response_deserializer=pb.SnapshotResponse.FromString)
            answers = snapshot(asked, timeout=WAIT_S)
            assert next(answers).blob == b""
            disk.tell("release")
            assert b"".join(answer.blob for answer in answers)


def flushed(cluster):
    """What was written is in the stores, not in memory alone: an orderly end flushes."""
    cluster.start()
    writers = Writers(cluster.nodes)
    writers.run().wait(300)
    writers.stop()
    for node in cluster.nodes:
        node.stop()
    cluster.start()
    return writers


@pytest.mark.parametrize("hurt", [1, 2, 3])
def test_a_disk_that_cannot_read_for_a_while_is_not_damage(hurt):
    """LMDB reads through a map, where an error of the disk is SIGBUS."""
    with FaultFs() as disk, Cluster(3, FAST, directory=disk.mount) as cluster, \
            flushed(cluster) as writers:
        victims = cluster.nodes[:hurt]
        for node in victims:
            disk.tell(f"fail read {node.name}/store/data.mdb EIO")
        for node in victims:
            assert not reads_everything(node)
            assert node.wait_exit() == EXIT_IO, node.log
        for node in victims:
            assert node.start().wait_exit() == EXIT_IO, node.log
        disk.tell("clear")
        for node in victims:
            node.start()
        for node in victims:
            node.wait_ready()
            assert "damage" not in node.log
            assert not os.path.exists(os.path.join(node.data_dir, "repair"))
        writers.run().wait(100)
        writers.stop()
        verify_all(cluster, writers)


# ---- one call fails, or all for a while ----

ERRORS = {
    "open": ["EIO", "ENOMEM", "EMFILE", "ENFILE"],
    "make": ["EIO", "ENOMEM", "ENOSPC", "EDQUOT"],
    "read": ["EIO", "ENOMEM"],
    "write": ["EIO", "ENOMEM", "ENOSPC", "EDQUOT"],
    "grow": ["ENOSPC", "EDQUOT"],
    "sync": ["EIO", "ENOSPC", "EDQUOT"],
    "rename": ["EIO", "ENOSPC"],
    "remove": ["EIO"],
}
# Out of memory; no space; the disk failed. And its port can be taken while it is down: by some
# connection that got it as its own end.
EXITS = (1, 6, 8, 3)


class Supervisor:
    """Starts each node again that ends, and knows whether one ended as it should not."""

    def __init__(self, nodes):
        self.nodes = nodes
        self.is_over = False
        self.ends = 0
        self.strange = []

    def watch(self, node):
        while True:
            node.process.wait()
            if self.is_over:
                return
            code = node.wait_exit()
            self.ends += 1
            if code not in EXITS:
                self.strange.append(f"{node.name} ended with {code}:\n{node.log}")
            node.start()

    def __enter__(self):
        for node in self.nodes:
            threading.Thread(target=self.watch, args=(node,), daemon=True).start()
        return self

    def __exit__(self, *_):
        self.is_over = True
        assert not self.strange, self.strange[0]


def answers(node):
    """It has what the cluster has."""
    try:
        with Rpc(node) as rpc:
            rpc.get(b"x")
        return True
    except grpc.RpcError:
        return False


def settle(cluster, writers):
    """The fault has gone: the cluster serves by itself, and has all that was acknowledged."""
    writers.wait(100)
    writers.stop()
    deadline = time.monotonic() + WAIT_S
    while not all(answers(node) for node in cluster.nodes):
        assert time.monotonic() < deadline, "\n".join(node.log for node in cluster.nodes)
    verify_all(cluster, writers)
    for node in cluster.nodes:
        assert not os.path.exists(os.path.join(node.data_dir, "repair")), node.log


@pytest.mark.parametrize("call", ERRORS)
def test_each_call_of_a_start_fails_once(call):
    """The nth one of its kind, until a start needs no nth; the error in turn."""
    with FaultFs() as disk, Cluster(3, FAST, directory=disk.mount) as cluster, \
            flushed(cluster) as writers:
        node = cluster.nodes[0]
        writers.run()
        met = [1]
        for nth in itertools.count():
            if met == [0]:
                break
            node.kill()
            error = ERRORS[call][nth % len(ERRORS[call])]
            disk.tell(f"fail {call} {node.name}/* {error} 1 after {nth}")
            node.start()
            if not node.serves_or_ends():
                assert node.process.wait() in EXITS, node.log
            met = disk.met()
            disk.tell("clear")
        with Supervisor([node]):
            settle(cluster, writers)


def provoke(call, node):
    """One step towards such a call. A new segment of the journal needs make, rename and remove."""
    with contextlib.suppress(grpc.RpcError), Rpc(node) as rpc:
        if call == "read":
            reads_everything(node)
        if call in ("make", "rename", "remove", "grow"):
            rpc.kv.Put(pb.PutRequest(key=b"large", value=bytes(1 << 20)), timeout=2)
        if call in ("grow", "sync"):
            flush(node)


def faults():
    if os.environ.get("HOLDFAST_ALL_FAULTS"):
        return [(call, error, hurt, lasts) for call in ERRORS for error in ERRORS[call]
                for hurt in (1, 2, 3) for lasts in ("once", "3s")]
    return [*((call, ERRORS[call][0], hurt, "3s")
              for call in ("read", "write", "sync", "grow") for hurt in (1, 2, 3)),
            ("open", "EMFILE", 3, "3s"), ("make", "ENOMEM", 2, "3s"), ("rename", "EIO", 2, "once")]


@pytest.mark.parametrize("call, error, hurt, lasts", faults())
def test_calls_fail_under_load(call, error, hurt, lasts):
    with FaultFs() as disk, Cluster(3, FAST, directory=disk.mount) as cluster, \
            flushed(cluster) as writers:
        writers.run().wait(100)
        victims = cluster.nodes[:hurt]
        rules = [f"fail {call} {node.name}/* {error}" for node in victims]
        for node in victims if call == "remove" else ():
            with open(os.path.join(node.data_dir, "journal", "new.seg"), "ab"):
                pass
        disk.tell(*(f"{rule} 1" if lasts == "once" else rule for rule in rules))
        for node in victims if call == "open" else ():
            node.kill()
            node.start()

        def is_met():
            """When two members are down, the third one may have nothing to do."""
            for node, count in zip(victims, disk.met()):
                if count == 0:
                    provoke(call, node)
            return sum(count > 0 for count in disk.met()) >= (hurt if lasts == "once" else min(hurt, 2))

        with Supervisor(victims) as supervisor:
            wait_until(is_met, "no call has failed")
            if lasts != "once":
                disk.tell("clear", *(f"{rule} {lasts}" for rule in rules))
            settle(cluster, writers)
        if call in ("open", "make") and error in ("EMFILE", "ENFILE", "ENOMEM") and lasts == "once":
            assert supervisor.ends == 0
