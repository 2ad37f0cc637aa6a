#!/usr/bin/env -S PYTHONPATH=tests /usr/bin/python3 -B
"""Prints how long operations and recoveries take with much data or load, and what writers notice.

    make full-size             T= names some of them
"""

import contextlib
import os
import shutil
import statistics
import sys
import tempfile
import time

from etcd3 import etcdrpc

from harness.backup import restore_member, wait_archived
from harness.bench import Bench, p99_ms
from harness.cluster import (HOLDFASTCTL, Cluster, Etcd, NewEtcd, Node, ctl, free_ports, holdfastctl,
                             leader_of, run, wait_until)
from harness.faults import Rpc, status_bytes
from harness.metrics import metric

GIGABYTE = ["--keys", 1_000_000, "--value-bytes", 1024]
ROOM = ["--quota-backend-bytes", str(32 << 30)]
UNTIL_STOPPED = ["--seconds", 3600, "--warm-up", 0]
SECONDS = 8
PAIRS = 3
BUSY_PER_S = 20_000
SAMPLE_S = 0.02


class Stopwatch:
    def __enter__(self):
        self.began = time.monotonic()
        return self

    def __exit__(self, *_):
        self.seconds = time.monotonic() - self.began

    def __str__(self):
        return f"{self.seconds:.1f} s"


def at_rate(per_s):
    """An open loop: a stall delays all that were due in it."""
    return ["--rate", int(per_s), "--in-flight", 400]


def puts(endpoints, *flags):
    return Bench(endpoints, "put-random", "--key-prefix", "busy/", "--seconds", SECONDS, *flags)


def rate(found):
    return f"{found['ops_per_s']:.0f} puts/s"


def pause(found):
    return f"longest pause {found['longest_gap_ms']:.0f} ms"


def highest_while(bench, figure):
    highest = 0
    while bench.is_running():
        highest = max(highest, figure())
        time.sleep(SAMPLE_S)
    return highest


def all_are_well(node):
    return b"3 of 3 voters are healthy" in holdfastctl(node.endpoint, "survive", check=False).stdout


@contextlib.contextmanager
def new_repository():
    with tempfile.TemporaryDirectory(prefix="holdfast-archive-") as directory:
        yield f"file://{directory}"


@contextlib.contextmanager
def loaded(size, *flags, node_class=Node):
    """A cluster with a million keys of 1 KiB, and its leader."""
    with Cluster(size, flags=[*ROOM, *flags], node_class=node_class) as cluster:
        leader = leader_of(cluster.start())
        Bench(leader.endpoint, "load", *GIGABYTE, "--in-flight", 32).result()
        yield cluster, leader


# ---- operations ----

def lost_disk():
    with loaded(3) as (cluster, leader):
        usual = puts(leader.endpoint).result()
        lost = next(n for n in cluster.nodes if n is not leader)
        lost.kill()
        shutil.rmtree(lost.data_dir)
        lost.flags += ["--join", leader.peer_url]
        wait_until(lambda: not all_are_well(leader))
        with puts(leader.endpoint, *UNTIL_STOPPED) as busy, Stopwatch() as took:
            holdfastctl(leader.endpoint, "member", "replace", lost.name)
            lost.start().wait_ready()
            wait_until(lambda: all_are_well(leader), "it gets no vote")
            meanwhile = busy.stop()
        print(f"a member that lost its disk votes again after {took}; {rate(usual)} before, "
              f"{rate(meanwhile)} meanwhile")


def snapshot():
    with loaded(3) as (cluster, leader):
        half = at_rate(puts(leader.endpoint).result()["ops_per_s"] / 2)
        usual = puts(leader.endpoint, *half).result()
        path = os.path.join(cluster.directory, "snapshot")
        with puts(leader.endpoint, *half, *UNTIL_STOPPED) as busy, Stopwatch() as took:
            holdfastctl(leader.endpoint, "snapshot", "save", path)
            meanwhile = busy.stop()
        print(f"snapshot save of {os.path.getsize(path) / 1e9:.1f} GB takes {took}, beside "
              f"{rate(usual)}: {p99_ms(usual)} before, {p99_ms(meanwhile)} meanwhile")


def rolling_restart():
    """holdfast-bench tries no call again, so all refusals show."""
    with Cluster(3) as cluster:
        with puts(cluster.start().endpoints, *at_rate(2000), *UNTIL_STOPPED) as busy:
            for node in 10 * cluster.nodes:
                wait_until(lambda n=node: all_are_well(n))
                time.sleep(0.2)
                node.stop()
                node.start().wait_ready()
            found = busy.stop()
        print(f"ten rolling restarts beside {rate(found)}: {pause(found)}, errors: {found['errors']}")


def huge_delete():
    keys = 10_000_000
    with Cluster(1, flags=ROOM) as cluster:
        node = cluster.start().nodes[0]
        Bench(node.endpoint, "put", "--keys", keys, "--total", keys, "--warm-up", 0, "--key-prefix",
              "gone/", "--value-bytes", 8, "--in-flight", 100).result()
        memory = [status_bytes(node, "RssAnon")]

        def is_deleted():
            memory.append(status_bytes(node, "RssAnon"))
            return answer.done() and has_none_left(node)
        with puts(node.endpoint, *at_rate(1000), *UNTIL_STOPPED) as busy, Stopwatch() as took, \
                Rpc(node) as rpc:
            answer = rpc.kv.DeleteRange.future(
                etcdrpc.DeleteRangeRequest(key=b"gone/", range_end=b"gone0"))
            wait_until(is_deleted, "the keys stay")
            found = busy.stop()
            said = answer.details() or f"{answer.result().deleted} deleted"
        print(f"one delete of {keys} keys takes {took} ({said}) and at most {max(memory) / 1e6:.0f} MB; "
              f"other puts: {pause(found)}, errors: {found['errors']}")


