"""A member whose durable data is damaged is repaired automatically from the others, and a member that was
down for longer than the log is retained gets a snapshot."""

import os
import re

import pytest

from harness.cluster import WAIT_S, Cluster, holdfastctl, leader_of, revision_of, wait_until
from harness.disks import damage_store, flip, reads_everything
from harness.faults import FAST, Rpc, Writers, flush, verify_all
from harness.gateway import connect, post
from harness.metrics import metric

REPAIRED = "repaired: the lost data has been restored"
DAMAGED = "this member's data is damaged"
INSTALLED = "installed a snapshot"

SNAPSHOT_WAIT_S = 2 * WAIT_S  # for a snapshot of several hundred megabytes on a busy disk


def loaded(cluster, writes=600):
    """Writes 16 KiB values and flushes them to the stores. Returns the writers, still running."""
    cluster.start()
    writers = Writers(cluster.nodes, count=16, value_bytes=16384)
    writers.run().wait(writes)
    for node in cluster.nodes:
        flush(node)
    return writers


def writes_for_a_while(writers):
    """The returning member sees new writes. They must stop, or a slow machine would never catch up."""
    writers.wait(300)
    writers.stop()


def victim_of(cluster):
    leader = leader_of(cluster)
    return next(n for n in cluster.nodes if n is not leader)


def damage_journal(node):
    """Damages the third-newest batch, because older ones may already be flushed and no longer needed."""
    batches = []
    journal = os.path.join(node.member_dir, "journal")
    for name in os.listdir(journal):
        path = os.path.join(journal, name)
        with open(path, "rb") as file:
            content = file.read()
        for match in re.finditer(b"HFJBATCH", content):
            at = match.start() - 16
            if at % 4096 == 0:
                batches.append((int.from_bytes(content[at + 32:at + 40], "little"), path, at))
    _, path, at = sorted(batches)[-3]
    flip(path, at + 200)


@pytest.mark.parametrize("place", ["meta pages", "everything", "truncated", "empty", "journal"])
def test_damage_found_at_startup_is_repaired(place):
    with Cluster(3, FAST) as cluster, loaded(cluster) as writers:
        node = victim_of(cluster)
        node.kill()
        writers.wait(300)
        if place == "journal":
            damage_journal(node)
        else:
            damage_store(os.path.join(node.member_dir, "snap", "db"), place)
        node.start().wait_for(DAMAGED)
        writes_for_a_while(writers)
        node.wait_for(REPAIRED, SNAPSHOT_WAIT_S).wait_ready()
        writers.run().wait(300)
        writers.stop()
        verify_all(cluster, writers)
        for name in ("repair", "store.lost", "journal.lost"):
            assert not os.path.exists(os.path.join(node.member_dir, name))
        node.stop()
        node.start().wait_ready()
        assert DAMAGED not in node.log
        verify_all(cluster, writers)


@pytest.mark.parametrize("place", ["first half", "second half"])
def test_damage_found_by_a_read_is_repaired(place):
    """The process re-executes itself, so its PID is unchanged. Pages that an interrupted flush left at the
    end of the store are never read, so several flushes precede the kill."""
    with Cluster(3, FAST) as cluster, loaded(cluster) as writers:
        node = victim_of(cluster)
        for _ in range(4):
            writers.wait(600)
            flush(node)
        writers.stop()  # or the data to read and repair would keep growing
        node.kill()
        damage_store(os.path.join(node.member_dir, "snap", "db"), place)
        node.start().wait_ready()
        pid = node.process.pid
        for _ in range(20):
            if REPAIRED in node.log or reads_everything(node):
                break
        writers.run().wait(4000)  # a flush hits damage that no read has
        writers.stop()
        node.wait_for(REPAIRED, SNAPSHOT_WAIT_S)
        assert node.process.pid == pid and node.process.poll() is None
        writers.run().wait(300)
        writers.stop()
        verify_all(cluster, writers)


