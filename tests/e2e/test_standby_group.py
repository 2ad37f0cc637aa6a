"""The promoted standby defines the new cluster, whatever the repository has shown the rest of its group."""

import shutil
import urllib.request

import pytest

from harness import layout
from harness.backup import record_of, restore_member, supersede, wait_archived
from harness.cluster import Cluster, holdfastctl, wait_until
from harness.standby import has_value, mirror_of, standbys_of, state


def timelines(repository):
    return layout.restorable_timelines(repository)


def show(nodes, url):
    for node in nodes:
        node.flags[node.flags.index("--standby-of") + 1] = url


def put(cluster, value, times=1):
    for _ in range(times):
        holdfastctl(cluster.endpoints, "put", "key", value)
    wait_archived(cluster)


@pytest.fixture
def source(repository):
    with Cluster(1, flags=["--backup-repository", repository]) as cluster:
        put(cluster.start(), "old")
        wait_until(lambda: timelines(repository), "no base backup")
        yield cluster


def test_frozen_standbys_do_not_outvote_the_promoted_one(source, repository, tmp_path_factory):
    with standbys_of(repository, repository, size=3) as group:
        first, *frozen = group.nodes
        show(frozen, mirror_of(repository, tmp_path_factory.mktemp("mirror")))
        group.start()
        put(source, "new")
        wait_until(lambda: has_value(first, "key", "new"), "the write was not replicated")
        source.nodes[0].kill()
        holdfastctl(first.endpoint, "standby", "promote", "--force")
        for node in group.nodes:
            wait_until(lambda n=node: has_value(n, "key", "new"), "the new cluster lacks the last write")


@pytest.mark.parametrize("command", ["promote", "switch"])
def test_a_standby_of_another_epoch_sets_its_data_aside(source, repository, tmp_path_factory, command):
    """Both restores fork at the same entry, and the abandoned one has the longer log."""
    [member], [origin] = source.nodes, timelines(repository)

    def restore():
        before = timelines(repository)
        member.kill()
        shutil.rmtree(member.data_dir)
        restore_member(member, repository, "--timeline", origin.name)
        supersede(member, origin.parents[1]).start().wait_ready()
        wait_until(lambda: timelines(repository) - before, "no base backup")

    restore()
    put(source, "abandoned", times=30)
    mirror = mirror_of(repository, tmp_path_factory.mktemp("mirror"))
    restore()
    put(source, "current")
    with standbys_of(repository, repository, size=3) as group:
        first, absent, sibling = group.nodes
        show([sibling], mirror)
        group.start()
        absent.kill()
        wait_until(lambda: has_value(sibling, "key", "abandoned"), "the write was not replicated")
        if command == "promote":
            member.kill()
        else:
            absent.start().wait_ready()  # a switchover needs a majority on the current timeline
        flags = ["--from", source.endpoints] if command == "switch" else ["--force"]
        holdfastctl(first.endpoint, "standby", command, *flags)
        sibling.wait_for("log has diverged from the promoted standby")
        for node in first, sibling:
            wait_until(lambda n=node: has_value(n, "key", "current"), "the histories are mixed")
        sibling.wait_for("repaired: the lost data has been restored")
        sibling.kill()
        sibling.start().wait_ready()
        holdfastctl(sibling.endpoint, "put", "key", "after")


def test_a_late_standby_does_not_join_with_a_sibling_promotion(source, repository, tmp_path_factory):
    """Both promotions fork at the same entry, and the abandoned one has the longer log."""
    [origin] = timelines(repository)
    source.nodes[0].kill()
    with standbys_of(repository, repository, size=3) as group:
        *early, late = group.nodes

        def promote(value, times):
            for node in early:
                node.start().wait_ready()
            holdfastctl(early[0].endpoint, "standby", "promote", "--force")
            for _ in range(times):
                holdfastctl(early[0].endpoint, "put", "key", value)
            wait_until(lambda: timelines(repository) - {origin}, "no base backup")
            with standbys_of(repository, repository) as witness:
                wait_until(lambda n=witness.start().nodes[0]: has_value(n, "key", value), "the write was not archived")

        promote("abandoned", 30)
        for node in early:
            node.kill()
            shutil.rmtree(node.data_dir)
        show([late], mirror_of(repository, tmp_path_factory.mktemp("mirror")))
        [abandoned] = timelines(repository) - {origin}
        shutil.rmtree(abandoned)
        record_of(abandoned).unlink()
        promote("current", 1)
        late.start().wait_for("no running member confirms")
        assert "restarting as a member" not in late.log
        late.kill()
        shutil.rmtree(late.data_dir)
        show([late], repository)
        late.start().wait_for("restarting as a member")
        wait_until(lambda: has_value(late, "key", "current"), "the logs are mixed")
        late.wait_for("repaired: the lost data has been restored")
        late.kill()
        late.start().wait_ready()
        assert late.log.count("has set its data aside") <= 1
        holdfastctl(late.endpoint, "put", "key", "after")


def last_auth_state(node):
    return [line for line in node.log.splitlines() if "authentication state changed" in line][-1]


def test_only_a_running_member_confirms_a_vacant_slot(source, repository):
    """The archive shows a vacant member slot in a cluster that is gone, and another standby sees it too."""
    with standbys_of(repository, repository, size=3) as group:
        first, second, late = group.start().nodes
        late.kill()
        source.nodes[0].kill()
        before = timelines(repository)
        holdfastctl(first.endpoint, "standby", "promote", "--force")
        holdfastctl(first.endpoint, "put", "key", "new")
        wait_until(lambda: timelines(repository) - before, "no base backup")
        witness = standbys_of(repository, repository)
        with witness:
            wait_until(lambda n=witness.start().nodes[0]: has_value(n, "key", "new"), "the write was not archived")
        first.kill()
        second.kill()
        shutil.rmtree(second.data_dir)
        second.start().wait_ready()
        late.start()
        wait_until(lambda: "no running member confirms" in late.log or "restarting as a member" in late.log,
                   "the standby did not find its member slot")
        assert "restarting as a member" not in late.log
        wait_until(lambda: "caught up with" in state(late), "the write was not replicated")


def test_a_standby_does_not_carry_its_auth_state_into_a_promotion(source, repository):
    with standbys_of(repository, repository, size=3) as group:
        first, *others = group.start().nodes
        for node in [*source.nodes, *others]:
            node.kill()
        urllib.request.urlopen(f"{first.client_url}/v3/holdfast/standby", b'{"promotes": true, "renews": true}').close()
        control = f"unix://{first.member_dir}/control.sock"
        wait_until(lambda: b"is waiting for a majority" in holdfastctl(
            control, "standby", "status", check=False).stdout,
                   "the promotion did not start")
        wait_until(lambda: "caught-up" not in last_auth_state(first), "the standby did not restart")
        assert '"new"' in last_auth_state(first)
        others[0].start()
        wait_until(lambda: has_value(first, "key", "old"), "the member stayed closed although there is a leader")
