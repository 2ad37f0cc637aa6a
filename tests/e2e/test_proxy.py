"""etcd's gRPC proxy in front of Holdfast."""

import subprocess

import pytest

from harness.cluster import Etcd, etcdctl, free_ports, wait_until


@pytest.fixture
def proxy(cluster):
    """Yields the endpoint of a proxy that exposes only the keys under p/."""
    endpoint = f"127.0.0.1:{free_ports(1)[0]}"
    process = subprocess.Popen(
        [Etcd.program, "grpc-proxy", "start", "--endpoints", cluster.endpoints,
         "--listen-addr", endpoint, "--namespace", "p/"], stderr=subprocess.DEVNULL)
    wait_until(lambda: etcdctl(endpoint, "endpoint", "health", check=False).returncode == 0)
    yield endpoint
    process.terminate()
    process.wait()


def test_clients_of_the_proxy(cluster, proxy):
    def out(endpoint, *arguments, stdin=b""):
        return etcdctl(endpoint, *arguments, stdin=stdin).stdout.decode()
    assert out(proxy, "put", "k", "1") == "OK\n"
    assert out(cluster.endpoints, "get", "p/", "--prefix") == "p/k\n1\n"
    assert out(proxy, "txn", stdin=b'value("k") = "1"\n\nput k 2\n\n\n').startswith("SUCCESS")
    assert out(proxy, "get", "", "--prefix") == "k\n2\n"
    assert out(proxy, "lock", "l", "echo", "held") == "held\n"
    assert "granted with TTL(60s)" in out(proxy, "lease", "grant", "60")
    watch = ["watch", "k", "--rev", "1", "--", "sh", "-c", "echo seen; kill $PPID"]
    assert "seen" in etcdctl(proxy, *watch, check=False).stdout.decode()