def inherited(node):
    """Returns the process state that survives execve."""
    pid = node.process.pid
    with open(f"/proc/{pid}/status", encoding="ascii") as status, \
            open(f"/proc/{pid}/limits", encoding="ascii") as limits:
        signals = [line for line in status if line.startswith(("SigBlk", "SigIgn"))]
        return os.getpriority(os.PRIO_PROCESS, pid), signals, limits.read()


def crash_a_flush(cluster, node):
    """The only key is in memory, so the flush thread is the first to hit the missing pages."""
    with Rpc(leader_of(cluster)) as rpc:
        rpc.put(b"k", b"in memory")
        with Rpc(node) as victim:
            victim.get(b"k")
        os.truncate(os.path.join(node.member_dir, "snap", "db"), 8192)
        for _ in range(34):
            rpc.put(b"k", os.urandom(1 << 20))


def test_a_process_reexecuted_by_a_flush_matches_a_fresh_one():
    """The flush thread has a low priority and blocks signals."""
    with Cluster(3) as cluster:
        node = victim_of(cluster.start())
        fresh = inherited(node)
        crash_a_flush(cluster, node)
        node.wait_for(REPAIRED, SNAPSHOT_WAIT_S)
        wait_until(lambda: inherited(node) == fresh, f"{inherited(node)} is not {fresh}")
        node.stop()


def test_a_member_that_cannot_save_its_repair_marker_is_repaired_later():
    """It must not exit with 7, after which systemd would not restart it."""
    with Cluster(3) as cluster:
        node = victim_of(cluster.start())
        obstacle = os.path.join(node.member_dir, "repair.new")
        os.mkdir(obstacle)
        crash_a_flush(cluster, node)
        assert node.wait_exit() == 8, node.log
        os.rmdir(obstacle)
        node.start().wait_for(REPAIRED, SNAPSHOT_WAIT_S)


def test_a_member_that_was_down_for_long_gets_a_snapshot():
    """100 entries are retained, or 1,000 for an unreachable member. The others keep writing."""
    with Cluster(3, ["--snapshot-count", "100",
                     "--snapshot-catchup-entries", "100"]) as cluster, loaded(cluster) as writers:
        node = victim_of(cluster)
        node.stop()
        writers.wait(4000)
        for other in cluster.nodes:
            if other is not node:
                flush(other)  # trims the log
        node.start().wait_for("receiving a snapshot")
        writes_for_a_while(writers)
        node.wait_for(INSTALLED, SNAPSHOT_WAIT_S).wait_ready()
        writers.run().wait(300)
        writers.stop()
        verify_all(cluster, writers)
        with Rpc(node) as rpc:
            rpc.put(b"after", b"1")
        node.kill()
        node.start().wait_ready()
        verify_all(cluster, writers)


def outgrow_the_log(cluster, leader):
    """Afterwards neither the journal nor the log has the earlier writes, so a repair needs a snapshot."""
    for _ in range(4):
        for _ in range(20):
            Rpc(leader).put(b"filler", os.urandom(1 << 20))
        for node in cluster.nodes:
            flush(node)


def test_a_cluster_whose_data_was_wrongly_set_aside_recovers():
    """No member is left to repair them, but nothing is lost: once the `repair` file is removed, each resumes
    with its old data."""
    with Cluster(3, FAST) as cluster, loaded(cluster, writes=300) as writers:
        writers.stop()
        outgrow_the_log(cluster, leader_of(cluster))
        for node in cluster.nodes:
            node.stop()  # flushes everything to the stores
        intact = {}
        for node in cluster.nodes:
            path = os.path.join(node.member_dir, "snap", "db")
            with open(path, "rb") as file:
                intact[node] = file.read()
            damage_store(path, "meta pages")
        for node in cluster.nodes:
            node.start()
        for node in cluster.nodes:
            node.wait_for(DAMAGED)
        for node in cluster.nodes:
            node.kill()
            with open(os.path.join(node.member_dir, "store.lost", "db"), "wb") as file:
                file.write(intact[node])
            os.remove(os.path.join(node.member_dir, "repair"))
            node.start()
        for node in cluster.nodes:
            node.wait_ready()
        writers.run().wait(300)
        writers.stop()
        verify_all(cluster, writers)
        for node in cluster.nodes:
            for name in ("repair", "store.lost", "journal.lost"):
                assert not os.path.exists(os.path.join(node.member_dir, name))


