"""Defines the workloads, and the table rows with their performance targets.

A scenario is a fresh cluster with preloaded keys, on which its workloads run in sequence. A row takes one
metric of a workload and sets a target for it: an improvement over etcd in the same run, or an absolute bound.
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

    def arguments(self):
        return ["--connections", self.connections, "--in-flight", self.in_flight,
                "--keys", self.keys, "--value-bytes", self.value_bytes, *self.more]


@dataclass(frozen=True)
class Scenario:
    workloads: tuple
    load_keys: int = 0  # keys put before the workloads, in random order
    leases: int = 0  # leases granted before the workloads


def kubernetes(name, *more):
    return Workload(name, "kubernetes", 223, 1, keys=10_000, more=("--watches", 91, "--limit", 20, *more))


def kubernetes_large(name, compact_every_s):
    return Workload(name, "kubernetes-large", 3 * 223, 1, keys=5000, warm_up_s=3, more=(
        "--watches", 3 * 91, "--limit", 20, "--concurrency", 64, "--compact-every", compact_every_s))


LIMIT, LOAD, MEMORY, RESTART_TERM, RESTART_KILL, FAILOVER = (
    "limit", "load", "memory", "restart-term", "restart-kill", "failover")

# Puts during a maintenance command. The first is the baseline; compaction is last as it discards history.
MAINTENANCE = (
    MAINTENANCE_NONE, MAINTENANCE_SNAPSHOT, MAINTENANCE_HASH, MAINTENANCE_DEFRAG, MAINTENANCE_COMPACT) = (
    "maintenance-none", "maintenance-snapshot", "maintenance-hash", "maintenance-defrag",
    "maintenance-compact")

# The long-running workloads. Those with a large data set share a cluster; --scale shrinks them.
LARGE_DATA = (LOAD, MEMORY, RESTART_TERM, RESTART_KILL, *MAINTENANCE)
LONG = (*LARGE_DATA, FAILOVER)

SCENARIOS = (
    Scenario((Workload("put-1", "put", 1, 1), Workload("get-1", "get", 1, 1, keys=1000),
           Workload("echo-1", "echo", 1, 1)), load_keys=1000),
    Scenario((Workload("put-64-one", "put-one", 16, 4),)),
    # The long warm-up excludes the one-time cost of preallocating log files.
    Scenario((Workload("written", "put-one", 16, 4, warm_up_s=10),)),
    Scenario((Workload("put-64", "put-random", 16, 4, keys=MILLION),)),
    Scenario((Workload("put-1000-one", "put-one", 100, 10),)),
    Scenario((Workload("put-1000", "put-random", 100, 10, keys=MILLION),)),
    Scenario((Workload("txn-64", "txn", 16, 4),)),
    Scenario((Workload("get-1000", "get", 100, 10),
           Workload("get-1000-ser", "get-serializable", 100, 10),
           Workload("echo-1000", "echo", 100, 10)), load_keys=100_000),
    Scenario((Workload("watch-one", "put-one", 16, 1, more=("--watches", 1000)),)),
    Scenario((Workload("watch-all", "put-random", 16, 1, more=("--watches", 10_000)),)),
    Scenario((Workload("watch-old", "put-random", 16, 1, more=("--watches", 16, "--watch-from", 1),
                    warm_up_s=0),), load_keys=100_000),
    Scenario((Workload("keep-alive", "keep-alive", 100, 10),), leases=100_000),
    Scenario((Workload("lock", "lock", 16, 4, keys=1000),), leases=1000),
    Scenario((kubernetes("kubernetes", "--concurrency", 5),)),
    Scenario((kubernetes("kubernetes-64", "--concurrency", 64),)),
    Scenario((kubernetes("kubernetes-idle", "--rate", 122),)),  # 100 writes per second
    # A run is far shorter than the API server's five minutes, but a compaction's work per write is the same.
    Scenario((kubernetes_large("kubernetes-large", compact_every_s=2),)),
    Scenario((kubernetes_large("kubernetes-large-history", compact_every_s=0),)),
    Scenario((Workload("range-100", "range", 16, 1, keys=200_000, more=("--limit", 100, "--first")),
           Workload("count", "count", 16, 1, keys=200_000),
           Workload("range-10000", "range", 8, 1, keys=200_000, more=("--limit", 10_000, "--first"))),
          load_keys=200_000),
)

NAMES = (LIMIT, *(w.name for s in SCENARIOS for w in s.workloads), *LONG)


@dataclass(frozen=True)
class Target:
    """One condition: `times` better than etcd, at most `times_baseline` times the baseline, a median of
    at most `at_most`, or a maximum over all runs of at most `worst`."""
    times: float = 0
    times_baseline: float = 0
    at_most: float = 0
    worst: float = 0


@dataclass(frozen=True)
class Row:
    title: str
    workload: str
    metric: str
    unit: str
    required: tuple = ()
    goal: tuple = ()
    higher_is_better: bool = False
    baseline: tuple = ()  # (workload, metric, label), measured by the probe or on Holdfast


def rate(title, workload, required, goal, baseline=()):
    return Row(title, workload, "ops_per_s", "/s", (Target(required),), (Target(goal),) if goal else (),
               higher_is_better=True, baseline=baseline)


def p99(title, workload, required, goal):
    return Row(title, workload, "p99_ms", "ms", (Target(required),), (Target(goal),) if goal else ())


def cpu(title, workload, required, goal, baseline=(), metric="cpu_us"):
    return Row(title, workload, metric, "µs", (Target(required),), (Target(goal),) if goal else (),
               baseline=baseline)


def maintenance(title, workload):
    return Row(title, workload, "p99_ms", "ms", (Target(times_baseline=2),),
               baseline=(MAINTENANCE_NONE, "p99_ms", "baseline"))


ECHO_RATE = ("echo-1000", "ops_per_s", "echo")
ECHO_CPU = ("echo-1000", "cpu_us", "echo")

ROWS = (
    Row("put, one in flight: median", "put-1", "p50_ms", "ms",
        (Target(times=2.5), Target(times_baseline=1.5)), (Target(times_baseline=1.2),),
        baseline=(LIMIT, "total_p50_ms", "probe")),
    rate("put, 64 in flight, one key", "put-64-one", 5, 7, ECHO_RATE),
    p99("– p99", "put-64-one", 6, 10),
    rate("put, 64 in flight, random over 1 M keys", "put-64", 5, 7, ECHO_RATE),
    p99("– p99", "put-64", 6, 10),
    rate("put, 1,000 in flight, one key", "put-1000-one", 4, 6, ECHO_RATE),
    p99("– p99", "put-1000-one", 5, 0),
    cpu("– server CPU per put", "put-1000-one", 4, 6, ECHO_CPU),
    rate("put, 1,000 in flight, random over 1 M keys", "put-1000", 4, 6, ECHO_RATE),
    p99("– p99", "put-1000", 5, 0),
    cpu("– server CPU per put", "put-1000", 4, 6, ECHO_CPU),
    rate("transaction (compare revision, put), 64 in flight", "txn-64", 5, 8, ECHO_RATE),
    rate("linearizable get, 1,000 in flight", "get-1000", 4, 5.5, ECHO_RATE),
    cpu("– server CPU", "get-1000", 6, 9, ECHO_CPU),
    rate("serializable get, 1,000 in flight", "get-1000-ser", 3.5, 4.5, ECHO_RATE),
    cpu("– server CPU", "get-1000-ser", 5, 8, ECHO_CPU),
    Row("linearizable get, one in flight: median", "get-1", "p50_ms", "ms", (Target(2),),
        (Target(3),), baseline=("echo-1", "p50_ms", "echo")),
    cpu("1,000 watches on one key: server CPU per event", "watch-one", 5, 0, metric="event_cpu_us"),
    cpu("10,000 watches on all keys: server CPU per event", "watch-all", 5, 0, metric="event_cpu_us"),
    Row("16 watches from an old revision: events", "watch-old", "events_per_s", "/s", (Target(5),),
        higher_is_better=True),
    rate("keepalive of 100,000 leases, 1,000 in flight", "keep-alive", 5, 0),
    rate("lock and unlock of 1,000 names, 64 in flight", "lock", 1, 0),
    rate("Kubernetes-like objects, 64 in flight", "kubernetes", 4, 0),
    rate("range, limit 100, over 200,000 keys", "range-100", 200, 1000, ECHO_RATE),
    rate("count of 200,000 keys", "count", 200, 1000, ECHO_RATE),
    rate("range, limit 10,000, over 200,000 keys in random order", "range-10000", 4, 8),
    rate("load of 1 M random keys, 1 KiB", LOAD, 5, 8),
    Row("anonymous memory after 1.7 M revisions of 1 KiB, per node", MEMORY, "anonymous_mb", "MB",
        (Target(at_most=256),), (Target(at_most=160),)),
    Row("restart with 1.8 M revisions of 1 KiB, after SIGTERM", RESTART_TERM, "first_get_ms", "ms",
        (Target(at_most=200),), (Target(at_most=50),)),
    Row("– after kill -9 under write load", RESTART_KILL, "first_get_ms", "ms",
        (Target(at_most=500),), (Target(at_most=200),)),
    maintenance("p99 of 1,000 puts/s during a snapshot of 1 GB", MAINTENANCE_SNAPSHOT),
    maintenance("– during HashKV", MAINTENANCE_HASH),
    maintenance("– during defragmentation", MAINTENANCE_DEFRAG),
    maintenance("– during a compaction of 1.8 M revisions", MAINTENANCE_COMPACT),
    Row("failover: kill -9 of the leader to the next write", FAILOVER, "gap_ms", "ms",
        (Target(at_most=80), Target(worst=300)), (Target(at_most=30),)),
    Row("bytes written per node, per byte of key and value", "written", "written_per_byte", "",
        (Target(at_most=3.2),), (Target(at_most=2.6),)),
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
