"""Disk faults: full, slow and failing disks, loss of unsynced writes, and corruption. The data directories
are on tests/faultfs, which injects them."""

import glob
import os

from testbed import hold_for
from nemesis import expendable, fault, kill, names, some, start

FLIPS = 3


def inject(testbed, nodes, command):
    """Sends a command to faultfs for each node, with its directory in place of {}."""
    testbed.disk.send(*(command.format(n.name) for n in nodes))


@fault(needs="disk")
def disk_full(testbed, rng):
    nodes = some(rng, testbed.nodes, rng.randint(1, len(testbed.nodes)))
    inject(testbed, nodes, "fail grow {}/* ENOSPC")
    yield names(nodes)
    testbed.disk.send("clear")


@fault(needs="disk")
def disk_read_only(testbed, rng):
    nodes = some(rng, testbed.nodes)
    for call in ["write", "make", "rename", "remove"]:
        inject(testbed, nodes, f"fail {call} {{}}/* EROFS")
    yield names(nodes)
    testbed.disk.send("clear")


@fault(needs="disk")
def disk_slow(testbed, rng):
    nodes = some(rng, testbed.nodes, rng.randint(1, len(testbed.nodes)))
    ms = rng.choice([5, 50, 500])
    inject(testbed, nodes, f"slow write {{}}/* {ms}")
    yield f"{names(nodes)}: {ms} ms per write"
    testbed.disk.send("clear")


@fault(needs="disk")
def disk_stalls(testbed, rng):
    """Blocks all writes until the fault heals. Those of a process that has died complete after its death."""
    nodes = some(rng, testbed.nodes)
    inject(testbed, nodes, "hold write {}/* 1000000")
    yield names(nodes)
    testbed.disk.send("clear")


@fault(needs="disk")
def disk_errors(testbed, rng):
    nodes = some(rng, testbed.nodes)
    call = rng.choice(["read", "write", "sync"])
    inject(testbed, nodes, f"fail {call} {{}}/* EIO")
    yield f"{names(nodes)}: {call}"
    testbed.disk.send("clear")


@fault(needs="disk", holdfast_only=True)
def late_writes(testbed, rng):
    """The last writes of a killed process land while the next one starts."""
    nodes = some(rng, testbed.nodes)
    inject(testbed, nodes, "hold write {}/member/journal/*.seg")
    hold_for(0.2)
    kill(nodes)
    start(nodes)
    yield names(nodes)
    testbed.disk.send("clear")


def power_cut(testbed, nodes):
    """Simulates a power failure, which also loses the writes in flight."""
    for n in nodes:
        if n.process:
            n.process.kill()
    inject(testbed, nodes, "cut {}/*")
    kill(nodes)


@fault(needs="disk")
def power_some(testbed, rng):
    nodes = some(rng, testbed.nodes)
    power_cut(testbed, nodes)
    yield names(nodes)


@fault(needs="disk")
def power_all(testbed, _):
    power_cut(testbed, testbed.nodes)
    yield names(testbed.nodes)


@fault(needs="disk", holdfast_only=True)
def power_while_writing(testbed, rng):
    """Cuts the power to all hosts while the followers are writing to slow disks. The leader, whose disk is
    fast, restarts last."""
    first = testbed.leaders() or some(rng, testbed.nodes, 1)
    others = [n for n in testbed.nodes if n not in first]
    inject(testbed, others, "slow write {}/member/journal/* 200")
    hold_for(1)
    power_cut(testbed, testbed.nodes)
    testbed.disk.send("clear")
    start(others)
    yield names(first)


def flip_bits(rng, path):
    with open(path, "r+b", buffering=0) as file:
        size = os.fstat(file.fileno()).st_size
        for _ in range(FLIPS if size > 0 else 0):
            at = rng.randrange(size)
            old = os.pread(file.fileno(), 1, at)
            os.pwrite(file.fileno(), bytes([old[0] ^ 1 << rng.randrange(8)]), at)


def damage(testbed, rng, pattern):
    """Corrupts a file on one member only: data lost on two members might not exist on a third."""
    def files_of(node):
        return glob.glob(os.path.join(testbed.disk.backing, node.name, pattern))

    # A member that the round's other fault has just added may have no files yet.
    node, = some(rng, [n for n in expendable(testbed.nodes) if files_of(n)], 1)
    node.was_corrupted = True
    kill([node])
    path = rng.choice(files_of(node))
    flip_bits(rng, path)
    yield f"{node.name}: {os.path.basename(path)}"


@fault(needs="disk three-members", holdfast_only=True, takes_member=True)
def flips_in_journal(testbed, rng):
    yield from damage(testbed, rng, "member/journal/*.seg")


@fault(needs="disk three-members", holdfast_only=True, takes_member=True)
def flips_in_store(testbed, rng):
    yield from damage(testbed, rng, "member/snap/db")
