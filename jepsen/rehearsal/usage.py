"""The use of resources, which must stay flat between events."""

import collections
import contextlib
import os
import re
import statistics

# From the second quarter of a period to the fourth; the first still shows the event.
GROWTH_MAX = 1.15
# A shorter period says more about the last event than about a trend.
PERIOD_MIN_S = 240


def memory_mib(process):
    return sum(int(kib) for kib in re.findall(r"(?:RssAnon|VmSwap):\s+(\d+)", (process / "status").read_text())) / 1024


def descriptors(process):
    return len(os.listdir(process / "fd"))


def disk_mib(process):
    blocks = 0
    for directory, _, names in os.walk(process / "root/var/lib/holdfast"):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                blocks += os.stat(os.path.join(directory, name)).st_blocks
    return blocks / 2048


RESOURCES = {"memory (MiB)": memory_mib, "descriptors": descriptors, "disk (MiB)": disk_mib}
REQUESTS = "store requests/s"


class Period:
    """The time after an event. It samples the mean over each region, because clients move between the members."""

    def __init__(self, world, name):
        self.world, self.name = world, name
        self.begin_s = self.end_s = world.now_s()
        self.series = collections.defaultdict(list)
        self.log_offset = (world.directory / "requests").stat().st_size

    def sample(self):
        """Nothing restarts a node, so one that has exited makes this fail."""
        for group, hosts in ("members'", self.world.members), ("standbys'", self.world.standbys):
            processes = [self.world.process_of(host) for host in hosts]
            assert all(process.exists() for process in processes), f"one of {hosts} has exited"
            for resource, measure in RESOURCES.items():
                self.series[f"{group} {resource}"].append(statistics.mean(map(measure, processes)))
        with (self.world.directory / "requests").open("rb") as log:  # the proxy's
            log.seek(self.log_offset)
            count, self.log_offset = log.read().count(b"\n"), log.tell()
        before_s, self.end_s = self.end_s, self.world.now_s()
        self.series[REQUESTS].append(count / (self.end_s - before_s))

    def list_descriptors(self):
        """For whoever has to explain a growth."""
        with (self.world.directory / "descriptors").open("a") as file:
            for host in self.world.members + self.world.standbys:
                self.world.sh(f"ssh {host} 'ls -l /proc/$(</var/lib/pid)/fd; ss -tn' >descriptors")
                file.write(f"== {host}, after {self.name}\n{(self.world.root / 'srv/home/descriptors').read_text()}")

    def quarter(self, name, number):
        """Requests come in bursts, which a median would ignore."""
        values = self.series[name]
        average = statistics.mean if name == REQUESTS else statistics.median
        return average(values[(number - 1) * len(values) // 4:number * len(values) // 4])


def check(periods, last):
    """Yields a name, a verdict and an explanation for each resource.

    The end of the first period sets the normal level, and a return to it is not growth: after a restart, the memtables
    take most of a period to fill, and the store reuses the pages that it has returned to the file system. What survives
    a restart can also leak across events, so `last`, the last period before the restore, must be at that level too."""
    first, *later = periods
    is_short = any(period.end_s - period.begin_s < PERIOD_MIN_S for period in periods)
    for name in first.series:
        normal = first.quarter(name, 4)
        pairs = {f"after {period.name}": (max(normal, period.quarter(name, 2)), period.quarter(name, 4)) for period in later}
        pairs[f"from {first.name} until after {last.name}"] = normal, last.quarter(name, 4)
        grown = [f"{old:.1f} to {new:.1f} {when}" for when, (old, new) in pairs.items() if new > GROWTH_MAX * old]
        text = f"grew: {', '.join(grown)}" if grown else f"flat in {len(later)} periods"
        if is_short:
            yield name, "inconclusive", f"periods under {PERIOD_MIN_S} s show no trend; {text}"
        else:
            yield name, "VIOLATED" if grown else "valid", text
