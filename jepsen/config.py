"""Derives a trial's configuration from the options and the seed: its required faults and cluster features."""

import random

from nemesis import NEEDS

REQUIRED = 8  # faults per trial


def needs_of(faults):
    """Returns the features needed by a fault, or by a combination such as a+b."""
    return {NEEDS[name] for name in faults.split("+") if name in NEEDS}


def required_of(faults, seed):
    """Returns this seed's required faults. Consecutive seeds cover all faults, reshuffled in each cycle."""
    cycle, position = divmod(seed - 1, -(-len(faults) // REQUIRED))
    return random.Random(cycle).sample(faults, len(faults))[position * REQUIRED:][:REQUIRED]


class Config:
    def __init__(self, options, seed):
        required = required_of(options.faults, seed)
        wants = set().union(*map(needs_of, required))
        if options.workloads == ["permission"]:
            wants.add("secrets")
        self.has_disk = any("disk" in needs_of(f) for f in options.faults)
        self.has_secrets = seed % 2 == 1 or "secrets" in wants
        self.has_archive = not options.etcd and (seed % 3 == 0 or "archive" in wants)
        self.has_go = seed // 2 % 2 == 1
        has = {"disk": self.has_disk, "secrets": self.has_secrets, "archive": self.has_archive,
               "next": options.next}
        self.faults = [f for f in options.faults if all(has[need] for need in needs_of(f))]
        self.required = [f for f in required if f in self.faults]
        # While permissions change, etcd rejects other users' requests ("revision of auth store is old").
        has_permissions = self.has_secrets and not options.etcd
        self.workloads = [w for w in options.workloads if w != "permission" or has_permissions]
