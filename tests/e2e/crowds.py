#!/usr/bin/env -S PYTHONPATH=tests /usr/bin/python3 -B
"""Prints what many watches, leases and log-ins cost, and what they do to other clients.

    make crowds                T='watches leases log-ins' by default
"""

import json
import sys
import time

from etcd3 import etcdrpc

from harness.bench import Bench, p99_ms
from harness.cluster import Cluster, holdfastctl, leader_of, wait_until
from harness.faults import Rpc, status_bytes

WATCHES = 1_000_000
LEASES = 100_000
LEASE_S = 60
LOG_INS_PER_S = 500
RATE = 1000  # of the other clients, in an open loop: a stall delays all that were due in it
SECONDS = 10
WARM_UP_S = 30  # the watches are created meanwhile


def others(endpoint, *flags):
    """Clients who have nothing to do with the crowd."""
    return Bench(endpoint, "put-random", "--rate", RATE, "--in-flight", 400, "--seconds", SECONDS,
                 *flags)


def watches():
    """Each of another key, on 100 connections."""
    with Cluster(1) as cluster:
        node = cluster.start().nodes[0]
        before = status_bytes(node, "VmHWM")
        seen = Bench(node.endpoint, "echo", "--watches", WATCHES, "--watch-keys", "--keys", WATCHES,
                     "--connections", 100, "--in-flight", 1, "--rate", 10, "--warm-up", WARM_UP_S)
        assert seen.result()["watches"] == WATCHES, "they take longer than the warm-up"
        print(f"{WATCHES} watches: {(status_bytes(node, 'VmHWM') - before) / 1e6:.0f} MB")


def attach_keys(node):
    """A key for each lease."""
    with Rpc(node) as rpc:
        for first in range(1, LEASES + 1, 100):
            ops = [etcdrpc.RequestOp(request_put=etcdrpc.PutRequest(key=b"leased/%d" % i, lease=i))
                   for i in range(first, first + 100)]
            rpc.kv.Txn(etcdrpc.TxnRequest(success=ops), timeout=60)


def seconds_left(node):
    """Of the first lease."""
    found = holdfastctl(node.endpoint, "lease", "timetolive", "1", "-w", "json")
    return json.loads(found.stdout)["ttl"]


def leases():
    """All end in the same moment: a new leader gives each its full time."""
    with Cluster(3) as cluster:
        leader = leader_of(cluster.start())
        Bench(leader.endpoint, "lease", "--keys", LEASES, "--ttl", LEASE_S).result()
        attach_keys(leader)
        quiet = others(leader.endpoint).result()
        target = next(n for n in cluster.nodes if n is not leader)
        ids = {m.split(", ")[2]: m.split(", ")[0] for m in
               holdfastctl(cluster.endpoints, "member", "list").stdout.decode().splitlines()}
        holdfastctl(cluster.endpoints, "move-leader", ids[target.name])
        wait_until(lambda: seconds_left(target) <= 1, "the leases do not run", 2 * LEASE_S)
        busy = others(target.endpoint)
        with Rpc(target) as rpc:
            def left():
                return rpc.kv.Range(etcdrpc.RangeRequest(key=b"leased/", range_end=b"leased0",
                                                         count_only=True), timeout=60).count
            wait_until(lambda: left() < LEASES, "no lease ends")
            began = time.monotonic()
            wait_until(lambda: left() == 0, "not all leases end")
        print(f"{LEASES} leases with a key each end within {time.monotonic() - began:.1f} s; puts: "
              f"{p99_ms(quiet)} before, {p99_ms(busy.result())} meanwhile")


def log_ins():
    with Cluster(3) as cluster:
        leader = leader_of(cluster.start())
        holdfastctl(leader.endpoint, "user", "add", "root:secret")
        holdfastctl(leader.endpoint, "auth", "enable")
        user = ["--user", "root:secret"]
        quiet = others(leader.endpoint, *user).result()
        crowd = Bench(leader.endpoint, "log-in", *user, "--rate", LOG_INS_PER_S, "--in-flight", 400,
                      "--seconds", SECONDS + 2)
        busy = others(leader.endpoint, *user).result()
        print(f"{crowd.result()['ops_per_s']:.0f} log-ins a second; puts: {p99_ms(quiet)} before, "
              f"{p99_ms(busy)} meanwhile")


SCENES = {"watches": watches, "leases": leases, "log-ins": log_ins}


def main():
    for name in sys.argv[1:] or SCENES:
        SCENES[name]()


if __name__ == "__main__":
    main()
