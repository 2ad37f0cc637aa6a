"""Disks that fill up under load: writes are rejected before members fail, and acknowledged writes survive."""

import os
import shutil
import signal
import subprocess

import pytest

from harness.cluster import BUILD, etcdctl, leader_of, run, status, wait_until
from harness.disks import damage_store, has_exited, lacks_space, on_small_disks, restart_and_recover
from harness.faults import Writers, fill, flush
from harness.rpc import Client, Put, pb, send_all
from harness.small_machine import REQUEST_MEMORY

NO_SPACE = 6


def test_disks_that_fill_together():
    """No member exits: reads, deletes, compactions and restarts still work."""
    with on_small_disks([260] * 3) as (cluster, _), Writers(cluster.nodes, 4, 16384) as writers:
        etcdctl(cluster.endpoints, "put", "k", "v")
        writers.run()
        wait_until(lambda: lacks_space(cluster.nodes[0]))
        assert writers.stop()["acknowledged"] > 0
        refused = etcdctl(cluster.endpoints, "put", "k", "w", check=False)
        assert b"database space exceeded" in refused.stderr
        assert not any(has_exited(node) for node in cluster.nodes)
        for node in cluster.nodes:
            node.kill()
            node.start()
        for node in cluster.nodes:
            node.wait_ready()
            writers.verify(node)
        assert etcdctl(cluster.endpoints, "del", "k").stdout == b"1\n"


@pytest.mark.parametrize("is_damaged", [False, True])
def test_a_member_deletes_its_stale_store_if_a_snapshot_does_not_fit(is_damaged):
    with on_small_disks([0, 0, 600], ["--snapshot-count=10", "--snapshot-catchup-entries=10"]) as (cluster, disks):
        stale, others = cluster.nodes[2], cluster.nodes[:2]
        member_id = status(stale)["header"]["member_id"]
        with Client(stale.endpoint) as client:
            for i in range(80):
                client.put(b"%d" % i, os.urandom(1 << 20))
        stale.stop()
        with open(os.path.join(disks[2], "filler"), "wb") as file:
            os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(disks[2]).free - (20 << 20))  # and the reserve
        if is_damaged:
            damage_store(f"{stale.member_dir}/snap/db", "meta pages")
        with Client(others[0].endpoint) as client:
            for _ in range(300):
                client.put(b"k", b"v")
        for node in others:  # empties the log in memory
            node.stop()
            node.start().wait_ready()
        stale.start().wait_for("has deleted its stale store")
        stale.wait_for("repaired: ")
        assert etcdctl(stale.wait_ready().endpoint, "get", "k").stdout == b"k\nv\n"
        assert status(stale)["header"]["member_id"] == member_id
        assert not {"repair", "store.lost", "journal.lost"} & set(os.listdir(stale.member_dir))
        descriptors = run(["ls", "-l", f"/proc/{stale.process.pid}/fd"], check=False).stdout
        assert b"store.lost" not in descriptors, "the deleted store still takes its space"


@pytest.mark.parametrize("members, quota", [(3, 64 << 20), (1, -1)])
def test_small_transactions_that_copy_large_values_do_not_fill_the_disk(members, quota):
    flags = [f"--quota-backend-bytes={quota}", "--election-timeout=3000"]
    with on_small_disks([600] * members, flags) as (cluster, _):
        keys = [b"%d" % i for i in range(22)]
        txn = pb.TxnRequest(success=[pb.RequestOp(request_put=Put(key=key, ignore_value=True)) for key in keys])
        follower = min(cluster.nodes, key=lambda node: node is leader_of(cluster))
        with Client(follower.endpoint) as client:
            for key in keys:
                client.put(key, os.urandom(1400000))
            assert send_all(client.kv.Txn, [txn] * 200) < 20
        wait_until(lambda: lacks_space(follower))
        restart_and_recover(cluster)


def test_the_disk_has_space_for_the_tombstones_of_long_keys():
    with on_small_disks([1200], ["--quota-backend-bytes=-1"]) as (cluster, _):
        with Client(cluster.nodes[0].endpoint) as client:
            count = 0
            while not lacks_space(cluster.nodes[0]):
                send_all(client.kv.Put, [Put(key=b"%d" % (count + i) + bytes(1 << 20)) for i in range(20)])
                count += 20
        restart_and_recover(cluster)


