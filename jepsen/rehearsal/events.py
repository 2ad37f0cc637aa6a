"""What happens to the cluster, in order. Wherever the manual has a guide, an event runs its commands, and compares
their output with the page. Each event begins with a healthy cluster, and the rehearsal waits for one afterwards."""

import collections
import re
import time

from harness.cluster import wait_until
from rehearsal.world import REPLACEMENT

# `is_outage`: a client may be connected to a node outside a healthy majority, so L2 does not protect its lease.
Event = collections.namedtuple("Event", "name run is_outage")
EVENTS = []
RESTART_S = 5  # RestartSec in holdfast.service


def event(is_outage=False):
    return lambda run: EVENTS.append(Event(run.__name__.replace("_", "-"), run, is_outage))


def kill(world, host):
    world.on([host], "systemctl kill --signal=KILL holdfast")
    time.sleep(RESTART_S)
    world.on([host], "systemctl start --no-block holdfast")


def switch(world, load):
    command, check = world.steps("failover.md#switch-over")
    world.take(command)
    world.members, world.standbys = world.standbys, world.members
    load.follow_the_members()
    world.take(check)


@event()
def kill_a_follower(world, _):
    kill(world, world.follower())


@event()
def kill_the_leader(world, _):
    kill(world, world.leader())


@event(is_outage=True)
def cut_the_power(world, _):
    world.cut_power(*world.members)
    world.boot(*world.members)


@event()
def lose_a_disk(world, _):
    """The member exits first, so its clients hear of it. docs/operations.md says to start it with an empty disk."""
    host = world.follower()
    world.on([host], "systemctl kill --signal=KILL holdfast")
    world.cut_power(host)
    world.replace_disk(host)
    world.boot(host)


@event(is_outage=True)
def lose_a_site(world, load):
    """The leader's site goes silent, and the other two must take writes without it."""
    host = world.leader()
    world.cut_power(host)
    world.sh("holdfastctl put without-a-site written", "OK")
    time.sleep(load.options.site_outage_s)
    world.boot(host)


@event()
def replace_a_member(world, load):
    world.follow("operations.md#replace-a-member")
    world.members[2] = REPLACEMENT
    load.follow_the_members()


@event()
def renew_certificates(world, _):
    def served():
        return {world.sh(f"openssl s_client -connect {host}:2379 </dev/null 2>/dev/null | openssl x509 -noout -serial")
                for host in world.members + world.standbys}
    old = served()
    world.follow("security.md#renew-a-certificate")
    wait_until(lambda: not old & served(), "a node still presents its old certificate")


@event()
def undo_a_deletion(world, _):
    """The load causes incidents too, so this one has another number than in the guide."""
    def incident():
        time.sleep(1)
        return re.search(r'^(\d+) +open .* 100 keys deleted under "board/"', world.sh("holdfastctl undo"), re.M)
    before = world.sh("holdfastctl get board/ --prefix")
    world.sh("holdfastctl del board/ --prefix", "100")
    wait_until(incident, "the deletion is not listed")
    number = incident()[1]
    steps = world.steps("undo.md#undo-an-incident", lambda text: re.sub(r"(undo|Incident) 1\b", rf"\1 {number}", text))
    world.take(steps[1])
    assert world.sh("holdfastctl get board/ --prefix") == before, "undo has not restored the keys"


@event(is_outage=True)
def switch_over(world, load):
    switch(world, load)


@event(is_outage=True)
def switch_back(world, load):
    switch(world, load)


@event(is_outage=True)
def lose_everything(world, load):
    """Both regions lose their power and their disks. The machines keep their configuration."""
    load.finish("watch", "lock")  # their checkers assume that no write is ever lost
    hosts = world.members + world.standbys
    world.cut_power(*hosts)
    for host in hosts:
        world.replace_disk(host)
        world.power_on(host)
    numbers = " ".join(host.rpartition(".")[2] for host in world.members)
    world.follow("recovery.md#restore-a-lost-cluster", lambda text: text.replace("in 1 2 3", f"in {numbers}"))
    world.sh("holdfastctl apply --yes prod")  # starts the standbys


DISASTER = EVENTS[-1]
