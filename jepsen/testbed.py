"""Virtual hosts for real holdfastd processes. Each host is a network namespace with an address, connected to
the others by links that can fail (jepsen/wire.c).

Everything descends from one process that runs in its own namespaces (see enter). When that process exits,
even by Ctrl-C or kill -9, the kernel removes all other processes, mounts and networks.
"""

import ctypes
import datetime
import itertools
import json
import os
import random
import re
import shutil
import signal
import struct
import subprocess
import sys
import time

from harness.certs import Authority
from harness.cluster import BUILD, HOLDFASTCTL, HOLDFASTD, Node, wait_until
from harness.faultfs import FaultFs
from users import NoAuth
from witness import Witness

WIRE = os.path.join(BUILD, "jepsen", "wire")
CLOCK = os.path.join(BUILD, "jepsen", "clock.so")
CLOCK_FROZEN = -2**63
CLOCK_BYTES = 16
INSIDE = "HOLDFAST_TESTBED"
TIMEOUT_S = 60  # time allowed for a response after all faults have healed
SPARES = 2  # two concurrent faults may need one each
STANDBYS = 3
EXIT_TIMEOUT_S = 10  # a process that takes longer to exit is blocked on its disk
# The log lines in which holdfastd and etcd report a change of role.
ROLE = re.compile(r'"role":"([\w-]+)","term":(\d+)|became ([\w-]+) at term (\d+)')
CLONE_NEWNET = 0x40000000


def why_unavailable():
    """Returns the reason why hosts cannot be created here, or None if they can."""
    try:
        os.close(os.open("/dev/net/tun", os.O_RDWR))
    except OSError as error:
        return f"needs TUN devices: /dev/net/tun: {error.strerror}"
    probe = subprocess.run([*unshare(), "true"], capture_output=True, text=True)
    return None if probe.returncode == 0 else f"needs namespaces: {probe.stderr.strip()}"


def unshare():
    return ["unshare", "--mount", "--pid", "--mount-proc", "--fork", "--kill-child",
            *([] if os.geteuid() == 0 else ["--user", "--map-root-user"])]


def hold_for(seconds):
    """Lets a fault, or a quiet period, run its course. Never use this to wait for an event."""
    time.sleep(seconds)


def enter():
    """Re-executes the program in new namespaces. Returns only in the new process."""
    if INSIDE in os.environ:
        return
    os.environ[INSIDE] = "1"
    os.execvp("unshare", [*unshare(), sys.executable, "-B", *sys.argv])


class Network:
    """Hosts 1 to count and the links between them. Each direction of a link fails independently."""

    def __init__(self, count, seed):
        self.count = count
        self.distances_ms = {}  # one way, by link; faults add to them
        self.process = subprocess.Popen([WIRE, str(count), str(seed)], stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, text=True)
        self.spaces = self.process.stdout.readline().split()
        assert len(self.spaces) == count, "wire did not create the network"

    def at(self, host):
        """Returns the prefix that makes a command run on this host."""
        return ["nsenter", f"--net={self.spaces[host - 1]}"]

    def join(self, host):
        """Moves this thread, and the processes that it starts later, to the host."""
        with open(self.spaces[host - 1], "rb") as space:
            if ctypes.CDLL(None, use_errno=True).setns(space.fileno(), CLONE_NEWNET) != 0:
                raise OSError(ctypes.get_errno(), "setns")

    def links(self, pairs, loss=0.0, delay_ms=0, jitter_ms=0, kbit=0, entries_ms=0):
        """Configures the links, given as (from, to) pairs. The change is in effect on return."""
        pairs = [p for p in pairs if p[0] != p[1]]
        for a, b in pairs:
            total_ms = delay_ms + self.distances_ms.get((a, b), 0)
            self.process.stdin.write(
                f"link {a} {b} {int(loss * 1000000)} {total_ms} {jitter_ms} {kbit} {entries_ms}\n")
        self.process.stdin.flush()
        for _ in pairs:
            assert self.process.stdout.readline() == "ok\n", "wire has exited"

    def spread(self, hosts, seed):
        """Gives each pair of these hosts a permanent round-trip time of 20 to 100 ms."""
        rng = random.Random(seed)
        for a, b in itertools.combinations(hosts, 2):
            self.distances_ms[a, b] = self.distances_ms[b, a] = rng.randint(10, 50)
        self.heal()

    def between(self, some, others, **how):
        self.links([(a, b) for a in some for b in others], **how)
        self.links([(b, a) for a in some for b in others], **how)

    def cut(self, some, others):
        self.between(some, others, loss=1.0)

    def heal(self):
        every = range(1, self.count + 1)
        self.links([(a, b) for a in every for b in every])


