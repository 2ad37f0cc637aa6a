"""Incident detection on real processes. tests/unit/server/incident measures its accuracy."""

import json
import os

from etcd3 import etcdrpc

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


def test_incidents_are_reported_until_they_are_resolved():
    with Cluster(3, ["--incident-exclude=scratch/"]) as cluster:
        leader = leader_of(cluster.start())
        with Rpc(leader) as rpc:
            delete(rpc, fill(rpc, b"scratch/"))
            deleted = delete(rpc, fill(rpc, b"secret/news/"))
            garbled = [rpc.put(key, os.urandom(64)).header.revision for key in fill(rpc, b"secret/help/")[:60]]
        leader.wait_for("holdfastctl undo 2")
        follower = next(node for node in cluster.nodes if node is not leader)
        wait_until(lambda: not any(i.get("is_ongoing") for i in incidents(follower)))
        assert {i["prefix"]: list(range(int(i["first_revision"]), int(i["last_revision"]) + 1))
                for i in incidents(follower)} == {b64(b"secret/news/"): deleted, b64(b"secret/help/"): garbled}
        wait_until(lambda: all(metric(node, "holdfast_incidents_open") == 2 for node in cluster.nodes))
        findings = str(holdfastctl(cluster.endpoints, "doctor", check=False))
        assert "holdfastctl undo 2" in findings and "secret/" not in findings
        assert incidents(follower, resolves=2)[1]["is_resolved"]
        assert metric(follower, "holdfast_incident_id") == 1


def test_an_incident_holds_back_automatic_compaction():
    with Cluster(1) as cluster:
        node = cluster.start().nodes[0]
        with Rpc(node) as rpc:
            deleted = delete(rpc, fill(rpc, b"app/"))
        wait_until(lambda: incidents(node))
        node.stop()
        node.flags = [*node.flags, "--auto-compaction-retention=1s"]
        node.start().wait_ready()
        wait_until(lambda: metric(node, "etcd_debugging_mvcc_compact_revision") == deleted[0] - 1)
        incidents(node, resolves=1)
        wait_until(lambda: metric(node, "etcd_debugging_mvcc_compact_revision") == deleted[-1])
