"""Disk faults: full, slow and failing disks, loss of unsynced writes, and corruption. The data directories
are on tests/faultfs, which injects them."""

import glob
import os

from lab import hold_for
from nemesis import fault, kill, names, some, start

FLIPS = 3


def tell(lab, nodes, command):
    """Sends a command to faultfs for each node, with its directory in place of {}."""
    lab.disk.tell(*(command.format(n.name) for n in nodes))


@fault(needs="disk")
def disk_full(lab, rng):
    nodes = some(rng, lab.nodes, rng.randint(1, len(lab.nodes)))
    tell(lab, nodes, "fail grow {}/* ENOSPC")
    yield names(nodes)
    lab.disk.tell("clear")


@fault(needs="disk")
def disk_read_only(lab, rng):
    nodes = some(rng, lab.nodes)
    for call in ["write", "make", "rename", "remove"]:
        tell(lab, nodes, f"fail {call} {{}}/* EROFS")
    yield names(nodes)
    lab.disk.tell("clear")


@fault(needs="disk")
def disk_slow(lab, rng):
    nodes = some(rng, lab.nodes, rng.randint(1, len(lab.nodes)))
    ms = rng.choice([5, 50, 500])
    tell(lab, nodes, f"slow write {{}}/* {ms}")
    yield f"{names(nodes)}: {ms} ms per write"
    lab.disk.tell("clear")


@fault(needs="disk")
def disk_stalls(lab, rng):
    """Blocks all writes until the fault heals. Those of a process that has died complete after its death."""
    nodes = some(rng, lab.nodes)
    tell(lab, nodes, "hold write {}/* 1000000")
    yield names(nodes)
    lab.disk.tell("clear")


@fault(needs="disk")
def disk_errors(lab, rng):
    nodes = some(rng, lab.nodes)
    call = rng.choice(["read", "write", "sync"])
    tell(lab, nodes, f"fail {call} {{}}/* EIO")
    yield f"{names(nodes)}: {call}"
    lab.disk.tell("clear")


@fault(needs="disk", holdfast_only=True)
def late_writes(lab, rng):
    """The last writes of a killed process land while the next one starts."""
    nodes = some(rng, lab.nodes)
    tell(lab, nodes, "hold write {}/journal/*.seg")
    hold_for(0.2)
    kill(nodes)
    start(nodes)
    yield names(nodes)
    lab.disk.tell("clear")


def power_cut(lab, nodes):
    """Simulates a power failure, which also loses the writes in flight."""
    for n in nodes:
        if n.process:
            n.process.kill()
    tell(lab, nodes, "cut {}/*")
    kill(nodes)


@fault(needs="disk")
def power_some(lab, rng):
    nodes = some(rng, lab.nodes)
    power_cut(lab, nodes)
    yield names(nodes)


@fault(needs="disk")
def power_all(lab, _):
    power_cut(lab, lab.nodes)
    yield names(lab.nodes)


@fault(needs="disk", holdfast_only=True)
def power_while_writing(lab, rng):
    """Cuts the power to all hosts while the followers are writing to slow disks. The leader, whose disk is
    fast, restarts last."""
    first = lab.leaders() or some(rng, lab.nodes, 1)
    others = [n for n in lab.nodes if n not in first]
    tell(lab, others, "slow write {}/journal/* 200")
    hold_for(1)
    power_cut(lab, lab.nodes)
    lab.disk.tell("clear")
    start(others)
    yield names(first)


def flip_bits(rng, path):
    with open(path, "r+b", buffering=0) as file:
        size = os.fstat(file.fileno()).st_size
        for _ in range(FLIPS if size > 0 else 0):
            at = rng.randrange(size)
            old = os.pread(file.fileno(), 1, at)
            os.pwrite(file.fileno(), bytes([old[0] ^ 1 << rng.randrange(8)]), at)


def damage(lab, rng, pattern):
    """Corrupts a file on one member only: data lost on two members might not exist on a third."""
    node, = some(rng, lab.nodes, 1)
    kill([node])
    path = rng.choice(glob.glob(os.path.join(lab.disk.backing, node.name, pattern)))
    flip_bits(rng, path)
    yield f"{node.name}: {os.path.basename(path)}"


@fault(needs="disk", holdfast_only=True)
def flips_in_journal(lab, rng):
    yield from damage(lab, rng, "journal/*.seg")


@fault(needs="disk", holdfast_only=True)
def flips_in_store(lab, rng):
    yield from damage(lab, rng, "store*/data.mdb")
