"""--discovery-endpoints: the initial members find each other through another cluster, as with etcd."""

import contextlib
import json
import shutil

import pytest

from harness.certs import Authority
from harness.cluster import Cluster, Etcd, Node, etcdctl, free_ports, holdfastctl
from harness.membership import EXIT_USAGE, get, members, put
from harness.tls import TlsNode, server_flags

REGISTRY = "/_etcd/registry/blue"
SIZE = f"{REGISTRY}/_config/size"


class TlsEtcd(TlsNode):
    program = Etcd.program


@contextlib.contextmanager
def discovering(size, endpoints, *flags):
    with Cluster(size) as cluster:
        for node in cluster.nodes:
            node.flags = ["--discovery-endpoints", endpoints, "--discovery-token", "blue", *flags]
        yield cluster


def refusal(node):
    assert node.start().wait_exit() == EXIT_USAGE
    return node.log


@pytest.mark.parametrize("service_class", [Node, Etcd])
def test_the_first_members_to_register_form_the_cluster(service_class):
    down = f"127.0.0.1:{free_ports(1)[0]}"
    with Cluster(1, node_class=service_class) as service, discovering(4, f"{down},{service.endpoints}") as cluster:
        first, second, third, late = cluster.nodes
        first.start().wait_for("waiting for the discovery service")
        first.stop()
        service.start()
        assert "size key not found" in refusal(first)
        put(service, SIZE, "three")
        assert "size key is bad" in refusal(first)
        put(service, SIZE, "3")
        first.start().wait_for("1 of 3 members have registered").stop()
        for node in first, second, third:
            node.start()
        for node in first, second, third:
            node.wait_ready()
        assert "cluster is full" in refusal(late)
        registered = etcdctl(service.endpoints, "get", "--prefix", f"{REGISTRY}/members").stdout.decode().split()
        assert dict(zip(registered[::2], registered[1::2])) == {
            f"{REGISTRY}/members/{member['ID']:x}": f"{name}={member['peerURLs'][0]}"
            for name, member in members(cluster).items()}


def test_only_a_blank_member_needs_the_service():
    with Cluster(1) as service, discovering(3, service.nodes[0].client_url) as cluster:
        put(service.start(), SIZE, "3")
        put(cluster.start(), "key", "kept")
        wiped, restarted, _ = cluster.nodes
        wiped.kill()
        shutil.rmtree(wiped.data_dir)
        assert get(wiped.start().wait_ready(), "key") == "kept"
        service.nodes[0].stop()
        restarted.kill()
        assert get(restarted.start().wait_ready(), "key") == "kept"


def test_the_service_may_require_mtls_and_a_password(tmp_path):
    ca = Authority(tmp_path)
    cert, key = ca.sign("client")
    flags = server_flags(ca, "--trusted-ca-file", ca.cert, "--client-cert-auth")
    with Cluster(1, flags, node_class=TlsEtcd) as service:
        service.start()
        for words in ["put", SIZE, "1"], ["user", "add", "root:secret"], ["user", "grant-role", "root", "root"], \
                ["auth", "enable"]:
            holdfastctl(service.nodes[0].client_url, "--cacert", ca.cert, "--cert", cert, "--key", key, *words)
        with discovering(1, service.endpoints, "--discovery-cert", cert, "--discovery-key", key) as cluster:
            node, = cluster.nodes
            node.start().wait_for("TLS handshake: unable to get local issuer certificate").stop()
            node.flags += ["--discovery-cacert", ca.cert, "--discovery-user", "root:wrong"]
            assert "authentication failed" in refusal(node)
            config = tmp_path / "config.yaml"
            config.write_text(json.dumps({
                "data-dir": node.data_dir, "listen-client-urls": node.client_url, "listen-peer-urls": node.peer_url,
                "discovery-config": {"token": "blue", "client": {
                    "endpoints": [service.endpoints], "secure": {"cert": cert, "key": key, "cacert": ca.cert},
                    "auth": {"username": "root", "password": "secret"}}}}))
            node.flags = ["--config-file", str(config)]
            node.start().wait_ready()


def test_conflicting_flags_are_rejected():
    with discovering(1, "127.0.0.1:1", "--initial-cluster", "n1=http://127.0.0.1:1") as cluster:
        assert "multiple discovery or bootstrap flags" in refusal(cluster.nodes[0])
