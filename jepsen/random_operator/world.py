"""Three sites and their repository: the processes, the clients, and the operator's terminal.

Site a is the original cluster, and site b starts as its standbys. Site c is a staging copy of a, with the same
peer URLs on a network of its own, so whatever starts there has the cluster ID of a.
"""

import base64
import contextlib
import dataclasses
import http.client
import json
import os
import random
import shutil
import signal
import struct
import subprocess
import threading
import time

from harness.cluster import BUILD, HOLDFASTCTL, HOLDFASTD
from random_operator.oracle import SUPERSEDED, UNRECORDED, Oracle
from testbed import CLOCK, Network, hold_for

GATE = os.path.join(BUILD, "jepsen", "gate.so")
GATE_CUT, GATE_HUNG = -1, -2  # jepsen/gate.c
HEARTBEAT_TIMEOUT_S = 4
OPERATOR_HOST = 4
PACE_S = 0.2  # between the writes of a site's client
POLL_S = 0.2
PATIENCE_S = 90  # for what must happen
NO_RECORD = "serving clients without one"
FENCED, STANDBY = "is fenced", "this is a standby"  # in errors for clients
OVERRIDES = ("--supersede-timeline", "--start-over")
FAILURES = (OSError, http.client.HTTPException, ValueError)


def encode(text):
    return base64.b64encode(str(text).encode()).decode()


def decode(text):
    return base64.b64decode(text).decode()


def eventually(condition, timeout_s=PATIENCE_S):
    """Returns the first true result of `condition`, or None after the timeout."""
    end_s = time.monotonic() + timeout_s
    while not (result := condition()) and time.monotonic() < end_s:
        hold_for(POLL_S)
    return result or None


@dataclasses.dataclass
class Result:
    code: int  # negative: the operator interrupted the command
    out: str
    errors: str

    def __bool__(self):
        return self.code == 0

    @property
    def text(self):
        return self.out + self.errors


class Machine:
    """Runs programs with its own wall clock and its own path to the repository."""

    ctl_flags = ["--dial-timeout=1s", "--command-timeout=2s"]

    def __init__(self, world, name, host):
        self.world, self.name, self.host = world, name, host
        self.files = {kind: world.path(f"{name}.{kind}") for kind in ("clock", "gate")}
        for path in self.files.values():
            with open(path, "wb") as file:
                file.write(bytes(16))

    def set(self, kind, value):
        with open(self.files[kind], "r+b", buffering=0) as file:
            file.write(struct.pack("=q", value))

    def spawn(self, words, **streams):
        variables = {"LD_PRELOAD": f"{CLOCK} {GATE}", "HOLDFAST_CLOCK": self.files["clock"],
                     "HOLDFAST_GATE": self.files["gate"], "HOLDFAST_GATED": self.world.repository,
                     "TMPDIR": self.world.directory}
        return subprocess.Popen([*self.world.network.at(self.host), *map(str, words)], cwd=self.world.directory,
                                env={**os.environ, **variables}, stdin=subprocess.DEVNULL, **streams)

    def ctl(self, *words, timeout_s=PATIENCE_S, interrupt=signal.SIGINT):
        """Runs holdfastctl, and sends it `interrupt` after the timeout."""
        self.world.say(f"{self.name}$ holdfastctl {' '.join(map(str, words))}")
        process = self.spawn([HOLDFASTCTL, *words, *self.ctl_flags], stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                             text=True)
        code = None
        for number, wait_s in ((interrupt, timeout_s), (signal.SIGKILL, 1), (None, None)):
            try:
                out, errors = process.communicate(timeout=wait_s)
                break
            except subprocess.TimeoutExpired:
                process.send_signal(number)
                code = -number
        result = Result(code or process.returncode, out, errors)
        outcome = "interrupted" if code else f"exit {result.code}"
        self.world.say("\n    ".join([f"  {outcome}", *(line[:400] for line in result.text.splitlines())]))
        name = " ".join(words[:2 if words[0] in ("backup", "standby", "snapshot", "alarm", "recover") else 1])
        self.world.count(f"holdfastctl {name}", outcome)
        self.world.oracle.require(code or result.code >= 0, f"holdfastctl {name} died of signal {-result.code}")
        return result


