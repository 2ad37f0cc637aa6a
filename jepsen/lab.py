"""Hosts of their own for real holdfastd processes: each has a network namespace with an address, and
links to the others that can fail (jepsen/wire.c).

Everything is below one process in namespaces of its own (enter): when that ends, by itself, by
Ctrl-C or by kill -9, then the others, their mounts and their networks end with it.
"""

import ctypes
import datetime
import json
import os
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
from users import Nobody

WIRE = os.path.join(BUILD, "jepsen", "wire")
CLOCK = os.path.join(BUILD, "jepsen", "clock.so")
CLOCK_STANDS = -2**63
CLOCK_BYTES = 16
INSIDE = "HOLDFAST_LAB"
HELD_S = 60  # for an answer after everything has healed
SPARES = 2  # two faults at once may need one each
STANDBYS = 3
END_S = 10  # then it is the disk that keeps a process
# What holdfastd logs when it has another role, and what etcd does.
ROLE = re.compile(r'"role":"([\w-]+)","term":(\d+)|became ([\w-]+) at term (\d+)')
CLONE_NEWNET = 0x40000000


def why_not():
    """None where a process may make such hosts."""
    try:
        os.close(os.open("/dev/net/tun", os.O_RDWR))
    except OSError as error:
        return f"needs TUN devices: /dev/net/tun: {error.strerror}"
    tried = subprocess.run([*unshare(), "true"], capture_output=True, text=True)
    return None if tried.returncode == 0 else f"needs namespaces: {tried.stderr.strip()}"


def unshare():
    return ["unshare", "--mount", "--pid", "--mount-proc", "--fork", "--kill-child",
            *([] if os.geteuid() == 0 else ["--user", "--map-root-user"])]


def lasts(seconds):
    """A fault, or the time without one, is that long. Nobody waits for an event here."""
    time.sleep(seconds)


def enter():
    """The program begins anew in namespaces of its own; returns there."""
    if INSIDE in os.environ:
        return
    os.environ[INSIDE] = "1"
    os.execvp("unshare", [*unshare(), sys.executable, "-B", *sys.argv])


class Network:
    """Hosts 1 to count, and the links between them; links fail one way."""

    def __init__(self, count, seed):
        self.count = count
        self.process = subprocess.Popen([WIRE, str(count), str(seed)], stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, text=True)
        self.spaces = self.process.stdout.readline().split()
        assert len(self.spaces) == count, "wire has made no network"

    def at(self, host):
        """What a command begins with that is to run on this host."""
        return ["nsenter", f"--net={self.spaces[host - 1]}"]

    def join(self, host):
        """This thread is on the host from now on, and so is what it starts."""
        with open(self.spaces[host - 1], "rb") as space:
            if ctypes.CDLL(None, use_errno=True).setns(space.fileno(), CLONE_NEWNET) != 0:
                raise OSError(ctypes.get_errno(), "setns")

    def links(self, pairs, loss=0.0, delay_ms=0, jitter_ms=0, kbit=0):
        """Each pair is (from, to). Done when this returns."""
        pairs = [p for p in pairs if p[0] != p[1]]
        for a, b in pairs:
            self.process.stdin.write(
                f"link {a} {b} {int(loss * 1000000)} {delay_ms} {jitter_ms} {kbit}\n")
        self.process.stdin.flush()
        for _ in pairs:
            assert self.process.stdout.readline() == "ok\n", "wire has ended"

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
        """All hosts have the new certificate at once, in the place of the old one."""
        self.authority.sign("next", hosts=self.hosts, into=self.pair)


class Span:
    """From one moment to another of CLOCK_MONOTONIC; until now while it has no end."""

    def __init__(self, what):
        self.what = what
        self.begin_ns = time.monotonic_ns()
        self.end_ns = None

    def end(self):
        self.end_ns = self.end_ns or time.monotonic_ns()