def has_none_left(node):
    """The read waits until all of the delete is done."""
    asked = holdfastctl(node.endpoint, "get", "gone/00000001", "--command-timeout=200ms", check=False)
    return asked.returncode == 0 and not asked.stdout


def migrate():
    etcd = NewEtcd if os.path.exists(NewEtcd.program) else Etcd
    with loaded(1, node_class=etcd) as (_, old), Cluster(1, flags=ROOM) as cluster, \
            puts(old.endpoint, *at_rate(2000), *UNTIL_STOPPED):
        new, path = cluster.nodes[0], os.path.join(cluster.directory, "snapshot")
        holdfastctl(old.endpoint, "snapshot", "save", path)
        ctl("snapshot", "restore", path, "--keep-revisions", "--name", new.name, "--data-dir",
            new.data_dir, "--initial-advertise-peer-urls", new.peer_url, *new.flags[:4])
        cluster.start()
        with Stopwatch() as took:
            said = run([HOLDFASTCTL, "--endpoints", new.endpoint, "migrate", "--from", old.endpoint,
                        "--take-over"], timeout_s=3600).stdout.decode()
        with Rpc(old) as there, Rpc(new) as here:
            assert there.status().header.revision == here.status().header.revision
        print(f"1 GB moves from etcd beside 2000 puts/s, and is compared, in {took}:",
              next(line for line in said.splitlines() if "Cutover complete" in line))


# ---- recovery ----

def writers_notice(flags):
    """The p99 at a fixed rate, how far the archive is behind then, and the best rate."""
    with Cluster(3, flags=[*ROOM, *flags]) as cluster:
        leader = leader_of(cluster.start())
        busy = puts(leader.endpoint, *at_rate(BUSY_PER_S))
        behind_s = highest_while(busy, lambda: metric(leader, "holdfast_archive_behind_seconds"))
        return (busy.result()["latency_us"]["p99"] / 1000, behind_s,
                puts(leader.endpoint).result()["ops_per_s"])


def archive():
    runs = {"without": [], "with": []}
    for _ in range(PAIRS):
        with new_repository() as repository:
            runs["without"].append(writers_notice([]))
            runs["with"].append(writers_notice(["--backup-repository", repository]))
    for name, seen in runs.items():
        p99, behind_s, best = zip(*seen)
        print(f"{name} an archive: at most {statistics.median(best):.0f} puts/s; at {BUSY_PER_S} p99 "
              f"{statistics.median(p99):.1f} ms, at most {max(behind_s):.2f} s behind")


def restore_once(node, repository):
    shutil.rmtree(node.data_dir)
    with Stopwatch() as took:
        restore_member(node, repository)
    return took


def fork_once(directory, repository):
    fork = Node("fork", directory, *free_ports(2), ["--fork-of", repository])
    try:
        with Stopwatch() as took, Rpc(fork.start().wait_ready()) as rpc:
            assert rpc.get(b"00000001").kvs
    finally:
        fork.kill()
    return took


def restore():
    with new_repository() as repository, loaded(1, "--backup-repository", repository) as (cluster, node):
        wait_archived(cluster)
        node.stop()
        took = restore_once(node, repository)
        print(f"1 GB is restored from the log alone in {took}: {GIGABYTE[1] / took.seconds:.0f} changes/s")
        ctl("backup", "roll", "--repository", repository)
        print(f"1 GB is restored from a complete state in {restore_once(node, repository)}; a fork "
              f"answers after {fork_once(cluster.directory, repository)}")


class Lag:
    """For how long the standby has lacked a revision that the leader has."""

    def __init__(self, leader, follower):
        self.leader, self.follower = leader, follower
        self.lacking = []

    def __call__(self):
        self.lacking.append((self.leader.status().header.revision, time.monotonic()))
        has = self.follower.status().header.revision
        self.lacking = [seen for seen in self.lacking if seen[0] > has]
        return time.monotonic() - self.lacking[0][1] if self.lacking else 0


def standby():
    with new_repository() as repository:
        flags = [*ROOM, "--backup-repository", repository]
        with Cluster(3, flags=flags) as first, \
                Cluster(1, token="second", flags=[*flags, "--standby-of", first.peer_urls]) as second:
            leader = leader_of(first.start())
            with Rpc(leader) as there, Rpc(second.start().nodes[0]) as here:
                busy = puts(leader.endpoint, *at_rate(BUSY_PER_S), "--seconds", 2 * SECONDS)
                lag_s = highest_while(busy, Lag(there, here))
            with puts(leader.endpoint, *at_rate(BUSY_PER_S), *UNTIL_STOPPED):
                time.sleep(1)
                said = ctl("--endpoints", second.endpoints, "standby", "switch", "--from", first.endpoints)
        stood = said.split("were paused for ")[1].split(".")[0]
        print(f"a standby is at most {lag_s:.2f} s behind {rate(busy.result())}; at a switch writers "
              f"stand still for {stood}")


SCENES = {scene.__name__.replace("_", "-"): scene for scene in (
    lost_disk, snapshot, rolling_restart, huge_delete, migrate, archive, restore, standby)}


def main():
    for name in sys.argv[1:] or SCENES:
        SCENES[name]()
        sys.stdout.flush()


if __name__ == "__main__":
    main()
