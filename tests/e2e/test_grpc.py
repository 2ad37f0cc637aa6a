"""The gRPC layer: deadlines, metadata, unknown methods and unusual clients."""

from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest

from harness.cluster import WAIT_S, Cluster, leader_of
from harness.rpc import TIMED_OUT, Client, Put, Range


def raw(client, path, payload=b"", timeout_s=WAIT_S):
    """Makes a call without a stub, and returns (code, message)."""
    try:
        client.channel.unary_unary(path)(payload, timeout=timeout_s)
    except grpc.RpcError as e:
        return e.code().name, e.details()
    return "OK", ""


def test_unknown_service_and_method(client):
    assert raw(client, "/no.Such/Method") == ("UNIMPLEMENTED", "unknown service no.Such")
    assert raw(client, "/etcdserverpb.KV/Nothing") == (
        "UNIMPLEMENTED", "unknown method Nothing for service etcdserverpb.KV")


def test_malformed_message(client):
    code, _ = raw(client, "/etcdserverpb.KV/Put", b"\xff\xff\xff")
    assert code == "INTERNAL"
    assert client.put(b"k").header.revision > 1


def nested(levels):
    """Encodes `levels` nested, otherwise empty transactions, from the inside out."""
    parts, size = [], 0
    for i in range(2 * levels):
        length, left = b"", size
        while left >= 0x80:
            length += bytes([left & 0x7f | 0x80])
            left >>= 7
        parts.append((b"\x22" if i % 2 == 0 else b"\x12") + length + bytes([left]))
        size += len(parts[-1])
    return b"".join(reversed(parts))


def test_deeply_nested_transactions(client):
    """No depth may overflow the server's stack."""
    assert raw(client, "/etcdserverpb.KV/Txn", nested(100)) == ("OK", "")
    assert raw(client, "/etcdserverpb.KV/Txn", nested(140)) == (
        "INVALID_ARGUMENT", "etcdserver: too many operations in txn request")
    for levels in [200, 20000, 150000]:
        code, _ = raw(client, "/etcdserverpb.KV/Txn", nested(levels))
        assert code == "INTERNAL"
    assert client.put(b"k").header.revision > 1


def test_oversized_message(client):
    """etcd limits a message to the request limit plus half a MiB."""
    assert client.refused(Put(key=b"k", value=b"v" * (2 << 20)))[0] == "RESOURCE_EXHAUSTED"


@pytest.mark.parametrize("path, payload", [
    ("/etcdserverpb.Auth/RoleAdd", b"\x0a\x01r"),
    ("/etcdserverpb.Auth/UserAdd", b"\x0a\x01u\x1a\x03"),  # in its options
    ("/holdfastpb.Operations/Replay", b"\x0a\x0c\x12\x0a\x12\x08\x12\x06\x0a\x01k"),  # in a put
], ids=["role", "user", "replay"])
def test_field_number_zero_stays_out_of_the_log(path, payload):
    """With a two-byte tag it can be decoded from the request, but not from the resulting log entry."""
    with Cluster(size=1) as cluster, Client(cluster.start().nodes[0].endpoint) as client:
        assert raw(client, path, payload + b"\x80\x00\x00") == (
            "INTERNAL", "grpc: error unmarshalling request")
        assert raw(client, path, payload + b"\x80\x01\x00")[0] != "INTERNAL"  # number 16 is unknown
        client.put(b"k", b"v")


def test_endpoint_as_authority(cluster):
    """etcd's clients up to 3.4 send the endpoint's whole URL as :authority."""
    node = cluster.nodes[0]
    with grpc.insecure_channel(node.endpoint, options=[
            ("grpc.default_authority", node.client_url)]) as channel:
        channel.unary_unary("/etcdserverpb.KV/Range")(Range(key=b"k").SerializeToString(),
                                                      timeout=WAIT_S)


