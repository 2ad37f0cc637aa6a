"""Measures how defragmentation, compaction, hashing and snapshots of a large store affect put latency."""

import os
import subprocess
import time

import load
import rows

RATE = 1000  # puts per second, in an open loop, so a stall delays every put scheduled during it
VALUE_BYTES = 1024
DRAIN_S = 2  # for the puts that a stall has held up


def command(session, cluster, name):
    """Returns the command line, or None for the baseline run."""
    status = cluster.statuses()[0][1]
    commands = {
        rows.MAINTENANCE_SNAPSHOT: ["snapshot", "save", os.path.join(cluster.directory, "snapshot")],
        rows.MAINTENANCE_HASH: ["endpoint", "hashkv", "--command-timeout", "600s"],
        rows.MAINTENANCE_DEFRAG: ["defrag", "--command-timeout", "600s"],
        rows.MAINTENANCE_COMPACT: ["compaction", str(status["header"]["revision"]), "--physical",
                                   "--command-timeout", "600s"],
    }
    if name not in commands:
        return None
    return [session.options.ctl, "--endpoints", cluster.leader().endpoint, *commands[name]]


def measure(session, cluster, name, keys):
    """Runs the command once on the leader, under a put load that lasts at least as long."""
    line = command(session, cluster, name)
    puts = session.bench(cluster).start(
        cluster.target(session.options.target), cluster.pids(), "put-random",
        ["--rate", RATE, "--connections", 16, "--in-flight", 400, "--keys", keys,
         "--value-bytes", VALUE_BYTES, "--warm-up", 0, "--seconds", load.UNTIL_DONE_S,
         # A stall must be measured in full.
         "--call-timeout", 600_000])
    end = time.monotonic() + session.options.seconds
    done = subprocess.run(line, capture_output=True, text=True, check=False) if line else None
    if done and done.returncode != 0:
        load.stop(puts)
        raise load.Aborted(f"{' '.join(line)}: {done.stderr.strip()}")
    time.sleep(max(end - time.monotonic(), DRAIN_S))
    puts.terminate()
    raw = load.finish(puts, load.EXTRA_S)
    session.record(cluster.system.name, name, load.metrics(raw), raw)


def run(session, cluster, keys):
    for name in rows.MAINTENANCE:
        if session.is_chosen(name):
            measure(session, cluster, name, keys)
