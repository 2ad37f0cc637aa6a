"""Defines the workloads, and the tables that show their results.

A scenario is a fresh cluster with preloaded keys, on which its workloads run in sequence. A row of a table
shows one metric of a workload.
"""

import fnmatch
from dataclasses import dataclass

import methods.table

MILLION = 1_000_000


@dataclass(frozen=True)
class Workload:
    name: str
    bench: str  # holdfast-bench's name for it
    connections: int
    in_flight: int  # per connection
    keys: int = 100_000
    value_bytes: int = 256
    more: tuple = ()
    warm_up_s: int = 1

    def arguments(self):
        return ["--connections", self.connections, "--in-flight", self.in_flight,
                "--keys", self.keys, "--value-bytes", self.value_bytes, *self.more]


@dataclass(frozen=True)
class Scenario:
    workloads: tuple
    load_keys: int = 0  # keys put before the workloads, in random order
    leases: int = 0  # leases granted before the workloads


@dataclass(frozen=True)
class Sustained(Workload):
    """Runs on one member if it has a churned store or a cloud disk, and otherwise on three."""
    method: str = "writes"  # of sustained.Trial
    seconds: int = 0
    compact_every_s: int = 0
    is_churned: bool = True
    has_cloud_disk: bool = True
    uses_etcd_benchmark: bool = False


def three_members(name, bench, **more):
    return Sustained(name, bench, 100, 10, keys=20_000, is_churned=False, has_cloud_disk=False, **more)


def kubernetes(name, *more):
    return Workload(name, "kubernetes", 223, 1, keys=10_000, more=("--watches", 91, "--limit", 20, *more))


def kubernetes_large(name, compact_every_s):
    return Workload(name, "kubernetes-large", 3 * 223, 1, keys=5000, warm_up_s=3, more=(
        "--watches", 3 * 91, "--limit", 20, "--concurrency", 64, "--compact-every", compact_every_s))


LIMIT, LOAD, MEMORY, RESTART_TERM, RESTART_KILL, FAILOVER = (
    "limit", "load", "memory", "restart-term", "restart-kill", "failover")

# Puts during a maintenance command. The first is the baseline, and the last reclaims what compaction freed.
MAINTENANCE = (
    MAINTENANCE_NONE, MAINTENANCE_SNAPSHOT, MAINTENANCE_HASH, MAINTENANCE_COMPACT, MAINTENANCE_DEFRAG) = (
    "maintenance-none", "maintenance-snapshot", "maintenance-hash", "maintenance-compact",
    "maintenance-defrag")

# The long-running workloads. Those with a large data set share a cluster; --scale shrinks them.
LARGE_DATA = (LOAD, MEMORY, RESTART_TERM, RESTART_KILL, *MAINTENANCE)
LONG = (*LARGE_DATA, FAILOVER)

SCENARIOS = (
    Scenario((Workload("put-1", "put", 1, 1), Workload("get-1", "get", 1, 1, keys=1000),
           Workload("echo-1", "echo", 1, 1)), load_keys=1000),
    Scenario((Workload("put-64-one", "put-one", 16, 4),)),
    Scenario((Workload("put-64", "put-random", 16, 4, keys=MILLION),)),
    Scenario((Workload("put-1000-one", "put-one", 100, 10),)),
    Scenario((Workload("put-1000", "put-random", 100, 10, keys=MILLION),)),
    Scenario((Workload("txn-64", "txn", 16, 4),)),
    Scenario((Workload("get-1000", "get", 100, 10),
           Workload("get-1000-ser", "get-serializable", 100, 10),
           Workload("get-1000-connections", "get", 1000, 1),
           Workload("echo-1000", "echo", 100, 10)), load_keys=100_000),
    Scenario((Workload("watch-one", "put-one", 16, 1, more=("--watches", 1000)),)),
    Scenario((Workload("watch-all", "put-random", 16, 1, more=("--watches", 10_000)),)),
    Scenario((Workload("watch-old", "put-random", 16, 1, more=("--watches", 16, "--watch-from", 1),
                    warm_up_s=0),), load_keys=100_000),
    Scenario((Workload("keep-alive", "keep-alive", 100, 10),), leases=100_000),
    Scenario((Workload("lock", "lock", 16, 4, keys=1000),), leases=1000),
    Scenario((kubernetes("kubernetes", "--concurrency", 5),)),
    Scenario((kubernetes("kubernetes-64", "--concurrency", 64),)),
    Scenario((kubernetes("kubernetes-quiet", "--rate", 122),)),  # 100 writes per second
    # A run is far shorter than the API server's five minutes, but a compaction's work per write is the same.
    Scenario((kubernetes_large("kubernetes-large", compact_every_s=2),)),
    Scenario((kubernetes_large("kubernetes-large-history", compact_every_s=0),)),
    Scenario((Workload("range-100", "range", 16, 1, keys=200_000, more=("--limit", 100, "--first")),
           Workload("count", "count", 16, 1, keys=200_000),
           Workload("range-10000", "range", 8, 1, keys=200_000, more=("--limit", 10_000, "--first"))),
          load_keys=200_000),
)

