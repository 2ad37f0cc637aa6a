"""The harness's cluster as the benchmarks configure it: three nodes of either system, with the same flags."""

import json
import os
import shutil
import subprocess
import time

from harness import cluster
from machine import Aborted

NODES = 3
START_S = 60  # timeout for electing a leader
# Both systems get this quota, because the large data set would exceed etcd's default of 2 GiB.
FLAGS = ["--quota-backend-bytes", str(8 << 30)]


class Transport:
    """The transport for clients and peers: plaintext or mTLS."""

    def __init__(self):
        self.is_tls = False
        self.scheme = "http"
        self.node_flags = []
        self.client_flags = []

    def use_tls(self, ctl, directory):
        shutil.rmtree(directory, ignore_errors=True)
        subprocess.run([ctl, "certs", directory, "all=127.0.0.1"], check=True, capture_output=True)
        return self.use_certificate(*(os.path.join(directory, name) for name in ("ca.crt", "all.crt", "all.key")))

    def use_certificate(self, ca, cert, key):
        self.is_tls = True
        self.scheme = "https"
        self.client_flags = ["--cacert", ca, "--cert", cert, "--key", key]
        for side in ("--", "--peer-"):
            self.node_flags += [f"{side}trusted-ca-file={ca}", f"{side}cert-file={cert}",
                                f"{side}key-file={key}", f"{side}client-cert-auth"]
        return self


class System:
    """A server program to benchmark."""

    def __init__(self, name, program, transport):
        self.name = name
        self.program = program
        self.transport = transport


class Node(cluster.Node):
    sizing_flags = []
    prefix = []

    def command(self):
        return [*self.prefix, *super().command()]


class Cluster(cluster.Cluster):
    """Three nodes in a fresh directory, and optionally in network namespaces. Entering it waits for a leader."""

    def __init__(self, system, directory, ctl, spaces=None, size=NODES):
        super().__init__(size, directory=directory, node_class=Node)
        self.system = system
        self.ctl = ctl
        for slot, node in enumerate(self.nodes):
            node.program, node.scheme = system.program, system.transport.scheme
            if spaces:
                node.address, node.prefix = f"10.0.0.{slot + 1}", ["nsenter", f"--net={spaces[slot]}"]
        members = ",".join(f"{n.name}={n.peer_url}" for n in self.nodes)
        for node, http_port in zip(self.nodes, cluster.free_ports(size)):
            node.flags = ["--initial-cluster", members, *FLAGS, *system.transport.node_flags,
                          # Otherwise etcd serves gRPC over TLS through Go's HTTP server, which is much slower.
                          "--listen-client-http-urls", f"{node.scheme}://{node.address}:{http_port}"]

    def __enter__(self):
        shutil.rmtree(self.directory, ignore_errors=True)
        os.makedirs(self.directory)
        try:
            self.start().leader()
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_):
        for line in (line for node in self.nodes for line in node.log.splitlines()):
            if "ing leadership" in line and '"cause"' in line:
                print(f"warning: the load moved the leader: {line}", flush=True)
        self.close()

    def statuses(self):
        """Returns [(node, Status)] for the nodes that respond."""
        result = subprocess.run(
            [self.ctl, "--endpoints", self.endpoints, "--command-timeout", "2s",
             *self.system.transport.client_flags, "endpoint", "status", "-w", "json"],
            capture_output=True, text=True, check=False, env={**os.environ, "ETCDCTL_API": "3"})
        by_endpoint = {n.endpoint: n for n in self.nodes}
        try:
            replies = json.loads(result.stdout)
        except ValueError:
            return []
        return [(by_endpoint[a["Endpoint"].removeprefix("http://")], a["Status"]) for a in replies or []]

    def leader(self):
        """Polls until all running nodes agree on a leader, and returns it."""
        deadline = time.monotonic() + START_S
        while time.monotonic() < deadline:
            running = [n for n in self.nodes if n.process is not None]
            for node in running:
                if node.process.poll() is not None:
                    raise Aborted(f"{self.system.program} exited unexpectedly:\n{node.log[-2000:]}")
            seen = self.statuses()
            leaders = {status.get("leader", 0) for _, status in seen}
            if len(seen) == len(running) and len(leaders) == 1 and 0 not in leaders:
                leader = leaders.pop()
                for node, status in seen:
                    if status["header"]["member_id"] == leader:
                        return node
            time.sleep(0.05)
        raise Aborted(f"{self.system.name}: no leader within {START_S} s; see {self.directory}")

    def wait_applied(self, timeout_s=START_S):
        """Polls until no member lags behind the others."""
        deadline = time.monotonic() + timeout_s
        while time.monotonic() < deadline:
            revisions = [status["header"]["revision"] for _, status in self.statuses()]
            if len(revisions) == NODES and len(set(revisions)) == 1:
                return
            time.sleep(0.05)
        raise Aborted(f"{self.system.name}: a member did not catch up within {timeout_s} s")

    def target(self, which):
        """Returns the endpoints that receive the load. `which` is `leader` or `all`."""
        return self.leader().endpoint if which == "leader" else self.endpoints

    def pids(self):
        return [n.process.pid for n in self.nodes if n.process is not None]
