"""Checks the Go client's histories. Each check returns a verdict and its explanation."""

import collections
import re
import subprocess

import sessions
from clients import CHECK, VERDICTS

# The manual states "about 1 s": a segment is cut every second, and then has to be uploaded.
RPO_S = 1.5
SILENCE_MIN_S = 5  # the session workload writes every 4 s, and renews every 3.3 s
RESTORE_JUMP = 1_000_000_000  # added to the revision
LINE = re.compile(r"\{:type :(\w+), :f :([a-z-]+), :value (.*), :process (\d+), :time (\d+), :index \d+(?:, :revision (\d+))?")

Operation = collections.namedtuple("Operation", "outcome f value process begin_s end_s revision")


def operations_of(path):
    begun_s = {}
    with path.open() as history:
        for line in history:
            outcome, f, value, process, ns, revision = LINE.match(line).groups()
            if outcome == "invoke":
                begun_s[process] = int(ns) / 1e9
            else:
                yield Operation(outcome, f, value, int(process), begun_s.pop(process), int(ns) / 1e9, int(revision or 0))


def numbers_of(operation):
    return [int(word) for word in re.findall(r"\d+", operation.value)]


def writes(operations, disaster, final_s):
    """Every acknowledged element must be in the final reads, which began at `final_s`. The disaster may take only the
    end of the history, and no more of it than the RPO."""
    adds = {numbers_of(o)[1]: o for o in operations if o.f == "add"}
    finals = {numbers_of(o)[0]: numbers_of(o)[1:] for o in operations
              if o.f == "read" and o.outcome == "ok" and o.begin_s >= final_s}
    acknowledged = {element: o for element, o in adds.items() if o.outcome == "ok"}
    if unread := {numbers_of(o)[0] for o in acknowledged.values()} - finals.keys():
        return "inconclusive", f"the sets {sorted(unread)} have no final read"
    found = collections.Counter(element for elements in finals.values() for element in elements)
    if wrong := [e for e, count in found.items() if count > 1 or e not in adds or adds[e].outcome == "fail"]:
        return "VIOLATED", f"elements that were refused, never sent or applied twice: {wrong[:10]}"
    old = {e: o for e, o in acknowledged.items() if o.revision < RESTORE_JUMP}
    if not old or len(old) == len(acknowledged) or max(o.end_s for o in old.values()) < disaster.begin_s - RPO_S:
        return "inconclusive", "no write was acknowledged just before the disaster, or none after it"
    lost = acknowledged.keys() - found.keys()
    if not lost:
        return "valid", f"none of {len(acknowledged)} acknowledged writes was lost"
    kept = max((o.revision for e, o in old.items() if e in found), default=0)
    if holes := sorted(e for e in lost if e not in old or old[e].revision < kept):
        return "VIOLATED", f"{len(holes)} acknowledged writes were lost, but not to the disaster: {holes[:10]}"
    lost_s = max(o.end_s for o in old.values()) - min(old[e].end_s for e in lost)
    return ("valid" if lost_s <= RPO_S else "VIOLATED",
            f"of {len(acknowledged)} acknowledged writes, the disaster took {len(lost)}, "
            f"from its last {lost_s:.2f} s (limit: {RPO_S} s)")


def watches_and_leases(path, spans, disaster):
    """L2, until the restore, which is one of its exceptions."""
    with path.open() as history:
        before = [line for line in history if int(LINE.match(line)[5]) / 1e9 < disaster.begin_s]
    return sessions.check(before, [(span.begin_s, span.end_s) for span in spans if span.event.is_outage])


def liveness(operations, periods, workers):
    """A watch or a lease can also be lost without an error."""
    for period in periods:
        seen = {(o.process, o.f) for o in operations if period.begin_s <= o.end_s <= period.end_s}
        if silent := {(process, f) for process in range(workers) for f in ("event", "renewed")} - seen:
            verdict = "VIOLATED" if period.end_s - period.begin_s >= SILENCE_MIN_S else "inconclusive"
            return verdict, f"after {period.name}, these clients recorded no such thing: {sorted(silent)}"
    return "valid", f"every client had events and renewals in each of {len(periods)} periods"


def model(name, path):
    done = subprocess.run([CHECK, "--model", name, path], capture_output=True, text=True)
    return VERDICTS.get(done.returncode, "UNREADABLE"), " ".join((done.stdout or done.stderr).split())


def data(before, after, keys):
    if before[0] != keys:
        return "inconclusive", f"the cluster began with {before[0]} of {keys} keys"
    return ("valid" if before == after else "VIOLATED",
            f"{after[0]} of {keys} keys; their hash was {before[1][:12]}, and is {after[1][:12]}")
