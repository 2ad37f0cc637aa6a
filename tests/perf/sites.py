"""The workloads across sites: each member has a network namespace, and jepsen/wire.c delays their packets.
The load generator is next to the follower that it uses."""

import contextlib
import ctypes
import itertools
import os
import shutil
import subprocess
import time

import load
import rows
import run
from nodes import NODES

CLONE_NEWNET = 0x40000000
JOIN_KEYS, JOIN_VALUE_BYTES = 20_000, 50_000  # enough entries that etcd sends a snapshot too


def enter(space):
    if ctypes.CDLL(None, use_errno=True).setns(space.fileno(), CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "setns")


class Wire:
    def __init__(self, process):
        self.process = process
        *self.spaces, self.own = process.stdout.readline().split()

    def shape(self, rtt_ms, mbit=0):
        for a, b in itertools.permutations(range(1, NODES + 1), 2):
            print(f"link {a} {b} 0 {rtt_ms // 2} 0 {1000 * mbit}", file=self.process.stdin, flush=True)
            self.process.stdout.readline()


@contextlib.contextmanager
def network(build):
    """Yields a Wire. Meanwhile this process is on a further host, which has no delay."""
    with subprocess.Popen([os.path.join(build, "jepsen", "wire"), str(NODES + 1), "1"], text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        wire = Wire(process)
        wire.shape(rows.SITES_RTT_MS)
        with open("/proc/self/ns/net", "rb") as home, open(wire.own, "rb") as away:
            enter(away)
            try:
                yield wire
            finally:
                enter(home)


def measure(session, cluster, workload):
    leader = cluster.leader()
    follower = next(node for node in cluster.nodes if node is not leader)
    bench, seconds = session.bench(cluster), session.options.seconds
    with contextlib.ExitStack() as stack:
        if workload.name == rows.SITES_GET_AMONG_PUTS:
            stack.callback(load.stop, bench.start(leader.endpoint, (), "put",
                                                  [*workload.arguments(), "--seconds", seconds + load.EXTRA_S]))
        raw = bench.run(follower.endpoint, (), workload.bench,
                        [*workload.arguments(), "--seconds", seconds, "--warm-up", workload.warm_up_s],
                        seconds + load.EXTRA_S)
    session.record(cluster.system.name, workload.name, load.metrics(raw), raw)


def measure_join(session, cluster, wire):
    """Times a new member from its start until it has caught up."""
    leader = cluster.leader()
    node, status = next(seen for seen in cluster.statuses() if seen[0] is not leader)
    member = [cluster.ctl, "--endpoints", leader.endpoint, "member"]
    node.kill()
    shutil.rmtree(os.path.join(node.directory, node.name))
    wire.shape(0)
    run.load_keys(session, cluster, JOIN_KEYS, JOIN_VALUE_BYTES, in_flight=4)
    for change in (["remove", f"{status['header']['member_id']:x}"],
                   ["add", node.name, "--learner", "--peer-urls", node.peer_url]):
        subprocess.run(member + change, check=True, stdout=subprocess.DEVNULL)
    wire.shape(rows.SITES_RTT_MS, rows.SITES_MBIT)
    node.flags += ["--initial-cluster-state", "existing"]
    began = time.monotonic()
    node.start()
    cluster.wait_applied(load.EXTRA_S)
    session.record(cluster.system.name, rows.SITES_JOIN, {"join_s": time.monotonic() - began})


def run_sites(session, systems):
    wanted = [w for w in rows.SITES if session.is_chosen(w.name)]
    if not wanted and not session.is_chosen(rows.SITES_JOIN):
        return
    if os.geteuid() != 0 or not os.path.exists("/dev/net/tun"):
        session.log("skipping the workloads across sites, which need root and TUN devices")
        return
    for system in systems:
        with network(session.options.build) as wire, session.cluster(system, wire.spaces) as cluster:
            run.grant_leases(session, cluster, rows.SITES[0].keys)
            for workload in wanted:
                if workload.bench == "get":  # the compares, which come first, expect no keys
                    run.load_keys(session, cluster, workload.keys, workload.value_bytes)
                measure(session, cluster, workload)
            if session.is_chosen(rows.SITES_JOIN) and session.pair == 0:
                measure_join(session, cluster, wire)
