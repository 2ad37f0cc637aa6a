"""One trial: starts a cluster and its clients, injects the seed's faults, and checks the histories."""

import collections
import contextlib
import json
import os
import random
import shutil
import tempfile
import time
import traceback

import sessions
import timeline
import users
from clients import Clients
from recovery import DisasterRecovery
from harness.cluster import wait_until
from testbed import TIMEOUT_S, Etcd, Holdfast, Testbed, hold_for
from nemesis import FAULTS, TAKES_MEMBER
from nemesis.sites import OUTAGES
from config import Config

RECOVERY_MAX_S = 30  # after the last fault; an idle machine needs less than 5 s

Event = collections.namedtuple("Event", "begin end name what")  # a fault; times in seconds


class Trial:
    def __init__(self, options, seed):
        self.seed = seed
        self.options = options
        self.rng = random.Random(seed)
        self.config = config = Config(options, seed)
        self.required = config.required
        self.epoch_ns = time.monotonic_ns()
        os.makedirs(options.directory, exist_ok=True)
        self.directory = tempfile.mkdtemp(prefix=f"seed-{seed}-", dir=options.directory)
        self.recovery = DisasterRecovery(self.directory) if config.has_archive else None
        self.testbed = Testbed(self.directory, config.size, seed, zones=config.zones,
                               has_faulty_disk=config.has_disk, has_tls=config.has_secrets,
                               kind=Etcd(options.etcd) if options.etcd else Holdfast(options.next),
                               flags=[*(users.FLAGS if config.has_secrets else []),
                                      *(self.recovery.flags if self.recovery else [])])
        if options.wan:
            self.testbed.network.spread(range(1, self.testbed.client_host), seed)
        self.events = []
        self.outages = []  # (begin, end) in seconds: some member may have been outside a healthy majority
        self.calms = []  # (begin, end) in seconds: no fault was active, and the cluster had accepted a write
        self.hashes = {}
        self.result = None
        self.failures = []
        self.slowest_s = 0.0  # longest time from healing to the next write

    def now_s(self):
        return (time.monotonic_ns() - self.epoch_ns) / 1e9

    def log(self, text):
        if self.options.verbose:
            print(f"{self.now_s():7.1f} {text}", flush=True)

    @contextlib.contextmanager
    def errors_recorded(self):
        """Turns an exception into a failure, so that the histories are still checked and later trials run."""
        try:
            yield
        except AssertionError as error:
            self.failures.append(str(error).partition("\n")[0])
        except Exception:
            self.failures.append(traceback.format_exc())

    # ---- faults ----

    def faults_run(self, names):
        """Injects the faults together for a few seconds, heals them, and waits for recovery."""
        begun = []
        begin_s = self.now_s()
        with contextlib.ExitStack() as stack:
            for name in names:
                what = stack.enter_context(FAULTS[name](self.testbed, self.rng))
                begun.append((self.now_s(), name, what))
                self.log(f"{name}: {what}")
            hold_for(self.rng.uniform(2, 6))
        self.events += [Event(at, self.now_s(), name, what) for at, name, what in begun]
        recovered_s = self.heal()
        if not sessions.HARMLESS.issuperset(names):
            self.outages.append((begin_s, self.now_s()))
        hold_for(self.rng.uniform(1, 3))
        self.calms.append((recovered_s, self.now_s()))

    def heal(self):
        """Measures the recovery time with a write, then checks that every member serves reads. Returns when the
        write ended."""
        begin = time.monotonic()
        self.testbed.revive()
        done = self.testbed.ctl(self.testbed.endpoints, "put", "jepsen/healed", "1", timeout_s=TIMEOUT_S)
        took_s = time.monotonic() - begin
        recovered_s = self.now_s()
        self.slowest_s = max(self.slowest_s, took_s)
        self.log(f"recovered after {took_s:.2f} s")
        after = self.events[-1].name
        if not done or took_s > RECOVERY_MAX_S:
            self.failures.append(f"recovery from {after} took {took_s:.1f} s")
        self.testbed.settle()
        for n in self.testbed.nodes:
            if not self.testbed.ctl(n.endpoint, "get", "jepsen/healed", timeout_s=TIMEOUT_S):
                self.failures.append(f"{n.name} did not recover from {after}")
        self.log("all members are serving")
        if self.testbed.witness:
            self.testbed.witness.wait_healthy()
        return recovered_s

    def is_survivable(self, faults):
        """A cluster of three that loses two members at once needs disaster recovery, whatever the software."""
        return self.config.size > 3 or len(TAKES_MEMBER.intersection("+".join(faults).split("+"))) < 2

    def plan(self):
        """Yields the required faults, then random ones, occasionally two at a time."""
        while True:
            self.required = self.required or self.rng.sample(self.config.faults, len(self.config.faults))
            both = self.rng.random() < 0.3 and len(self.required) > 1 and self.is_survivable(self.required[-2:])
            yield "+".join(self.required.pop() for _ in range(2 if both else 1)).split("+")

    def faults_until(self, end_s):
        """Injects faults until end_s has passed and all required faults have run."""
        if self.testbed.witness:  # with no other fault, so that the witness is certain to be needed and able to vote
            self.faults_run([self.rng.choice(OUTAGES)])
        if self.options.wan and "delay-entries" in self.config.faults:  # alone, since other faults suspend offers
            self.faults_run(["delay-entries"])
        left = len(self.required)
        for names in self.plan():
            self.faults_run(names)
            left -= len(names)
            if self.now_s() >= end_s and left <= 0:
                return

    # ---- checks ----

    def compare(self):
        """Checks that all members, the standbys and the archive have the same state."""
        revision, self.hashes = self.testbed.hashes()
        if not self.hashes or len({None, *self.hashes.values()}) != 2:
            self.failures.append(f"members have diverged: {self.hashes}")
        if self.recovery and revision:
            self.failures += self.recovery.check(self.testbed, revision, self.hashes)

    def check(self, clients):
        checked = [j for c in clients for j in c.check(self.outages, self.calms)]
        self.failures += [f"{j.workload}: {j.text}" for j in checked if j.verdict.isupper()]
        self.failures += [f"leaders: {' and '.join(names)} led in term {term}"
                          for term, names in self.testbed.duplicate_leaders().items()]
        return checked

    def witness_check(self):
        """Returns how often the cluster relied on its witness. A trial in which it never did proves nothing."""
        counts = self.testbed.witness.counts() if self.testbed.witness else {}
        if counts and not (counts["votes"] and counts["writes"]):
            self.failures.append(f"no site continued with the witness's vote: {counts}")
        return counts

    def members(self):
        """Returns when each member was running and when it was leader, in seconds."""
        def seconds(span):
            span.end()
            return [(at - self.epoch_ns) / 1e9 for at in (span.begin_ns, span.end_ns)]
        return {host.name: {"runs": [seconds(span) for span in host.runs],
                            "leaderships": [[span.what, *seconds(span)] for span in host.leaderships]}
                for host in self.testbed.hosts}

    def begin(self):
        """Starts the cluster, its standbys and the clients. Returns the clients."""
        self.testbed.start()
        if self.config.has_secrets:
            users.create(self.testbed)
        if self.recovery:
            self.recovery.start_standbys(self.testbed)
        return [Clients(self.testbed, name, self.epoch_ns, self.seed, self.options.pace_ms,
                        self.config.has_go) for name in self.config.workloads]

    def run(self):
        """Runs the trial. Returns its results, including any failures, as a dictionary."""
        clients = self.begin()
        with self.errors_recorded():
            wait_until(lambda: all(c.has_started() for c in clients), "the clients did not start")
            self.faults_until(self.now_s() + self.options.seconds)
        for c in clients:
            c.stop()
        counts = {c.name: c.finish() for c in clients}
        if self.options.next:
            self.testbed.upgrade()
        with self.errors_recorded():
            self.compare()
        self.testbed.close()
        seconds = round(self.now_s(), 1)
        self.result = {
            "seed": self.seed, "tls": self.config.has_secrets, "seconds": seconds,
            "go": [c.name for c in clients if c.is_go], "counts": counts, "events": self.events,
            "slowest_s": self.slowest_s, "hashes": self.hashes, "members": self.members(),
            "zones": self.config.zones, "witness": self.witness_check(),
            "verdicts": self.check(clients), "failures": self.failures}
        return self.result

    def close(self, keep):
        self.testbed.close()
        if keep:
            print(f"kept: {self.directory}")
            if self.result:
                timeline.draw(self.directory, self.result)
                with open(os.path.join(self.directory, "trial.json"), "w", encoding="utf-8") as file:
                    json.dump(self.result, file, indent=1)
        else:
            shutil.rmtree(self.directory)
