"""Real holdfastd processes on loopback: start, wait for what they say, kill, restart, stop.

Ports are ephemeral. Nothing sleeps: a node is waited for by its log, which a thread of its own
reads all the time (a node that says much must never stand still on a full pipe), a process by its
exit.
"""

import codecs
import contextlib
import json
import os
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
import time
import urllib.request

from harness.small_machine import confined

BUILD = os.path.abspath(os.environ.get("HOLDFAST_BUILD", "build"))
HOLDFASTD = os.path.join(BUILD, "holdfastd")
HOLDFASTCTL = os.path.join(BUILD, "holdfastctl")
READY = "ready to serve client requests"
WAIT_S = 180  # for an event that must come; no test asserts on how soon
# etcdctl gives up after 5 s, and on a connection after 2 s: too early on a busy machine.
PATIENT = {"ETCDCTL_COMMAND_TIMEOUT": "60s", "ETCDCTL_DIAL_TIMEOUT": "20s"}
given_ports = set()


def is_ours(port):
    """tests/run-e2e has two processes, each with ports of its own: a member that is down for a while
    finds its port free."""
    worker = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0")[2:])
    count = int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1"))
    return port // 2 % count == worker  # Linux gives out odd ones


def free_ports(count):
    """Ports that were free a moment ago, kept apart by holding all of them at once. None is given
    twice: the member that had it first may be down, and come back."""
    sockets, ports = [], []
    try:
        while len(ports) < count:
            sockets.append(socket.socket())
            sockets[-1].bind(("127.0.0.1", 0))
            port = sockets[-1].getsockname()[1]
            ports += [port] if is_ours(port) and port not in given_ports else []
        given_ports.update(ports)
        return ports
    finally:
        for s in sockets:
            s.close()


class Node:
    program = HOLDFASTD
    scheme = "http"
    address = "127.0.0.1"

    def __init__(self, name, directory, client_port, peer_port, flags):
        self.name = name
        self.directory = directory
        self.data_dir = os.path.join(directory, name)
        self.client_port = client_port
        self.peer_port = peer_port
        self.flags = flags
        self.process = None
        self.log = ""  # of the process started last; grows while it runs
        self.log_grew = threading.Condition()
        self.log_ended = False
        self.reader = None

    @property
    def client_url(self):
        return f"{self.scheme}://{self.address}:{self.client_port}"

    @property
    def peer_url(self):
        return f"{self.scheme}://{self.address}:{self.peer_port}"

    @property
    def endpoint(self):
        return f"{self.address}:{self.client_port}"

    def command(self):
        return [
            self.program,
            "--name", self.name,
            "--data-dir", self.data_dir,
            "--listen-client-urls", self.client_url,
            "--advertise-client-urls", self.client_url,
            "--listen-peer-urls", self.peer_url,
            "--initial-advertise-peer-urls", self.peer_url,
            *self.flags,
        ]

    def start(self):
        assert self.process is None
        self.process = subprocess.Popen(
            confined(self.command(), self), stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
            stderr=subprocess.PIPE)
        self.log = ""
        self.log_ended = False
        self.reader = threading.Thread(target=self.drain, args=(self.process.stderr,), daemon=True)
        self.reader.start()
        return self

    def drain(self, pipe):
        decoder = codecs.getincrementaldecoder("utf-8")(errors="replace")
        while True:
            piece = os.read(pipe.fileno(), 1 << 16)
            with self.log_grew:
                self.keep(decoder.decode(piece, final=not piece))
                self.log_ended = not piece
                self.log_grew.notify_all()
            if not piece:
                return

    def keep(self, more):
        self.log += more

    def wait_for(self, text, timeout_s=WAIT_S, count=1):
        """Until the log has the text that many times."""
        with self.log_grew:
            said = self.log_grew.wait_for(
                lambda: self.log.count(text) >= count or self.log_ended, timeout_s)
            assert said, f"{self.name} did not say {text!r} in time:\n{self.log}"
            if self.log.count(text) >= count:
                return self
        code = self.process.wait()
        raise AssertionError(f"{self.name} ended ({code}) before {text!r}:\n{self.log}")

    def wait_ready(self):
        return self.wait_for(READY)

    def serves_or_ends(self, timeout_s=WAIT_S):
        """True: it serves."""
        with self.log_grew:
            said = self.log_grew.wait_for(lambda: READY in self.log or self.log_ended, timeout_s)
            assert said, f"{self.name} neither serves nor ends:\n{self.log}"
            return READY in self.log

    def wait_exit(self, timeout_s=WAIT_S):
        """The exit code; the whole log is in self.log then."""
        try:
            code = self.process.wait(timeout=timeout_s)
        except subprocess.TimeoutExpired:
            raise AssertionError(f"{self.name} goes on:\n{self.log}") from None
        self.reader.join()
        self.process.stderr.close()
        self.process = None
        return code

    def signal(self, number):
        self.process.send_signal(number)

    def kill(self):
        """kill -9, and gone when this returns."""
        if self.process is None:
            return
        self.signal(signal.SIGKILL)
        self.wait_exit()

    def stop(self):
        """SIGTERM; must end by itself with 0."""
        self.signal(signal.SIGTERM)
        code = self.wait_exit()
        assert code == 0, f"{self.name} ended with {code}:\n{self.log}"

    def log_lines(self):
        return [json.loads(line) for line in self.log.splitlines() if line.startswith("{")]


