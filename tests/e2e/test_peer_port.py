"""Non-members at the peer port: what is audited, what scripts may read, and what a flood can do."""

import concurrent.futures
import contextlib
import json
import os
import shutil
import socket
import ssl
import threading

import pytest

from harness.auth import events
from harness.certs import Authority
from harness.cluster import (HOLDFASTCTL, WAIT_S, Cluster, Etcd, NewEtcd, Node, etcdctl, free_ports, leader_of, run,
                             wait_for_version, wait_until)
from harness.tls import client_hello

needs_new_etcd = pytest.mark.skipif(not os.path.exists(NewEtcd.program), reason="needs `make peers`")


class Member(Node):
    """TLS between members only."""

    @property
    def peer_url(self):
        return f"https://127.0.0.1:{self.peer_port}"


class LowFileLimitMember(Member):
    """Its pool of unauthenticated connections is small enough for `flood` to overflow."""

    def command(self):
        return ["prlimit", "--nofile=1024"] + super().command()


def peer_flags(authority, name, **more):
    cert, key = authority.sign(name, **more)
    return ["--peer-cert-file", cert, "--peer-key-file", key, "--peer-client-cert-auth",
            "--peer-trusted-ca-file", authority.cert]


def test_joins_are_audited(tmp_path):
    authority = Authority(str(tmp_path))
    log = str(tmp_path / "audit.log")
    flags = [*peer_flags(authority, "n1"), "--audit-log", log, "--audit-level", "admin"]
    with Cluster(size=1, flags=flags, node_class=Member) as cluster:
        first = cluster.start().nodes[0]

        def start(name, how, **more):
            own = [*peer_flags(authority, name, **more), how, first.peer_url]
            cluster.nodes.append(Member(name, cluster.directory, *free_ports(2), own).start())
            return cluster.nodes[-1]

        def codes(method, user):
            return [line["code"] for line in events(log, method) if line["user"] == user]

        assert start("intruder", "--join", hosts="DNS:other.example").wait_exit() != 0
        joiner = start("n2", "--join")
        start("s1", "--spare")
        wait_until(lambda: "OK" in codes("peer/Join", "n2") and codes("peer/Spare", "s1"))
    assert codes("peer/Join", "intruder") == ["Unauthenticated"]
    assert codes("peer/Join", "n2") == ["Unavailable", "OK"]
    assert codes("peer/Spare", "s1") == ["Unavailable"]
    joined = events(log, "peer/Join")[-1]
    assert joined["request"]["peer_urls"] == [{"peer_urls": joiner.peer_url}]
    assert joined["from"].startswith("127.0.0.1:")
    assert run([HOLDFASTCTL, "audit", "verify", log]).returncode == 0


def test_a_waiting_spare_reloads_its_certificate(tmp_path):
    authority = Authority(str(tmp_path))
    log = str(tmp_path / "audit.log")
    flags = [*peer_flags(authority, "n1"), "--audit-log", log, "--audit-level", "admin"]
    with Cluster(size=1, flags=flags, node_class=Member) as cluster:
        own = [*peer_flags(authority, "old"), "--spare", cluster.start().nodes[0].peer_url]
        cluster.nodes.append(Member("spare", cluster.directory, *free_ports(2), own).start())
        wait_until(lambda: events(log, "peer/Spare"))
        for new, old in zip(authority.sign("renewed"), (own[1], own[3])):
            shutil.copy(new, old)
        wait_until(lambda: events(log, "peer/Spare")[-1]["user"] == "renewed")


def flood(nodes, stop_flood):
    """Starts TLS handshakes from 200 loopback addresses, and completes none."""
    hello = client_hello()
    while not stop_flood.is_set():
        with contextlib.ExitStack() as stack:
            for i in range(200):
                for node in nodes:
                    with contextlib.suppress(OSError):
                        stack.enter_context(socket.create_connection(
                            ("127.0.0.1", node.peer_port), 1, (f"127.0.1.{i + 1}", 0))).send(hello)


