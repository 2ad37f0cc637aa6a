"""The short workloads: probes the machine's limits, and runs each scenario in rows.py on a fresh cluster."""

import os

import load
import machine
import rows
from deployed import Deployed
from nodes import Cluster

PROBE_ROUNDS = 2000


class Session:
    """State shared by all runs of a comparison: programs, settings and results."""

    def __init__(self, options, results, log):
        self.options = options
        self.results = results
        self.log = log
        self.pair = 0

    def bench(self, cluster=None):
        return load.Bench(self.options.bench, self.pair + 1,
                          cluster.system.transport.client_flags if cluster else [])

    def cluster(self, system, spaces=None):
        return Cluster(system, os.path.join(self.options.dir, "data"), self.options.ctl, spaces)

    def deployed(self, system):
        return Deployed(system, os.path.join(self.options.dir, "data"), self.options.ctl)

    def is_chosen(self, name):
        return name in self.options.workloads

    def check_setup(self, raw):
        """Checks a setup run, and reports any failed requests."""
        failed = sum((raw.get("errors") or {}).values())
        if failed:
            self.log(f"pair {self.pair + 1}: {failed} requests failed while loading data: "
                     f"{raw['errors']}")

    def record(self, system, workload, metrics, raw=None):
        self.results.add(system, self.pair, workload, metrics, raw)
        shown = {row.metric for row in rows.ROWS if row.workload == workload} or {"ops_per_s", "total_p50_ms"}
        summary = ", ".join(f"{name} {value:,.5g}" for name, value in metrics.items()
                            if name in shown or name in ("errors", "is_growing") and value)
        self.log(f"pair {self.pair + 1}: {system}: {workload}: {summary}")


def probe(session):
    raw = session.bench().limit(session.options.dir, PROBE_ROUNDS)
    metrics = {f"{name}_p50_ms": median(raw[f"{name}_us"]) / 1000
               for name in ("own_write", "round", "total", "echo") if raw.get(f"{name}_us")}
    session.record("machine", rows.LIMIT, metrics, raw)


def median(value):
    return value["p50"] if isinstance(value, dict) else value


def load_keys(session, cluster, keys, value_bytes, in_flight=64):
    """Puts each key once, in random order."""
    session.check_setup(session.bench(cluster).run(
        cluster.target(session.options.target), cluster.pids(), "load",
        ["--connections", 16, "--in-flight", in_flight, "--keys", keys, "--value-bytes", value_bytes,
         "--warm-up", 0]))


def grant_leases(session, cluster, count):
    session.check_setup(session.bench(cluster).run(cluster.target(session.options.target), cluster.pids(),
                                       "lease", ["--keys", count, "--in-flight", 64]))


def measure(session, cluster, workload):
    seconds = session.options.seconds
    with machine.Freezes() as freezes:
        raw = session.bench(cluster).run(
            cluster.target(session.options.target), cluster.pids(), workload.bench,
            [*workload.arguments(), "--seconds", seconds, "--warm-up", workload.warm_up_s],
            seconds + load.EXTRA_S)
    metrics = load.metrics(raw)
    if freezes.percent is not None:
        metrics["frozen_percent"] = freezes.percent
    session.record(cluster.system.name, workload.name, metrics, raw)


def run_scenario(session, system, scenario):
    wanted = [w for w in scenario.workloads if session.is_chosen(w.name)]
    if not wanted:
        return
    with session.cluster(system) as cluster:
        if scenario.load_keys:
            load_keys(session, cluster, scenario.load_keys, wanted[0].value_bytes)
        if scenario.leases:
            grant_leases(session, cluster, scenario.leases)
        for workload in wanted:
            measure(session, cluster, workload)


def run_short(session, systems):
    """Runs one pair: each scenario on one system and then immediately on the other, so that both see the
    machine in the same state."""
    if session.is_chosen(rows.LIMIT):
        probe(session)
    for scenario in rows.SCENARIOS:
        for system in systems:
            run_scenario(session, system, scenario)