@pytest.mark.parametrize("is_low", [False, True])
def test_large_requests_that_change_nothing_do_not_fill_the_disk(is_low):
    with on_small_disks([600], [REQUEST_MEMORY]) as (cluster, disks):
        node, filler = cluster.nodes[0], os.path.join(disks[0], "filler")
        if is_low:
            node.stop()
            with open(filler, "wb") as file:
                os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(disks[0]).free - (90 << 20))
            node.start().wait_ready()
            wait_until(lambda: lacks_space(node))
        with Client(node.endpoint) as client:
            for _ in range(10 if is_low else 25):
                assert send_all(client.kv.DeleteRange, [pb.DeleteRangeRequest(key=bytes(1400000))] * 20) == 20
        if is_low:
            os.unlink(filler)
        restart_and_recover(cluster)


def test_one_full_disk_stops_only_its_own_member():
    with on_small_disks([0, 0, 300]) as (cluster, disks), \
            Writers(cluster.nodes[:2], 4, 16384, timeout_ms=10000) as writers:
        writers.run().wait(100)
        fill(disks[2])
        wait_until(lambda: has_exited(cluster.nodes[2]))
        assert cluster.nodes[2].wait_exit() == NO_SPACE
        writers.wait(100)
        writers.stop()
        assert not lacks_space(cluster.nodes[0])
        writers.verify(cluster.nodes[0])


def test_a_member_starts_on_a_full_disk_and_serves_reads():
    with on_small_disks([220]) as (cluster, disks), Writers(cluster.nodes, 4, 16384) as writers:
        node = cluster.nodes[0]
        writers.run().wait(100)
        writers.stop()
        node.kill()
        fill(disks[0])
        node.start().wait_ready()
        wait_until(lambda: lacks_space(node))
        writers.verify(node)


@pytest.mark.parametrize("size_mib", [180, 220, 260])
def test_disk_fills_up_under_load(size_mib):
    """Whether the node raises the alarm or exits, it has every acknowledged write once space is added."""
    with on_small_disks([size_mib]) as (cluster, disks), Writers(cluster.nodes, 16, 16384) as writers:
        node = cluster.nodes[0]
        writers.run().wait(1)
        fill(disks[0])
        wait_until(lambda: has_exited(node) or lacks_space(node))
        writers.stop()
        node.kill()
        subprocess.run(["mount", "-o", f"remount,size={4 * size_mib}m", disks[0]], check=True)
        node.start().wait_ready()
        writers.verify(node)


def test_no_space_for_a_snapshot_next_to_the_old_data():
    """It does not fit even without that data, so the member logs a hint and retries until there is space. The
    others keep serving."""
    with on_small_disks([0, 0, 400], ["--snapshot-count=100", "--snapshot-catchup-entries=100"]) as (cluster, disks):
        first, second, behind = cluster.nodes

        def load(keys, value_bytes):
            run([f"{BUILD}/holdfast-bench", f"--endpoints={first.endpoint}", f"--key-prefix={keys}/",
                 f"--keys={keys}", f"--value-bytes={value_bytes}", "load"])
            for node in cluster.nodes:
                if node.process:
                    flush(node)

        load(10, 65536)
        behind.stop()
        load(1900, 65536)
        load(2000, 1)
        for node in (first, second):  # or they could use their in-memory log instead of a snapshot
            node.stop()
            node.start().wait_ready()
        fill(disks[2])
        filler = os.path.join(disks[2], "filler")
        os.truncate(filler, os.path.getsize(filler) - (8 << 20))
        behind.start().wait_for("free some, or enlarge the disk", count=2)
        etcdctl(first.endpoint, "put", "k", "v")
        os.unlink(filler)
        behind.wait_ready()
        assert etcdctl(behind.endpoint, "get", "k").stdout == b"k\nv\n"


def test_the_log_that_is_kept_for_a_snapshot_does_not_fill_the_disk():
    flags = ["--snapshot-count=100", "--snapshot-catchup-entries=100", "--election-timeout=3000", REQUEST_MEMORY]
    with on_small_disks([600, 600, 0], flags) as (cluster, disks):
        *others, behind = cluster.nodes
        behind.stop()
        run([f"{BUILD}/holdfast-bench", f"--endpoints={others[0].endpoint}", "--keys=2000",
             "--value-bytes=32768", "load"])
        for node in others:
            flush(node)
        for node, disk in zip(others, disks):
            node.stop()
            with open(os.path.join(disk, "filler"), "wb") as file:
                os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(disk).free - (90 << 20))
        for node in others:
            node.start()
        for node in others:
            node.wait_ready()
        behind.start().wait_for("receiving a snapshot")
        behind.process.send_signal(signal.SIGSTOP)
        with Client(others[0].endpoint) as client:
            for _ in range(12):
                assert send_all(client.kv.DeleteRange, [pb.DeleteRangeRequest(key=bytes(1400000))] * 10) == 10
        assert not any(has_exited(node) for node in others)
        behind.kill()