def stop_and_damage(node, text):
    """Changes one byte of each copy of the text in the member's store."""
    node.stop()
    path = os.path.join(node.member_dir, "snap", "db")
    with open(path, "rb") as file:
        for match in re.finditer(text, file.read()):
            flip(path, match.start(), 1)


def test_damage_in_a_table_that_is_loaded_at_startup_is_repaired():
    with Cluster(3, FAST) as cluster:
        node = cluster.start().nodes[0]
        holdfastctl(node.endpoint, "role", "add", "a-damaged-role")
        stop_and_damage(node, b"damaged-role")
        node.start().wait_for(REPAIRED).wait_ready()
        assert b"a-damaged-role" in holdfastctl(node.endpoint, "role", "list").stdout


@pytest.mark.parametrize("met_by", ["startup", "apply"])
def test_with_one_member_down_a_damaged_member_with_the_longest_log_is_repaired(met_by):
    with Cluster(3, [*FAST, "--scrub-interval=0s"]) as cluster:
        damaged, behind, down = cluster.start().nodes

        def put(node, *arguments):
            wait_until(lambda: holdfastctl(node.endpoint, "put", *arguments, check=False).returncode == 0)

        holdfastctl(behind.endpoint, "role", "add", "met by startup")
        put(behind, "bad", "met by apply")
        behind.stop()
        put(damaged, "key", "missed")
        down.kill()
        stop_and_damage(damaged, f"met by {met_by}".encode())
        damaged.start()
        behind.start()
        put(behind, "bad", "--ignore-value")
        damaged.wait_for(DAMAGED).wait_for(REPAIRED).wait_ready()
        for key, value in ("key", b"missed\n"), ("bad", b"met by apply\n"):
            assert holdfastctl(damaged.endpoint, "get", key, "--print-value-only").stdout == value


def test_the_scrub_repairs_cold_damage_once_the_others_can_spare_the_member():
    with Cluster(3, [*FAST, "--scrub-interval=1s"]) as cluster:
        node, absent, _ = cluster.start().nodes
        node.wait_for("scrubbed the store")
        assert metric(node, "holdfast_scrub_completed_timestamp_seconds") > 0
        Rpc(node).put(b"cold", b"a value that nobody reads")
        stop_and_damage(node, b"nobody reads")
        absent.stop()
        node.start().wait_for("the store is damaged")
        Rpc(node.wait_ready()).put(b"key", b"it still serves")
        assert metric(node, "holdfast_scrub_damage_found") == 1
        absent.start()
        node.wait_for("the scrub has found damage").wait_for(REPAIRED).wait_for("scrubbed the store")


def test_a_leader_with_cold_damage_leaves_the_repair_of_another_member_to_an_intact_one():
    with Cluster(3, [*FAST, "--scrub-interval=0s"]) as cluster:
        leader, follower, _ = cluster.start().nodes
        leader.flags = [*leader.flags, "--leader-priority=1"]
        follower.flags = [*follower.flags, "--scrub-interval=1s"]
        Rpc(leader).put(b"cold", b"a value that nobody reads")
        outgrow_the_log(cluster, leader)
        stop_and_damage(leader, b"nobody reads")
        leader.start().wait_ready()
        wait_until(lambda: leader_of(cluster) is leader)
        stop_and_damage(follower, b"nobody reads")
        follower.start().wait_for(REPAIRED)
        assert "cannot send a snapshot" in leader.log
        leader.wait_for(REPAIRED)


def damaged_single_member(cluster):
    """Returns a running member that has not met the damage yet. Only the value of `bad` has it."""
    node, = cluster.start().nodes
    for key, value in ("a", "intact"), ("bad", "a value that nobody reads"), ("z", "intact"):
        holdfastctl(node.endpoint, "put", key, value)
    stop_and_damage(node, b"nobody reads")
    return node.start().wait_ready()