class Host(Node):
    """A member on its host. Its log is also in a file, over all of its processes."""

    def __init__(self, lab, number, zone="", directory=None):
        super().__init__(f"n{number}", directory or lab.data, 2379, 2380,
                         [*lab.tls.flags, *lab.kind.flags(zone), *lab.flags])
        self.program = lab.kind.program
        self.scheme = lab.tls.scheme
        self.zone = zone
        self.network = lab.network
        self.number = number
        self.address = f"10.0.0.{number}"
        self.log_path = os.path.join(lab.directory, f"{self.name}.log")
        self.clock_path = os.path.join(lab.directory, f"{self.name}.clock")
        self.uptime_s = number * 100000  # what its monotonic clock begins with
        self.is_ending = False
        self.runs = []  # a Span for each process
        self.reigns = []  # a Span for each time that it led, with the term
        self.line = ""  # the log's last one, as far as it has come
        lab.hosts.append(self)
        with open(self.clock_path, "wb") as file:
            file.write(bytes(CLOCK_BYTES))

    def clock_set(self, difference_ms=0, slower=0):
        """The host's time of day, beside the real one; None: it stands. And how many times slower than a
        real one its monotonic clock goes."""
        value = CLOCK_STANDS if difference_ms is None else difference_ms
        with open(self.clock_path, "r+b", buffering=0) as file:
            file.write(struct.pack("=qq", value, slower))

    def command(self):
        self.uptime_s = self.uptime_s * 7919 % 1000003  # the machine has started anew
        return [*self.network.at(self.number), "unshare", "--time", "--monotonic",
                str(self.uptime_s), "env", f"LD_PRELOAD={CLOCK}",
                f"HOLDFAST_CLOCK={self.clock_path}", *super().command()]

    def end(self, number):
        """By a signal. A process whose disk stalls stays until that works again; revive waits for it."""
        if not self.process:
            return
        self.signal(number)
        try:
            self.process.wait(END_S)
            self.wait_exit()
        except subprocess.TimeoutExpired:
            self.is_ending = True

    def start(self):
        self.is_ending = False
        self.runs.append(Span(self.name))
        return super().start()

    def wait_exit(self, *arguments):
        code = super().wait_exit(*arguments)
        for span in self.runs[-1:] + self.reigns[-1:]:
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
        if self.reigns:
            self.reigns[-1].end()
        if role == "leader":
            self.reigns.append(Span(term))


class Holdfast:
    def __init__(self, next_program=None):
        self.program = HOLDFASTD
        self.next_program = next_program

    @staticmethod
    def flags(zone):
        return ["--zone", zone]


class Etcd:
    """As a control: the same hosts, clients and judges."""

    def __init__(self, program):
        self.program = program

    @staticmethod
    def flags(_):
        return ["--logger", "zap"]


