"""Compaction: invalid requests, and reads below, at and above the compacted revision."""

import os

import pytest

from harness.rpc import Compaction, Put, Range, Txn, op, pb, prefix_end, txn

COMPACTED = ("OUT_OF_RANGE", "etcdserver: mvcc: required revision has been compacted")
FUTURE = ("OUT_OF_RANGE", "etcdserver: mvcc: required revision is a future revision")


@pytest.mark.parametrize("physical", [False, True])
def test_reads_around_the_compacted_revision(client, prefix, physical):
    revisions = [client.put(prefix + b"k", b"%d" % i).header.revision for i in range(5)]
    gone = client.put(prefix + b"gone", b"x").header.revision
    client.delete(prefix + b"gone")
    assert client.compact(revisions[2], physical).header.revision == gone + 1
    for revision in revisions[:2]:
        assert client.refused(Range(key=prefix + b"k", revision=revision)) == COMPACTED
        assert client.refused(Range(key=b"\0", range_end=b"\0", revision=revision)) == COMPACTED
        assert client.refused(txn(success=[Range(key=b"x", revision=revision)])) == COMPACTED
    for i in range(2, 5):  # the compacted revision itself is still readable
        assert client.get(prefix + b"k", revision=revisions[i]) == b"%d" % i
    client.compact(gone + 1, physical)
    assert client.keys(prefix) == [b"k"]
    assert client.get(prefix + b"k", revision=gone + 1) == b"4"
    assert client.range(prefix + b"k").kvs[0].version == 5
    assert client.prefix(prefix, revision=gone + 1).count == 1


def test_invalid_revisions_are_rejected(client, prefix):
    newest = client.put(prefix, b"1").header.revision
    assert client.refused(Compaction(revision=newest + 1)) == FUTURE
    assert client.refused(Compaction(revision=-1)) == COMPACTED
    client.compact(newest)
    assert client.refused(Compaction(revision=newest)) == COMPACTED
    assert client.refused(Compaction(revision=newest - 1, physical=True)) == COMPACTED
    assert client.refused(Compaction()) == COMPACTED
    assert client.get(prefix) == b"1"
    assert client.revision() == newest


def test_compacting_at_the_latest_revision_keeps_live_keys(client, prefix):
    for i in range(0, 300, 100):
        client.send(Txn(success=[op(Put(key=prefix + b"%03d" % j)) for j in range(i, i + 100)]))
    client.delete(prefix + b"1", range_end=prefix + b"2")
    newest = client.revision()
    client.compact(newest, physical=True)
    assert client.keys(prefix) == [b"%03d" % i for i in [*range(100), *range(200, 300)]]
    deleted = client.delete(prefix, range_end=prefix_end(prefix))
    assert deleted.deleted == 200


def test_the_file_shrinks(client, prefix):
    """Defragment reclaims the space of compacted values and keeps the live ones."""
    def size():
        return client.maintenance.Status(pb.StatusRequest()).dbSize
    value = os.urandom(102400)
    for round_ in range(3):
        for i in range(100):
            newest = client.put(prefix + b"%03d" % i, value + b"%d" % round_).header.revision
    client.compact(newest, physical=True)
    full = size()
    client.maintenance.Defragment(pb.DefragmentRequest())
    assert size() < full - len(value) * 100
    assert [kv.value for kv in client.prefix(prefix).kvs] == [value + b"2"] * 100
