"""A member with --standby-of that has lost its disk rejoins its cluster, but only the current one."""

import pathlib
import shutil

import pytest

from harness import layout
from harness.backup import wait_archived
from harness.cluster import holdfastctl, status, wait_until
from harness.standby import has_value, mirror_of, standbys_of, state

REJOINS = "rejoining it"
BLANK = "cannot replace a member with a blank disk yet"


def bases(repository):
    return layout.restorable_timelines(repository)


def wipe(node):
    node.kill()
    shutil.rmtree(node.data_dir)
    return node


def copies(node):
    return list(pathlib.Path(node.directory).glob(node.name + "/member.old-*"))


def member_id(node):
    return status(node)["header"]["member_id"]


def put(cluster, value):
    wait_until(lambda: holdfastctl(cluster.endpoints, "put", "key", value, check=False).returncode == 0,
               "the cluster accepts no writes")


def wait_healthy(cluster):
    wait_until(lambda: b"3 of 3 voters are healthy" in holdfastctl(cluster.endpoints, "survive", check=False).stdout,
               "the cluster is degraded")


def wait_standby(node):
    wait_until(lambda: "caught up with" in state(node), "the node is not a standby")


def restart(cluster, *flags):
    for node in cluster.nodes:
        node.kill()
        node.flags += flags
    wait_healthy(cluster.start())


@pytest.fixture
def primary(archived, repository):
    put(archived, "old")
    wait_archived(archived)
    wait_until(lambda: bases(repository), "no base backup")
    return archived


@pytest.fixture
def promoted(primary, repository):
    with standbys_of(repository, repository, size=3) as group:
        group.start()
        for node in primary.nodes:
            node.kill()
        holdfastctl(group.nodes[0].endpoint, "standby", "promote", "--force")
        put(group, "new")
        wait_healthy(group)
        wait_until(lambda: len(bases(repository)) == 2, "no base backup")
        assert not any(REJOINS in node.log for node in group.nodes)
        yield group


def test_a_promoted_member_rejoins_under_a_new_id(promoted):
    node = promoted.nodes[1]
    old_id = member_id(node)
    wipe(node).start().wait_for(REJOINS)
    wait_healthy(promoted)
    new_id = member_id(node)
    assert new_id != old_id and has_value(node, "key", "new")
    assert not copies(node) and node.log.count(REJOINS) == 1
    node.kill()
    node.start().wait_ready()
    holdfastctl(node.endpoint, "put", "key", "after")
    assert member_id(node) == new_id


def test_a_prepared_primary_rejoins_when_the_others_return(primary, repository):
    restart(primary, "--standby-of", repository)
    node, *others = primary.nodes
    for other in others:
        other.kill()
    wait_standby(wipe(node).start())
    for other in others:
        other.start()
    node.wait_for(REJOINS)
    wait_healthy(primary)
    holdfastctl(node.endpoint, "put", "key", "after")


def test_a_member_of_a_superseded_cluster_stays_a_standby(primary, repository, tmp_path_factory):
    """The old cluster archives to a copy of the repository, so it is never fenced."""
    node, *others = primary.nodes
    for member in primary.nodes:
        member.kill()
    mirror = mirror_of(repository, tmp_path_factory.mktemp("mirror"))
    with standbys_of(repository, repository) as successor:
        holdfastctl(successor.start().endpoints, "standby", "promote", "--force")
        put(successor, "new")
        for other in others:
            other.flags = [mirror if flag == repository else flag for flag in other.flags]
            other.start()
        put(primary, "superseded")
        node.flags += ["--standby-of", repository]
        wipe(node).start()
        for other in others:
            other.wait_for("the peer expected a different member")
        for value in "newer", "newest":
            put(successor, value)
            wait_until(lambda v=value: has_value(node, "key", v), "the node does not follow the successor")
        holdfastctl(others[0].endpoint, "put", "key", "still unfenced")
        wait_standby(node)
        assert REJOINS not in node.log and not copies(node)


def test_a_group_that_has_lost_all_disks_can_be_promoted(promoted):
    wait_archived(promoted)
    for node in promoted.nodes:
        node.kill()
    for node in promoted.nodes:
        wipe(node).start()
    for node in promoted.nodes:
        wait_standby(node)
    # The standbys themselves respond at the client URLs of the lost members.
    holdfastctl(promoted.nodes[0].endpoint, "standby", "promote", "--force")
    wait_healthy(promoted)
    for node in promoted.nodes:
        assert has_value(node, "key", "new") and REJOINS not in node.log


def test_a_blank_member_whose_cluster_is_lost_becomes_a_standby_again(primary, repository):
    restart(primary, "--standby-of", repository, "--if-empty=wait")
    node, *others = primary.nodes
    wipe(node).start()
    wait_until(lambda: any(BLANK in other.log for other in others), "the leader sees no blank member")
    for other in others:
        other.kill()
    node.wait_for("restarting as a standby")
    wait_standby(node)
    assert has_value(node, "key", "old") and node.log.count(REJOINS) == 1


def test_a_replaced_member_that_awaits_repair_follows_the_successor(primary, repository):
    restart(primary, "--standby-of", repository)
    node = primary.nodes[0]
    wipe(node).start().wait_for(REJOINS)
    wait_healthy(primary)
    for member in primary.nodes:
        member.kill()
    pathlib.Path(node.data_dir, "member/snap/db").write_bytes(b"damaged" * 4096)
    with standbys_of(repository, repository) as successor:
        holdfastctl(successor.start().endpoints, "standby", "promote", "--force")
        put(successor, "new")
        node.start().wait_for("restarting as a standby of its successor")
        wait_standby(node)
        wait_until(lambda: has_value(node, "key", "new"), "the node does not follow the successor")


def test_a_standby_takes_the_place_that_the_leader_has_made_for_it(primary, repository):
    """This is what a member finds if it is restarted in the middle of its replacement."""
    node, other, _ = primary.nodes
    old_id = member_id(node)
    wipe(node).flags += ["--standby-of", repository]
    for words in ["remove", f"{old_id:x}"], ["add", node.name, "--learner", f"--peer-urls={node.peer_url}"]:
        wait_until(lambda w=words: holdfastctl(other.endpoint, "member", *w, check=False).returncode == 0,
                   "the membership did not change")
    node.start().wait_for(REJOINS)
    node.wait_for("the cluster has formed")
    wait_until(lambda: has_value(node, "key", "old"), "the member did not catch up")
