"""Checks the history of the `session` workload (load-go/session.go) against L2: a healthy client keeps its watch
and its lease."""

import collections
import re

# These faults leave every member in a healthy majority. After any other, the client's member may be outside it.
HARMLESS = {"delay", "delay-leader", "delay-entries", "slow-links", "reset-one-way", "compaction", "defragmentation",
            "snapshot", "move-leader", "passwords", "certificates", "restore", "standby-lost"}
LINE = re.compile(r'\{:type :ok, :f :([a-z-]+), :value (".*"), :process (\d+), :time (\d+)')


def check(history, outages):
    """Returns a verdict and its explanation. No fault excuses a lost watch. A lost lease is excused by an outage,
    given as (begin, end) in seconds, since its last response."""
    counts = collections.Counter()
    confirmed_s = {}
    for number, line in enumerate(history, 1):
        if not (match := LINE.match(line)):
            continue
        f, text, process, ns = match.groups()
        at_s = int(ns) / 1e9
        counts[f] += 1
        if f in ("granted", "renewed"):
            confirmed_s[process] = at_s
        elif f == "watch-lost":
            return "VIOLATED", f"line {number}: client {process} lost its watch: {text}"
        elif f == "lease-lost" and not any(begin < at_s and confirmed_s[process] < end for begin, end in outages):
            return "VIOLATED", f"line {number}: client {process} lost its lease without an outage"
    return ("valid" if counts["event"] and counts["renewed"] else "inconclusive",
            f"{counts['event']} events, {counts['renewed']} renewals; exempt: {counts['compacted']} compacted watches, "
            f"{counts['lease-lost']} leases lost in outages")
