"""Network partitions and degraded links."""

from nemesis import fault, hosts, names, some

# ---- partitions between members; clients can still reach all of them ----

@fault
def partition_halves(lab, rng):
    nodes = rng.sample(lab.nodes, len(lab.nodes))
    a, b = nodes[:len(nodes) // 2], nodes[len(nodes) // 2:]
    lab.network.cut(hosts(a), hosts(b))
    yield f"{names(a)} | {names(b)}"
    lab.network.heal()


@fault
def partition_one(lab, rng):
    one = some(rng, lab.nodes, 1)
    lab.network.cut(hosts(one), hosts(lab.nodes))
    yield names(one)
    lab.network.heal()


@fault
def partition_leader(lab, rng):
    one = lab.leaders() or some(rng, lab.nodes, 1)
    lab.network.cut(hosts(one), hosts(lab.nodes))
    yield names(one)
    lab.network.heal()


@fault(holdfast_only=True)
def partition_slow_leader(lab, rng):
    """Isolates the leader and slows its clock, so that it has not stepped down when its successor is
    elected."""
    one = lab.leaders() or some(rng, lab.nodes, 1)
    for n in one:
        n.clock_set(slowdown=10)
    lab.network.cut(hosts(one), hosts(lab.nodes))
    yield names(one)
    lab.network.heal()
    for n in one:
        n.clock_set()


@fault
def partition_ring(lab, rng):
    """Each member sees a majority, and no two see the same one."""
    nodes = rng.sample(lab.nodes, len(lab.nodes))
    reach = len(nodes) // 4 or 1
    for i, n in enumerate(nodes):
        for distance in range(reach + 1, len(nodes) // 2 + 1):
            lab.network.cut([n.number], [nodes[(i + distance) % len(nodes)].number])
    yield names(nodes)
    lab.network.heal()


@fault
def partition_bridge(lab, rng):
    """Splits the cluster in half, with one member connected to both sides."""
    bridge, *nodes = rng.sample(lab.nodes, len(lab.nodes))
    a, b = nodes[:len(nodes) // 2], nodes[len(nodes) // 2:]
    lab.network.cut(hosts(a), hosts(b))
    yield f"{names(a)} | {bridge.name} | {names(b)}"
    lab.network.heal()


@fault
def partition_one_way(lab, rng):
    """Drops either all outgoing or all incoming packets of one member."""
    one = some(rng, lab.nodes, 1)
    pairs = [(one[0].number, n.number) for n in lab.nodes]
    is_unresponsive = rng.random() < 0.5
    lab.network.links([p[::-1] if is_unresponsive else p for p in pairs], loss=1.0)
    yield f"{names(one)} cannot {'receive' if is_unresponsive else 'send'}"
    lab.network.heal()


# ---- degraded links, between members and to clients ----

@fault
def loss(lab, rng):
    share = rng.choice([0.02, 0.1, 0.25])
    every = range(1, lab.network.count + 1)
    lab.network.between(hosts(lab.nodes), every, loss=share)
    yield f"{share:.0%}"
    lab.network.heal()


@fault
def delay(lab, rng):
    ms = rng.choice([5, 30, 100])
    lab.network.between(hosts(lab.nodes), hosts(lab.nodes), delay_ms=ms, jitter_ms=ms)
    yield f"{ms} to {2 * ms} ms"
    lab.network.heal()


@fault
def slow_links(lab, rng):
    nodes = some(rng, lab.nodes)
    lab.network.between(hosts(nodes), hosts(lab.nodes), kbit=10000)
    yield f"10 Mbit/s at {names(nodes)}"
    lab.network.heal()
