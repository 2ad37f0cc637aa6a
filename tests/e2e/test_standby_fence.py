"""Changes to users, roles and leases create no revision, so switchover and its tools use log positions."""

import pathlib
import subprocess

from harness.backup import restore_member, wait_archived
from harness.cluster import HOLDFASTCTL, Cluster, ctl, holdfastctl, wait_until
from harness.standby import (claim_directory, has_value, mirror_of, standbys_of, unreachable, wait_replicating,
                             wait_value)


def users(node):
    return holdfastctl(node.endpoint, "user", "list").stdout.decode().split()


def test_a_switch_does_not_accept_an_earlier_fence(archived, standby, repository, tmp_path_factory):
    holdfastctl(archived.endpoints, "user", "add", "eve:secret")
    standby.start().wait_ready()
    blocker = claim_directory(repository) / "0001"
    blocker.mkdir(parents=True)
    command = [HOLDFASTCTL, "--endpoints", standby.endpoint, "standby", "switch", "--from", archived.endpoints]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as first:
        while b"Promoting the standby" not in first.stdout.readline():
            assert first.poll() is None
        first.kill()
    standby.kill()
    blocker.rmdir()
    mirror = tmp_path_factory.mktemp("mirror")
    standby.flags[1] = standby.flags[3] = mirror_of(repository, mirror)
    standby.start().wait_ready()
    holdfastctl(archived.endpoints, "alarm", "disarm")
    holdfastctl(archived.endpoints, "user", "delete", "eve")
    with subprocess.Popen(command, stdout=subprocess.PIPE) as second:
        wait_until(lambda: b"MOVED" in holdfastctl(archived.endpoints, "alarm", "list").stdout, "no fence")
        wait_archived(archived)
        wait_until(lambda: mirror_of(repository, mirror) and second.poll() is not None, "the switchover did not finish")
    assert second.returncode == 0 and users(standby) == []


def test_a_fenced_standby_learns_from_a_member_that_the_fence_is_lifted(archived, repository):
    with standbys_of(archived.peer_urls, repository) as group:
        wait_replicating(group.start())
        (claim_directory(repository) / "0001").mkdir(parents=True)
        command = [HOLDFASTCTL, "--endpoints", group.endpoints, "standby", "switch", "--from", archived.endpoints]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as switch:
            while b"Promoting the standby" not in switch.stdout.readline():
                assert switch.poll() is None
            with unreachable(claim_directory(repository).parents[1]):
                assert b"rolled back" in switch.stdout.read()
                holdfastctl(archived.endpoints, "put", "key", "after the rollback")
                wait_value(group, "after the rollback")


def test_standbys_that_lack_the_fence_get_it_from_the_new_leader(archived, repository, tmp_path_factory):
    wait_until(lambda: list(pathlib.Path(repository[7:]).glob("*/*/base/*/manifest")), "no base backup")
    mirror = tmp_path_factory.mktemp("mirror")
    with standbys_of(repository, repository, size=3) as group:
        first, *lagging = group.nodes
        for node in lagging:
            node.flags[node.flags.index("--standby-of") + 1] = mirror_of(repository, mirror)
        group.start()
        holdfastctl(archived.endpoints, "user", "add", "late:secret")
        holdfastctl(first.endpoint, "standby", "switch", "--from", archived.endpoints)
        for node in group.nodes:
            wait_until(lambda n=node: b"late" in holdfastctl(n.endpoint, "user", "list", check=False).stdout)
            assert "sets its data aside" not in node.log


def test_lost_users_and_leases_are_reported(archived, standby, repository):
    standby.start().wait_ready()
    wait_until(lambda: has_value(standby, "key019", "text 19"), "the write was not replicated")
    standby.stop()
    root = pathlib.Path(repository[7:])
    holdfastctl(archived.endpoints, "user", "add", "kept:secret")
    wait_archived(archived)
    before = set(root.glob("*/*/log/*.seg"))
    holdfastctl(archived.endpoints, "user", "delete", "kept")
    holdfastctl(archived.endpoints, "lease", "grant", "600")
    wait_archived(archived)
    for node in archived.nodes:
        node.kill()
    late = {path: path.read_bytes() for path in set(root.glob("*/*/log/*.seg")) - before}
    for path in late:
        path.unlink()
    holdfastctl(standby.start().wait_ready().endpoint, "standby", "promote")
    standby.wait_for("base backup complete")
    for path, content in late.items():
        path.write_bytes(content)
    output = ctl("standby", "lost", "--repository", repository)
    assert "users, roles" in output and "leases were granted" in output and "Nothing was written" not in output


def test_a_restore_before_a_deletion_has_the_users_of_that_time(archived, repository):
    holdfastctl(archived.endpoints, "put", "key", "value")
    holdfastctl(archived.endpoints, "user", "add", "late:secret")
    holdfastctl(archived.endpoints, "del", "key")
    wait_archived(archived)
    with Cluster(1) as restored:
        [node] = restored.nodes
        restore_member(node, repository, "--before-delete-of", "key")
        restored.start()
        assert users(node) == ["late"]