SITES_RTT_MS, SITES_MBIT = 60, 400
SITES_JOIN = "sites-join"
SITES_GET_AMONG_PUTS = "sites-get-among-puts"
SITES = tuple(Workload(name, bench, 4, 50, keys=1000, more=("--rate", 200)) for name, bench in (
    ("sites-txn", "txn"), ("sites-put", "put"), ("sites-get", "get"), (SITES_GET_AMONG_PUTS, "get"),
    ("sites-keep-alive", "keep-alive")))

SUSTAINED = (
    Sustained("sustained-small", "put-random", 16, 16, seconds=60, compact_every_s=5, has_cloud_disk=False),
    Sustained("reboot", "", 1, 1, value_bytes=2000, method="reboot"),
    Sustained("sustained-large", "put-random", 16, 16, keys=2 * MILLION, seconds=480, compact_every_s=30),
    # The last compaction would dominate a much shorter run.
    Sustained("written", "put-random", 16, 256, keys=2 * MILLION, more=("--rate", 1000), method="written",
              seconds=900, compact_every_s=30),
    Sustained("sustained-kubernetes", "kubernetes", 223, 1, keys=50_000, seconds=180, compact_every_s=10,
              more=("--watches", 91, "--limit", 20, "--concurrency", 64), is_churned=False),
    Sustained("join", "", 1, 1, keys=2 * MILLION, method="join"),
    Sustained("delete", "put-random", 16, 256, keys=500_000, more=("--rate", 200), method="delete"),
    three_members("deployed-put", "put-random", seconds=36, compact_every_s=3),
    three_members("deployed-get", "get", method="reads", seconds=10),
    three_members("benchmark-put", "put", seconds=36, compact_every_s=3, uses_etcd_benchmark=True),
    three_members("benchmark-get", "range", method="reads", seconds=10, uses_etcd_benchmark=True),
)

GROUPS = {
    "short": (LIMIT, *(w.name for s in SCENARIOS for w in s.workloads), *(w.name for w in SITES), SITES_JOIN),
    "long": LONG,
    "sustained": tuple(w.name for w in SUSTAINED),
    "methods": methods.table.NAMES,
}
NAMES = tuple(name for group in GROUPS.values() for name in group)


@dataclass(frozen=True)
class Row:
    title: str
    workload: str
    metric: str
    unit: str  # higher is better for "/s", and lower for the others


def rate(title, workload):
    return Row(title, workload, "ops_per_s", "/s")


def median(title, workload):
    return Row(title, workload, "p50_ms", "ms")


def p99(workload, title="– p99 latency"):
    return Row(title, workload, "p99_ms", "ms")


def cpu(workload, title="– server CPU per request"):
    return Row(title, workload, "cpu_us", "µs")


def write_rate(title, workload):
    return Row(title, workload, "writes_per_s", "/s")


def over_time(title, workload):
    return (write_rate(title, workload), p99(workload), Row("– longest pause", workload, "gap_ms", "ms"),
            Row("– largest size of the store", workload, "size_mb", "MB"))


SUSTAINED_TABLES = {
    "Three members on a local disk, 1,000 requests in flight": (
        write_rate("puts", "deployed-put"), p99("deployed-put"), cpu("deployed-put"),
        write_rate("puts from etcd's `benchmark`", "benchmark-put"), p99("benchmark-put"),
        rate("linearizable gets", "deployed-get"), p99("deployed-get"), cpu("deployed-get"),
        rate("linearizable gets from etcd's `benchmark`", "benchmark-get"), p99("benchmark-get"),
    ),
    "One member on a local disk": over_time("puts on 30 MB of live data", "sustained-small"),
    "One member on a cloud disk": (
        *over_time("writes in Kubernetes' request mix", "sustained-kubernetes"),
        *over_time("puts on 2 million keys", "sustained-large"),
        Row("– anonymous memory", "sustained-large", "anonymous_mb", "MB"),
        Row("– bytes written per byte", "sustained-large", "written_per_byte", ""),
        Row("– disk operations per put", "sustained-large", "disk_operations", ""),
        Row("bytes written per byte, at 1,000 puts/s on those keys", "written", "written_per_byte", ""),
        Row("– disk operations per put", "written", "disk_operations", ""),
        Row("from a reboot to a complete list of 100,000 keys", "reboot", "list_s", "s"),
        Row("– to the first get", "reboot", "first_get_ms", "ms"),
        Row("a new member receives 2 million keys", "join", "join_s", "s"),
        Row("deleting 300,000 keys", "delete", "delete_s", "s"),
        Row("– compacting them", "delete", "compact_s", "s"),
        Row("– longest wait of other puts", "delete", "max_ms", "ms"),
    ),
}

