"""The sustained workloads: minutes of writes with compaction, and operations on a churned store on a cloud disk."""

import contextlib
import dataclasses
import math
import os
import time

import grpc

import churned
import cloud_disk
import etcd_benchmark
import load
import rows
import steady
from deployed import revision_and_size
from harness.cluster import WAIT_S, wait_until
from harness.rpc import TIMED_OUT, Compaction, Range
from long_run import MB, scaled
from maintenance import DRAIN_S
from nodes import NODES

PAGE_KEYS = 10_000
DELETED_SHARE = 0.6
SECONDS_MIN = 3  # so that each third of a run has samples
CALL_TIMEOUT_MS = 600_000  # a stall must be measured in full


class Sampler:
    """Called while a load runs. Records the store's revision and size, and compacts it regularly."""

    def __init__(self, cluster, client, compact_every_s):
        self.cluster, self.client, self.compact_every_s = cluster, client, compact_every_s
        self.memory = load.MemoryWatch(cluster.pids())
        self.samples = []
        self.compactions = {}  # by revision

    def __call__(self):
        self.cluster.keep_cached()
        self.memory()
        revision, size = revision_and_size(self.client)
        self.samples.append(steady.Sample(time.monotonic(), revision, size))
        periods = (self.samples[-1].time_s - self.samples[0].time_s) // self.compact_every_s
        if periods > len(self.compactions) and revision not in self.compactions:
            self.compactions[revision] = self.client.kv.Compact.future(Compaction(revision=revision), WAIT_S)

    def last(self, seconds):
        """Leaves out the time in which the load generator connected and created its keys."""
        began = time.monotonic() - seconds
        return [s._replace(time_s=s.time_s - began) for s in self.samples if s.time_s >= began]

    def failed_compactions(self):
        return sum(call.code() != grpc.StatusCode.OK for call in self.compactions.values())


