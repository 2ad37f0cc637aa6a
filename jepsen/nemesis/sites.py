"""Faults of a cluster with two sites and a witness. Each leaves the members without a majority, so that the
witness has to decide. Clients can still reach every member that is running."""

import signal

from testbed import hold_for
from nemesis import fault, hosts, kill, names, some, start
from nemesis.disks import power_cut
from nemesis.processes import pause

OUTAGES = ["site-kill", "site-pause", "site-isolate"]  # if nothing else fails, the other site must continue
WRITE_ATTEMPTS = 3  # a write that was forwarded to the lost leader may time out
FLAPS = 4


def sites(testbed, rng, first=None):
    """Returns the members of the two sites, beginning with the site of `first` or a random one."""
    zone = (first or rng.choice(testbed.nodes)).zone
    return [n for n in testbed.nodes if n.zone == zone], [n for n in testbed.nodes if n.zone != zone]


def continue_alone(testbed, site):
    """Waits until the site acknowledges a write, but only briefly, since other faults may prevent it.
    Returns the outcome as text."""
    endpoints = ",".join(n.endpoint for n in site)
    if not any(testbed.ctl(endpoints, "put", "jepsen/alone", "1", timeout_s=3) for _ in range(WRITE_ATTEMPTS)):
        return f"{names(site)} did not continue"
    testbed.witness.writes += 1
    return f"{names(site)} continued"


def isolate(testbed, site, other):
    testbed.network.cut(hosts(site), [*hosts(other), testbed.witness_host])


def partition(testbed, rng):
    """Cuts the link between the sites, and returns a description."""
    a, b = sites(testbed, rng)
    testbed.network.cut(hosts(a), hosts(b))
    return f"{names(a)} | {names(b)}"


# ---- one site is lost ----

@fault(needs="witness", holdfast_only=True)
def site_kill(testbed, rng):
    lost, other = sites(testbed, rng)
    kill(lost)
    yield continue_alone(testbed, other)


@fault(needs="witness disk", holdfast_only=True)
def site_power(testbed, rng):
    lost, other = sites(testbed, rng)
    power_cut(testbed, lost)
    yield continue_alone(testbed, other)


@fault(needs="witness", holdfast_only=True)
def site_pause(testbed, rng):
    lost, other = sites(testbed, rng)
    for _ in pause(lost):
        yield continue_alone(testbed, other)


@fault(needs="witness", holdfast_only=True)
def site_isolate(testbed, rng):
    lost, other = sites(testbed, rng)
    isolate(testbed, lost, other)
    yield continue_alone(testbed, other)
    testbed.network.heal()


@fault(needs="witness", holdfast_only=True)
def site_slow_leader(testbed, rng):
    """Isolates the leader's site and slows its clocks, so that the leader has not stepped down when the other
    site wins the vote."""
    lost, other = sites(testbed, rng, next(iter(testbed.leaders()), None))
    for n in lost:
        n.clock_set(slowdown=10)
    isolate(testbed, lost, other)
    yield continue_alone(testbed, other)
    testbed.network.heal()
    for n in lost:
        n.clock_set()


# ---- both sites want the vote ----

@fault(needs="witness", holdfast_only=True)
def site_partition(testbed, rng):
    yield partition(testbed, rng)
    testbed.network.heal()


@fault(needs="witness", holdfast_only=True)
def site_swap(testbed, rng):
    """One site continues alone and is then lost too, while the other returns without its writes. The witness
    must refuse that one."""
    stale, other = sites(testbed, rng)
    kill(stale)
    outcome = continue_alone(testbed, other)
    hold_for(1)
    kill(other)
    start(stale)
    hold_for(2)  # until it campaigns
    yield outcome


@fault(needs="witness", holdfast_only=True)
def site_flap(testbed, rng):
    """Isolates the sites in turn, each while the other may still be catching up."""
    lost, other = sites(testbed, rng)
    for _ in range(FLAPS):
        isolate(testbed, lost, other)
        hold_for(rng.uniform(1, 3))
        testbed.network.between(hosts(lost), [*hosts(other), testbed.witness_host])
        hold_for(rng.uniform(0, 1))
        lost, other = other, lost
    yield f"{FLAPS} times"


# ---- the sites are partitioned while the witness is faulty ----

@fault(needs="witness", holdfast_only=True)
def witness_cut(testbed, rng):
    nodes = some(rng, testbed.nodes, rng.randint(1, len(testbed.nodes)))
    testbed.network.cut(hosts(nodes), [testbed.witness_host])
    yield f"from {names(nodes)}; {partition(testbed, rng)}"
    testbed.network.heal()


@fault(needs="witness", holdfast_only=True)
def witness_slow(testbed, rng):
    nodes = some(rng, testbed.nodes, rng.randint(1, len(testbed.nodes)))
    ms, share = rng.choice([20, 100, 400]), rng.choice([0, 0.25])
    testbed.network.between(hosts(nodes), [testbed.witness_host], delay_ms=ms, jitter_ms=ms, loss=share)
    yield f"{ms} to {2 * ms} ms and {share:.0%} loss at {names(nodes)}; {partition(testbed, rng)}"
    testbed.network.heal()


@fault(needs="witness", holdfast_only=True)
def witness_pause(testbed, rng):
    """Pauses the S3 server, which then gets the requests of both sites at once."""
    testbed.witness.process.send_signal(signal.SIGSTOP)
    what = partition(testbed, rng)
    hold_for(rng.uniform(1, 5))
    testbed.witness.process.send_signal(signal.SIGCONT)
    yield what
    testbed.network.heal()
