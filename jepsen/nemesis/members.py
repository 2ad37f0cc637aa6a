"""Membership changes."""

import shutil

from nemesis import fault, kill, some


@fault(holdfast_only=True)
def replace_lost(lab, rng):
    """Destroys a member and its disk, and replaces it when the fault heals."""
    lost, = some(rng, lab.nodes, 1)
    kill([lost])
    shutil.rmtree(lost.data_dir)
    lab.leave(lost)
    yield lost.name
    lab.changes.append(lambda: lab.replace(lost))


@fault(holdfast_only=True)
def replace_healthy(lab, rng):
    """Replaces a running member, concurrently with any other active fault."""
    old, = some(rng, lab.nodes, 1)
    is_accepted = lab.replace(old)
    if is_accepted:
        lab.leave(old)
    yield old.name if is_accepted else f"{old.name}: refused"


@fault(holdfast_only=True)
def remove_and_add(lab, rng):
    old, = some(rng, lab.nodes, 1)
    is_accepted = lab.remove(old)
    yield old.name if is_accepted else f"{old.name}: refused"
    if is_accepted:
        lab.changes.append(lambda: lab.join() or True)
