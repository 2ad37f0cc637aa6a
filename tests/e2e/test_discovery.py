"""--discovery-srv: members and clients find the cluster through the same DNS records as with etcd. The test
runs its own DNS server, which only these processes query."""

import socket
import struct
import subprocess
import threading

import pytest

from harness.cluster import HOLDFASTCTL, Cluster, Node, run

DOMAIN = "holdfast.test"
SERVER = "127.0.19.53", 53
SRV, IN, ABSENT = 33, 1, 0x8183

pytestmark = pytest.mark.skipif(
    subprocess.run(["unshare", "--mount", "true"], capture_output=True).returncode != 0,
    reason="a private resolver needs root and, in a container, permission to mount")


def packed(name):
    return b"".join(bytes([len(label)]) + label.encode() for label in name.split(".")) + b"\0"


class Dns:
    """Serves SRV records for {service: ports}, all at 127.0.0.1."""

    def __init__(self, services):
        self.services = {packed(f"{service}._tcp.{DOMAIN}"): ports for service, ports in services.items()}
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind(SERVER)
        self.thread = threading.Thread(target=self.serve, daemon=True)
        self.thread.start()

    def response(self, query):
        end = query.index(b"\0", 12) + 1
        ports = self.services.get(query[12:end], [])
        data = [struct.pack("!HHH", 0, 0, port) + packed("127.0.0.1") for port in ports]
        head = query[:2] + struct.pack("!HHHHH", 0x8180 if ports else ABSENT, 1, len(ports), 0, 0)
        return head + query[12:end + 4] + b"".join(
            b"\xc0\x0c" + struct.pack("!HHIH", SRV, IN, 60, len(d)) + d for d in data)

    def serve(self):
        while True:
            query, client = self.socket.recvfrom(4096)
            if not query:
                return
            self.socket.sendto(self.response(query), client)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as end:
            end.sendto(b"", SERVER)
        self.thread.join()
        self.socket.close()


def with_resolver(directory, command):
    """Wraps the command so that its resolver queries our server."""
    return ["unshare", "--mount", "sh", "-c",
            f'mount --bind {directory}/resolv.conf /etc/resolv.conf && exec "$@"', "sh", *command]


class Member(Node):
    def command(self):
        return with_resolver(self.directory, super().command())


class TlsMember(Member):
    @property
    def peer_url(self):
        return f"https://127.0.0.1:{self.peer_port}"


@pytest.mark.parametrize("node_class, suffix, flags", [
    (Member, "", []), (Member, "-blue", ["--discovery-srv-name=blue"]), (TlsMember, "-ssl", ["--peer-auto-tls"])])
def test_members_and_clients_find_the_cluster(node_class, suffix, flags):
    with Cluster(3, node_class=node_class) as cluster:
        for node in cluster.nodes:
            node.flags = ["--discovery-srv", DOMAIN, *flags]
        with open(f"{cluster.directory}/resolv.conf", "w", encoding="ascii") as file:
            file.write(f"nameserver {SERVER[0]}\n")
        with Dns({f"_etcd-server{suffix}": [n.peer_port for n in cluster.nodes],
                  "_etcd-client": [n.client_port for n in cluster.nodes]}):
            cluster.start()
            found = run(with_resolver(cluster.directory, [HOLDFASTCTL, "-d", DOMAIN, "endpoint", "health"]))
            assert found.stdout.count(b"is healthy") == 3
            refused = run(with_resolver(cluster.directory, [
                HOLDFASTCTL, "-d", DOMAIN, "--insecure-discovery=false", "endpoint", "health"]), check=False)
            assert b"none of the servers uses TLS" in refused.stderr
            # Without DNS, an existing member uses its stored configuration, and a new one waits.
            node = cluster.nodes[0]
        node.stop()
        node.start().wait_ready()
        node.stop()
        node.data_dir += ".new"
        node.start().wait_for(f"--discovery-srv: cannot use the etcd-server SRV records of {DOMAIN}: ")
        with Dns({f"_etcd-server{suffix}": [n.peer_port for n in cluster.nodes]}):
            node.wait_for("found the initial cluster in DNS")
