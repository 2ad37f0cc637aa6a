"""Runs holdfast-bench and extracts metrics from its output."""

import json
import subprocess
import time

import machine
from machine import Aborted

EXTRA_S = 300  # a run that exceeds its duration by this much is considered hung
UNTIL_DONE_S = 7200  # timeout for runs with a fixed amount of work
SAMPLE_S = 0.25


class Bench:
    """Runs the load generator. Both systems in a pair get the same `--seed`."""

    def __init__(self, program, seed, flags):
        self.program = program
        self.seed = seed
        self.flags = flags

    def command(self, endpoints, pids, workload, arguments):
        return [self.program, "--endpoints", endpoints, "--seed", str(self.seed), *self.flags,
                *(("--server-pids", ",".join(map(str, pids))) if pids else ()),
                "--json", "-", "--quiet", *map(str, arguments), workload]

    def start(self, endpoints, pids, workload, arguments):
        return spawn(self.command(endpoints, pids, workload, arguments))

    def run(self, endpoints, pids, workload, arguments, limit_s=UNTIL_DONE_S, watch=None):
        """Returns the run's JSON output. Calls `watch` periodically while it runs."""
        return finish(self.start(endpoints, pids, workload, arguments), limit_s, watch)

    def limit(self, directory, rounds):
        command = [self.program, "--dir", directory, "--rounds", str(rounds), "--json", "-",
                   "--quiet", "limit"]
        return finish(spawn(command), EXTRA_S)


def spawn(command):
    return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                            text=True, start_new_session=True)


def finish(process, limit_s, watch=None, parse=json.loads):
    """Waits for a load generator and returns its output. The process is reaped even on an exception."""
    deadline = time.monotonic() + limit_s
    try:
        while True:
            if watch:
                watch()
            try:
                out, err = process.communicate(timeout=SAMPLE_S)
                break
            except subprocess.TimeoutExpired:
                if time.monotonic() > deadline:
                    raise Aborted(f"{process.args} timed out") from None
    except BaseException:
        process.kill()
        process.wait()
        raise
    if process.returncode != 0 or not out.strip():
        raise Aborted(f"{' '.join(process.args)} exited with status {process.returncode}: {err.strip()}")
    return parse(out)


def stop(process):
    """Stops a run whose result is no longer needed."""
    process.terminate()
    try:
        process.communicate(timeout=10)
    except subprocess.TimeoutExpired:
        process.kill()
        process.communicate()


def metrics(raw):
    """Returns a run's metrics in the table's units."""
    latency = raw.get("latency_us") or {}
    found = {
        "ops_per_s": raw.get("ops_per_s"),
        "gap_ms": raw.get("longest_gap_ms"),
        "cpu_us": raw.get("server_cpu_us_per_op"),
        "events_per_s": raw.get("events_per_s") or None,
        "event_cpu_us": raw.get("server_cpu_us_per_event") or None,
        "client_cpu_us": raw.get("client_cpu_us_per_op"),
        "written_bytes": raw.get("server_written_bytes_per_op"),
        # An empty read counts as an error, because it skipped the work being measured.
        "errors": sum((raw.get("errors") or {}).values()) + raw.get("empty_answers", 0),
    }
    for name in ("p50", "p90", "p99", "p999", "p9999", "max"):
        if latency.get(name) is not None:
            found[f"{name}_ms"] = latency[name] / 1000
    return {name: value for name, value in found.items() if value is not None}


class MemoryWatch:
    """Tracks the peak anonymous memory of any node in the cluster."""

    def __init__(self, pids):
        self.pids = pids
        self.peak = 0

    def __call__(self):
        self.peak = max(self.peak, self.now())

    def now(self):
        return max(machine.anonymous_bytes(pid) for pid in self.pids)