class Etcd(Node):
    """Debian's etcd, which has the same flags and says the same when it is ready."""
    program = os.path.abspath(os.path.join("build", "debian", "usr", "bin", "etcd"))


class Cluster:
    def __init__(self, size=3, flags=(), directory=None, token="test", node_class=Node, ports=None):
        self.directory = directory or tempfile.mkdtemp(prefix="holdfast-")
        ports = ports or free_ports(2 * size)
        self.nodes = [
            node_class(f"n{i + 1}", self.directory, ports[2 * i], ports[2 * i + 1], [])
            for i in range(size)
        ]
        members = ",".join(f"{n.name}={n.peer_url}" for n in self.nodes)
        for n in self.nodes:
            n.flags = ["--initial-cluster", members, "--initial-cluster-token", token, *flags]

    def start(self):
        for n in self.nodes:
            n.start()
        for n in self.nodes:
            n.wait_ready()
        return self

    @property
    def endpoints(self):
        return ",".join(n.endpoint for n in self.nodes)

    @property
    def peer_urls(self):
        return ",".join(n.peer_url for n in self.nodes)

    def write_coverage(self):
        """A process writes its coverage counters when it exits, and loses them if it is killed."""
        running = [n.process for n in self.nodes if n.process is not None]
        for process in running:
            process.terminate()
        for process in running:
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(10)

    def close(self):
        if "HOLDFAST_COVERAGE" in os.environ:
            self.write_coverage()
        for n in self.nodes:
            n.kill()
        shutil.rmtree(self.directory, ignore_errors=True)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()


def run(command, check=True, stdin=b"", env=None, timeout_s=WAIT_S):
    result = subprocess.run(
        command, input=stdin, stdout=subprocess.PIPE, stderr=subprocess.PIPE, timeout=timeout_s,
        env={**os.environ, **PATIENT, **(env or {})})
    if check and result.returncode != 0:
        raise AssertionError(f"{command} ended with {result.returncode}:\n"
                             f"{result.stdout.decode(errors='replace')}\n"
                             f"{result.stderr.decode(errors='replace')}")
    return result


def etcdctl(endpoints, *arguments, check=True, stdin=b""):
    """Debian's etcdctl."""
    return run(["etcdctl", f"--endpoints={endpoints}", *arguments], check=check, stdin=stdin,
               env={"ETCDCTL_API": "3"})


def holdfastctl(endpoints, *arguments, check=True, stdin=b""):
    return run([HOLDFASTCTL, f"--endpoints={endpoints}", *arguments], check=check, stdin=stdin)


def status(node):
    """One node's Status, by etcdctl."""
    out = etcdctl(node.endpoint, "endpoint", "status", "-w", "json")
    return json.loads(out.stdout)[0]["Status"]


def wait_until(condition, what="it has not come to pass", timeout_s=WAIT_S):
    """For what nobody logs. `what` says what is wrong if the condition never holds."""
    deadline = time.monotonic() + timeout_s
    while not condition():
        assert time.monotonic() < deadline, what
        time.sleep(0.05)


def wait_for_version(node):
    """Until etcd has agreed on the cluster's version: some seconds, and an entry of the log."""
    def is_known():
        with urllib.request.urlopen(f"{node.client_url}/version", timeout=WAIT_S) as answer:
            version = json.load(answer)
        return version["etcdcluster"] == version["storage"]
    wait_until(is_known, "the cluster has no version")


def leader_of(cluster):
    """The node that all running nodes name as leader; asks until they agree."""
    deadline = time.monotonic() + WAIT_S
    while time.monotonic() < deadline:
        running = [n for n in cluster.nodes if n.process is not None]
        seen = [status(n) for n in running]
        leaders = {s.get("leader", 0) for s in seen}
        if len(leaders) == 1 and 0 not in leaders:
            leader = leaders.pop()
            for n, s in zip(running, seen):
                if s["header"]["member_id"] == leader:
                    return n
    raise AssertionError("no leader that all nodes agree on")


def ctl(*arguments, check=True):
    out = run([HOLDFASTCTL, *arguments], check=check)
    return out.stdout.decode() + out.stderr.decode()


def control(node, *words, **options):
    return holdfastctl(f"unix://{node.data_dir}/control.sock", *words, **options)


def keys_of(endpoint):
    reply = json.loads(etcdctl(endpoint, "get", "", "--prefix", "-w", "json").stdout)
    return [(kv["key"], kv["value"], kv["create_revision"], kv["mod_revision"], kv["version"])
            for kv in reply.get("kvs", [])]


def revision_of(endpoint):
    return json.loads(etcdctl(endpoint, "get", "x", "-w", "json").stdout)["header"]["revision"]


class NewEtcd(Etcd):
    """3.7, where `make peers` has built it."""
    program = os.path.join("build", "peers", "etcd")
