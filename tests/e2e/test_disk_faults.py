"""Disk faults under real processes (tests/faultfs). Once the fault clears, the cluster must serve again and
have every acknowledged write."""

import contextlib
import itertools
import os
import threading
import time

import grpc
import pytest

from harness.cluster import WAIT_S, Cluster, holdfastctl, leader_of, wait_until
from harness.disks import reads_everything
from harness.faultfs import FaultFs
from harness.faults import FAST, Rpc, Writers, flush, verify_all
from harness.rpc import Client, pb

EXIT_IO = 8
WAITS = "waiting for a disk write from the previous process to complete"


@pytest.mark.native("lacks io_uring")
def test_a_start_waits_for_the_last_write_of_the_previous_process():
    """The hazard: a follower is killed while a journal write is in flight, its next process acknowledges
    other entries at the same offset, and then the old write overwrites them. With the third member down, only
    the leader would have those entries."""
    with FaultFs() as disk, Cluster(3, FAST, directory=disk.mount) as cluster:
        cluster.start()
        leader = leader_of(cluster)
        follower, third = [n for n in cluster.nodes if n is not leader]
        with Writers([leader, follower]) as writers:
            writers.run().wait(100)
            third.stop()
            writers.wait(100)
            disk.send(f"hold write {follower.name}/member/journal/*.seg", "await")
            follower.kill()
            follower.start().wait_for(WAITS)
            disk.send("release")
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


def cut_power(disk, nodes):
    for node in nodes:
        node.kill()
    disk.send("cut *")
    for node in nodes:
        node.start()
    for node in nodes:
        node.wait_ready()


@pytest.mark.parametrize("engine", ["auto", "epoll"])
@pytest.mark.parametrize("only_fsync", [False, True])
def test_a_power_cut_loses_no_acknowledged_write(only_fsync, engine):
    with FaultFs(only_fsync=only_fsync) as disk, \
            Cluster(3, [*FAST, f"--io-engine={engine}"], directory=disk.mount) as cluster, \
            Writers(cluster.start().nodes) as writers:
        writers.run().wait(100)
        flush(cluster.nodes[0])
        writers.wait(100)
        cut_power(disk, cluster.nodes)
        writers.stop()
        verify_all(cluster, writers)


def test_a_write_whose_sync_failed_is_not_recovered_from_the_cache():
    """It would never reach the disk, and a power cut would leave a hole before the later writes."""
    with FaultFs(only_fsync=True) as disk, Cluster(1, FAST, directory=disk.mount) as cluster, \
            Writers(cluster.start().nodes) as writers:
        node, = cluster.nodes
        writers.run().wait(100)
        disk.send("fail sync n1/member/journal/0*.seg EIO 1")
        assert node.wait_exit() == EXIT_IO
        writers.stop()
        node.start().wait_ready()
        writers.run().wait(100)
        writers.stop()
        cut_power(disk, [node])
        writers.verify(node)


def test_snapshot_save_syncs_the_name_of_its_file():
    with FaultFs() as disk, Cluster(1) as cluster:
        disk.send("fail sync . EIO")
        saved = holdfastctl(cluster.start().endpoints, "snapshot", "save", f"{disk.mount}/saved", check=False)
        assert saved.returncode != 0 and b"Input/output error" in saved.stderr


def test_a_snapshot_sends_keepalives_while_the_disk_is_slow():
    """While the flush of the last puts is stalled, the client receives keepalive messages."""
    request = b"\xc0\x3e\x01"  # SnapshotRequest { is_resumable: true }
    with FaultFs() as disk, Cluster(1, directory=disk.mount) as cluster:
        with Client(cluster.start().endpoints) as client:
            client.put(b"key", b"value")
            disk.send("hold write n1/member/snap/db")
            snapshot = client.channel.unary_stream(
                "/etcdserverpb.Maintenance/Snapshot",
                response_deserializer=pb.SnapshotResponse.FromString)
            responses = snapshot(request, timeout=WAIT_S)
            assert next(responses).blob == b""
            disk.send("release")
            assert b"".join(response.blob for response in responses)


def flushed(cluster):
    """Starts a cluster whose data is in the stores, not just in memory: a clean shutdown flushes."""
    cluster.start()
    writers = Writers(cluster.nodes)
    writers.run().wait(300)
    writers.stop()
    for node in cluster.nodes:
        node.stop()
    cluster.start()
    return writers


@pytest.mark.parametrize("victim_count", [1, 2, 3])
def test_a_transient_read_error_is_not_treated_as_damage(victim_count):
    """LMDB reads through a memory map, where a disk error raises SIGBUS."""
    with FaultFs() as disk, Cluster(3, FAST, directory=disk.mount) as cluster, \
            flushed(cluster) as writers:
        victims = cluster.nodes[:victim_count]
        for node in victims:
            disk.send(f"fail read {node.name}/member/snap/db EIO")
        for node in victims:
            assert not reads_everything(node)
            assert node.wait_exit() == EXIT_IO, node.log
        for node in victims:
            assert node.start().wait_exit() == EXIT_IO, node.log
        disk.send("clear")
        for node in victims:
            node.start()
        for node in victims:
            node.wait_ready()
            assert "damage" not in node.log
            assert not os.path.exists(os.path.join(node.member_dir, "repair"))
        writers.run().wait(100)
        writers.stop()
        verify_all(cluster, writers)


# ---- system calls that fail once, or for a while ----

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
EXITS = (1, 6, 8)  # out of memory, no space, I/O error


