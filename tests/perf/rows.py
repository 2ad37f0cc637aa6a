"""Defines the workloads, and the tables that show their results.

A scenario is a fresh cluster with preloaded keys, on which its workloads run in sequence. A row of a table
shows one metric of a workload.
"""

from dataclasses import dataclass

KEY_BYTES = 8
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
    counts_bytes: bool = False  # those written to the disk

    def arguments(self):
        return ["--connections", self.connections, "--in-flight", self.in_flight,
                "--keys", self.keys, "--value-bytes", self.value_bytes, *self.more]


@dataclass(frozen=True)
class Scenario:
    workloads: tuple
    load_keys: int = 0  # keys put before the workloads, in random order
    leases: int = 0  # leases granted before the workloads
    with_tls: bool = True  # whether it is repeated with TLS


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
    *(Scenario((Workload(f"written-{size}", "put-random", 16, 4, value_bytes=size, counts_bytes=True),),
               with_tls=False)
      for size in (256, 5000, 100_000)),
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

NAMES = (LIMIT, *(w.name for s in SCENARIOS for w in s.workloads), *(w.name for w in SITES), SITES_JOIN, *LONG)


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
    "Bytes written per member, for each byte of key and value": tuple(
        Row(f"random values of {size:,} bytes", f"written-{size}", "written_per_byte", "")
        for size in (256, 5000, 100_000)),
    "A million keys of 1 KiB": (
        rate("loading them in random order", LOAD),
        Row("anonymous memory of a member with 1.7 million revisions", MEMORY, "anonymous_mb", "MB"),
        Row("restart with 1.8 million revisions, after SIGTERM", RESTART_TERM, "first_get_ms", "ms"),
        Row("– after kill -9 under write load", RESTART_KILL, "first_get_ms", "ms"),
        p99(MAINTENANCE_NONE, "p99 latency of 1,000 puts/s"),
        p99(MAINTENANCE_SNAPSHOT, "– during a snapshot"),
        p99(MAINTENANCE_HASH, "– during HashKV"),
        p99(MAINTENANCE_COMPACT, "– during a compaction"),
        p99(MAINTENANCE_DEFRAG, "– during defragmentation"),
    ),
    "Failover": (Row("write outage after kill -9 of the leader", FAILOVER, "gap_ms", "ms"),),
}

ROWS = tuple(row for table in TABLES.values() for row in table)


def row_of(workload):
    """Returns the workload's first row, whose title names it."""
    return next(row for row in ROWS if row.workload == workload)


# The README's table. Kubernetes always uses TLS.
HEADLINES = (
    (rate("Kubernetes' request mix with TLS, 64 in flight", "kubernetes-64"), True),
    (rate("the same with objects of 10 to 70 KB", "kubernetes-large"), True),
    (rate("random writes, 64 in flight", "put-64"), False),
    (rate("linearizable reads, 1,000 in flight", "get-1000"), False),
    (row_of(FAILOVER), False), (row_of(RESTART_TERM), False), (row_of(MEMORY), False),
)


class UnknownWorkload(Exception):
    pass


def chosen(names):
    """Parses a list of workloads or groups, separated by spaces or commas. An empty list selects all."""
    words = set(names.replace(",", " ").split())
    if not words:
        return set(NAMES)
    picked = set()
    for word in words:
        if word in ("short", "long"):
            picked |= {n for n in NAMES if (n in LONG) == (word == "long")}
        elif word in NAMES:
            picked.add(word)
        else:
            raise UnknownWorkload(f"unknown workload {word}; choose from: short long {' '.join(NAMES)}")
    return picked