class Plain:
    scheme, ca, flags = "http", "", []


class Tls:
    """Clients verify the servers; members verify each other."""
    scheme = "https"

    def __init__(self, directory, host_count):
        self.authority = Authority(directory)
        self.ca = self.authority.cert
        self.hosts = ",".join(f"IP:10.0.0.{i + 1}" for i in range(host_count))
        cert, key = self.pair = self.authority.sign("host", hosts=self.hosts)
        self.flags = ["--cert-file", cert, "--key-file", key, "--peer-cert-file", cert,
                      "--peer-key-file", key, "--peer-trusted-ca-file", self.ca,
                      "--peer-client-cert-auth"]

    def renew(self):
        """Replaces the certificate of all hosts in place."""
        self.authority.sign("next", hosts=self.hosts, into=self.pair)


class Span:
    """An interval of CLOCK_MONOTONIC, open until end() is called."""

    def __init__(self, what):
        self.what = what
        self.begin_ns = time.monotonic_ns()
        self.end_ns = None

    def end(self):
        self.end_ns = self.end_ns or time.monotonic_ns()


class Host(Node):
    """A member on its host. Its log is also appended to a file, which spans restarts."""

    def __init__(self, testbed, number, zone="", directory=None):
        super().__init__(f"n{number}", directory or testbed.data, 2379, 2380,
                         [*testbed.tls.flags, *testbed.kind.flags(zone), *testbed.flags])
        self.program = testbed.kind.program
        self.scheme = testbed.tls.scheme
        self.zone = zone
        self.network = testbed.network
        self.number = number
        self.address = f"10.0.0.{number}"
        self.log_path = os.path.join(testbed.directory, f"{self.name}.log")
        self.clock_path = os.path.join(testbed.directory, f"{self.name}.clock")
        self.uptime_s = number * 100000  # initial value of its monotonic clock
        self.is_ending = False
        self.was_corrupted = False
        self.successor = None  # the spare host that is reserved for its replacement
        self.runs = []  # a Span for each process
        self.leaderships = []  # a Span for each term in which it was leader
        self.line = ""  # the incomplete last line of the log
        testbed.hosts.append(self)
        with open(self.clock_path, "wb") as file:
            file.write(bytes(CLOCK_BYTES))

    def clock_set(self, offset_ms=0, slowdown=0):
        """Sets the offset of the wall clock (None freezes it) and the factor by which the monotonic clock is
        slowed down."""
        value = CLOCK_FROZEN if offset_ms is None else offset_ms
        with open(self.clock_path, "r+b", buffering=0) as file:
            file.write(struct.pack("=qq", value, slowdown))

    def command(self):
        self.uptime_s = self.uptime_s * 7919 % 1000003  # as if the machine had rebooted
        return [*self.network.at(self.number), "unshare", "--time", "--monotonic",
                str(self.uptime_s), "env", f"LD_PRELOAD={CLOCK}",
                f"HOLDFAST_CLOCK={self.clock_path}", *super().command()]

    def end(self, number):
        """Sends a signal and waits for the exit. A process that is blocked on a stalled disk lingers until
        the disk recovers; Testbed.revive reaps it."""
        if not self.process:
            return
        self.signal(number)
        try:
            self.process.wait(EXIT_TIMEOUT_S)
            self.wait_exit()
        except subprocess.TimeoutExpired:
            self.is_ending = True

    def start(self):
        self.is_ending = False
        self.runs.append(Span(self.name))
        return super().start()

    def wait_exit(self, *arguments):
        code = super().wait_exit(*arguments)
        for span in self.runs[-1:] + self.leaderships[-1:]:
            span.end()
        return code

    def keep(self, more):
        super().keep(more)
        *lines, self.line = (self.line + more).split("\n")
        for role in filter(None, map(ROLE.search, lines)):
            self.role_set(role[1] or role[3], int(role[2] or role[4]))
        with open(self.log_path, "a", encoding="utf-8") as file:
            file.write(more)

    def role_set(self, role, term):
        if self.leaderships:
            self.leaderships[-1].end()
        if role == "leader":
            self.leaderships.append(Span(term))


