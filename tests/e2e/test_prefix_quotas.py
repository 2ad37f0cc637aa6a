"""Quotas on prefixes, and a NOSPACE alarm that applies to one. tests/sim/scenario_quotas.c has the faults."""

import json
import os
import shutil
import urllib.request

import grpc
import pytest

from harness.backup import wait_archived
from harness.cluster import WAIT_S, Cluster, etcdctl, holdfastctl, wait_until
from harness.rpc import Client, Put, txn

MIB = 1 << 20
NO_SPACE = ("RESOURCE_EXHAUSTED", "etcdserver: mvcc: database space exceeded")


@pytest.fixture
def node():
    with Cluster(1, ["--quota-backend-bytes", str(32 * MIB)]) as cluster:
        yield cluster.start().nodes[0]


def quotas(node):
    return json.loads(holdfastctl(node.endpoint, "quota", "list", "-w", "json").stdout)["quotas"]


def test_a_full_quota_is_named_and_leaves_the_cluster_healthy(node):
    prefix = 'a"\x1b/'
    with Client(node.endpoint) as client:
        for i in range(3):
            client.put(f"{prefix}{i}".encode(), b"value")
        shown = holdfastctl(node.endpoint, "quota", "set", prefix, "--keys", "3", "--bytes", "1MiB").stdout
        assert b"FULL" in shown and b"\x1b" not in shown
        assert client.refused(Put(key=f"{prefix}new".encode())) == (
            "RESOURCE_EXHAUSTED", 'holdfast: prefix quota exceeded: a"\\x1b/')
        assert [(q["keys"], q["bytes"], q["bytes_max"], q["is_full"]) for q in quotas(node)] == [(3, 30, MIB, True)]
        with urllib.request.urlopen(node.client_url + "/metrics", timeout=WAIT_S) as page:
            assert b'holdfast_quota_full{prefix="a%22%1B/"} 1\n' in page.read()
        report = holdfastctl(node.endpoint, "doctor", check=False).stdout
        assert b"has reached its quota" in report and b"\n0 failed" in report
        etcdctl(node.endpoint, "endpoint", "health")
        holdfastctl(node.endpoint, "quota", "remove", prefix)
        client.put(f"{prefix}new".encode())


def test_bad_arguments_are_explained(node):
    for words, text in [(["set", "a/"], b"needs --bytes, --keys or both"), (["set", "--keys=1"], b"takes one prefix"),
                        (["set", "a/", "--bytes=lots"], b"such as 8GB"), (["set", "a/", "--keys=0"], b"at least 1"),
                        (["set", "", "--keys=1"], b"1 to 256 bytes"), (["remove", "a/"], b"has no quota")]:
        assert text in holdfastctl(node.endpoint, "quota", *words, check=False).stderr
    assert quotas(node) == []


def test_a_snapshot_file_keeps_the_quotas_and_etcd_can_restore_it(node, tmp_path):
    holdfastctl(node.endpoint, "put", "t/1", "value")
    holdfastctl(node.endpoint, "quota", "set", "t/", "--keys", "1")
    saved = quotas(node)
    holdfastctl(node.endpoint, "snapshot", "save", str(tmp_path / "saved.db"))
    etcdctl("", "snapshot", "restore", str(tmp_path / "saved.db"), "--data-dir", str(tmp_path / "etcd"))
    node.stop()
    shutil.rmtree(node.data_dir)
    holdfastctl("", "snapshot", "restore", str(tmp_path / "saved.db"), "--data-dir", node.data_dir, "--name", node.name,
                "--initial-advertise-peer-urls", node.peer_url, *node.flags[:4])
    node.start().wait_ready()
    wait_until(lambda: quotas(node) == saved)
    assert b"quota exceeded: t/" in holdfastctl(node.endpoint, "put", "t/2", "value", check=False).stderr


def test_nospace_stops_only_the_runaway_and_etcds_cure_works(node):
    with Client(node.endpoint) as client:
        with pytest.raises(grpc.RpcError, match=NO_SPACE[1]):
            for i in range(2000):
                client.put(b"/jobs/ci/%d" % i, os.urandom(50_000))
        assert b"alarm:NOSPACE" in etcdctl(node.endpoint, "alarm", "list").stdout
        assert b'applies to "/jobs/ci/"' in holdfastctl(node.endpoint, "quota", "list").stdout
        assert client.refused(Put(key=b"/jobs/ci/new")) == NO_SPACE
        client.put(b"/jobs/ci/0", os.urandom(51_000))
        client.put(b"/jobs/other/new", os.urandom(50_000))
        etcdctl(node.endpoint, "lease", "grant", "60")

        client.compact(client.delete(b"/jobs/ci/", range_end=b"/jobs/ci0").header.revision)
        etcdctl(node.endpoint, "defrag")
        assert b"alarm:NOSPACE" in etcdctl(node.endpoint, "alarm", "disarm").stdout
        client.put(b"/jobs/ci/new")
        assert etcdctl(node.endpoint, "alarm", "list").stdout == b""


def test_deleting_a_runaways_small_keys_does_not_stop_the_other_writers(node):
    with Client(node.endpoint) as client:
        with pytest.raises(grpc.RpcError, match=NO_SPACE[1]):
            for _ in range(2000):
                client.send(txn(success=[Put(key=b"/events/" + os.urandom(80).hex().encode(), value=os.urandom(150))
                                         for _ in range(128)]))
        client.delete(b"/events/", range_end=b"/events0")
        etcdctl(node.endpoint, "defrag")  # waits for the flush
        status = json.loads(etcdctl(node.endpoint, "endpoint", "status", "-w", "json").stdout)[0]["Status"]
        assert status["dbSizeInUse"] > 1.1 * 32 * MIB, "the tombstones alone exceed the margin"
        client.put(b"/leases/node")
        with pytest.raises(grpc.RpcError, match=NO_SPACE[1]):
            for i in range(320):
                client.put(b"/other/%d" % i, os.urandom(50_000))


def test_a_promoted_standby_enforces_the_quotas(site):
    holdfastctl(site.cluster.endpoints, "quota", "set", "k", "--keys", "1")
    wait_archived(site.cluster)
    standby = site.standby.start().wait_ready()
    holdfastctl(standby.endpoint, "standby", "promote", "--force")
    assert b"quota exceeded: k" in holdfastctl(standby.endpoint, "put", "key2", "value", check=False).stderr
    holdfastctl(standby.endpoint, "del", "key")
    wait_until(lambda: holdfastctl(standby.endpoint, "put", "key2", "value", check=False).returncode == 0)