def expect_only_the_damage_fails(node):
    starts = node.log.count("recovered")
    for request in (["get", "bad"], ["get", "", "--prefix"], ["put", "bad", "new", "--prev-kv"],
                    ["del", "bad", "--prev-kv"], ["defrag"]):
        assert b"corrupt cluster" in holdfastctl(node.endpoint, *request, check=False).stderr, request
    holdfastctl(node.endpoint, "put", "a", "new", "--prev-kv")
    assert holdfastctl(node.endpoint, "get", "a", "--print-value-only").stdout == b"new\n"
    assert metric(node, "holdfast_scrub_damage_found") == 1
    assert node.log.count("recovered") == starts, "it restarted"


def test_a_single_member_fails_only_the_requests_that_touch_the_damage():
    with Cluster(1) as cluster:
        node = damaged_single_member(cluster)
        expect_only_the_damage_fails(node)
        watch = holdfastctl(node.endpoint, "watch", "bad", "--rev=1", check=False)
        assert b"corrupt cluster" in watch.stderr and b"nobody" not in watch.stdout
        expect_only_the_damage_fails(node)


def test_a_single_member_survives_a_write_that_is_the_first_to_meet_the_damage():
    with Cluster(1) as cluster:
        node = damaged_single_member(cluster)
        holdfastctl(node.endpoint, "put", "acknowledged", "before")
        revision = revision_of(node.endpoint)
        txn = b'\nput partial 1\nput bad --ignore-value\n\n\n'
        assert holdfastctl(node.endpoint, "txn", stdin=txn, check=False).returncode != 0
        node.wait_for("the store is damaged")
        assert revision_of(node.endpoint) == revision
        expect_only_the_damage_fails(node)
        node.kill()
        node.start().wait_ready()
        assert holdfastctl(node.endpoint, "get", "acknowledged", "--print-value-only").stdout == b"before\n"
        assert holdfastctl(node.endpoint, "get", "partial").stdout == b""


def test_a_single_member_survives_a_compaction_that_meets_the_damage():
    with Cluster(1) as cluster:
        node, = cluster.start().nodes
        for value in "old", "new":
            holdfastctl(node.endpoint, "put", "a-damaged-key", value)
        holdfastctl(node.endpoint, "put", "z", "intact")
        revision = revision_of(node.endpoint)
        stop_and_damage(node, b"damaged-key")
        node.start().wait_ready()
        holdfastctl(node.endpoint, "compaction", str(revision), check=False)
        node.wait_for("the store is damaged")
        holdfastctl(node.endpoint, "lease", "grant", "60")
        node.stop()


def test_on_a_single_member_a_damaged_lease_does_not_keep_others_from_expiring():
    with Cluster(1) as cluster:
        node, = cluster.start().nodes

        def grant(ttl_s):
            return holdfastctl(node.endpoint, "lease", "grant", str(ttl_s)).stdout.split()[1].decode()

        damaged = grant(10)
        for key in "a", "b", "m-damaged-key", "y", "z":  # a lookup also verifies the adjacent rows
            holdfastctl(node.endpoint, "put", key, "v", "--lease", damaged)
        stop_and_damage(node, b"damaged-key")
        node.start().wait_ready()
        node.wait_for("the store is damaged")
        restarts = node.log.count("recovered")
        for _ in range(2):
            lease = grant(2)
            wait_until(lambda: b"expired" in holdfastctl(node.endpoint, "lease", "timetolive", lease).stdout)
        assert node.log.count("recovered") == restarts


def test_a_single_member_with_a_damaged_lease_row_renews_the_other_leases():
    with Cluster(1) as cluster:
        node, = cluster.start().nodes
        leases = [f"lease{i}id".encode().hex() for i in range(7)]
        with connect(node.client_port) as connection:
            for lease in leases:
                post(connection, "/v3/lease/grant", {"ID": int(lease, 16), "TTL": 600})
        stop_and_damage(node, b"(?<=lease3)id")  # keeps the order, so that the other leases are found
        node.start().wait_for("a lease is damaged")
        damaged = holdfastctl(node.endpoint, "lease", "timetolive", leases[3], check=False)
        assert b"corrupt cluster" in damaged.stderr
        holdfastctl(node.endpoint, "lease", "keep-alive", "--once", leases[0])