@pytest.mark.native("makes TLS handshakes too slow to keep up with the flood")
def test_a_member_reconnects_during_a_flood(tmp_path):
    flags = peer_flags(Authority(str(tmp_path)), "member")
    stop_flood = threading.Event()
    with Cluster(flags=flags, node_class=LowFileLimitMember) as cluster, \
            concurrent.futures.ThreadPoolExecutor() as pool:
        leader = leader_of(cluster.start())
        follower = next(node for node in cluster.nodes if node is not leader)
        follower.stop()
        flooding = pool.submit(flood, cluster.nodes, stop_flood)
        try:
            wait_until(lambda: b"holdfast_peer_accepts_refused_total 0\n" not in
                       run(["curl", "-sf", f"{leader.client_url}/metrics"]).stdout)
            follower.start().wait_ready()
            etcdctl(follower.endpoint, "put", "a", "b")
        finally:
            stop_flood.set()
        flooding.result()


def http_get(node, path, context=None, piece_bytes=1 << 20):
    """Returns the head and the body of the response."""
    request = f"GET {path} HTTP/1.0\r\n\r\n".encode()
    s = socket.create_connection(("127.0.0.1", node.peer_port), WAIT_S)
    s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    with context.wrap_socket(s, server_hostname="127.0.0.1") if context else s as s:
        for at in range(0, len(request), piece_bytes):
            s.sendall(request[at:at + piece_bytes])
        head, _, body = s.makefile("rb").read().partition(b"\r\n\r\n")
    return head.decode().lower(), body


@needs_new_etcd
def test_members_and_version_are_answered_as_by_etcd():
    ports, seen = free_ports(2), []
    for node_class in NewEtcd, Node:
        with Cluster(1, node_class=node_class, ports=ports) as cluster:
            node, = cluster.start().nodes
            wait_for_version(node)
            added = etcdctl(node.endpoint, "member", "add", "l", "--learner", "--peer-urls=http://127.0.0.1:1", "-w=json")
            head, body = http_get(node, "/members?ignored", piece_bytes=1)
            assert " 200 ok" in head and "content-type: application/json" in head
            assert ("x-etcd-cluster-id" in head) == (node_class is NewEtcd)
            assert " 404 " in http_get(node, "/members/" + "long" * 100)[0]
            members = {member["id"]: member for member in json.loads(body)}
            learner = members.pop(json.loads(added.stdout)["member"]["ID"])
            seen.append((members, {**learner, "id": "random"}, json.loads(http_get(node, "/version")[1])))
    assert seen[0] == seen[1]


def test_the_member_list_needs_a_peer_certificate(tmp_path):
    authority = Authority(str(tmp_path))
    with Cluster(size=1, flags=peer_flags(authority, "n1"), node_class=Member) as cluster:
        node, plain_port = cluster.nodes[0], free_ports(1)[0]
        node.flags += ["--listen-peer-urls", f"{node.peer_url},http://127.0.0.1:{plain_port}"]
        cluster.start()
        assert " 403 " in http_get(Node("plain", "", 0, plain_port, []), "/members")[0]
        context = ssl.create_default_context(cafile=authority.cert)
        with contextlib.suppress(OSError):
            assert http_get(node, "/members", context) == ("", b"")
        context.load_cert_chain(*authority.sign("script"))
        assert json.loads(http_get(node, "/members", context)[1])[0]["name"] == "n1"


@pytest.mark.parametrize("etcd_class", [Etcd, pytest.param(NewEtcd, marks=needs_new_etcd)])
def test_etcd_cannot_join(etcd_class):
    with Cluster(1) as cluster:
        node, = cluster.start().nodes
        etcd = etcd_class("etcd", cluster.directory, *free_ports(2), ["--initial-cluster-state", "existing"])
        etcd.flags += ["--initial-cluster", f"n1={node.peer_url},etcd={etcd.peer_url}"]
        etcdctl(node.endpoint, "member", "add", "etcd", "--peer-urls", etcd.peer_url)
        cluster.nodes.append(etcd.start())
        assert etcd.wait_exit() != 0 and "cannot fetch cluster info" in etcd.log
        etcdctl(node.endpoint, "put", "key", "value")