class Supervisor:
    """Restarts nodes that exit, and records unexpected exit codes."""

    def __init__(self, nodes):
        self.nodes = nodes
        self.is_done = False
        self.exits = 0
        self.unexpected = []

    def watch(self, node):
        while True:
            node.process.wait()
            if self.is_done:
                return
            code = node.wait_exit()
            self.exits += 1
            if code not in EXITS:
                self.unexpected.append(f"{node.name} exited with {code}:\n{node.log}")
            node.start()

    def __enter__(self):
        for node in self.nodes:
            threading.Thread(target=self.watch, args=(node,), daemon=True).start()
        return self

    def __exit__(self, *_):
        self.is_done = True
        assert not self.unexpected, self.unexpected[0]


def is_serving(node):
    """Returns true if the node serves a linearizable read."""
    try:
        with Rpc(node) as rpc:
            rpc.get(b"x")
        return True
    except grpc.RpcError:
        return False


def settle(cluster, writers):
    """Asserts that the cluster recovers automatically after the fault, with every acknowledged write."""
    writers.wait(100)
    writers.stop()
    deadline = time.monotonic() + WAIT_S
    while not all(is_serving(node) for node in cluster.nodes):
        assert time.monotonic() < deadline, "\n".join(node.log for node in cluster.nodes)
    verify_all(cluster, writers)
    for node in cluster.nodes:
        assert not os.path.exists(os.path.join(node.member_dir, "repair")), node.log


@pytest.mark.parametrize("call", ERRORS)
def test_each_system_call_of_a_start_fails_once(call):
    """Fails the nth call of this kind, for each n that a start reaches, cycling through the errors.

    A start reads more as the data grows, on a slow machine faster than n does, so the load is limited."""
    writes_max = 50000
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
            disk.send(f"fail {call} {node.name}/* {error} 1 after {nth}")
            node.start()
            if not node.serves_or_exits():
                assert node.process.wait() in EXITS, node.log
            met = disk.met()
            disk.send("clear")
            if writers.wait(0)["acknowledged"] > writes_max:
                writers.stop()
        writers.stop()
        with Supervisor([node]):
            settle(cluster, writers.run())


def provoke(call, node):
    """Nudges the node toward making such a call. A new journal segment needs make, rename and remove."""
    with contextlib.suppress(grpc.RpcError), Rpc(node) as rpc:
        if call == "read":
            reads_everything(node)
        if call in ("make", "rename", "remove", "grow"):
            rpc.kv.Put(pb.PutRequest(key=b"large", value=os.urandom(1 << 20)), timeout=2)
        if call in ("grow", "sync"):
            flush(node)


def faults():
    if os.environ.get("HOLDFAST_ALL_FAULTS"):
        return [(call, error, victim_count, duration) for call in ERRORS for error in ERRORS[call]
                for victim_count in (1, 2, 3) for duration in ("once", "3s")]
    return [*((call, ERRORS[call][0], victim_count, "3s")
              for call in ("read", "write", "sync", "grow") for victim_count in (1, 2, 3)),
            ("open", "EMFILE", 3, "3s"), ("make", "ENOMEM", 2, "3s"), ("rename", "EIO", 2, "once")]


@pytest.mark.parametrize("call, error, victim_count, duration", faults())
def test_system_calls_fail_under_load(call, error, victim_count, duration):
    with FaultFs() as disk, Cluster(3, FAST, directory=disk.mount) as cluster, \
            flushed(cluster) as writers:
        writers.run().wait(100)
        victims = cluster.nodes[:victim_count]
        rules = [f"fail {call} {node.name}/* {error}" for node in victims]
        for node in victims if call == "remove" else ():
            with open(os.path.join(node.member_dir, "journal", "new.seg"), "ab"):
                pass
        disk.send(*(f"{rule} 1" if duration == "once" else rule for rule in rules))
        for node in victims if call == "open" else ():
            node.kill()
            node.start()

        def has_triggered():
            """When two members are down, the third may be idle."""
            for node, count in zip(victims, disk.met()):
                if count == 0:
                    provoke(call, node)
            wanted = victim_count if duration == "once" else min(victim_count, 2)
            return sum(count > 0 for count in disk.met()) >= wanted

        with Supervisor(victims) as supervisor:
            wait_until(has_triggered, "no call has failed")
            if duration != "once":
                disk.send("clear", *(f"{rule} {duration}" for rule in rules))
                wait_until(disk.have_rules_expired)  # a cluster can serve until the fault hits its next flush
            settle(cluster, writers)
        if call in ("open", "make") and error in ("EMFILE", "ENFILE", "ENOMEM") and duration == "once":
            assert supervisor.exits == 0


def test_snapshots_and_repairs_work_where_open_files_cannot_be_removed():
    flags = ["--snapshot-count=2", "--snapshot-catchup-entries=2"]
    with FaultFs(hide_open=True) as disk, Cluster(3, flags) as cluster:
        *others, late = cluster.nodes
        late.data_dir = os.path.join(disk.mount, late.name)
        cluster.start()
        late.stop()
        for node in others * 3:  # the log is retained in whole flushes
            with Client(node.endpoint) as client:
                for _ in range(20):
                    client.put(b"k", bytes(10000))
            flush(node)
        for node in others:  # or they could serve it from their in-memory log
            node.stop()
        cluster.start()
        late.wait_for("installed a snapshot")
        wait_until(lambda: not os.path.exists(os.path.join(late.data_dir, "member/store.old/db")))
        flush(late)
        late.stop()
        with open(os.path.join(late.data_dir, "member/snap/db"), "r+b") as store:
            store.write(bytes(1 << 16))
        late.start().wait_for("repaired: the lost data has been restored")
