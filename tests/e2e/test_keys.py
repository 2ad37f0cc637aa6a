"""Keys and values with arbitrary bytes, and of any size up to the limit."""

import random

import pytest

from harness.cluster import Cluster
from harness.rpc import DEADLINE_S, Client, Compare, Delete, Put, Range, Txn, op, prefix_end, txn
from harness.small_machine import REQUEST_MEMORY

EMPTY_KEY = ("INVALID_ARGUMENT", "etcdserver: key is not provided")
TOO_LARGE = ("INVALID_ARGUMENT", "etcdserver: request is too large")
MIB = 1 << 20
REQUEST_BYTES_MAX = MIB * 3 // 2


def test_binary(client, prefix):
    pairs = {prefix + key: value for key, value in [
        (b"\0", b"\0\0"), (b"\0\0", b""), (b"", b"\xff"), (b"a\0b", b"\0a"), (b"a", b"\r\n"),
        (b"\xff", b"\xff\xfe"), (b"\xff\xff", bytes(range(256))), (b"\xc3\x28", b"not UTF-8")]}
    for key, value in pairs.items():
        client.put(key, value)
    assert [(kv.key, kv.value) for kv in client.prefix(prefix).kvs] == sorted(pairs.items())
    for key, value in pairs.items():
        assert client.get(key) == value
    assert client.delete(prefix + b"\0").deleted == 1
    assert client.get(prefix + b"\0\0") == b""


def test_long_keys_in_order(client, prefix):
    """Keys around LMDB's 511-byte limit and multiples of it, which differ early, late, at the end, or only in
    length."""
    rng = random.Random(7)
    keys = [prefix]
    for size in [100, 500, 510, 511, 512, 1022, 1023, 1024, 5000, 70000]:
        stem = prefix + b"s" * size
        keys += [stem, stem + b"\0", stem + b"\0\0", stem + b"a", stem[:-1] + b"t"]
        keys.append(stem[:size // 2] + b"r" + stem[size // 2 + 1:])
        keys.append(prefix + rng.randbytes(size))
    keys = list(dict.fromkeys(keys))
    rng.shuffle(keys)
    for key in keys:
        client.put(key, key[-20:])
    assert [kv.key for kv in client.prefix(prefix).kvs] == sorted(keys)
    for key in keys:
        assert client.get(key) == key[-20:]
        after = client.range(key, range_end=b"\0", limit=2)
        assert after.kvs[0].key == key
    middle = sorted(keys)[len(keys) // 3:-len(keys) // 3]
    deleted = client.delete(middle[0], range_end=middle[-1] + b"\0", prev_kv=True)
    assert [kv.key for kv in deleted.prev_kvs] == middle
    assert [kv.key for kv in client.prefix(prefix).kvs] == [
        k for k in sorted(keys) if k not in middle]


def test_huge_keys_in_order(client, prefix):
    stem = prefix + b"k" * (14 * MIB // 10)
    keys = [stem, stem + b"\0", stem + b"a", stem[:-1] + b"l", stem[:MIB] + b"j"]
    for key in reversed(keys):
        client.put(key, b"%d" % len(key))
    assert [kv.key for kv in client.prefix(prefix, keys_only=True).kvs] == sorted(keys)
    for key in keys:
        assert client.get(key) == b"%d" % len(key)
    assert client.delete(stem, range_end=prefix + b"l").deleted == 4
    assert [kv.key for kv in client.prefix(prefix).kvs] == [keys[-1]]


def test_values_to_the_limit(client, prefix):
    """The limit applies to the encoded request. Tries the largest valid size, and one byte more."""
    key = prefix + b"k"
    frame = Put(key=key, value=b"v" * MIB).ByteSize() - MIB
    for seed, size in enumerate([0, 1, 4095, 4096, 65536, MIB, REQUEST_BYTES_MAX - frame]):
        value = random.Random(seed).randbytes(size)
        client.put(key, value)
        assert client.get(key) == value
    before = client.revision()
    assert client.refused(Put(key=key, value=b"v" * (REQUEST_BYTES_MAX - frame + 1))) == TOO_LARGE
    assert client.refused(txn(success=[Put(key=key, value=b"v" * REQUEST_BYTES_MAX)])) == TOO_LARGE
    assert client.revision() == before
    assert client.get(key) == value


def test_a_response_can_exceed_the_request_limit(client, prefix):
    value = b"v" * MIB
    for i in range(12):
        client.put(prefix + b"%d" % i, value)
    assert [kv.value for kv in client.prefix(prefix).kvs] == [value] * 12
    deleted = client.delete(prefix, range_end=prefix[:-1] + b"0", prev_kv=True)
    assert [kv.value for kv in deleted.prev_kvs] == [value] * 12


@pytest.mark.parametrize("members", [1, 3])
def test_previous_values_that_outgrow_the_memory_of_a_call(members, prefix):
    """Apply copies only some of them, so all are read afterwards."""
    keys = [prefix + b"%02d" % i for i in range(20)]
    values = [key.ljust(MIB) for key in keys]
    with Cluster(members, [REQUEST_MEMORY]) as cluster, Client(cluster.start().nodes[-1].endpoint) as client:
        for key, value in zip(keys, values):
            client.put(key, value)
        reply = client.send(txn(success=[Put(key=key, ignore_value=True, prev_kv=True) for key in keys]))
        assert [r.response_put.prev_kv.value for r in reply.responses] == values
        deleted = client.delete(prefix, range_end=prefix_end(prefix), prev_kv=True)
    assert [kv.value for kv in deleted.prev_kvs] == values
    assert deleted.header.revision == reply.header.revision + 1
    assert deleted.header.member_id == reply.header.member_id


def test_a_large_response_does_not_fail_concurrent_calls(client, prefix):
    for i in range(16):
        client.put(prefix + b"%02d" % i, b"v" * MIB)
    deletion = Delete(key=prefix, range_end=prefix_end(prefix), prev_kv=True)
    response = client.kv.DeleteRange.future(deletion, timeout=DEADLINE_S)
    while not response.done():
        client.put(prefix[:-1] + b"-", b"small")
    assert response.result().deleted == 16


@pytest.mark.parametrize("request_without_key", [
    Range(), Range(range_end=b"\0"), Put(value=b"v"), Delete(), Delete(range_end=b"z"),
    Txn(compare=[Compare()]), txn(success=[Put()]), txn(failure=[Delete()]),
    txn(success=[txn(failure=[Range()])])])
def test_empty_key(client, request_without_key):
    assert client.refused(request_without_key) == EMPTY_KEY


def test_operation_without_request(client):
    assert client.refused(Txn(success=[op(Put(key=b"k")), {}])) == (
        "INVALID_ARGUMENT", "etcdserver: key not found")
