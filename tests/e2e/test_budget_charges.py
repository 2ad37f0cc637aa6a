"""What a call holds is charged to its principal for as long as it is held (docs/limits.md, "Budgets").
Authentication is disabled, so each source address is a principal."""

import pytest

from cluster import Cluster, wait_until
from faults import Rpc
from test_hostile import metric
from test_lock import Service, number_field
from test_memory import MB

LOCK = "/v3lockpb.Lock/Lock"


@pytest.fixture
def node():
    with Cluster(1) as cluster:
        yield cluster.start().nodes[0]


def lock_request(name, lease):
    return b"\x0a" + number_field(0, len(name))[1:] + name + number_field(2, lease)


def watches(node):
    return metric(node, "mvcc_watcher_total", "etcd_debugging_")


def test_a_waiting_lock_is_charged_for_each_copy_of_its_name(node):
    name = bytes(MB // 4)
    with Rpc(node) as rpc:
        service = Service(rpc)
        service.call(LOCK, lock_request(name, service.lease()))
        waiter = rpc.channel.unary_unary(LOCK).future(lock_request(name, service.lease()))
        wait_until(lambda: watches(node) == 1)
        assert metric(node, "request_bytes") >= 3 * len(name)
        waiter.cancel()
        wait_until(lambda: metric(node, "request_bytes") < len(name))
