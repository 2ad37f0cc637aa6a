"""What a seed makes of the options: which faults a trial must have, and what its cluster is like."""

import random

from nemesis import NEEDS

HAND = 8  # faults


def needs_of(faults):
    """Of one fault, or of some that come together: a+b."""
    return {NEEDS[name] for name in faults.split("+") if name in NEEDS}


def hand_of(faults, seed):
    """Consecutive seeds have all faults, in another order each time."""
    turn, place = divmod(seed - 1, -(-len(faults) // HAND))
    return random.Random(turn).sample(faults, len(faults))[place * HAND:][:HAND]


class Setting:
    def __init__(self, options, seed):
        hand = hand_of(options.faults, seed)
        wants = set().union(*map(needs_of, hand))
        if options.workloads == ["permission"]:
            wants.add("secrets")
        self.has_disk = any("disk" in needs_of(f) for f in options.faults)
        self.has_secrets = seed % 2 == 1 or "secrets" in wants
        self.has_archive = not options.etcd and (seed % 3 == 0 or "archive" in wants)
        self.has_go = seed // 2 % 2 == 1
        has = {"disk": self.has_disk, "secrets": self.has_secrets, "archive": self.has_archive,
               "next": options.next}
        self.faults = [f for f in options.faults if all(has[need] for need in needs_of(f))]
        self.hand = [f for f in hand if f in self.faults]
        # While permissions change, etcd refuses what others call ("revision of auth store is old").
        has_permissions = self.has_secrets and not options.etcd
        self.workloads = [w for w in options.workloads if w != "permission" or has_permissions]
