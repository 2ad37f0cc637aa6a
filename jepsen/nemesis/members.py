"""Membership changes."""

import shutil

from nemesis import expendable, fault, kill, some


@fault(needs="three-members", holdfast_only=True, takes_member=True)
def replace_lost(testbed, rng):
    """Destroys a member and its disk, and replaces it when the fault heals."""
    lost, = some(rng, expendable(testbed.nodes), 1)
    kill([lost])
    shutil.rmtree(lost.data_dir)
    testbed.leave(lost)
    yield lost.name
    testbed.changes.append(lambda: testbed.replace(lost))


@fault(needs="three-members", holdfast_only=True, takes_member=True)
def replace_healthy(testbed, rng):
    """Replaces a running member, concurrently with any other active fault."""
    old, = some(rng, expendable(testbed.nodes), 1)
    is_accepted = testbed.replace(old)
    if is_accepted:
        testbed.leave(old)
    yield old.name if is_accepted else f"{old.name}: refused"


@fault(needs="three-members", holdfast_only=True, takes_member=True)
def remove_and_add(testbed, rng):
    old, = some(rng, expendable(testbed.nodes), 1)
    is_accepted = testbed.remove(old)
    yield old.name if is_accepted else f"{old.name}: refused"
    if is_accepted:
        testbed.changes.append(lambda: testbed.join(old.zone) or True)
