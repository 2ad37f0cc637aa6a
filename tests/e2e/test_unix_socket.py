"""Clients on a Unix socket in addition to a TCP port."""

import os

from harness.cluster import Cluster, Node, etcdctl, holdfastctl


class UnixNode(Node):
    @property
    def socket(self):
        return os.path.join(self.directory, "clients.sock")

    def command(self):
        return [*super().command(), "--listen-client-urls", f"{self.client_url},unix://{self.socket}"]


def test_clients_are_served_on_a_unix_socket_also_after_a_kill():
    with Cluster(size=1, node_class=UnixNode) as cluster:
        node = cluster.start().nodes[0]
        etcdctl(f"unix://{node.socket}", "put", "a", "b")
        node.kill()
        node.start().wait_ready()
        got = etcdctl(f"unix://{node.socket}", "get", "a", "--print-value-only")
        assert got.stdout == b"b\n"
        assert holdfastctl(f"unix://{node.socket}", "get", "a").stdout == b"a\nb\n"
        node.stop()
