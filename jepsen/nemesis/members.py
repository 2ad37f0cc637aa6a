"""Membership changes."""

import shutil

from nemesis import expendable, fault, kill, some


def request(testbed, old, attempt):
    """Attempts a change, and returns its description. A request that timed out can still commit, so a failed one
    is repeated once the faults have healed, until it succeeds."""
    if attempt():
        return old.name
    testbed.changes.append(attempt)
    return f"{old.name}: postponed"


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

    def attempt():
        if is_accepted := testbed.replace(old):
            testbed.leave(old)
        return is_accepted
    yield request(testbed, old, attempt)


@fault(needs="three-members", holdfast_only=True, takes_member=True)
def remove_and_add(testbed, rng):
    """Removes a running member, and adds another when the fault heals."""
    old, = some(rng, expendable(testbed.nodes), 1)
    member = testbed.members().get(old.name)

    def attempt():
        if is_accepted := testbed.remove(member["ID"]):
            testbed.leave(old)
            testbed.changes.append(lambda: testbed.start_successor(old) or True)
        return is_accepted
    yield request(testbed, old, attempt) if member else f"{old.name}: not listed"
