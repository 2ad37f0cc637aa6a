"""Endurance trials: the same processes run for hours, and their use of resources must stay flat."""

import collections
import contextlib
import os
import pathlib
import re
import statistics

# No fault may restart a process or rewrite a store, either of which would hide a leak.
FAULTS = """pause-some pause-leader pause-all partition-halves partition-one partition-leader partition-ring
    partition-bridge partition-link partition-one-way partition-slow-leader loss delay delay-leader slow-links
    clock-steps clock-frozen clock-slow compaction snapshot move-leader passwords""".split()
# `set` and `append` keep adding keys. Porcupine cannot partition `bank`, and needs memory quadratic in its length.
WORKLOADS = "register queue unique watch lock election lease permission".split()
# From the second quarter to the fourth; in the first, the caches and the log fill up.
GROWTH_MAX = 1.15


def memory_mib(node):
    status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text(encoding="ascii")
    return sum(int(kib) for kib in re.findall(r"(?:RssAnon|VmSwap):\s+(\d+)", status)) / 1024


def descriptors(node):
    return len(os.listdir(f"/proc/{node.process.pid}/fd"))


def disk_mib(node):
    blocks = 0
    for directory, _, names in os.walk(node.data_dir):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                blocks += os.stat(os.path.join(directory, name)).st_blocks
    return blocks / 2048


RESOURCES = {"anonymous memory (MiB)": memory_mib, "file descriptors": descriptors, "disk (MiB)": disk_mib}


class Usage:
    """Samples the mean over the members and over the standbys, because clients and leadership move between them."""

    def __init__(self):
        self.series = collections.defaultdict(list)

    def sample(self, testbed, at_s):
        assert all(len(host.runs) == 1 for host in testbed.hosts), "a process has restarted"
        groups = {"members": testbed.nodes, **({"standbys": testbed.recovery.standbys} if testbed.recovery else {})}
        for group, nodes in groups.items():
            for resource, measure in RESOURCES.items():
                self.series[f"{group}' {resource}"].append(statistics.mean(map(measure, nodes)))
        with open(os.path.join(testbed.directory, "usage.tsv"), "a", encoding="ascii") as file:
            print(f"{at_s:.0f}", *(f"{values[-1]:.1f}" for values in self.series.values()), sep="\t", file=file)

    def quarters(self):
        """Returns {name: its median in each quarter of the samples}, or nothing if there are too few."""
        return {name: [statistics.median(values[i * len(values) // 4:(i + 1) * len(values) // 4]) for i in range(4)]
                for name, values in self.series.items() if len(values) >= 4}

    def failures(self):
        if not self.quarters():
            return ["the trial is too short to show a trend"]
        return [f"the {name} grew from {second:.0f} to {fourth:.0f}"
                for name, (_, second, _, fourth) in self.quarters().items() if fourth > GROWTH_MAX * second]
