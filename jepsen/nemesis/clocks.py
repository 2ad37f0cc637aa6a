"""Clock skew (jepsen/clock.c). In addition, every process starts with a different monotonic clock, as it
would after a reboot (Host.command)."""

from nemesis import fault, names, some

STEPS_S = [-86400, -60, -1, 1, 60, 86400]


@fault(holdfast_only=True)
def clock_steps(testbed, rng):
    nodes = some(rng, testbed.nodes, rng.randint(1, len(testbed.nodes)))
    for n in nodes:
        n.clock_set(rng.choice(STEPS_S) * 1000)
    yield names(nodes)
    for n in nodes:
        n.clock_set()


@fault(holdfast_only=True)
def clock_frozen(testbed, rng):
    """Freezes the wall clock at a time far in the past."""
    nodes = some(rng, testbed.nodes)
    for n in nodes:
        n.clock_set(None)
    yield names(nodes)
    for n in nodes:
        n.clock_set()


@fault(holdfast_only=True)
def clock_slow(testbed, rng):
    """Slows the monotonic clock, which stretches all timeouts. Fast clocks are not tested: they would expire
    leases early, and no protocol could prevent that."""
    nodes = some(rng, testbed.nodes)
    slowdown = rng.choice([2, 10])
    for n in nodes:
        n.clock_set(slowdown=slowdown)
    yield f"{names(nodes)}: {slowdown} times slower"
    for n in nodes:
        n.clock_set()
