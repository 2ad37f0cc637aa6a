"""Incident detection on real processes. tests/unit/server/incident has the rules."""

import json
import os

from harness import etcdrpc
from harness.cluster import Cluster, holdfastctl, leader_of, wait_until
from harness.faults import Rpc
from harness.http1 import b64, fetch
from harness.metrics import metric


def incidents(node, **request):
    body = fetch(node.client_port, "/v3/holdfast/incidents", "POST", json.dumps(request))[-1]
    return json.loads(body).get("incidents", [])


def fill(rpc, prefix):
    keys = [b"%s%03d" % (prefix, i) for i in range(100)]
    for key in keys:
        rpc.put(key, b'{"title": "a post", "key": "%s"}' % key)
    return keys


def delete(rpc, keys):
    return [rpc.kv.DeleteRange(etcdrpc.DeleteRangeRequest(key=key)).header.revision for key in keys]


def test_bulk_changes_are_listed_and_only_alerts_warn():
    with Cluster(3, ["--incident-alert-prefixes=secret/"]) as cluster:
        leader = leader_of(cluster.start())
        follower = next(node for node in cluster.nodes if node is not leader)
        with Rpc(leader) as rpc:
            news, secrets, _ = fill(rpc, b"news/"), fill(rpc, b"secret/"), fill(rpc, b"other/")
            deleted = delete(rpc, news[:30])
            wait_until(lambda: [i for i in incidents(follower) if not i.get("is_ongoing")])
            assert metric(follower, "holdfast_incidents_open") == 0
            garbled = [rpc.put(key, os.urandom(64)).header.revision for key in secrets[:35]]
            leader.wait_for("holdfastctl undo 2")
            wait_until(lambda: not any(i.get("is_ongoing") for i in incidents(follower)))
            assert {i["prefix"]: list(range(int(i["first_revision"]), int(i["last_revision"]) + 1))
                    for i in incidents(follower)} == {b64(b"news/"): deleted, b64(b"secret/"): garbled}
            wait_until(lambda: all(metric(node, "holdfast_incidents_open") == 1 for node in cluster.nodes))
            findings = str(holdfastctl(cluster.endpoints, "doctor", check=False))
            assert "holdfastctl undo 2" in findings and "secret/" not in findings
            listing = holdfastctl(follower.endpoint, "undo").stdout.decode()
            assert '70% of the keys there remain; news/000: "{\\"title' in listing and listing.count("(ALERT)") == 1
            rpc.kv.Compact(etcdrpc.CompactionRequest(revision=deleted[0]))
        assert b"no sample: the history has been compacted" in holdfastctl(follower.endpoint, "undo").stdout
        old, new = json.loads(holdfastctl(follower.endpoint, "undo", "-w", "json").stdout)["incidents"]
        assert old["is_compacted"] and new["sample"]["key"] == b64(secrets[0]) and new["cosine"] < 0.5
        assert incidents(follower, resolves=2)[1]["is_resolved"]
        assert metric(follower, "holdfast_incident_id") == 0


def test_the_sample_of_a_secret_is_hidden():
    secret = json.dumps({"apiVersion": "v1", "data": {"a": "hunter2", "b": "x" * 300}, "kind": "Secret"}).encode()
    with Cluster(1) as cluster:
        node = cluster.start().nodes[0]
        with Rpc(node) as rpc:
            for i in range(40):
                rpc.put(b"vault/%02d" % i, secret)
        holdfastctl(node.endpoint, "del", "vault/", "--prefix")
        node.wait_for("holdfastctl undo 1")
        assert b"vault/00: (hidden) -> deleted" in holdfastctl(node.endpoint, "undo").stdout
        listing = holdfastctl(node.endpoint, "undo", "-w", "json")
        assert json.loads(listing.stdout)["incidents"][0]["sample"] == {"key": b64(b"vault/00"), "value_hidden": True}
        assert b"hunter2" not in listing.stderr


def test_an_alert_holds_back_automatic_compaction():
    with Cluster(1) as cluster:
        node = cluster.start().nodes[0]
        with Rpc(node) as rpc:
            deleted = delete(rpc, fill(rpc, b"app/"))
        wait_until(lambda: metric(node, "holdfast_incidents_open"))
        node.stop()
        node.flags = [*node.flags, "--auto-compaction-retention=1s"]
        node.start().wait_ready()
        wait_until(lambda: metric(node, "etcd_debugging_mvcc_compact_revision") == deleted[0] - 1)
        incidents(node, resolves=1)
        wait_until(lambda: metric(node, "etcd_debugging_mvcc_compact_revision") == deleted[-1])
