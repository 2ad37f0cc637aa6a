"""The Lock and Election services, used by etcd clients that have no concurrency library."""

import threading

import grpc
import pytest

from harness.cluster import Cluster, wait_until
from harness.faults import Rpc
from harness.locks import Service
from harness.metrics import MB, anon_bytes, metric, skip_if_sanitized
from harness.protobuf import bytes_field, number_field, read_fields
from harness.rpc import DEADLINE_S, SMALL_WINDOW, TIMED_OUT, Client, prefix_end


def value_of(key_value):
    return dict(read_fields(key_value)).get(5, b"")


@pytest.fixture
def service(client):
    return Service(client)


def wait_for_keys(client, prefix, count):
    while len(client.prefix(prefix).kvs) != count:
        pass


def test_the_lock_is_granted_in_order(client, service, prefix):
    """Each waiter follows its predecessor. The key's create revision increases, and is the fencing token."""
    owners, threads = [], []

    def take(lease):
        key = service.lock(prefix, lease)
        owners.append((client.range(key).kvs[0].create_revision, key))
        service.unlock(key)
    first = service.lock(prefix)
    assert first.startswith(prefix + b"/")
    for i in range(5):
        threads.append(threading.Thread(target=take, args=(service.lease(),)))
        threads[-1].start()
        wait_for_keys(client, prefix + b"/", i + 2)
    assert not owners
    service.unlock(first)
    for thread in threads:
        thread.join()
    assert len(owners) == 5 and owners == sorted(owners)


@pytest.mark.smoke
def test_revoking_the_lease_releases_the_lock(client, service, prefix):
    lease = service.lease()
    key = service.lock(prefix, lease)
    assert service.lock(prefix, lease) == key, "the holder must get the same key again"
    service.revoke(lease)
    assert service.lock(prefix) != key
    assert service.refused("/v3lockpb.Lock/Lock", bytes_field(1, prefix) + number_field(2, 99)) == (
        "UNKNOWN", "etcdserver: requested lease not found")
    assert service.refused("/v3lockpb.Lock/Unlock", b"") == (
        "UNKNOWN", "etcdserver: key is not provided")


def test_a_waiter_that_times_out_leaves_the_queue(client, service, prefix):
    key = service.lock(prefix)
    code, _ = service.refused("/v3lockpb.Lock/Lock", bytes_field(1, prefix), timeout_s=0.5)
    assert code in TIMED_OUT
    wait_for_keys(client, prefix + b"/", 1)
    assert client.prefix(prefix + b"/").kvs[0].key == key


@pytest.mark.smoke
def test_election(client, service, prefix):
    election = "/v3electionpb.Election/"
    assert service.refused(election + "Leader", bytes_field(1, prefix)) == (
        "UNKNOWN", "election: no leader")
    seen = client.channel.unary_stream(election + "Observe")(bytes_field(1, prefix),
                                                             timeout=DEADLINE_S)
    leader = service.campaign(prefix, b"one", service.lease())
    assert value_of(dict(read_fields(next(seen)))[2]) == b"one"
    service.call(election + "Proclaim", bytes_field(1, leader) + bytes_field(2, b"uno"))
    assert value_of(dict(read_fields(next(seen)))[2]) == b"uno"
    assert value_of(service.call(election + "Leader", bytes_field(1, prefix))[2]) == b"uno"
    lease = service.lease()
    second = threading.Thread(target=service.campaign, args=(prefix, b"two", lease))
    second.start()
    wait_for_keys(client, prefix + b"/", 2)
    service.call(election + "Resign", bytes_field(1, leader))
    second.join()
    assert value_of(dict(read_fields(next(seen)))[2]) == b"two"
    assert service.refused(election + "Proclaim", bytes_field(1, leader) + bytes_field(2, b"x")) == (
        "UNKNOWN", "election: not leader")
    assert service.refused(election + "Resign", b"") == (
        "UNKNOWN", '"leader" field must be provided')


def test_a_lock_survives_a_failover():
    """If the owner's member dies, the lock is held until it is released or its lease expires."""
    with Cluster(3) as cluster:
        cluster.start()
        with Client(cluster.nodes[0].endpoint) as a, Client(cluster.nodes[1].endpoint) as b:
            key = Service(a).lock(b"lock")
            waiter = threading.Thread(target=Service(b).lock, args=(b"lock", Service(b).lease()))
            waiter.start()
            wait_for_keys(b, b"lock/", 2)
            cluster.nodes[0].kill()
            while True:
                try:
                    Service(b).call("/v3lockpb.Lock/Unlock", bytes_field(1, key), timeout_s=2)
                    break
                except grpc.RpcError:
                    pass
            waiter.join()
            assert len(b.range(b"lock/", range_end=prefix_end(b"lock/")).kvs) == 1


def test_a_member_shuts_down_with_an_open_observer(prefix):
    """Observe follows the queue with an internal watch, and shutdown must close both streams."""
    with Cluster(size=1).start() as cluster, Client(cluster.nodes[0].endpoint) as client:
        service = Service(client)
        seen = client.channel.unary_stream("/v3electionpb.Election/Observe")(
            bytes_field(1, prefix), timeout=DEADLINE_S)
        service.campaign(prefix, b"one", service.lease())
        assert value_of(dict(read_fields(next(seen)))[2]) == b"one"
        cluster.nodes[0].stop()


def test_a_slow_observer_gets_the_newest_value(cluster, prefix):
    with Client(cluster.nodes[0].endpoint, SMALL_WINDOW) as client:
        client.put(prefix + b"/1", b"first")
        seen = client.channel.unary_stream("/v3electionpb.Election/Observe")(
            bytes_field(1, prefix), timeout=DEADLINE_S)
        next(seen)
        for value in bytes(MB), bytes(MB), bytes(MB), b"last":
            client.put(prefix + b"/1", value)
        assert any(value_of(dict(read_fields(response))[2]) == b"last" for response in seen)
        seen.cancel()


def test_idle_observers_keep_no_copy_of_the_value():
    with Cluster(1) as cluster, Rpc(cluster.start().nodes[0]) as rpc:
        node = cluster.nodes[0]
        rpc.put(b"e/1", bytes(MB))
        before = anon_bytes(node)
        observe = rpc.channel.unary_stream("/v3electionpb.Election/Observe")
        count = min(200, int(metric(node, "holdfast_response_bytes_max")) // 2 // MB)
        observers = []
        for _ in range(count):
            observers.append(observe(bytes_field(1, b"e")))
            assert len(next(observers[-1])) > MB
        rpc.put(b"e/1", bytes(MB))
        for observer in observers:
            assert len(next(observer)) > MB
        skip_if_sanitized()
        wait_until(lambda: anon_bytes(node) < before + count // 2 * MB, "each observer keeps a megabyte")
