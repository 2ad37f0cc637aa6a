"""Processes that end, stand still, or have too little memory."""

import os
import signal

from harness.cluster import READY
from nemesis import fault, kill, names, some, start

SERVES_S = 5
CGROUPS = "/sys/fs/cgroup/memory"
MEMORY_SHARE = 0.6  # of what the process has


@fault
def kill_one(lab, chance):
    nodes = some(chance, lab.nodes, 1)
    kill(nodes)
    yield names(nodes)


@fault
def kill_some(lab, chance):
    nodes = some(chance, lab.nodes)
    kill(nodes)
    yield names(nodes)


@fault
def kill_leader(lab, chance):
    nodes = lab.leaders() or some(chance, lab.nodes, 1)
    kill(nodes)
    yield names(nodes)


@fault
def kill_all(lab, _):
    kill(lab.nodes)
    yield names(lab.nodes)


def wait_serving(node):
    """Waits for it, but not for long: other faults may keep it from serving."""
    with node.log_grew:
        node.log_grew.wait_for(lambda: READY in node.log or node.log_ended, SERVES_S)


@fault
def kill_again_and_again(lab, chance):
    """Each process dies as soon as it serves, or before."""
    nodes = some(chance, lab.nodes)
    for _ in range(4):
        kill(nodes)
        start(nodes)
        if chance.random() < 0.5:
            wait_serving(nodes[0])
    yield names(nodes)


def stand_still(nodes):
    """SIGSTOP: to the others it is a member that says nothing, and it wakes up in the past."""
    nodes = [n for n in nodes if n.process]
    for n in nodes:
        n.signal(signal.SIGSTOP)
    yield names(nodes)
    for n in nodes:
        if n.process:
            n.signal(signal.SIGCONT)


@fault
def pause_some(lab, chance):
    yield from stand_still(some(chance, lab.nodes))


@fault
def pause_leader(lab, _):
    yield from stand_still(lab.leaders())


@fault
def pause_all(lab, _):
    yield from stand_still(lab.nodes)


@fault
def rolling_restart(lab, chance):
    """SIGTERM, one after the other, each when the one before serves again."""
    nodes = chance.sample(lab.nodes, len(lab.nodes))
    for n in nodes:
        n.end(signal.SIGTERM)
        start([n])
        wait_serving(n)
    yield names(nodes)


@fault(needs="next", is_ours=True)
def rolling_upgrade(lab, chance):
    """One after the other; some to the new version, some back to the old one."""
    nodes = chance.sample(lab.nodes, len(lab.nodes))
    for n in nodes:
        n.end(signal.SIGTERM)
        n.program = chance.choice([lab.kind.next_program, lab.kind.program])
        start([n])
        wait_serving(n)
    yield f"new: {names([n for n in nodes if n.program == lab.kind.next_program])}"


def group_enter(group, pid):
    with open(f"{group}/cgroup.procs", "w", encoding="ascii") as procs:
        procs.write(str(pid))


def limit_memory(group, node):
    """The process alone is in the group, and has to give back some of its pages."""
    os.mkdir(group)
    with open(f"/proc/{node.process.pid}/statm", encoding="ascii") as statm:
        used = int(statm.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")
    group_enter(group, node.process.pid)
    with open(f"{group}/memory.limit_in_bytes", "w", encoding="ascii") as limit:
        limit.write(str(int(used * MEMORY_SHARE)))
    return used


if os.access(f"{CGROUPS}/cgroup.procs", os.W_OK):
    @fault
    def little_memory(lab, chance):
        """What it allocates makes the kernel take other pages away, or kill it."""
        node, = some(chance, [n for n in lab.nodes if n.process], 1)
        group = f"{CGROUPS}/hfj-{os.path.basename(lab.directory)}"
        try:
            used = limit_memory(group, node)
            yield f"{node.name} {used * MEMORY_SHARE / 2**20:.0f} MiB"
        finally:
            with open(f"{group}/cgroup.procs", encoding="ascii") as procs:
                left = procs.read().split()
            for pid in left:
                group_enter(CGROUPS, pid)
            os.rmdir(group)
