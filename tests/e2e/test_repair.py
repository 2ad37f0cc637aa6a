"""A member whose durable data was damaged gets it back from the others, by itself; and one that was
away for longer than the log is kept gets a snapshot."""

import os
import re

import pytest

from harness.cluster import WAIT_S, Cluster, leader_of, wait_until
from harness.disks import damage_store, flip, reads_everything
from harness.faults import FAST, Rpc, Writers, flush, verify_all

REPAIRED = "repaired: the lost data has been restored"
DAMAGED = "this member's data is damaged"
INSTALLED = "installed a snapshot"

PATIENCE_S = 2 * WAIT_S  # a snapshot of some hundred megabytes, on a busy disk


def loaded(cluster, writes=600):
    """Of 16 KiB each. The stores have them, and the writers go on."""
    cluster.start()
    writers = Writers(cluster.nodes, count=16, value_bytes=16384)
    writers.run().wait(writes)
    for node in cluster.nodes:
        flush(node)
    return writers


def writes_for_a_while(writers):
    """Who comes back meets new writes. Without an end a slow machine would never be through with them."""
    writers.wait(300)
    writers.stop()


def victim_of(cluster):
    leader = leader_of(cluster)
    return next(n for n in cluster.nodes if n is not leader)


def damage_journal(node):
    """The newest batch but two: what is older may be in the store already, and needed no more."""
    batches = []
    journal = os.path.join(node.data_dir, "journal")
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
def test_what_shows_at_the_start(place):
    with Cluster(3, FAST) as cluster, loaded(cluster) as writers:
        node = victim_of(cluster)
        node.kill()
        writers.wait(300)
        if place == "journal":
            damage_journal(node)
        else:
            damage_store(os.path.join(node.data_dir, "store", "data.mdb"), place)
        node.start().wait_for(DAMAGED)
        writes_for_a_while(writers)
        node.wait_for(REPAIRED, PATIENCE_S).wait_ready()
        writers.run().wait(300)
        writers.stop()
        verify_all(cluster, writers)
        for name in ("repair", "store.lost", "journal.lost"):
            assert not os.path.exists(os.path.join(node.data_dir, name))
        node.stop()
        node.start().wait_ready()
        assert DAMAGED not in node.log
        verify_all(cluster, writers)


@pytest.mark.parametrize("place", ["first half", "second half"])
def test_what_shows_when_it_is_read(place):
    """The process starts itself anew: its pid stays. What an interrupted flush left at the end of
    the store nobody reads, so several come before that."""
    with Cluster(3, FAST) as cluster, loaded(cluster) as writers:
        node = victim_of(cluster)
        for _ in range(4):
            writers.wait(600)
            flush(node)
        writers.stop()  # else there is ever more to read, and to repair
        node.kill()
        damage_store(os.path.join(node.data_dir, "store", "data.mdb"), place)
        node.start().wait_ready()
        pid = node.process.pid
        for _ in range(20):
            if REPAIRED in node.log or reads_everything(node):
                break
        writers.run().wait(4000)  # a flush meets what no read has met
        writers.stop()
        node.wait_for(REPAIRED, PATIENCE_S)
        assert node.process.pid == pid and node.process.poll() is None
        writers.run().wait(300)
        writers.stop()
        verify_all(cluster, writers)


def inherited(node):
    """What a process hands on with execve."""
    pid = node.process.pid
    with open(f"/proc/{pid}/status", encoding="ascii") as status, \
            open(f"/proc/{pid}/limits", encoding="ascii") as limits:
        signals = [line for line in status if line.startswith(("SigBlk", "SigIgn"))]
        return os.getpriority(os.PRIO_PROCESS, pid), signals, limits.read()


def test_a_process_that_a_flush_starts_anew_is_like_a_fresh_one():
    """The thread of a flush has a low priority, and blocks signals. The only key is in memory,
    so that thread is the first to meet the missing pages."""
    with Cluster(3) as cluster:
        node = victim_of(cluster.start())
        fresh = inherited(node)
        with Rpc(leader_of(cluster)) as rpc:
            rpc.put(b"k", b"in memory")
            with Rpc(node) as victim:
                victim.get(b"k")
            os.truncate(os.path.join(node.data_dir, "store", "data.mdb"), 8192)
            for _ in range(34):
                rpc.put(b"k", bytes(1 << 20))
        node.wait_for(REPAIRED, PATIENCE_S)
        wait_until(lambda: inherited(node) == fresh, f"{inherited(node)} is not {fresh}")
        node.stop()


def test_a_member_that_was_away_for_long_gets_a_snapshot():
    """100 entries are kept, and 1,000 for who is away. Writes of the others go on meanwhile."""
    with Cluster(3, ["--snapshot-count", "100",
                     "--snapshot-catchup-entries", "100"]) as cluster, loaded(cluster) as writers:
        node = victim_of(cluster)
        node.stop()
        writers.wait(4000)
        node.start().wait_for("receiving a snapshot")
        writes_for_a_while(writers)
        node.wait_for(INSTALLED, PATIENCE_S).wait_ready()
        writers.run().wait(300)
        writers.stop()
        verify_all(cluster, writers)
        with Rpc(node) as rpc:
            rpc.put(b"after", b"1")
        node.kill()
        node.start().wait_ready()
        verify_all(cluster, writers)


@pytest.mark.parametrize("hurt", [2, 3])
def test_a_majority_that_was_set_aside_wrongly_comes_back(hurt):
    """Nobody is left to repair them, but nothing is gone: without the file `repair` each goes on with
    what it had."""
    with Cluster(3, FAST) as cluster, loaded(cluster, writes=300) as writers:
        writers.stop()
        for node in cluster.nodes:
            node.stop()  # what was written is in the stores
        victims = cluster.nodes[:hurt]
        sound = {}
        for node in victims:
            path = os.path.join(node.data_dir, "store", "data.mdb")
            with open(path, "rb") as file:
                sound[node] = file.read()
            damage_store(path, "meta pages")
        for node in cluster.nodes:
            node.start()
        for node in victims:
            node.wait_for(DAMAGED)
        for node in victims:
            node.kill()
            with open(os.path.join(node.data_dir, "store.lost", "data.mdb"), "wb") as file:
                file.write(sound[node])
            os.remove(os.path.join(node.data_dir, "repair"))
            node.start()
        for node in cluster.nodes:
            node.wait_ready()
        writers.run().wait(300)
        writers.stop()
        verify_all(cluster, writers)
        for node in victims:
            for name in ("repair", "store.lost", "journal.lost"):
                assert not os.path.exists(os.path.join(node.data_dir, name))