def test_compressed(client):
    """Requests may be gzipped, unless they decompress to more than the request limit."""
    method = client.channel.unary_unary("/etcdserverpb.KV/Put")

    def put(size):
        return method(Put(key=b"gzip", value=b"v" * size).SerializeToString(), timeout=WAIT_S,
                      compression=grpc.Compression.Gzip)
    for size in [0, 1, 100, 1_000_000]:
        put(size)
        assert client.get(b"gzip") == b"v" * size
    with pytest.raises(grpc.RpcError) as refused:
        put(50_000_000)
    assert refused.value.code().name == "RESOURCE_EXHAUSTED"


def test_hasleader_succeeds_with_a_leader(client):
    assert client.send(Put(key=b"k"), metadata=[("hasleader", "true")]).header.revision > 1


def test_without_a_leader():
    """On the last of three members, requests that need a quorum fail at the client's deadline, or immediately
    if the client requires a leader. Other requests succeed."""
    with Cluster(3) as cluster:
        cluster.start()
        with Client(cluster.nodes[0].endpoint) as client:
            client.put(b"k", b"v")
            assert client.get(b"k") == b"v"
            cluster.nodes[1].kill()
            cluster.nodes[2].kill()
            code, _ = client.refused(Put(key=b"k", value=b"w"), timeout_s=0.3)
            assert code in TIMED_OUT
            code, _ = client.refused(Range(key=b"k"), timeout_s=0.3)
            assert code in TIMED_OUT
            assert client.get(b"k", serializable=True) == b"v"
            no_leader = ("UNAVAILABLE", "etcdserver: no leader")
            while client.refused(Range(key=b"k", serializable=False), timeout_s=0.3,
                                 metadata=[("hasleader", "true")]) != no_leader:
                pass  # until check-quorum makes it step down
            assert client.refused(Put(key=b"k"), metadata=[("hasleader", "true")]) == no_leader
            cluster.nodes[1].start().wait_ready()
            client.put(b"k", b"x")
            assert client.get(b"k") == b"x"


def test_health_watch():
    """Readiness follows the loss and return of the quorum. As in etcd, the server stays SERVING."""
    with Cluster(3) as cluster:
        cluster.start()
        with Client(cluster.nodes[0].endpoint) as client:
            readiness = b"\x0a\x09readiness"
            check = client.channel.unary_unary("/grpc.health.v1.Health/Check")
            watch = client.channel.unary_stream("/grpc.health.v1.Health/Watch")(readiness, timeout=2 * WAIT_S)
            serving, not_serving = b"\x08\x01", b"\x08\x02"
            while next(watch) != serving:  # a busy machine may cause an election in between
                pass
            leader = leader_of(cluster)
            for node in sorted(cluster.nodes[1:], key=lambda n: n is leader):  # no election fits in between
                node.kill()
            assert next(watch) == not_serving
            assert check(readiness, timeout=WAIT_S) == not_serving
            assert check(b"", timeout=WAIT_S) == serving
            cluster.nodes[1].start().wait_ready()
            assert next(watch) == serving


def test_health(client):
    """grpc.health.v1.Health/Check for the whole server returns SERVING (1)."""
    check = client.channel.unary_unary("/grpc.health.v1.Health/Check")
    assert check(b"", timeout=WAIT_S) == b"\x08\x01"


def test_cancelled_calls_do_not_affect_others(cluster):
    """A call that is canceled before it is fully sent must only reset its own stream. gRPC's C core sends all
    calls to one address over one connection."""
    failed = []

    def work(n):
        with Client(cluster.nodes[0].endpoint) as client:
            for i in range(40):
                call = client.kv.Put.future(Put(key=b"cancel/%d" % n, value=b"v" * 3000),
                                            timeout=WAIT_S)
                if i % 2:
                    call.cancel()
                elif call.exception():
                    failed.append(call.exception().details())
    with ThreadPoolExecutor(60) as pool:
        list(pool.map(work, range(60)))
    assert failed == []
