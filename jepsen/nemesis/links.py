"""Network partitions and degraded links."""

import subprocess

from testbed import hold_for
from nemesis import fault, hosts, names, some

RESETS = 4
HANDOVER_S = 3  # for which a leader must be worse than another voter before it hands over
ENTRIES_DELAY_MS = 300  # time for an offer and then a whole read, at the longest round trip of --wan

# ---- partitions between members; clients can still reach all of them ----

@fault
def partition_halves(testbed, rng):
    nodes = rng.sample(testbed.nodes, len(testbed.nodes))
    a, b = nodes[:len(nodes) // 2], nodes[len(nodes) // 2:]
    testbed.network.cut(hosts(a), hosts(b))
    yield f"{names(a)} | {names(b)}"
    testbed.network.heal()


@fault
def partition_one(testbed, rng):
    one = some(rng, testbed.nodes, 1)
    testbed.network.cut(hosts(one), hosts(testbed.nodes))
    yield names(one)
    testbed.network.heal()


@fault
def partition_leader(testbed, rng):
    one = testbed.leaders() or some(rng, testbed.nodes, 1)
    testbed.network.cut(hosts(one), hosts(testbed.nodes))
    yield names(one)
    testbed.network.heal()


@fault(holdfast_only=True)
def partition_slow_leader(testbed, rng):
    """Isolates the leader and slows its clock, so that it has not stepped down when its successor is
    elected."""
    one = testbed.leaders() or some(rng, testbed.nodes, 1)
    for n in one:
        n.clock_set(slowdown=10)
    testbed.network.cut(hosts(one), hosts(testbed.nodes))
    yield names(one)
    testbed.network.heal()
    for n in one:
        n.clock_set()


@fault(needs="three-members")
def partition_ring(testbed, rng):
    """Each member sees a majority, and no two see the same one."""
    nodes = rng.sample(testbed.nodes, len(testbed.nodes))
    reach = len(nodes) // 4 or 1
    for i, n in enumerate(nodes):
        for distance in range(reach + 1, len(nodes) // 2 + 1):
            testbed.network.cut([n.number], [nodes[(i + distance) % len(nodes)].number])
    yield names(nodes)
    testbed.network.heal()


@fault(needs="three-members")
def partition_bridge(testbed, rng):
    """Splits the cluster in half, with one member connected to both sides."""
    bridge, *nodes = rng.sample(testbed.nodes, len(testbed.nodes))
    a, b = nodes[:len(nodes) // 2], nodes[len(nodes) // 2:]
    testbed.network.cut(hosts(a), hosts(b))
    yield f"{names(a)} | {bridge.name} | {names(b)}"
    testbed.network.heal()


@fault(needs="three-members")
def partition_link(testbed, rng):
    """Cuts one of the leader's links, for long enough that it hands over."""
    one = testbed.leaders()[:1] or some(rng, testbed.nodes, 1)
    other = some(rng, [n for n in testbed.nodes if n not in one], 1)
    testbed.network.cut(hosts(one), hosts(other))
    hold_for(HANDOVER_S)
    yield f"{names(one)} | {names(other)}"
    testbed.network.heal()


@fault
def partition_one_way(testbed, rng):
    """Drops either all outgoing or all incoming packets of one member."""
    one = some(rng, testbed.nodes, 1)
    pairs = [(one[0].number, n.number) for n in testbed.nodes]
    is_unresponsive = rng.random() < 0.5
    testbed.network.links([p[::-1] if is_unresponsive else p for p in pairs], loss=1.0)
    yield f"{names(one)} cannot {'receive' if is_unresponsive else 'send'}"
    testbed.network.heal()


# ---- degraded links, between members and to clients ----

@fault
def loss(testbed, rng):
    share = rng.choice([0.02, 0.1, 0.25])
    every = range(1, testbed.network.count + 1)
    testbed.network.between(hosts(testbed.nodes), every, loss=share)
    yield f"{share:.0%}"
    testbed.network.heal()


@fault
def delay(testbed, rng):
    ms = rng.choice([5, 30, 100])
    testbed.network.between(hosts(testbed.nodes), hosts(testbed.nodes), delay_ms=ms, jitter_ms=ms)
    yield f"{ms} to {2 * ms} ms"
    testbed.network.heal()


@fault
def delay_leader(testbed, rng):
    """Delays only the leader's links, for long enough that it hands over."""
    one = testbed.leaders() or some(rng, testbed.nodes, 1)
    testbed.network.between(hosts(one), hosts(testbed.nodes), delay_ms=100)
    hold_for(HANDOVER_S)
    yield names(one)
    testbed.network.heal()


@fault(holdfast_only=True)
def delay_entries(testbed, rng):
    """Delays the entries and acknowledgements that some followers send, but not their heartbeats. The other members
    are one short of a quorum, so these followers commit on an offer long before the leader does (raft/offer.c)."""
    leader = testbed.leaders()[:1]
    nodes = some(rng, [n for n in testbed.nodes if n not in leader], (len(testbed.nodes) + 1) // 2)
    testbed.network.links([(a, b) for a in hosts(nodes) for b in hosts(testbed.nodes)], entries_ms=ENTRIES_DELAY_MS)
    yield names(nodes)
    testbed.network.heal()


@fault
def slow_links(testbed, rng):
    nodes = some(rng, testbed.nodes)
    testbed.network.between(hosts(nodes), hosts(testbed.nodes), kbit=10000)
    yield f"10 Mbit/s at {names(nodes)}"
    testbed.network.heal()


@fault
def reset_one_way(testbed, rng):
    """Repeatedly resets the peer connections that the leader has dialled, but not those that it has accepted. The
    delay keeps responses in flight."""
    one = testbed.leaders()[:1] or some(rng, testbed.nodes, 1)
    testbed.network.between(hosts(testbed.nodes), hosts(testbed.nodes), delay_ms=30)
    count = 0
    for _ in range(RESETS):
        done = subprocess.run([*testbed.network.at(one[0].number), "ss", "-HKt", "state", "established", "dport", "=",
                               "2380"], capture_output=True)
        count += len(done.stdout.splitlines())
        hold_for(rng.uniform(1, 2))
    yield f"{count} connections of {names(one)}"
    testbed.network.heal()
