"""The faults. Each is a context manager that breaks something on entry, yields a short description of what it
did, and heals it on exit.

After the exit, members again have everything that they need to run. The testbed restarts any processes
that died in the meantime (Testbed.settle).
"""

import contextlib
import signal

FAULTS = {}
NEEDS = {}  # {fault: the features that it requires, such as "disk"}
HOLDFAST_ONLY = set()  # faults that do not apply to etcd
TAKES_MEMBER = set()  # faults that remove a member or destroy its data, so that only a quorum can heal them


def fault(function=None, *, needs="", holdfast_only=False, takes_member=False):
    """Registers a fault under the function's name, with hyphens for underscores. `needs` lists features of
    the trial (config.py), separated by spaces."""
    if function is None:
        return lambda given: fault(given, needs=needs, holdfast_only=holdfast_only, takes_member=takes_member)
    name = function.__name__.replace("_", "-")
    FAULTS[name] = contextlib.contextmanager(function)
    NEEDS[name] = set(needs.split())
    if holdfast_only:
        HOLDFAST_ONLY.add(name)
    if takes_member:
        TAKES_MEMBER.add(name)
    return function


def some(rng, nodes, count=None):
    """Returns `count` random nodes, or by default a minority."""
    return rng.sample(nodes, count or rng.randint(1, max(1, (len(nodes) - 1) // 2)))


def expendable(nodes):
    """Returns the members that a fault may take. Corruption can go undetected for many rounds, and a member does not
    vote while it is repaired, so a cluster of three can spare no other member once one has been corrupted."""
    corrupted = [n for n in nodes if n.was_corrupted]
    return corrupted if corrupted and len(nodes) <= 3 else nodes


def names(nodes):
    return " ".join(n.name for n in nodes)


def hosts(nodes):
    return [n.number for n in nodes]


def kill(nodes):
    """Kills the nodes simultaneously and waits for them to exit, unless their disks are stalled
    (Host.end)."""
    for n in nodes:
        if n.process:
            n.process.kill()
    for n in nodes:
        n.end(signal.SIGKILL)


def start(nodes):
    """Starts the nodes that are not running."""
    for n in nodes:
        if not n.process:
            n.start()


from nemesis import clocks, disks, links, members, processes, maintenance, sites  # noqa: E402,F401