class Node(Machine):
    ctl_flags = ["--command-timeout=15s"]

    def __init__(self, world, name, host, number, peer_host):
        super().__init__(world, name, host)
        self.member = f"m{peer_host}{number}"
        self.address, self.port = f"10.0.0.{host}", 2369 + 10 * number
        self.endpoint = f"{self.address}:{self.port}"
        self.peer_url = f"http://10.0.0.{peer_host}:{self.port + 1}"
        self.group = f"{self.member}={self.peer_url}"
        self.flags = []  # beyond the usual ones; they stay until the operator changes them
        self.process = None
        self.log_path = world.path(f"{name}.log")
        self.log_offset = 0

    @property
    def identity(self):
        return ["--name", self.member, "--data-dir", self.name, "--initial-cluster", self.group,
                "--initial-advertise-peer-urls", self.peer_url]

    @property
    def is_running(self):
        process = self.process
        return process is not None and process.poll() is None

    @property
    def log(self):
        """The log of its latest process."""
        with contextlib.suppress(FileNotFoundError), open(self.log_path, "rb") as file:
            file.seek(self.log_offset)
            return file.read().decode(errors="replace")
        return ""

    def start(self, usual_flags):
        self.reap()
        if self.process:
            return
        self.world.say(f"{self.name}$ holdfastd {' '.join(self.flags)}")
        with open(self.log_path, "ab") as log:
            log.write(f"---- started at {self.world.now():.1f} s: {' '.join(self.flags)}\n".encode())
            self.log_offset = log.tell()
            log.flush()
            self.process = self.spawn(
                [HOLDFASTD, *self.identity, "--listen-peer-urls", self.peer_url, "--listen-client-urls",
                 f"http://{self.endpoint}", "--advertise-client-urls", f"http://{self.endpoint}", *usual_flags,
                 *self.flags], stdout=log, stderr=log)

    def reap(self):
        """Reports a process that has exited on its own."""
        if self.process and not self.is_running:
            code, self.process = self.process.returncode, None
            self.world.say(f"{self.name} has exited with {code}: {self.log.splitlines()[-1:]}")
            self.world.count("holdfastd", f"exit {code}")
            self.world.oracle.require(code >= 0, f"{self.name} died of signal {-code}")

    def stop(self, number=signal.SIGKILL):
        self.reap()
        process, self.process = self.process, None
        if process:
            self.world.say(f"{self.name}: {signal.Signals(number).name}")
            process.send_signal(number)
            eventually(lambda: number == signal.SIGKILL or process.poll() is not None, 3)
            process.kill()
            self.world.oracle.require(process.wait() not in (-signal.SIGABRT, -signal.SIGSEGV),
                                      f"{self.name} crashed while it was stopping")

    def wipe(self):
        self.stop()
        shutil.rmtree(self.world.path(self.name), ignore_errors=True)

    def connect(self, timeout_s=2):
        return http.client.HTTPConnection(self.address, self.port, timeout=timeout_s)

    def state(self):
        """Returns {key: (value, revision)} from a serializable read, or None if that fails."""
        with contextlib.suppress(*FAILURES), contextlib.closing(self.connect()) as connection:
            found = post(connection, "kv/range", key="AA==", range_end="AA==", serializable=True)
            return {decode(kv["key"]): (decode(kv.get("value", "")), int(kv["mod_revision"]))
                    for kv in found.get("kvs", [])}
        return None


def post(connection, path, **request):
    connection.request("POST", f"/v3/{path}", json.dumps(request).encode())
    response = connection.getresponse()
    body = json.loads(response.read())
    if response.status != 200:
        raise ValueError(body.get("message", ""))
    return body


