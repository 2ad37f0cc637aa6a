"""The log says which member is unreachable, or whose connection failed, and why."""

import json
import signal
import socket

import pytest

from harness.certs import Authority
from harness.cluster import WAIT_S, Cluster, run
from harness.tls import TlsMember, TlsNode, server_flags


def wait_for_line(node, msg, **parts):
    """Returns the first line with this message whose fields contain the given texts."""
    def find():
        lines = (json.loads(line) for line in node.log.splitlines() if f'"msg":"{msg}"' in line)
        return next((line for line in lines if all(text in line[field] for field, text in parts.items())), None)

    with node.log_grew:
        assert node.log_grew.wait_for(find, WAIT_S), node.log
        return find()


def test_the_first_line_identifies_the_member():
    with Cluster(1) as cluster:
        node = cluster.start().nodes[0]
        line = json.loads(node.log.splitlines()[0])
        assert (line["name"], line["data-dir"]) == (node.name, str(node.data_dir)) and line["holdfast-version"]
        wait_for_line(node, "raft role", role="leader", **{"leader-name": node.name})


def test_a_lost_quorum_is_explained():
    with Cluster(3) as cluster:
        node, killed, frozen = cluster.start().nodes
        for other in killed, frozen:
            assert wait_for_line(node, "connected to member", name=other.name)["peer-url"] == other.peer_url
        killed.kill()
        frozen.process.send_signal(signal.SIGSTOP)
        wait_for_line(node, "lost the connection to member", name=killed.name, why="closed the connection")
        wait_for_line(node, "lost the connection to member", name=frozen.name, why="not responding")
        line = wait_for_line(node, "cannot reach a member", name=frozen.name, why="timed out")
        assert line["peer-url"] == frozen.peer_url
        wait_for_line(node, "this member is waiting", why="no quorum: 2 of 3",
                      unreachable=f"{killed.name}: Connection refused")
        frozen.kill()


def test_a_peer_with_an_untrusted_certificate_is_named(tmp_path):
    ours, foreign = Authority(str(tmp_path)), Authority(str(tmp_path), "foreign")
    with Cluster(2, node_class=TlsMember) as cluster:
        node, other = cluster.nodes
        for member, authority in (node, ours), (other, foreign):
            cert, key = authority.sign(member.name)
            member.flags = [*member.flags, "--cert-file", cert, "--key-file", key, "--peer-cert-file", cert,
                            "--peer-key-file", key, "--peer-trusted-ca-file", ours.cert]
            member.start()
        wait_for_line(node, "cannot reach a member", name=other.name, why="TLS failed: unable to get local issuer")
        wait_for_line(node, "TLS handshake failed", **{"remote-addr": "127.0.0.1:"})


def test_a_rejected_client_is_named(tmp_path):
    authority = Authority(str(tmp_path))
    cert, key = authority.sign("stranger")
    flags = server_flags(authority, "--trusted-ca-file", authority.cert, "--client-cert-allowed-cn", "friend")
    with Cluster(1, flags, node_class=TlsNode) as cluster:
        node = cluster.start().nodes[0]
        run(["curl", "-sk", "--cert", cert, "--key", key, f"{node.client_url}/version"], check=False)
        wait_for_line(node, "TLS handshake failed", reason="common name is not allowed",
                      **{"remote-addr": "127.0.0.1:"})


@pytest.mark.parametrize("request_bytes", [b"x" * 100, b"GET /unknown HTTP/1.1\r\n\r\n"], ids=["frame", "http"])
def test_a_stranger_on_the_peer_port_is_named(request_bytes):
    with Cluster(1) as cluster:
        node = cluster.start().nodes[0]
        with socket.create_connection(("127.0.0.1", node.peer_port)) as stranger:
            stranger.sendall(request_bytes)
            line = wait_for_line(node, "closed a connection from a member")
            assert line["remote-addr"] == f"127.0.0.1:{stranger.getsockname()[1]}"
