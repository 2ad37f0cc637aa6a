"""`holdfastctl survive` and the metrics name a degraded member, and show the figures behind the verdict."""

import json
import re

from harness.cluster import Cluster, holdfastctl, leader_of, wait_until
from harness.faultfs import FaultFs
from harness.metrics import metric

SLOW_MS = 400


def survive(cluster, *flags):
    return holdfastctl(cluster.endpoints, "survive", *flags, check=False)


def members(cluster):
    return {m["name"]: m for m in json.loads(survive(cluster, "-w", "json").stdout).get("members", [])}


def test_a_slow_disk_is_named_but_does_not_fail_survive():
    with FaultFs() as disk, Cluster(3, directory=disk.mount) as cluster:
        leader = leader_of(cluster.start())
        slow = next(n for n in cluster.nodes if n is not leader)
        disk.send(f"slow sync {slow.name}/member/journal/* {SLOW_MS}")

        def is_reported():
            done = survive(cluster)
            return done.returncode == 0 and f"{slow.name} is degraded: its fsyncs take".encode() in done.stdout

        def has_figure():
            found = members(cluster).get(slow.name, {})
            return found.get("degradation") == "disk" and found["disk_us"] >= SLOW_MS * 1000

        def write_until(condition, what):
            """An idle disk is never degraded."""
            wait_until(lambda: holdfastctl(leader.endpoint, "put", "key", "value", check=False) and condition(), what)
        gauge = 'holdfast_member_degraded{cause="disk"}'
        write_until(is_reported, "survive does not name the member")
        write_until(has_figure, "survive -w json does not name the member")
        write_until(lambda: metric(slow, gauge) == 1, "the member does not report that it is degraded")
        write_until(lambda: metric(slow, "holdfast_disk_latency_seconds") >= SLOW_MS / 1000, "the latency is too low")
        disk.send("clear")
        write_until(lambda: metric(slow, gauge) == 0, "the member stays degraded")


def test_a_member_that_is_down_has_broken_links_but_is_not_degraded():
    with Cluster(3) as cluster:
        n1, _, n3 = cluster.start().nodes
        n3.kill()

        def is_reported():
            text = survive(cluster).stdout.decode()
            return "broken link" not in text and re.search(
                r"RTT TO n1 +RTT TO n2 +RTT TO n3\nn1 .* - +[\d.]+ ms +BROKEN\nn2 .* [\d.]+ ms +- +BROKEN\n"
                r"n3 +\? +BROKEN +BROKEN +-\n", text)
        wait_until(is_reported, "survive does not show the links")
        found = {}
        wait_until(lambda: found.update(members(cluster)) or found)
        assert {"to": found["n3"]["id"], "rtt_us": None, "is_broken": True} in found["n1"]["links"]
        to_n2 = f'etcd_network_peer_round_trip_time_seconds_count{{To="{int(found["n2"]["id"], 16):x}"}}'
        wait_until(lambda: metric(n1, to_n2) > 0)