class Site:
    def __init__(self, world, name, host, size, peer_host):
        self.world, self.name, self.host = world, name, host
        self.terminal = Machine(world, name, host)
        self.nodes = [Node(world, f"{name}{i}", host, i, peer_host) for i in range(1, size + 1)]
        group = ",".join(node.group for node in self.nodes)
        for node in self.nodes:
            node.group = group
        self.endpoints = ",".join(node.endpoint for node in self.nodes)
        self.peer_urls = ",".join(node.peer_url for node in self.nodes)
        self.acked = None  # the last write
        self.acked_by = None
        self.refusals = {}  # node: its last error
        self.client = threading.Thread(target=self.write_continuously, daemon=True)

    @property
    def running(self):
        return [node for node in self.nodes if node.is_running]

    def has_acked_since(self, since_s):
        return self.acked is not None and self.acked.sent_s > since_s

    def notices(self):
        found = {UNRECORDED for node in self.nodes if NO_RECORD in node.log}
        return found | {SUPERSEDED for node in self.nodes for flag in node.flags if flag.startswith(OVERRIDES)}

    def write(self, node, connection, parent):
        """Returns the node's head afterwards."""
        world, head = self.world, encode("head")
        write = world.oracle.send(parent, world.now())
        expected = {"target": "VALUE", "value": encode(parent)} if parent else {"target": "VERSION", "version": 0}
        response = post(connection, "kv/txn", compare=[{"key": head, "result": "EQUAL", **expected}],
                        success=[{"request_put": {"key": key, "value": encode(write.id)}}
                                 for key in (head, encode(f"w/{write.id}"))],
                        failure=[{"request_range": {"key": head}}])
        header = response["header"]
        world.cluster_id = world.cluster_id or int(header["cluster_id"])
        if not response.get("succeeded"):
            kvs = response["responses"][0]["response_range"].get("kvs")
            return int(decode(kvs[0]["value"])) if kvs else 0
        if int(header["cluster_id"]) == world.cluster_id:
            world.oracle.acknowledge(write, self.name, int(header["revision"]), int(header["raft_term"]),
                                     world.now(), self.notices)
            self.acked, self.acked_by = write, node
        return write.id

    def write_continuously(self):
        """Moves between the nodes, since they may belong to different clusters."""
        connections = {node: node.connect() for node in self.nodes}
        head = 0
        while not self.world.is_quiet.wait(PACE_S):
            for node in random.sample(running := self.running, len(running)):
                try:
                    before = self.acked
                    head = self.write(node, connections[node], head)
                    if self.acked is before:
                        head = self.write(node, connections[node], head)
                    self.refusals.pop(node, None)
                    break
                except FAILURES as error:
                    self.refusals[node] = str(error)
                    connections[node].close()


class World:
    def __init__(self, directory, seed, sizes, has_lease, is_verbose):
        self.directory, self.is_verbose = directory, is_verbose
        self.began_s, self.began_wall_s = time.monotonic(), time.time()
        self.transcript = []
        self.counts = {}
        self.oracle = Oracle(has_lease)
        self.cluster_id = 0
        self.is_quiet = threading.Event()
        self.repository = self.path("repository")
        os.mkdir(self.repository)
        self.url = f"file://{self.repository}"
        self.network = Network(OPERATOR_HOST, seed)
        self.network.join(OPERATOR_HOST)
        subprocess.run([*self.network.at(3), "ip", "address", "add", "10.0.0.1/32", "dev", "lo"], check=True)
        self.sites = [Site(self, "a", 1, sizes[0], 1), Site(self, "b", 2, sizes[1], 2),
                      Site(self, "c", 3, sizes[0], 1)]
        self.nodes = [node for site in self.sites for node in site.nodes]
        self.auditor = Node(self, "auditor", OPERATOR_HOST, 1, OPERATOR_HOST)  # no fault affects it
        self.node_flags = ["--backup-repository", self.url, f"--backup-heartbeat-timeout={HEARTBEAT_TIMEOUT_S}s",
                           "--backup-base-interval=15s", "--election-timeout=500",
                           *(["--backup-lease"] if has_lease else [])]

    def path(self, name):
        return os.path.join(self.directory, name)

    def now(self):
        return time.monotonic() - self.began_s

    def say(self, text):
        self.transcript.append(f"{self.now():5.1f} {text}".replace(self.directory + "/", ""))
        if self.is_verbose:
            print(self.transcript[-1], flush=True)

    def count(self, what, outcome):
        self.counts[what, outcome] = self.counts.get((what, outcome), 0) + 1

    def sites_refusing(self, error):
        return [s for s in self.sites if any(error in s.refusals.get(node, "") for node in s.running)]

    def timeline_number(self, repository=None):
        """Returns the number of the highest timeline record."""
        records = os.path.join(repository or self.repository, f"{self.cluster_id:016x}", "timelines")
        return int(min(os.listdir(records)).split("-")[1])

    def quiesce(self):
        self.is_quiet.set()
        for site in self.sites:
            if site.client.is_alive():
                site.client.join()

    def close(self):
        for node in [*self.nodes, self.auditor]:
            node.stop()
        self.quiesce()
        self.network.process.kill()
        self.network.process.wait()
