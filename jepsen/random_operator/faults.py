"""What goes wrong around the operator. A fault lasts for a few seconds, while the operator carries on."""

import os
import subprocess
import threading

from random_operator.world import GATE_CUT, GATE_HUNG

HOUR_MS = 3600 * 1000


class Faults:
    def __init__(self, world, rng):
        self.world, self.rng = world, rng
        self.active = {}  # what is affected: the timer that heals it
        self.copy = None  # of the repository: its path, and when it was made

    def begin(self, subject, text, heal, logs=()):
        """Starts a fault's timer, and adds its interval to each of `logs`. The caller then injects it."""
        self.heal(subject)
        seconds = self.rng.uniform(2, 12)
        span = [self.world.now(), float("inf")]
        for log in logs:
            log.append(span)

        def run():
            is_healed.wait(seconds)
            heal()
            span[1] = self.world.now()
            self.world.say(f"healed: {text}")
        is_healed = threading.Event()
        self.world.say(f"fault: {text}")
        self.active[subject] = (is_healed, threading.Thread(target=run, daemon=True))
        self.active[subject][1].start()

    def heal(self, *subjects):
        for subject in subjects or list(self.active):
            if subject in self.active:
                is_healed, thread = self.active.pop(subject)
                is_healed.set()
                thread.join()

    def machines_set(self, site, machines, kind, value, text, log):
        def set_all(to):
            for machine in machines:
                machine.set(kind, to)
        self.begin((site, kind), f"{text} for {' '.join(m.name for m in machines)}", lambda: set_all(0), [log])
        set_all(value)

    def repository_fault(self, site=None):
        """Affects a whole site, or some of its nodes."""
        machines = [site.terminal, *site.nodes] if site else None
        site = site or self.rng.choice(self.world.sites)
        machines = machines or self.rng.sample(site.nodes, self.rng.randint(1, len(site.nodes)))
        name, value = self.rng.choice([("cut off", GATE_CUT), ("cut off", GATE_CUT), ("hung", GATE_HUNG),
                                       ("slow", self.rng.choice([20, 300]))])
        self.world.count("fault", f"repository {name}")
        self.machines_set(site, machines, "gate", value, f"repository {name}", self.world.oracle.outages[site.name])

    def repository_outage(self):
        for site in self.world.sites:
            self.repository_fault(site)

    def clock_skew(self):
        site = self.rng.choice(self.world.sites)
        machines = self.rng.sample([site.terminal, *site.nodes], self.rng.randint(1, len(site.nodes) + 1))
        offset_ms = self.rng.choice([-1, 1]) * self.rng.choice([HOUR_MS, 48 * HOUR_MS])
        self.world.count("fault", "clock skew")
        self.machines_set(site, machines, "clock", offset_ms, f"clock off by {offset_ms // HOUR_MS} h",
                          self.world.oracle.skews)

    def partition(self, site=None):
        """Separates a site from the others. Its clients still reach it."""
        site = site or self.rng.choice(self.world.sites)
        others = [s.host for s in self.world.sites if s is not site]
        self.world.count("fault", "partition")
        self.begin("network", f"site {site.name} is partitioned", self.world.network.heal)
        self.world.network.cut([site.host], others)

    def repository_copy(self):
        """Files never change in place, so hard links are a copy. Files that vanish meanwhile are omitted."""
        self.copy = (self.world.path(f"copy-{self.world.now():.3f}"), self.world.now())
        subprocess.run(["cp", "-al", self.world.repository, self.copy[0]], stderr=subprocess.DEVNULL, check=False)

    def repository_rollback(self):
        world, (path, copied_s) = self.world, self.copy
        erased = f"{world.repository}.erased-{world.now():.3f}"
        os.rename(world.repository, erased)
        os.rename(path, world.repository)
        erases_record = world.timeline_number(erased) > world.timeline_number()
        world.oracle.rollbacks.append((copied_s, world.now(), erases_record))
        world.say(f"fault: the repository is rolled back to {copied_s:.1f} s")
        world.count("fault", "rollback of a timeline record" if erases_record else "rollback")
        self.repository_copy()
