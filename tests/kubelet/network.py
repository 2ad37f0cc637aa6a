"""The cluster's network: what a CNI plugin, kube-proxy and CoreDNS provide.

The namespace of the tests is the router. Each pod or machine is a network namespace with a veth link to it.
"""

import contextlib
import ipaddress
import itertools
import pathlib
import socket
import struct

from api import Loop, Watch

from harness.cluster import run

ROUTER = "10.244.0.1"  # also the DNS server, and where pods reach a server that a test runs
HOSTS = ipaddress.ip_network("10.244.0.0/16")
SERVICES = "10.0.0.0/16"  # as in harness.kubernetes.ApiServer
DOMAIN = "cluster.local"
OWN_NAMESPACE = "/proc/self/ns/net"
TYPE_A, TYPE_SRV, NXDOMAIN = 1, 33, 3
unused_addresses = map(str, itertools.islice(HOSTS.hosts(), 1, None))


def ip(*commands, options=()):
    run(["ip", *options, "-batch", "-"], stdin="\n".join(commands).encode())


def resolv_conf(namespace):
    return f"nameserver {ROUTER}\nsearch {namespace}.svc.{DOMAIN} svc.{DOMAIN} {DOMAIN}\noptions ndots:5\n"


def create_router(directory):
    """Afterwards the tests can reach pods and services, and resolve their names as a pod in `default` does."""
    # Packets for a deleted pod vanish without an error. A service without endpoints refuses connections.
    ip("link set lo up", f"address add {ROUTER}/32 dev lo", f"route add blackhole {HOSTS}",
       f"route add local {SERVICES} dev lo src {ROUTER}")
    pathlib.Path("/proc/sys/net/ipv4/ip_forward").write_text("1", encoding="ascii")
    pathlib.Path(directory, "resolv.conf").write_text(resolv_conf("default"), encoding="ascii")
    run(["mount", "--bind", f"{directory}/resolv.conf", "/etc/resolv.conf"])
    run(["mount", "--mkdir", "-t", "tmpfs", "tmpfs", "/run/netns"])


class Host:
    """A network namespace with an address that has never been used."""

    def __init__(self):
        self.address = next(unused_addresses)
        self.name = f"h{self.address}"
        self.namespace = f"/run/netns/{self.name}"
        ip(f"netns add {self.name}", f"link add {self.name} type veth peer name eth0 netns {self.name}",
           f"address add {ROUTER}/32 dev {self.name}", f"link set {self.name} up",
           f"route add {self.address} dev {self.name}")
        ip("link set lo up", f"address add {self.address}/32 dev eth0", "link set eth0 up",
           f"route add default via {ROUTER} dev eth0 onlink", options=["-netns", self.name])

    def close(self):
        ip(f"link delete {self.name}", f"netns delete {self.name}")


def encode_name(name):
    return b"".join(bytes([len(label)]) + label.encode() for label in name.split(".")) + b"\0"


class Services:
    """Serves the DNS names of services and forwards their cluster IPs, both from the EndpointSlices."""

    def __init__(self, api):
        self.services = Watch(api, "/api/v1/services")
        self.slices = Watch(api, "/apis/discovery.k8s.io/v1/endpointslices")
        self.rules = None
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.bind((ROUTER, 53))
        self.socket.settimeout(0.5)
        self.loops = [Loop(self.forward), Loop(self.respond, 0)]

    def endpoints(self, service):
        """Yields (address, host name, {port name: number}). With publishNotReadyAddresses, the controller
        manager marks every endpoint as ready."""
        wanted = service["metadata"]["namespace"], service["metadata"]["name"]
        for part in self.slices:
            metadata = part["metadata"]
            if (metadata["namespace"], metadata.get("labels", {}).get("kubernetes.io/service-name")) == wanted:
                ports = {port["name"]: port["port"] for port in part["ports"] or []}
                for endpoint in part["endpoints"] or []:
                    address = endpoint["addresses"][0]
                    if endpoint["conditions"]["ready"]:
                        yield address, endpoint.get("hostname", address.replace(".", "-")), ports

    def forward(self):
        rules, hairpins = [], []
        for service in self.services:
            address = service["spec"].get("clusterIP", "None")
            for port in service["spec"]["ports"] if address != "None" else []:
                name = port.get("name", "")
                targets = sorted((to, ports[name]) for to, _, ports in self.endpoints(service) if name in ports)
                for i, (to, number) in enumerate(targets):
                    rules.append(f"ip daddr {address} tcp dport {port['port']} "
                                 f"numgen random mod {len(targets) - i} 0 dnat to {to}:{number};")
                    hairpins.append(f"ip saddr {to} ip daddr {to} masquerade;")
        if rules != self.rules:
            # The `ct` rule keeps connection tracking on, and with it open connections, while there are no others.
            chains = {"prerouting": rules, "output": rules, "postrouting": [*hairpins, "ct state new accept;"]}
            text = "".join(f"chain {hook} {{ type nat hook {hook} priority 0; {' '.join(body)} }}\n"
                           for hook, body in chains.items())
            run(["nft", "-f", "-"], stdin=f"flush ruleset\ntable ip services {{\n{text}}}\n".encode())
            self.rules = rules

    def records(self):
        """Yields (name, type, data)."""
        for service in self.services:
            name = "{name}.{namespace}.svc.".format(**service["metadata"]) + DOMAIN
            if service["spec"].get("clusterIP", "None") != "None":
                yield name, TYPE_A, socket.inet_aton(service["spec"]["clusterIP"])
                continue
            for address, host, ports in self.endpoints(service):
                yield name, TYPE_A, socket.inet_aton(address)
                yield f"{host}.{name}", TYPE_A, socket.inet_aton(address)
                for port, number in ports.items():
                    target = struct.pack("!HHH", 0, 100, number) + encode_name(f"{host}.{name}")
                    yield f"_{port}._tcp.{name}", TYPE_SRV, target

    def respond(self):
        try:
            query, client = self.socket.recvfrom(512)
        except TimeoutError:
            return
        end = query.index(b"\0", 12) + 1
        wanted, = struct.unpack_from("!H", query, end)
        found = [(kind, data) for name, kind, data in self.records() if encode_name(name) == query[12:end].lower()]
        answers = [struct.pack("!HHHIH", 0xc00c, kind, 1, 5, len(data)) + data  # 0xc00c points to the question
                   for kind, data in found if kind == wanted]
        header = struct.pack("!HHHHH", 0x8580 | (0 if found else NXDOMAIN), 1, len(answers), 0, 0)
        with contextlib.suppress(OSError):  # the pod may be gone
            self.socket.sendto(query[:2] + header + query[12:end + 4] + b"".join(answers), client)

    def close(self):
        for part in [*self.loops, self.services, self.slices, self.socket]:
            part.close()
