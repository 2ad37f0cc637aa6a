"""What a row of the table is, and how it is measured."""

import enum
import resource
import statistics
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from methods.target import Target

# A call returns a latency in seconds if it has measured one itself.
type Call = Callable[[], float | None]
# Prepares, yields the calls to time exactly once, and cleans up.
type Script = Callable[[Target], Iterator[Sequence[Call]]]

QUIET_S = 0.02  # the servers have settled once they use less than QUIET_SHARE of a core for this long
QUIET_SHARE = 0.1
SETTLE_S_MAX = 10


class Stage(enum.Enum):
    """The cluster and data that a row needs."""
    ARCHIVE = enum.auto()  # one member; Holdfast has a backup repository
    ARCHIVE_X10 = enum.auto()  # the same, with ten times the data
    REQUESTS = enum.auto()  # three members, with that larger data set
    DEPLOYED = enum.auto()  # three members from `holdfastctl init`


@dataclass(frozen=True)
class Row:
    name: str
    script: Script
    stage: Stage = Stage.REQUESTS
    is_on_etcd: bool = True
    is_offline: bool = False  # no server takes part, so the command's CPU time counts instead


def servers_cpu_s(target: Target) -> float:
    """Reads each process's CPU clock, with the ID that clock_getcpuclockid(3) would return."""
    return sum(time.clock_gettime(~pid << 3 | 2) for pid in target.cluster.pids())


def commands_cpu_s() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def settle(target: Target) -> float:
    """Waits for the work that earlier calls have left behind, and returns the servers' CPU time after it."""
    deadline = time.monotonic() + SETTLE_S_MAX
    used = servers_cpu_s(target)
    while True:
        time.sleep(QUIET_S)
        before, used = used, servers_cpu_s(target)
        if used - before < QUIET_S * QUIET_SHARE or time.monotonic() > deadline:
            return used


def measure(row: Row, target: Target) -> dict[str, float]:
    """Returns the median wall time and the mean CPU time of a call."""
    script = row.script(target)
    calls = next(script)
    servers, commands = settle(target), commands_cpu_s()
    walls = []
    for call in calls:
        began = time.perf_counter()
        walls.append(call() or time.perf_counter() - began)
    cpu_s = commands_cpu_s() - commands if row.is_offline else settle(target) - servers
    if next(script, None) is not None:
        raise ValueError(f"{row.name} yields twice")
    return {"wall_ms": 1000 * statistics.median(walls), "cpu_ms": 1000 * cpu_s / len(calls)}