TABLES = {
    "Kubernetes": (
        rate("Kubernetes' request mix, 5 in flight", "kubernetes"), p99("kubernetes"), cpu("kubernetes"),
        rate("Kubernetes' request mix, 64 in flight", "kubernetes-64"), p99("kubernetes-64"), cpu("kubernetes-64"),
        median("Kubernetes' request mix, 100 writes/s: median latency", "kubernetes-quiet"), cpu("kubernetes-quiet"),
        rate("large objects, 64 in flight", "kubernetes-large"), p99("kubernetes-large"), cpu("kubernetes-large"),
        rate("large objects, without compaction", "kubernetes-large-history"),
    ),
    "Writes": (
        median("put, one in flight: median latency", "put-1"),
        rate("put of one key, 64 in flight", "put-64-one"), p99("put-64-one"),
        rate("put of random keys, 64 in flight", "put-64"), p99("put-64"),
        rate("put of one key, 1,000 in flight", "put-1000-one"), p99("put-1000-one"),
        rate("put of random keys, 1,000 in flight", "put-1000"), p99("put-1000"), cpu("put-1000"),
        rate("compare-and-swap, 64 in flight", "txn-64"),
    ),
    "Reads": (
        median("linearizable get, one in flight: median latency", "get-1"),
        rate("linearizable get, 1,000 in flight", "get-1000"), cpu("get-1000"),
        rate("linearizable get, 1,000 connections", "get-1000-connections"), cpu("get-1000-connections"),
        rate("serializable get, 1,000 in flight", "get-1000-ser"),
        rate("page of 100 out of 200,000 keys", "range-100"),
        rate("page of 10,000 out of 200,000 keys", "range-10000"),
        rate("count of 200,000 keys", "count"),
    ),
    "Watches, leases and locks": (
        Row("1,000 watches on one key: server CPU per event", "watch-one", "event_cpu_us", "µs"),
        Row("10,000 watches on all keys: server CPU per event", "watch-all", "event_cpu_us", "µs"),
        Row("16 watches from an old revision: events", "watch-old", "events_per_s", "/s"),
        rate("renewals of 100,000 leases, 1,000 in flight", "keep-alive"),
        rate("lock and unlock of 1,000 names, 64 in flight", "lock"),
    ),
    f"Median latency at a follower, with three sites {SITES_RTT_MS} ms apart": (
        median("put", "sites-put"),
        median("compare-and-swap", "sites-txn"),
        median("linearizable get", "sites-get"),
        median("linearizable get among puts", SITES_GET_AMONG_PUTS),
        median("lease renewal", "sites-keep-alive"),
    ),
    f"Adding a member over {SITES_MBIT} Mbit/s, {SITES_RTT_MS} ms away": (
        Row("1 GB of incompressible data, which fills the link for 20 s", SITES_JOIN, "join_s", "s"),
    ),
    "A million keys of 1 KiB": (
        rate("loading them in random order", LOAD),
        Row("anonymous memory of a member with 1.7 million revisions", MEMORY, "anonymous_mb", "MB"),
        Row("warm restart with 1.8 million revisions, after SIGTERM", RESTART_TERM, "first_get_ms", "ms"),
        Row("– after kill -9 under write load", RESTART_KILL, "first_get_ms", "ms"),
        p99(MAINTENANCE_NONE, "p99 latency of 1,000 puts/s"),
        p99(MAINTENANCE_SNAPSHOT, "– during a snapshot"),
        p99(MAINTENANCE_HASH, "– during HashKV"),
        p99(MAINTENANCE_COMPACT, "– during a compaction"),
        p99(MAINTENANCE_DEFRAG, "– during defragmentation"),
    ),
    "Failover": (Row("write outage after kill -9 of the leader", FAILOVER, "gap_ms", "ms"),),
}


def rows_of(tables):
    return tuple(row for table in tables.values() for row in table)


ROWS = rows_of(SUSTAINED_TABLES | TABLES)


def row_of(workload, metric=None):
    """Without a metric, returns the workload's first row, whose title names it."""
    return next(row for row in ROWS if row.workload == workload and metric in (None, row.metric))


# The README's table.
HEADLINES = (
    write_rate("puts on three members, local disk", "deployed-put"),
    write_rate("– from etcd's `benchmark`", "benchmark-put"),
    rate("linearizable gets on three members", "deployed-get"),
    row_of("sustained-kubernetes"),
    *(row_of("sustained-large", metric) for metric in (None, "gap_ms", "anonymous_mb")),
    row_of("reboot"), row_of("join"),
    row_of(FAILOVER),
)


class UnknownWorkload(Exception):
    pass


def chosen(names):
    """Parses a list of workloads, wildcards or groups, separated by spaces or commas. An empty list selects all."""
    words = set(names.replace(",", " ").split())
    if not words:
        return set(NAMES)
    picked = set()
    for word in words:
        if word in GROUPS:
            picked.update(GROUPS[word])
        elif matches := fnmatch.filter(NAMES, word):
            picked.update(matches)
        else:
            raise UnknownWorkload(f"unknown workload {word}; choose from: {' '.join((*GROUPS, *NAMES))}")
    return picked
