"""Maintenance operations on a live cluster."""

import json
import os

from nemesis import fault, kill, names, some
from users import OPERATOR

COMPACTIONS = 5


@fault
def compaction(testbed, _):
    """Compacts up to the current revision, several times."""
    revisions = []
    for _ in range(COMPACTIONS):
        out = testbed.ctl(testbed.endpoints, "get", "jepsen/healed", "-w", "json")
        revision = json.loads(out)["header"]["revision"] if out else 0
        if revision and testbed.ctl(testbed.endpoints, "compaction", str(revision)) is not None:
            revisions.append(revision)
    yield f"up to {revisions[-1]}" if revisions else "refused"


@fault
def defragmentation(testbed, rng):
    nodes = some(rng, testbed.nodes, rng.randint(1, len(testbed.nodes)))
    done = [n for n in nodes if testbed.ctl(n.endpoint, "defrag", timeout_s=10) is not None]
    yield f"{names(done)}, of {names(nodes)}"


@fault
def snapshot(testbed, rng):
    """Saves a snapshot of a member and, if that succeeds, verifies it."""
    node, = some(rng, testbed.nodes, 1)
    path = os.path.join(testbed.directory, "snapshot.db")
    is_saved = testbed.ctl(node.endpoint, "snapshot", "save", path, timeout_s=10) is not None
    if is_saved:
        assert testbed.ctl(node.endpoint, "snapshot", "status", path), f"{path} is corrupt"
        os.remove(path)
    yield node.name if is_saved else f"{node.name}: refused"


@fault(needs="archive", holdfast_only=True)
def restore(testbed, _):
    """Runs a restore drill while the cluster is writing to the archive."""
    before, output = testbed.recovery.drill()
    assert before, f"the archive cannot be restored: {output}"
    yield f"revision {before}"


@fault(needs="archive", holdfast_only=True)
def standby_lost(testbed, rng):
    """Kills a standby, which must resume where it left off."""
    standby = rng.choice(testbed.recovery.standbys)
    standby.kill()
    yield standby.name
    standby.start()


@fault(needs="secrets")
def passwords(testbed, rng):
    """Rotates the operator's password, and checks that the old one is rejected."""
    old, new = testbed.operator.passwords[0], str(rng.random())
    is_changed = testbed.ctl(testbed.endpoints, "user", "passwd", OPERATOR, "--interactive=false",
                             stdin=new + "\n") is not None
    testbed.operator.passwords = [new] if is_changed else [old, new]
    if is_changed:
        assert testbed.ctl(testbed.endpoints, "get", "jepsen/healed",
                           "--user", f"{OPERATOR}:{old}") is None, \
            "the operator's old password still works"
    yield "changed" if is_changed else "refused"


@fault(needs="secrets")
def certificates(testbed, rng):
    """Rotates the certificate of all hosts, and kills some members to force new connections."""
    testbed.tls.renew()
    nodes = some(rng, testbed.nodes)
    kill(nodes)
    yield names(nodes)


@fault
def move_leader(testbed, rng):
    """Transfers leadership to a random member, several times."""
    moved = []
    for node in rng.sample(testbed.nodes, min(3, len(testbed.nodes))):
        leaders = testbed.leaders()
        member = testbed.members().get(node.name)
        if leaders and member and testbed.ctl(leaders[0].endpoint, "move-leader",
                                              f"{member['ID']:x}") is not None:
            moved.append(node)
    yield names(moved) or "refused"
