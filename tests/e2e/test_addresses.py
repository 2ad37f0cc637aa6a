"""Addresses, paths and log outputs mean what they mean to etcd."""

import socket
import subprocess

import pytest

from harness.cluster import Cluster, Node, free_ports, holdfastctl, wait_until
from harness.membership import get, put


def has_ipv6():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
        return True
    except OSError:
        return False


def start_with_peer_urls(cluster, advertised, listened):
    initial = ",".join(f"{node.name}={advertised(node)}" for node in cluster.nodes)
    for node in cluster.nodes:
        node.flags = ["--initial-cluster", initial, "--initial-advertise-peer-urls", advertised(node),
                      "--listen-peer-urls", listened(node)]
    put(cluster.start(), "key", "value")
    assert [get(node, "key") for node in cluster.nodes] == len(cluster.nodes) * ["value"]


@pytest.mark.skipif(not has_ipv6(), reason="needs IPv6")
@pytest.mark.parametrize("wildcard", ["0.0.0.0", "[::]"])
def test_a_wildcard_covers_both_families(wildcard):
    with Cluster(1) as cluster:
        node, = cluster.nodes
        node.flags = [*node.flags, "--listen-client-urls", f"http://{wildcard}:{node.client_port}"]
        cluster.start()
        for host in ("127.0.0.1", "[::1]"):
            holdfastctl(f"{host}:{node.client_port}", "put", "key", "value")


@pytest.mark.skipif(subprocess.run(["unshare", "--mount", "true"], capture_output=True).returncode != 0,
                    reason="needs a mount namespace")
def test_every_address_of_a_peer_is_tried(tmp_path):
    """The members listen on different addresses, so no order of the resolver suits both."""
    (tmp_path / "hosts").write_text("127.0.0.2 peer.test\n127.0.0.3 peer.test\n")
    (tmp_path / "host.conf").write_text("multi on\n")
    with Cluster(2) as cluster:
        for node in cluster.nodes:
            node.command = lambda node=node: [
                "unshare", "--mount", "env", f"RESOLV_HOST_CONF={tmp_path}/host.conf", "sh", "-c",
                f'mount --bind {tmp_path}/hosts /etc/hosts && exec "$@"', "sh", *Node.command(node)]
        start_with_peer_urls(cluster, lambda node: f"http://peer.test:{node.peer_port}",
                             lambda node: f"http://127.0.0.{2 + cluster.nodes.index(node)}:{node.peer_port}")


def test_peers_can_use_unix_sockets():
    with Cluster(3) as cluster:
        def url(node):
            return f"unix://{node.data_dir}.sock"
        start_with_peer_urls(cluster, url, url)


def test_missing_parents_of_the_data_directory_are_created(tmp_path):
    node = Node("n1", str(tmp_path / "a" / "b"), *free_ports(2), [])
    try:
        assert "creating the parent" in node.start().wait_ready().log
    finally:
        node.kill()
    assert (tmp_path / "a").stat().st_mode & 0o777 == 0o700


def test_the_log_goes_to_every_output(tmp_path):
    with Cluster(1, ["--log-outputs", f"{tmp_path}/first,file://{tmp_path}/second,stderr"]) as cluster:
        cluster.start()
        wait_until(lambda: all("ready to serve" in (tmp_path / name).read_text() for name in ("first", "second")))
