"""Changes to users, roles and leases create no revision, so switchover and its tools use log positions."""

import pathlib
import shutil

from harness import layout
from harness.backup import add_base_backup, wait_archived
from harness.cluster import Cluster, ctl, holdfastctl, status, wait_until
from harness.http1 import post
from harness.standby import accepts_writes, gate, has_value, mirror_of, standbys_of


def users(node):
    return holdfastctl(node.endpoint, "user", "list").stdout.decode().split()


def test_a_switch_does_not_accept_an_earlier_fence(archived, standby, repository):
    holdfastctl(archived.endpoints, "user", "add", "eve:secret")
    frozen = gate(standby, repository, "get*/log/*", "sleep 0.1")
    standby.start().wait_ready()
    assert post(archived.nodes[0], "/v3/maintenance/alarm", {"action": "ACTIVATE", "alarm": "MOVED"})[0] == 200
    wait_until(lambda: "MOVED" in str(status(standby).get("errors")), "the standby did not apply the fence")
    frozen.touch()
    holdfastctl(archived.endpoints, "unfence")
    holdfastctl(archived.endpoints, "user", "delete", "eve")
    assert post(archived.nodes[0], "/v3/maintenance/alarm", {"action": "ACTIVATE", "alarm": "MOVED"})[0] == 200
    position = status(archived.nodes[0])
    request = {"promotes": True, "renews": True, "keeps_revisions": True, "fence_index": position["raftAppliedIndex"],
               "fence_term": position["raftTerm"]}
    assert not post(standby, "/v3/holdfast/standby", request)[1].get("has_fence")
    frozen.unlink()
    wait_until(lambda: accepts_writes(standby.endpoint), "the switchover did not finish")
    assert users(standby) == []


def test_a_switch_checks_for_lost_changes_that_have_no_revision(archived, standby, repository):
    standby.start().wait_ready()
    wait_until(lambda: has_value(standby, "key019", "text 19"), "the write was not replicated")
    standby.stop()
    root = pathlib.Path(repository[7:])
    before = set(layout.segments(root))
    holdfastctl(archived.endpoints, "user", "add", "late:secret")
    add_base_backup(archived, repository)
    for node in archived.nodes:
        node.kill()
    for path in set(layout.segments(root)) - before:
        path.unlink()
    standby.start().wait_for("listening for clients")
    wait_until(lambda: "ends before its newest base backup" in str(
        post(standby, "/v3/holdfast/standby", {"is_dry_run": True})[1].get("check_error")), "the dry run passes")


def test_a_switch_needs_a_primary_that_writes_to_the_standby_s_repository(tmp_path):
    """The primary has moved to a copy of the repository, and the standby streams from it."""
    old, copy = tmp_path / "old", tmp_path / "copy"
    old.mkdir()
    with (Cluster(1, flags=["--backup-repository", f"file://{old}", "--backup-heartbeat-timeout=2s"]) as cluster,
          standbys_of(cluster.peer_urls, f"file://{old}") as group):
        [primary] = cluster.start().nodes
        wait_archived(cluster)
        [standby] = group.start().nodes
        primary.stop()
        shutil.copytree(old, copy)
        primary.flags[primary.flags.index(f"file://{old}")] = f"file://{copy}"
        holdfastctl(primary.start().wait_ready().endpoint, "put", "key", "moved")
        wait_until(lambda: has_value(standby, "key", "moved"), "the write was not replicated")
        result = holdfastctl(standby.endpoint, "standby", "switch", "--from", primary.endpoint, check=False)
        assert result.returncode == 1 and b"not started: the primary writes no heartbeats" in result.stderr
        assert accepts_writes(primary.endpoint)


def test_standbys_that_lack_the_fence_get_it_from_the_new_leader(archived, repository, tmp_path_factory):
    wait_until(lambda: layout.manifests(repository), "no base backup")
    mirror = tmp_path_factory.mktemp("mirror")
    holdfastctl(archived.endpoints, "user", "add", "early:secret")
    wait_archived(archived)
    with standbys_of(repository, repository, size=3) as group:
        first, *lagging = group.nodes
        for node in lagging:
            node.flags[node.flags.index("--standby-of") + 1] = mirror_of(repository, mirror)
        group.start()
        holdfastctl(first.endpoint, "standby", "switch", "--from", archived.endpoints)
        for node in group.nodes:
            wait_until(lambda n=node: b"early" in holdfastctl(n.endpoint, "user", "list", check=False).stdout)
            assert "sets its data aside" not in node.log


def test_lost_users_and_leases_are_reported(archived, standby, repository):
    standby.start().wait_ready()
    wait_until(lambda: has_value(standby, "key019", "text 19"), "the write was not replicated")
    standby.stop()
    root = pathlib.Path(repository[7:])
    holdfastctl(archived.endpoints, "user", "add", "kept:secret")
    wait_archived(archived)
    before = set(layout.segments(root))
    holdfastctl(archived.endpoints, "user", "delete", "kept")
    holdfastctl(archived.endpoints, "lease", "grant", "600")
    wait_archived(archived)
    for node in archived.nodes:
        node.kill()
    late = {path: path.read_bytes() for path in set(layout.segments(root)) - before}
    for path in late:
        path.unlink()
    holdfastctl(standby.start().wait_ready().endpoint, "standby", "promote", "--force")
    standby.wait_for("base backup complete")
    for path, content in late.items():
        path.write_bytes(content)
    output = ctl("standby", "lost", "--repository", repository, check=False)
    assert "users, roles" in output and "leases were granted" in output and "Nothing was written" not in output


