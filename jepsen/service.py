"""Judges availability as a client with all endpoints sees it. Once a fault has healed and the cluster accepts writes,
etcd's Go client must be served, even while some members are still catching up or repairing (L3)."""

import re
from collections.abc import Iterable, Iterator, Sequence

# A client may need a few timeouts to notice that its old connections are dead.
FAILURES_TOLERATED = 25
FAILED_SHARE_MAX = 0.5
LINE = re.compile(r"\{:type :(invoke|ok|fail|info), .*:process (\d+), :time (\d+)")


def operations(history: Iterable[str]) -> Iterator[tuple[float, float, bool]]:
    """Yields when each completed operation began and ended, in seconds, and whether it succeeded."""
    began_s: dict[str, float] = {}
    for match in filter(None, map(LINE.match, history)):
        kind, process, ns = match.groups()
        if kind == "invoke":
            began_s[process] = int(ns) / 1e9
        else:
            yield began_s.pop(process), int(ns) / 1e9, kind == "ok"


def check(history: Iterable[str], calms: Sequence[tuple[float, float]]) -> tuple[str, str]:
    """Returns a verdict on the operations that ran within a calm period, and its explanation. It weighs them by
    their duration, because one timeout takes as long as thousands of successes."""
    count, failures, total_s, failed_s = 0, 0, 0.0, 0.0
    for began_s, ended_s, is_ok in operations(history):
        if any(begin <= began_s and ended_s <= end for begin, end in calms):
            count += 1
            total_s += ended_s - began_s
            failures += not is_ok
            failed_s += 0 if is_ok else ended_s - began_s
    share = failed_s / total_s if total_s else 0
    is_violated = failures > FAILURES_TOLERATED and share > FAILED_SHARE_MAX
    return ("VIOLATED" if is_violated else "valid" if count else "inconclusive",
            f"between faults, {failures} of {count} requests failed, which took {share:.0%} of the clients' time")