class Holdfast:
    def __init__(self, next_program=None):
        self.program = HOLDFASTD
        self.next_program = next_program

    @staticmethod
    def flags(zone):
        return ["--zone", zone]


class Etcd:
    """Runs etcd as a control, with the same hosts, clients and checkers."""

    def __init__(self, program):
        self.program = program

    @staticmethod
    def flags(_):
        return ["--logger", "zap"]


class Testbed:
    """A cluster and its network. The hosts are, in order: the members (1 to size), the spares, the clients'
    host, the standbys, the witness's host, and the operator's host, on which this process runs. `flags` apply
    to all members. A cluster with two zones has a witness."""

    def __init__(self, directory, size, seed, zones=None, has_faulty_disk=False,
                 has_tls=False, kind=None, flags=()):
        self.directory = directory
        self.kind = kind or Holdfast()
        self.flags = flags
        self.operator = NoAuth()
        self.recovery = None  # a DisasterRecovery, if the trial has an archive
        self.hosts = []  # all nodes, past and present
        self.free = [size + 1 + i for i in range(SPARES)]  # hosts without a member
        self.client_host = size + SPARES + 1
        self.standby_hosts = [self.client_host + 1 + i for i in range(STANDBYS)]
        self.witness_host = self.standby_hosts[-1] + 1
        last_host = self.witness_host + 1
        self.network = Network(last_host, seed)
        self.network.join(last_host)
        self.tls = Tls(directory, last_host) if has_tls else Plain
        self.disk = FaultFs(directory, only_fsync=seed % 2 == 1) if has_faulty_disk else None
        self.data = self.disk.mount if self.disk else directory
        self.witness = Witness(self) if len(set(zones or "")) == 2 else None
        self.nodes = [Host(self, i + 1, zones[i] if zones else "") for i in range(size)]
        self.leaving = []  # dropped from nodes, but possibly still members
        self.changes = []  # pending membership changes: functions that return True once accepted
        self.all_endpoints = ",".join(f"10.0.0.{i + 1}:2379" for i in range(size + SPARES))
        members = ",".join(f"{n.name}={n.peer_url}" for n in self.nodes)
        for n in self.nodes:
            n.flags += ["--initial-cluster", members]

    def start(self):
        for n in self.nodes:
            n.start()
        for n in self.nodes:
            n.wait_ready()
        if self.witness:
            self.witness.add()

    @property
    def endpoints(self):
        return ",".join(n.endpoint for n in self.nodes)

    def ctl(self, endpoints, *arguments, timeout_s=5, stdin=""):
        """Runs holdfastctl and logs it to ctl.log. Returns its output, or None if it fails."""
        credentials = [] if endpoints.startswith("unix:") else self.operator.flags()
        done = subprocess.run(
            [HOLDFASTCTL, f"--endpoints={endpoints}", f"--cacert={self.tls.ca}",
             f"--command-timeout={timeout_s}s", *credentials, *arguments], input=stdin,
            capture_output=True, text=True)
        with open(os.path.join(self.directory, "ctl.log"), "a", encoding="utf-8") as log:
            now = datetime.datetime.now(datetime.timezone.utc).isoformat(timespec="milliseconds")
            log.write(f"{now} {endpoints} {' '.join(arguments)}: {done.returncode}\n{done.stderr}")
        if done.returncode != 0 and self.operator.try_next_password(done.stderr):
            return self.ctl(endpoints, *arguments, timeout_s=timeout_s, stdin=stdin)
        return done.stdout if done.returncode == 0 else None

    def hash_of(self, endpoint, revision):
        """Returns the member's hash of all keys and their history, or None if the request fails."""
        out = self.ctl(endpoint, "endpoint", "hashkv", "--rev", str(revision), "-w", "json")
        return json.loads(out)[0]["HashKV"]["hash"] if out else None

    def hashes(self):
        """Returns a revision and {name: hash} of all members at it. The revision is 0 if the cluster accepts
        no writes."""
        put = self.ctl(self.endpoints, "put", "jepsen/last", "", "-w", "json", timeout_s=TIMEOUT_S)
        revision = json.loads(put)["header"]["revision"] if put else 0
        found = {}
        for n in self.nodes if put else []:
            self.ctl(n.endpoint, "get", "jepsen/last", timeout_s=TIMEOUT_S)  # waits until it is applied
            found[n.name] = self.hash_of(n.endpoint, revision)
        return revision, found

    def leaders(self):
        """Returns the members that claim leadership: none, one, or a deposed leader and its successor."""
        found = []
        for n in self.nodes:
            out = n.process and self.ctl(n.endpoint, "endpoint", "status", "-w", "json",
                                         timeout_s=1)
            status = json.loads(out)[0]["Status"] if out else {}
            if status.get("leader") and status["leader"] == status["header"]["member_id"]:
                found.append(n)
        return found

    def duplicate_leaders(self):
        """Returns {term: names} for the terms that had more than one leader."""
        terms = {}
        for host in self.hosts:
            for leadership in host.leaderships:
                terms.setdefault(leadership.what, set()).add(host.name)
        return {term: sorted(names) for term, names in terms.items() if len(names) > 1}

    # ---- members ----

    def members(self):
        """Returns the cluster's member list as {name: member}."""
        out = self.ctl(self.endpoints, "member", "list", "-w", "json")
        return {m.get("name", ""): m for m in json.loads(out)["members"]} if out else {}

    def leave(self, old):
        """Marks a member as departing. settle() kills it once the cluster has removed it."""
        self.nodes.remove(old)
        self.leaving.append(old)

    def spare_for(self, old):
        """Returns the same host each time, because a request that names it may still take effect."""
        old.successor = old.successor or self.free.pop(0)
        return old.successor

    def start_successor(self, old):
        """Starts a new member on a spare host with an empty disk."""
        new = Host(self, self.spare_for(old), old.zone)
        new.flags += ["--join", ",".join(n.peer_url for n in self.nodes)]  # some may not have joined yet
        self.nodes.append(new.start())

    def replace(self, old):
        """Replaces a member. Returns False if the change was refused or its outcome is unknown."""
        peer_url = f"{self.tls.scheme}://10.0.0.{self.spare_for(old)}:2380"
        if self.ctl(self.endpoints, "member", "replace", old.name, peer_url) is None:
            # The response may have been lost.
            if not any(peer_url in m["peerURLs"] for m in self.members().values()):
                return False
        self.start_successor(old)
        return True

    def remove(self, member_id):
        """Removes a member. Returns False if the change was refused or its outcome is unknown."""
        if self.ctl(self.endpoints, "member", "remove", f"{member_id:x}") is not None:
            return True
        left = self.members()
        return bool(left) and all(m["ID"] != member_id for m in left.values())

    def revive(self):
        """Restarts the members that have exited, as a service manager would."""
        for n in self.nodes:
            if n.process and (n.is_ending or n.process.poll() is not None):
                n.wait_exit()
            if not n.process:
                n.start()

    def upgrade(self):
        """Upgrades the remaining members, since two versions may hash the same keys differently."""
        for n in self.nodes:
            if n.program != self.kind.next_program:
                n.end(signal.SIGTERM)
                n.program = self.kind.next_program
                n.start().wait_ready()

    def has_settled(self):
        """Retries the pending membership changes, and returns whether all have completed."""
        self.revive()
        for change in list(self.changes):  # one may be refused until a later one has completed
            if change():
                self.changes.remove(change)
        members = self.members() if self.leaving and not self.changes else {}
        return not self.changes and (not self.leaving or (
            set(members) == {n.name for n in self.nodes}
            and not any(m.get("isLearner") for m in members.values())))

    def settle(self):
        """Waits for all membership changes, then destroys the departed members and their data."""
        wait_until(self.has_settled, "membership changes did not complete")
        for old in self.leaving:
            old.kill()
            shutil.rmtree(old.data_dir, ignore_errors=True)
            self.free.append(old.number)
        self.leaving = []

    def close(self):
        if self.disk:
            self.disk.send("clear")
        for n in self.hosts:
            n.kill()
        if self.disk:
            self.disk.close(kept_as=os.path.join(self.directory, "data"))
            self.disk = None
        if self.witness:
            self.witness.close()
        self.network.process.kill()
        self.network.process.wait()
