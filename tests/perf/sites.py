"""The workloads across sites: each member has a network namespace, and jepsen/wire.c delays their packets.
The load generator is next to the follower that it uses."""

import contextlib
import ctypes
import itertools
import os
import subprocess

import load
import rows
import run
from nodes import NODES

CLONE_NEWNET = 0x40000000


def enter(space):
    if ctypes.CDLL(None, use_errno=True).setns(space.fileno(), CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "setns")


@contextlib.contextmanager
def network(build):
    """Yields the members' namespaces. Meanwhile this process is on a further host, which has no delay."""
    with subprocess.Popen([os.path.join(build, "jepsen", "wire"), str(NODES + 1), "1"], text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as wire:
        *spaces, own = wire.stdout.readline().split()
        for a, b in itertools.permutations(range(1, NODES + 1), 2):
            print(f"link {a} {b} 0 {rows.SITES_RTT_MS // 2} 0 0", file=wire.stdin, flush=True)
            wire.stdout.readline()
        with open("/proc/self/ns/net", "rb") as home, open(own, "rb") as away:
            enter(away)
            try:
                yield spaces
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


def run_sites(session, systems):
    wanted = [w for w in rows.SITES if session.is_chosen(w.name)]
    if wanted and (os.geteuid() != 0 or not os.path.exists("/dev/net/tun")):
        session.log("skipping the workloads across sites, which need root and TUN devices")
        return
    for system in systems if wanted else ():
        with network(session.options.build) as spaces, session.cluster(system, spaces) as cluster:
            run.grant_leases(session, cluster, wanted[0].keys)
            for workload in wanted:
                if workload.bench == "get":  # the compares, which come first, expect no keys
                    run.load_keys(session, cluster, workload.keys, workload.value_bytes)
                measure(session, cluster, workload)
