"""If a container's seccomp profile forbids io_uring, the node falls back to epoll."""

import os
import sys

import pytest

from harness.cluster import Cluster, Node, etcdctl, leader_of

LAUNCHER = os.path.join(os.path.dirname(__file__), "no_io_uring.py")


class ForbiddenNode(Node):
    def command(self):
        return [sys.executable, LAUNCHER, *super().command()]


def test_a_cluster_serves_and_keeps_what_it_acknowledged():
    with Cluster(node_class=ForbiddenNode) as cluster:
        cluster.start()
        for node in cluster.nodes:
            assert "falling back to epoll" in node.log
        for i in range(20):
            etcdctl(cluster.endpoints, "put", f"key{i}", f"value{i}")
        leader = leader_of(cluster)
        for node in cluster.nodes:
            node.kill()
        for node in cluster.nodes:
            node.start()
        for node in cluster.nodes:
            node.wait_ready()
        found = etcdctl(leader.endpoint, "get", "--prefix", "key", "--print-value-only").stdout
        assert sorted(found.decode().split()) == sorted(f"value{i}" for i in range(20))
        for node in cluster.nodes:
            node.stop()


@pytest.mark.native("lacks io_uring")
def test_requiring_io_uring_fails_with_the_reason():
    with Cluster(size=1, flags=["--io-engine=io_uring"], node_class=ForbiddenNode) as cluster:
        node = cluster.nodes[0].start()
        assert node.wait_exit() == 10
        assert "kernel.io_uring_disabled" in node.log
