"""Starts and stops a three-node cluster of either system, with the same flags and fixed loopback ports.

Every process started here is stopped here, by its PID, even after an exception or a signal.
"""

import json
import os
import shutil
import signal
import socket
import subprocess
import time

from machine import Aborted

NODES = 3
START_S = 60  # timeout for electing a leader, and for a node to exit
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
        ca, cert, key = (os.path.join(directory, name) for name in ("ca.crt", "all.crt", "all.key"))
        self.is_tls = True
        self.scheme = "https"
        self.client_flags = ["--cacert", ca, "--cert", cert, "--key", key]
        for side in ("--", "--peer-"):
            self.node_flags += [f"{side}trusted-ca-file={ca}", f"{side}cert-file={cert}",
                                f"{side}key-file={key}", f"{side}client-cert-auth"]
        return self


class System:
    """A server program to benchmark."""

    def __init__(self, name, program, first_port, transport):
        self.name = name
        self.program = program
        self.first_port = first_port
        self.transport = transport


class Node:
    def __init__(self, system, directory, slot, space):
        self.address = f"10.0.0.{slot + 1}" if space else "127.0.0.1"
        self.prefix = ["nsenter", f"--net={space}"] if space else []
        self.name = f"n{slot + 1}"
        self.program = system.program
        self.scheme = system.transport.scheme
        self.directory = directory
        self.client_port = system.first_port + 3 * slot
        self.peer_port = self.client_port + 1
        self.http_port = self.client_port + 2
        self.flags = []
        self.process = None

    @property
    def endpoint(self):
        return f"{self.address}:{self.client_port}"

    @property
    def peer_url(self):
        return f"{self.scheme}://{self.address}:{self.peer_port}"

    @property
    def log_path(self):
        return os.path.join(self.directory, self.name + ".log")

    @property
    def pid(self):
        return self.process.pid

    def start(self):
        client_url = f"{self.scheme}://{self.endpoint}"
        command = [
            *self.prefix, self.program, "--name", self.name,
            "--data-dir", os.path.join(self.directory, self.name),
            "--listen-client-urls", client_url, "--advertise-client-urls", client_url,
            # Otherwise etcd serves gRPC over TLS through Go's HTTP server, which is much slower.
            "--listen-client-http-urls", f"{self.scheme}://{self.address}:{self.http_port}",
            "--listen-peer-urls", self.peer_url,
            "--initial-advertise-peer-urls", self.peer_url, *self.flags]
        with open(self.log_path, "ab") as log:
            # Use a new session, so that Ctrl-C reaches only the driver, which then stops the nodes.
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log,
                                            stderr=log, start_new_session=True)

    def end(self, number):
        """Sends the signal and waits for the process to exit."""
        process, self.process = self.process, None
        if process is None:
            return
        process.send_signal(number)
        try:
            process.wait(START_S)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()

    def automatic_transfers(self):
        with open(self.log_path, encoding="utf-8", errors="replace") as log:
            return [line for line in log if "ing leadership" in line and '"cause"' in line]

    def log_tail(self):
        with open(self.log_path, encoding="utf-8", errors="replace") as log:
            return "".join(log.readlines()[-5:])


class Cluster:
    """A context manager for three nodes in a fresh directory. Entering it waits for a leader."""

    def __init__(self, system, directory, ctl, spaces=None):
        self.system = system
        self.directory = directory
        self.ctl = ctl
        self.nodes = [Node(system, directory, slot, spaces and spaces[slot]) for slot in range(NODES)]
        members = ",".join(f"{n.name}={n.peer_url}" for n in self.nodes)
        for node in self.nodes:
            node.flags = ["--initial-cluster", members, *FLAGS, *system.transport.node_flags]

    def __enter__(self):
        shutil.rmtree(self.directory, ignore_errors=True)
        os.makedirs(self.directory)
        try:
            for node in self.nodes:
                self.check_ports(node)
                node.start()
            self.leader()
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_):
        for node in self.nodes:
            for line in node.automatic_transfers():
                print(f"warning: the load moved the leader: {line}", end="", flush=True)
        self.close()

    def close(self):
        for node in self.nodes:
            node.end(signal.SIGKILL)
        shutil.rmtree(self.directory, ignore_errors=True)

    @staticmethod
    def check_ports(node):
        for port in (node.client_port, node.peer_port, node.http_port):
            with socket.socket() as probe:
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                try:
                    probe.bind(("127.0.0.1", port))
                except OSError:
                    raise Aborted(f"port {port} on 127.0.0.1 is in use; set BASE_PORT to use "
                                  "other ports") from None

    def statuses(self):
        """Returns [(node, Status)] for the nodes that respond."""
        result = subprocess.run(
            [self.ctl, "--endpoints", self.endpoints(), "--command-timeout", "2s",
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
                    raise Aborted(f"{self.system.program} exited unexpectedly:\n{node.log_tail()}")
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

    def endpoints(self):
        return ",".join(n.endpoint for n in self.nodes)

    def target(self, which):
        """Returns the endpoints that receive the load. `which` is `leader` or `all`."""
        return self.leader().endpoint if which == "leader" else self.endpoints()

    def pids(self):
        return [n.pid for n in self.nodes if n.process is not None]
