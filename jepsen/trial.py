"""One trial: a cluster, clients that record what they do, faults by a seed, and judges at the end."""

import collections
import contextlib
import json
import os
import random
import shutil
import tempfile
import time

import timeline
import users
from clients import Clients
from copies import Copies
from harness.cluster import wait_until
from lab import HELD_S, Etcd, Holdfast, Lab, lasts
from nemesis import FAULTS
from setting import Setting

SERVES_WITHIN_S = 30  # after the last fault; on a machine at rest it takes less than 5

Event = collections.namedtuple("Event", "begin end name what")  # a fault; in seconds


class Trial:
    def __init__(self, options, seed):
        self.seed = seed
        self.options = options
        self.chance = random.Random(seed)
        self.setting = setting = Setting(options, seed)
        self.hand = setting.hand
        self.epoch_ns = time.monotonic_ns()
        os.makedirs(options.directory, exist_ok=True)
        self.directory = tempfile.mkdtemp(prefix=f"seed-{seed}-", dir=options.directory)
        self.copies = Copies(self.directory) if setting.has_archive else None
        self.lab = Lab(self.directory, options.nodes, seed,
                       has_faulty_disk=setting.has_disk, has_tls=setting.has_secrets,
                       kind=Etcd(options.etcd) if options.etcd else Holdfast(options.next),
                       flags=[*(users.FLAGS if setting.has_secrets else []),
                              *(self.copies.flags if self.copies else [])])
        self.events = []
        self.hashes = {}
        self.result = None
        self.failures = []
        self.slowest_s = 0.0  # from the end of faults to the next write

    def now_s(self):
        return (time.monotonic_ns() - self.epoch_ns) / 1e9

    def says(self, text):
        if self.options.verbose:
            print(f"{self.now_s():7.1f} {text}", flush=True)

    # ---- faults ----

    def faults_run(self, names):
        """Together for a while, then none until the cluster serves again and for a while more."""
        begun = []
        with contextlib.ExitStack() as stack:
            for name in names:
                what = stack.enter_context(FAULTS[name](self.lab, self.chance))
                begun.append((self.now_s(), name, what))
                self.says(f"{name}: {what}")
            lasts(self.chance.uniform(2, 6))
        self.events += [Event(at, self.now_s(), name, what) for at, name, what in begun]
        self.heal()
        lasts(self.chance.uniform(1, 3))

    def heal(self):
        """The first write after the faults tells how long the service was gone; then each member has
        to serve."""
        begin = time.monotonic()
        self.lab.revive()
        done = self.lab.ctl(self.lab.endpoints, "put", "jepsen/healed", "1", timeout_s=HELD_S)
        took_s = time.monotonic() - begin
        self.slowest_s = max(self.slowest_s, took_s)
        self.says(f"serves again after {took_s:.2f} s")
        after = self.events[-1].name
        if not done or took_s > SERVES_WITHIN_S:
            self.failures.append(f"after {after} it served again after {took_s:.1f} s")
        self.lab.settle()
        for n in self.lab.nodes:
            if not self.lab.ctl(n.endpoint, "get", "jepsen/healed", timeout_s=HELD_S):
                self.failures.append(f"{n.name} does not serve after {after}")
        self.says("all members serve")

    def plan(self):
        """Those of the hand, then any; now and then two at once."""
        while True:
            self.hand = self.hand or self.chance.sample(self.setting.faults, len(self.setting.faults))
            both = self.chance.random() < 0.3 and len(self.hand) > 1
            yield "+".join(self.hand.pop() for _ in range(2 if both else 1)).split("+")

    def faults_until(self, end_s):
        """And until all of the hand have been."""
        left = len(self.hand)
        for names in self.plan():
            self.faults_run(names)
            left -= len(names)
            if self.now_s() >= end_s and left <= 0:
                return

    # ---- judges ----

    def compare(self):
        """All members have computed the same, and the copies have it."""
        revision, self.hashes = self.lab.hashes()
        if not self.hashes or len({None, *self.hashes.values()}) != 2:
            self.failures.append(f"members differ: {self.hashes}")
        if self.copies and revision:
            self.failures += self.copies.judge(self.lab, revision, self.hashes)

    def judge(self, clients):
        judged = [j for c in clients for j in c.judge()]
        self.failures += [f"{j.workload}: {j.text}" for j in judged if j.verdict.isupper()]
        self.failures += [f"leaders: {' and '.join(names)} led in term {term}"
                          for term, names in self.lab.rivals().items()]
        return judged

    def members(self):
        """When each ran, and when it led, in seconds."""
        def seconds(span):
            span.end()
            return [(at - self.epoch_ns) / 1e9 for at in (span.begin_ns, span.end_ns)]
        return {host.name: {"runs": [seconds(span) for span in host.runs],
                            "reigns": [[span.what, *seconds(span)] for span in host.reigns]}
                for host in self.lab.hosts}

    def begin(self):
        """The cluster and what belongs to it; returns the clients."""
        self.lab.start()
        if self.setting.has_secrets:
            users.make(self.lab)
        if self.copies:
            self.copies.follow(self.lab)
        return [Clients(self.lab, name, self.epoch_ns, self.seed, self.options.pace_ms,
                        self.setting.has_go) for name in self.setting.workloads]

    def run(self):
        """What happened, as a dictionary; failures are in it."""
        clients = self.begin()
        try:
            wait_until(lambda: all(c.has_begun() for c in clients), "the clients do not begin")
            self.faults_until(self.now_s() + self.options.seconds)
        except AssertionError as error:
            self.failures.append(str(error).partition("\n")[0])
        for c in clients:
            c.stop()
        counts = {c.name: c.finish() for c in clients}
        if self.options.next:
            self.lab.upgrade()
        self.compare()
        self.lab.close()
        seconds = round(self.now_s(), 1)
        self.result = {
            "seed": self.seed, "tls": self.setting.has_secrets, "seconds": seconds,
            "go": [c.name for c in clients if c.is_go], "counts": counts, "events": self.events,
            "slowest_s": self.slowest_s, "hashes": self.hashes, "members": self.members(),
            "judged": self.judge(clients), "failures": self.failures}
        return self.result

    def close(self, keep):
        self.lab.close()
        if keep:
            print(f"kept: {self.directory}")
            if self.result:
                timeline.draw(self.directory, self.result)
                with open(os.path.join(self.directory, "trial.json"), "w", encoding="utf-8") as file:
                    json.dump(self.result, file, indent=1)
        else:
            shutil.rmtree(self.directory)
