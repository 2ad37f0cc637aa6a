"""Derives a trial's configuration from the options and the seed: its required faults and cluster features."""

import random

from nemesis import NEEDS

REQUIRED = 8  # faults per trial
SITE_REQUIRED = 5  # additional faults of a trial with a witness
# The members' zones in the trials with a witness, by seed % SITES_PERIOD. The period is coprime to the others
# in this file, so that a witness meets every combination of features and faults.
SITES_PERIOD = 7
SITES = {0: "aabb", 5: "ab"}


def needs_of(faults):
    """Returns the features needed by a fault, or by a combination such as a+b."""
    return set().union(*(NEEDS[name] for name in faults.split("+")))


def site_faults_of(faults):
    return [f for f in faults if "witness" in needs_of(f)]


def required_of(faults, seed):
    """Returns this seed's required faults. Consecutive seeds cover all faults, reshuffled in each cycle."""
    cycle, position = divmod(seed - 1, -(-len(faults) // REQUIRED))
    return random.Random(cycle).sample(faults, len(faults))[position * REQUIRED:][:REQUIRED]


class Config:
    def __init__(self, options, seed):
        site_faults = site_faults_of(options.faults)
        ordinary = [f for f in options.faults if f not in site_faults]
        if ordinary:
            self.zones = SITES.get(seed % SITES_PERIOD) if site_faults else None
            required = required_of(ordinary, seed)
        else:
            self.zones = SITES.get(seed % SITES_PERIOD, SITES[0])
            required = []
        if self.zones:
            rng = random.Random(seed)
            required += rng.sample(site_faults, min(SITE_REQUIRED, len(site_faults)))
            rng.shuffle(required)
        self.size = len(self.zones) if self.zones else options.nodes
        wants = set().union(*map(needs_of, required))
        if options.workloads == ["permission"]:
            wants.add("secrets")
        self.has_disk = any("disk" in needs_of(f) for f in options.faults)
        self.has_secrets = seed % 2 == 1 or "secrets" in wants
        self.has_archive = not options.etcd and (seed % 3 == 0 or "archive" in wants)
        self.has_go = seed // 2 % 2 == 1
        has = {"disk": self.has_disk, "secrets": self.has_secrets, "archive": self.has_archive,
               "next": options.next, "witness": self.zones, "three-members": self.size >= 3}
        self.faults = [f for f in options.faults if all(has[need] for need in needs_of(f))]
        self.required = [f for f in required if f in self.faults]
        # While permissions change, etcd rejects other users' requests ("revision of auth store is old").
        has_permissions = self.has_secrets and not options.etcd
        self.workloads = [w for w in options.workloads if w != "permission" or has_permissions]