class Trial:
    """One workload on one system. The methods that rows.Sustained names return its metrics."""

    def __init__(self, session, cluster, workload, data_set):
        self.session, self.cluster, self.workload, self.data_set = session, cluster, workload, data_set
        self.bench = session.bench(cluster)
        self.disk = None
        if workload.has_cloud_disk:
            self.disk = cluster.resources.enter_context(cloud_disk.CloudDisk(session.options.build))
        self.leader = self.client = self.raw = None

    def start(self, disk):
        """Starts the cluster with a warm cache."""
        if self.data_set:
            churned.install(self.data_set, self.cluster, disk)
            self.leader = self.cluster.start().leader()
        else:
            self.cluster.add(1 if disk else NODES, disk)
            self.leader = self.cluster.bootstrap()
        self.client = self.cluster.resources.enter_context(self.cluster.client(self.leader))
        if not self.data_set and self.workload.bench in ("put-random", "get"):
            self.session.check_setup(self.bench.run(self.leader.endpoint, (), "load", self.arguments()))
        self.cluster.keep_cached()
        if self.disk:
            self.disk.limit()

    def arguments(self, prefix=churned.PREFIX):
        return [*self.workload.arguments(), "--key-prefix", prefix, "--warm-up", 0, "--call-timeout", CALL_TIMEOUT_MS]

    def run_load(self, watch=None, more=()):
        if self.workload.uses_etcd_benchmark:
            self.raw = etcd_benchmark.run(self.cluster, self.leader, self.workload, watch)
        else:
            self.raw = self.bench.run(self.leader.endpoint, self.cluster.pids(), self.workload.bench,
                                      [*self.arguments(), "--seconds", self.workload.seconds, *more], watch=watch)
        return load.metrics(self.raw)

    def run_writes(self):
        period_s = self.workload.compact_every_s
        compacts_itself = self.workload.bench == "kubernetes"
        sampler = Sampler(self.cluster, self.client, math.inf if compacts_itself else period_s)
        metrics = self.run_load(sampler, ["--compact-every", period_s] if compacts_itself else [])
        self.raw["samples"] = sampler.last(self.raw["seconds"])
        metrics["errors"] += sampler.failed_compactions()
        return metrics | {"anonymous_mb": sampler.memory.peak / MB}

    def disk_costs(self, before):
        after, puts = self.disk.counts(), self.raw["operations"]
        payload = puts * (len(churned.key(0)) + self.workload.value_bytes)
        return {"written_per_byte": (after.written_bytes - before.written_bytes) / payload,
                "disk_operations": (after.operations - before.operations) / puts}

    def reads(self):
        self.start(self.disk)
        return self.run_load()

    def writes(self):
        self.start(self.disk)
        before = self.disk.counts() if self.disk and self.data_set else None
        metrics = self.run_writes() | steady.metrics(self.raw["samples"], self.workload.keys)
        return metrics | (self.disk_costs(before) if before else {})

    def written(self):
        """Includes the compaction that is still owed at the end."""
        self.start(self.disk)
        before = self.disk.counts()
        metrics = self.run_writes()
        self.client.put(b"end")  # the current revision may be compacted already
        churned.compact_fully(self.client)
        return metrics | self.disk_costs(before)

    def reboot(self):
        node = churned.install(self.data_set, self.cluster, self.disk)
        self.disk.unmount()
        self.disk.mount()
        self.disk.limit()
        began = time.monotonic()
        with self.cluster.client(node.start().wait_ready()) as client:
            client.get(churned.key(0))
            first_get_s = time.monotonic() - began
            listed = sum(len(client.range(churned.key(first), range_end=churned.key(first + PAGE_KEYS)).kvs)
                         for first in range(0, self.workload.keys, PAGE_KEYS))
        if listed != self.workload.keys:
            raise load.Aborted(f"listed {listed} of {self.workload.keys} keys")
        return {"first_get_ms": 1000 * first_get_s, "list_s": time.monotonic() - began}

    def join(self):
        """Only the new member needs the cloud disk, since the leader reads from its cache."""
        self.start(None)
        node, revision = self.cluster.add(disk=self.disk), self.client.revision()
        if self.cluster.is_etcd:
            self.cluster.control(self.leader, "member", "add", node.name, "--learner", "--peer-urls", node.peer_url)
            node.flags += ["--initial-cluster-state=existing"]

        def has_caught_up():
            with contextlib.suppress(grpc.RpcError):
                return client.send(Range(key=churned.key(0), serializable=True)).header.revision >= revision

        began = time.monotonic()
        with self.cluster.client(node.start().wait_ready()) as client:
            wait_until(has_caught_up, "the new member did not catch up", load.EXTRA_S)
        return {"join_s": time.monotonic() - began}

    def delete(self):
        self.start(self.disk)
        span = {"key": churned.key(0), "range_end": churned.key(round(DELETED_SHARE * self.workload.keys))}

        def is_deleted():
            with contextlib.suppress(grpc.RpcError):
                return self.client.range(**span, count_only=True).count == 0

        revision, timeouts = self.client.revision(), 0
        puts = self.bench.start(self.leader.endpoint, (), self.workload.bench,
                                [*self.arguments("/other/"), "--seconds", load.UNTIL_DONE_S])
        self.cluster.resources.callback(puts.kill)
        wait_until(lambda: self.client.revision() > revision, "the other puts did not begin")
        began = time.monotonic()
        try:
            self.client.delete(**span)
        except grpc.RpcError as error:
            if error.code().name not in TIMED_OUT:
                raise
            timeouts = 1
            wait_until(is_deleted, "the delete timed out, and did not complete later")
        deleted = time.monotonic()
        churned.compact_fully(self.client)
        times = {"delete_s": deleted - began, "compact_s": time.monotonic() - deleted}
        time.sleep(DRAIN_S)
        puts.terminate()
        self.raw = load.finish(puts, load.EXTRA_S)
        metrics = load.metrics(self.raw)
        return metrics | times | {"errors": metrics["errors"] + timeouts}


def resized(workload, options):
    return dataclasses.replace(workload, keys=scaled(workload.keys, options.scale),
                               seconds=max(SECONDS_MIN, round(workload.seconds * options.stretch)),
                               compact_every_s=math.ceil(workload.compact_every_s * min(options.stretch, 1)))


def unmet_need(workload):
    if not cloud_disk.is_available():
        return "root, FUSE and loop devices"
    if workload.uses_etcd_benchmark and not os.path.exists(etcd_benchmark.PROGRAM):
        return "`make peers`"
    return None


def run_sustained(session, systems):
    """Runs once however many pairs there are."""
    for workload in (resized(w, session.options) for w in rows.SUSTAINED if session.is_chosen(w.name)):
        if need := unmet_need(workload):
            session.log(f"skipping {workload.name}, which needs {need}")
            continue
        for system in systems:
            data_set = churned.data_set(session, system, workload) if workload.is_churned else None
            with session.deployed(system) as cluster:
                trial = Trial(session, cluster, workload, data_set)
                metrics = getattr(trial, workload.method)()
                session.record(system.name, workload.name, metrics, trial.raw)
