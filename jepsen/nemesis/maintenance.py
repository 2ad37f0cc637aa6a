"""Maintenance operations on a live cluster."""

import json
import os

from nemesis import fault, kill, names, some
from users import OPERATOR

COMPACTIONS = 5


@fault
def compaction(lab, _):
    """Compacts up to the current revision, several times."""
    revisions = []
    for _ in range(COMPACTIONS):
        out = lab.ctl(lab.endpoints, "get", "jepsen/healed", "-w", "json")
        revision = json.loads(out)["header"]["revision"] if out else 0
        if revision and lab.ctl(lab.endpoints, "compaction", str(revision)) is not None:
            revisions.append(revision)
    yield f"up to {revisions[-1]}" if revisions else "refused"


@fault
def defragmentation(lab, rng):
    nodes = some(rng, lab.nodes, rng.randint(1, len(lab.nodes)))
    done = [n for n in nodes if lab.ctl(n.endpoint, "defrag", timeout_s=10) is not None]
    yield f"{names(done)}, of {names(nodes)}"


@fault
def snapshot(lab, rng):
    """Saves a snapshot of a member and, if that succeeds, verifies it."""
    node, = some(rng, lab.nodes, 1)
    path = os.path.join(lab.directory, "snapshot.db")
    is_saved = lab.ctl(node.endpoint, "snapshot", "save", path, timeout_s=10) is not None
    if is_saved:
        assert lab.ctl(node.endpoint, "snapshot", "status", path), f"{path} is corrupt"
        os.remove(path)
    yield node.name if is_saved else f"{node.name}: refused"


@fault(needs="archive", holdfast_only=True)
def restore(lab, _):
    """Runs a restore drill while the cluster is writing to the archive."""
    before, output = lab.recovery.drill()
    assert before, f"the archive cannot be restored: {output}"
    yield f"revision {before}"


@fault(needs="archive", holdfast_only=True)
def standby_lost(lab, rng):
    """Kills a standby, which must resume where it left off."""
    standby = rng.choice(lab.recovery.standbys)
    standby.kill()
    yield standby.name
    standby.start()


@fault(needs="secrets")
def passwords(lab, rng):
    """Rotates the operator's password, and checks that the old one is rejected."""
    old, new = lab.operator.passwords[0], str(rng.random())
    is_changed = lab.ctl(lab.endpoints, "user", "passwd", OPERATOR, "--interactive=false",
                         stdin=new + "\n") is not None
    lab.operator.passwords = [new] if is_changed else [old, new]
    if is_changed:
        assert lab.ctl(lab.endpoints, "get", "jepsen/healed", "--user", f"{OPERATOR}:{old}") is None, \
            "the operator's old password still works"
    yield "changed" if is_changed else "refused"


@fault(needs="secrets")
def certificates(lab, rng):
    """Rotates the certificate of all hosts, and kills some members to force new connections."""
    lab.tls.renew()
    nodes = some(rng, lab.nodes)
    kill(nodes)
    yield names(nodes)


@fault
def move_leader(lab, rng):
    """Transfers leadership to a random member, several times."""
    moved = []
    for node in rng.sample(lab.nodes, 3):
        leaders = lab.leaders()
        member = lab.members().get(node.name)
        if leaders and member and lab.ctl(leaders[0].endpoint, "move-leader",
                                          f"{member['ID']:x}") is not None:
            moved.append(node)
    yield names(moved) or "refused"
