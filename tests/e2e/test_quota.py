"""The flags that limit the store: --quota-backend-bytes and --auto-compaction-*."""

import os

import grpc

from harness.cluster import Cluster, etcdctl, wait_until
from harness.faults import flush
from harness.rpc import Client, Put, Range

MIB = 1 << 20


def is_refused(client, request, text):
    try:
        client.send(request)
    except grpc.RpcError as error:
        assert text in error.details()
        return True
    return False


def test_puts_are_rejected_at_the_quota_until_space_is_freed():
    with Cluster(1, ["--quota-backend-bytes", str(4 * MIB)]) as cluster, \
            Client(cluster.start().endpoints) as client:
        node = cluster.nodes[0]
        value = os.urandom(MIB)
        for _ in range(6):
            is_refused(client, Put(key=b"large", value=value), "database space exceeded")
        flush(node)
        wait_until(lambda: is_refused(client, Put(key=b"k"), "database space exceeded"))
        wait_until(lambda: b"NOSPACE" in etcdctl(node.endpoint, "alarm", "list").stdout)
        assert client.get(b"large") == value
        client.compact(client.delete(b"large").header.revision, physical=True)
        flush(node)
        etcdctl(node.endpoint, "alarm", "disarm")
        client.put(b"k", b"v")


def test_periodic_compaction_discards_old_history():
    """The `revision` mode checks only every five minutes, so it is tested by a simulator scenario."""
    with Cluster(1, ["--auto-compaction-mode=periodic", "--auto-compaction-retention=1s"]) as cluster, \
            Client(cluster.start().endpoints) as client:
        old = client.put(b"k", b"old").header.revision
        client.put(b"k", b"new")
        wait_until(lambda: is_refused(client, Range(key=b"k", revision=old), "has been compacted"))
        assert client.get(b"k") == b"new"