class Lab:
    """Members on hosts 1 to size, spare hosts, then one for clients, some for standbys, and one for the
    operator, where this process is. `flags` are of all members."""

    def __init__(self, directory, size, seed, zones=None, has_faulty_disk=False,
                 has_tls=False, kind=None, flags=()):
        self.directory = directory
        self.kind = kind or Holdfast()
        self.flags = flags
        self.operator = Nobody()
        self.copies = None  # copies.Copies, when there are any
        self.hosts = []  # of all members that there ever were
        self.free = [size + 1 + i for i in range(SPARES)]  # hosts without a member
        self.client_host = size + SPARES + 1
        self.standby_hosts = [self.client_host + 1 + i for i in range(STANDBYS)]
        last_host = self.standby_hosts[-1] + 1
        self.network = Network(last_host, seed)
        self.network.join(last_host)
        self.tls = Tls(directory, last_host) if has_tls else Plain
        self.disk = FaultFs(directory) if has_faulty_disk else None
        self.data = self.disk.mount if self.disk else directory
        self.nodes = [Host(self, i + 1, zones[i] if zones else "") for i in range(size)]
        self.leaving = []  # no longer in nodes, but perhaps still members
        self.changes = []  # functions that change the membership; True: it is accepted
        self.all_endpoints = ",".join(f"10.0.0.{i + 1}:2379" for i in range(size + SPARES))
        members = ",".join(f"{n.name}={n.peer_url}" for n in self.nodes)
        for n in self.nodes:
            n.flags += ["--initial-cluster", members]

    def start(self):
        for n in self.nodes:
            n.start()
        for n in self.nodes:
            n.wait_ready()

    @property
    def endpoints(self):
        return ",".join(n.endpoint for n in self.nodes)

    def ctl(self, endpoints, *arguments, timeout_s=5, stdin=""):
        """What holdfastctl prints, or None when it fails. The directory has all of it in ctl.log."""
        log_in = [] if endpoints.startswith("unix:") else self.operator.flags()
        done = subprocess.run(
            [HOLDFASTCTL, f"--endpoints={endpoints}", f"--cacert={self.tls.ca}",
             f"--command-timeout={timeout_s}s", *log_in, *arguments], input=stdin,
            capture_output=True, text=True)
        with open(os.path.join(self.directory, "ctl.log"), "a", encoding="utf-8") as log:
            now = datetime.datetime.now(datetime.timezone.utc).isoformat(timespec="milliseconds")
            log.write(f"{now} {endpoints} {' '.join(arguments)}: {done.returncode}\n{done.stderr}")
        if done.returncode != 0 and self.operator.is_wrong(done.stderr):
            return self.ctl(endpoints, *arguments, timeout_s=timeout_s, stdin=stdin)
        return done.stdout if done.returncode == 0 else None

    def hash_of(self, endpoint, revision):
        """Of all keys and their history; None: the member does not say."""
        out = self.ctl(endpoint, "endpoint", "hashkv", "--rev", str(revision), "-w", "json")
        return json.loads(out)[0]["HashKV"]["hash"] if out else None

    def hashes(self):
        """A revision, and {name: hash} of all members at it. No revision: the cluster takes no write."""
        put = self.ctl(self.endpoints, "put", "jepsen/last", "", "-w", "json", timeout_s=HELD_S)
        revision = json.loads(put)["header"]["revision"] if put else 0
        found = {}
        for n in self.nodes if put else []:
            self.ctl(n.endpoint, "get", "jepsen/last", timeout_s=HELD_S)  # so it has come there
            found[n.name] = self.hash_of(n.endpoint, revision)
        return revision, found

    def leaders(self):
        """Those that say they lead: none, one, or a deposed one beside the new one."""
        found = []
        for n in self.nodes:
            out = n.process and self.ctl(n.endpoint, "endpoint", "status", "-w", "json",
                                         timeout_s=1)
            status = json.loads(out)[0]["Status"] if out else {}
            if status.get("leader") and status["leader"] == status["header"]["member_id"]:
                found.append(n)
        return found

    def rivals(self):
        """{term: names}, where a term has more than one leader."""
        terms = {}
        for host in self.hosts:
            for reign in host.reigns:
                terms.setdefault(reign.what, set()).add(host.name)
        return {term: sorted(names) for term, names in terms.items() if len(names) > 1}

    # ---- members ----

    def members(self):
        """{name: member}, as the cluster has them."""
        out = self.ctl(self.endpoints, "member", "list", "-w", "json")
        return {m.get("name", ""): m for m in json.loads(out)["members"]} if out else {}

    def leave(self, old):
        """It is a member for the cluster only; settle ends it when the cluster agrees."""
        self.nodes.remove(old)
        self.leaving.append(old)

    def join(self, zone=""):
        """On a spare host, on a blank disk."""
        new = Host(self, self.free.pop(0), zone)
        new.flags += ["--join", self.nodes[-1].peer_url]
        self.nodes.append(new.start())

    def replace(self, old):
        """False: the cluster has not accepted it."""
        peer_url = f"{self.tls.scheme}://10.0.0.{self.free[0]}:2380"
        if self.ctl(self.endpoints, "member", "replace", old.name, peer_url) is None:
            # Its answer may have been lost.
            if not any(peer_url in m["peerURLs"] for m in self.members().values()):
                return False
        self.join(old.zone)
        return True

    def remove(self, old):
        """False: the cluster has not accepted it."""
        member = self.members().get(old.name)
        if not member:
            return False
        if self.ctl(self.endpoints, "member", "remove", f"{member['ID']:x}") is None:
            left = self.members()
            if not left or old.name in left:
                return False
        self.leave(old)
        return True

    def revive(self):
        """Who has ended starts again, as a service does."""
        for n in self.nodes:
            if n.process and (n.is_ending or n.process.poll() is not None):
                n.wait_exit()
            if not n.process:
                n.start()

    def upgrade(self):
        """All members have the new version: two versions may compute other hashes of the same keys."""
        for n in self.nodes:
            if n.program != self.kind.next_program:
                n.end(signal.SIGTERM)
                n.program = self.kind.next_program
                n.start().wait_ready()

    def has_settled(self):
        """Changes that the cluster has not accepted are tried again."""
        self.revive()
        while self.changes and self.changes[0]():
            self.changes.pop(0)
        members = self.members() if self.leaving and not self.changes else {}
        return not self.changes and (not self.leaving or (
            set(members) == {n.name for n in self.nodes}
            and not any(m.get("isLearner") for m in members.values())))

    def settle(self):
        """All changes of the membership are through, and who has left is gone with its disk."""
        wait_until(self.has_settled, "the members have not settled")
        for old in self.leaving:
            old.kill()
            shutil.rmtree(old.data_dir, ignore_errors=True)
            self.free.append(old.number)
        self.leaving = []

    def close(self):
        if self.disk:
            self.disk.tell("clear")
        for n in self.hosts:
            n.kill()
        if self.disk:
            self.disk.close(kept_as=os.path.join(self.directory, "data"))
            self.disk = None
        self.network.process.kill()
        self.network.process.wait()
