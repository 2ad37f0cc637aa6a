"""Process faults: crashes, pauses, restarts and memory pressure."""

import os
import signal

from harness.cluster import READY
from nemesis import fault, kill, names, some, start

SERVES_S = 5
CGROUPS = "/sys/fs/cgroup/memory"
MEMORY_SHARE = 0.6  # fraction of the process's resident set


@fault
def kill_one(testbed, rng):
    nodes = some(rng, testbed.nodes, 1)
    kill(nodes)
    yield names(nodes)


@fault
def kill_some(testbed, rng):
    nodes = some(rng, testbed.nodes)
    kill(nodes)
    yield names(nodes)


@fault
def kill_leader(testbed, rng):
    nodes = testbed.leaders() or some(rng, testbed.nodes, 1)
    kill(nodes)
    yield names(nodes)


@fault
def kill_all(testbed, _):
    kill(testbed.nodes)
    yield names(testbed.nodes)


def wait_serving(node):
    """Waits until the node is serving, but only briefly, since other faults may prevent it."""
    with node.log_grew:
        node.log_grew.wait_for(lambda: READY in node.log or node.log_ended, SERVES_S)


@fault
def kill_repeatedly(testbed, rng):
    """Kills each process during startup, or as soon as it is serving."""
    nodes = some(rng, testbed.nodes)
    for _ in range(4):
        kill(nodes)
        start(nodes)
        if rng.random() < 0.5:
            wait_serving(nodes[0])
    yield names(nodes)


def pause(nodes):
    """Pauses the nodes with SIGSTOP. They appear unresponsive to their peers, and resume with stale state."""
    nodes = [n for n in nodes if n.process]
    for n in nodes:
        n.signal(signal.SIGSTOP)
    yield names(nodes)
    for n in nodes:
        if n.process:
            n.signal(signal.SIGCONT)


@fault
def pause_some(testbed, rng):
    yield from pause(some(rng, testbed.nodes))


@fault
def pause_leader(testbed, _):
    yield from pause(testbed.leaders())


@fault
def pause_all(testbed, _):
    yield from pause(testbed.nodes)


@fault
def rolling_restart(testbed, rng):
    """Restarts the members one at a time with SIGTERM, waiting for each to serve again."""
    nodes = rng.sample(testbed.nodes, len(testbed.nodes))
    for n in nodes:
        n.end(signal.SIGTERM)
        start([n])
        wait_serving(n)
    yield names(nodes)


@fault(needs="next", holdfast_only=True)
def rolling_upgrade(testbed, rng):
    """Restarts the members one at a time, each with either the old or the new version."""
    nodes = rng.sample(testbed.nodes, len(testbed.nodes))
    for n in nodes:
        n.end(signal.SIGTERM)
        n.program = rng.choice([testbed.kind.next_program, testbed.kind.program])
        start([n])
        wait_serving(n)
    yield f"new: {names([n for n in nodes if n.program == testbed.kind.next_program])}"


@fault(needs="next", holdfast_only=True)
def finish_upgrade(testbed, _):
    """Upgrades the remaining members and raises the feature level, after which none can go back."""
    testbed.kind.program = testbed.kind.next_program
    for n in testbed.nodes:
        if n.program != testbed.kind.program:
            n.end(signal.SIGTERM)
            n.program = testbed.kind.program
            start([n])
            wait_serving(n)
    yield (testbed.ctl(testbed.endpoints, "upgrade", "finish") or "refused").strip()


def group_enter(group, pid):
    with open(f"{group}/cgroup.procs", "w", encoding="ascii") as procs:
        procs.write(str(pid))


def limit_memory(group, node):
    """Moves the process into its own cgroup, with a memory limit below its current usage."""
    os.mkdir(group)
    with open(f"/proc/{node.process.pid}/statm", encoding="ascii") as statm:
        used = int(statm.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")
    group_enter(group, node.process.pid)
    with open(f"{group}/memory.limit_in_bytes", "w", encoding="ascii") as limit:
        limit.write(str(int(used * MEMORY_SHARE)))
    return used


if os.access(f"{CGROUPS}/cgroup.procs", os.W_OK):
    @fault
    def low_memory(testbed, rng):
        """Limits a member's memory, so that allocations cause page reclaim or an OOM kill."""
        running = [n for n in testbed.nodes if n.process]
        if not running:
            yield "no member is running"
            return
        node, = some(rng, running, 1)
        group = f"{CGROUPS}/hfj-{os.path.basename(testbed.directory)}"
        try:
            used = limit_memory(group, node)
            yield f"{node.name} {used * MEMORY_SHARE / 2**20:.0f} MiB"
        finally:
            with open(f"{group}/cgroup.procs", encoding="ascii") as procs:
                left = procs.read().split()
            for pid in left:
                group_enter(CGROUPS, pid)
            os.rmdir(group)
