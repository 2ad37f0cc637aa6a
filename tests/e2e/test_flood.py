"""While an anonymous client floods the leader from one address, root logs in and writes over TLS from addresses
that the member has never seen, and there is no election (docs/security.md#threat-model)."""

import collections
import concurrent.futures
import contextlib
import http.client
import socket
import ssl
import struct
import threading

import pytest

from harness.certs import Authority
from harness.cluster import WAIT_S, Cluster, wait_until
from harness.gateway import PASSWORDS, connect, post
from harness.tls import MixedNode, client_hello, server_flags

FILES = 600  # per member, and also the number of connections that the attacker keeps open
IP_BIND_ADDRESS_NO_PORT = 24
ROOT = {"name": "root", "password": PASSWORDS["root"]}
PAYLOADS = {
    "silence": b"",
    "handshakes": client_hello(),
    "announced hellos": b"\x16\3\3\0\5\1\2\1\x44x",
    "unread pages": b"GET /console/runbook.md HTTP/1.1\r\nHost: x\r\n\r\n" * 50,
}


class SmallNode(MixedNode):
    def command(self):
        return ["prlimit", f"--nofile={FILES}"] + super().command()


def is_leader(node):
    with connect(node.client_port) as c:
        status = post(c, "/v3/maintenance/status", {})
    return status["leader"] == status["header"]["member_id"]


def attacker_socket():
    """It reserves no port and skips TIME_WAIT, or the flood would take the ports of concurrent tests."""
    s = socket.socket()
    s.settimeout(1)
    s.setsockopt(socket.IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, 1)
    s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    s.bind(("127.0.0.2", 0))
    return s


def flood(port, payload, is_full, stop):
    sockets = collections.deque()
    while not stop.is_set():
        with contextlib.suppress(OSError):
            sockets.append(attacker_socket())
            sockets[-1].connect(("127.0.0.1", port))
            sockets[-1].send(payload)
        if len(sockets) > FILES:
            sockets.popleft().close()
            is_full.set()
    for s in sockets:
        s.close()


@pytest.mark.native("makes TLS handshakes too slow to keep up with the flood")
@pytest.mark.parametrize("name", PAYLOADS)
def test_one_address_cannot_lock_root_out(tmp_path, name):
    authority = Authority(str(tmp_path))
    context = ssl.create_default_context(cafile=authority.cert)
    is_full, stop = threading.Event(), threading.Event()
    with Cluster(3, server_flags(authority, "--bcrypt-cost=4"), node_class=SmallNode) as cluster, \
            concurrent.futures.ThreadPoolExecutor() as pool:
        port = next(filter(is_leader, cluster.start().nodes)).client_port
        with connect(port) as c:
            post(c, "/v3/auth/user/add", ROOT)
            post(c, "/v3/auth/role/add", {"name": "root"})
            post(c, "/v3/auth/user/grant", {"user": "root", "role": "root"})
            term = post(c, "/v3/auth/enable", {})["header"]["raft_term"]
        flooding = pool.submit(flood, port, PAYLOADS[name], is_full, stop)
        try:
            wait_until(is_full.is_set, "the flood did not arrive")
            for i in range(1, 31):
                with contextlib.closing(http.client.HTTPSConnection(
                        "127.0.0.1", port, timeout=WAIT_S, source_address=(f"127.0.1.{i}", 0), context=context)) as c:
                    token = post(c, "/v3/auth/authenticate", ROOT)["token"]
                    assert post(c, "/v3/kv/put", {"key": "aw=="}, token)["header"]["raft_term"] == term
        finally:
            stop.set()
        flooding.result()
