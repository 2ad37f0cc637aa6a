"""Differential test: the same requests get the same responses from Holdfast and from Debian's etcd."""

import grpc
import pytest

from harness.cluster import Cluster, Etcd
from harness.compare import normalized
from harness.rpc import Client, Range, Txn
from harness.workload import Workload

REQUESTS = 400


def outcome(client, request):
    try:
        return client.send(request)
    except grpc.RpcError as e:
        return e.code().name, e.details()


def is_local_read(request):
    """Returns true if a follower may serve the request from its own, possibly stale, state."""
    if isinstance(request, Txn):
        return all(each.request_range.serializable for each in [*request.success, *request.failure])
    return isinstance(request, Range) and request.serializable


def differences(workload, ours, etcd, count):
    """Sends each request to etcd and, round-robin, to one of our members. Yields the mismatches."""
    for i in range(count):
        request = workload.next()
        if len(ours) > 1 and is_local_read(request):
            continue
        expected = outcome(etcd, request)
        got = outcome(ours[i % len(ours)], request)
        if normalized(request, got) != normalized(request, expected):
            yield f"request {i}\n{request}\netcd: {expected}\nours: {got}"
        if not isinstance(expected, tuple):
            workload.on_reply(request, expected)


def history_differences(workload, ours, etcd):
    """Compares all keys on each member at every readable revision, and one beyond either end."""
    for revision in range(max(1, workload.compacted - 1), workload.revision + 2):
        request = Range(key=b"\0", range_end=b"\0", revision=revision)
        expected = normalized(request, outcome(etcd, request))
        for client in ours:
            got = normalized(request, outcome(client, request))
            if got != expected:
                yield f"revision {revision}\netcd: {expected}\nours: {got}"


@pytest.mark.parametrize("size, seed", [(1, 1), (1, 2), (1, 3), (1, 4), (3, 5), (3, 6)])
def test_random_requests(size, seed):
    workload = Workload(seed)
    with Cluster(1, node_class=Etcd) as reference, Cluster(size) as cluster:
        reference.start()
        cluster.start()
        with Client(reference.nodes[0].endpoint) as etcd:
            ours = [Client(n.endpoint) for n in cluster.nodes]
            for difference in differences(workload, ours, etcd, REQUESTS):
                pytest.fail(difference)
            for difference in history_differences(workload, ours, etcd):
                pytest.fail(difference)
            for node in cluster.nodes:
                node.kill()
            cluster.start()
            ours = [Client(n.endpoint) for n in cluster.nodes]  # new clients have no reconnect backoff
            for difference in history_differences(workload, ours, etcd):
                pytest.fail("after kill -9: " + difference)
            for difference in differences(workload, ours, etcd, REQUESTS // 4):
                pytest.fail("after kill -9: " + difference)
