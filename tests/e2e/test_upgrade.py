"""Mixed-version clusters: a rolling upgrade, a rollback, and a final upgrade. Clients write throughout, and
no acknowledged write is lost.

The new version is this one with a higher feature level (tests/support/next_release.h).
"""

import json
import os
import re

import pytest

from harness.backup import records, wait_archived
from harness.cluster import BUILD, HOLDFASTCTL, HOLDFASTD, Cluster, Etcd, etcdctl, holdfastctl, revision_of, run, wait_until
from harness.faults import Writers

NEXT = os.path.join(BUILD, "next", "holdfastd")
NEXT_CTL = os.path.join(BUILD, "next", "holdfastctl")


@pytest.fixture
def cluster():
    """Three members of the old version."""
    with Cluster(3) as cluster:
        cluster.start()
        yield cluster


def restart_all(cluster, program, writers):
    """Restarts the members one at a time, as an operator would."""
    for node in cluster.nodes:
        node.stop()
        node.program = program
        node.start().wait_ready()
        wait_until(lambda: holdfastctl(cluster.endpoints, "survive", check=False).stdout
                   .startswith(b"3 of 3 voters are healthy"), "a member did not catch up")
        writers.wait(200)


def expect_upgrade(cluster, *, is_finished):
    """Checks what the operator sees once all members run the new version."""
    output = holdfastctl(cluster.endpoints, "upgrade").stdout
    assert len(re.findall(rb"^n\d +\d+\.\d+\.\d+\S*$", output, re.M)) == 3, "a member's version is missing"
    assert (b"No upgrade is in progress" if is_finished else b"and you can still roll back") in output
    wait_until(lambda: holdfastctl(cluster.endpoints, "endpoint", "status").stdout
               .count(b", 3.7.0, " if is_finished else b", 3.6.0, ") == 3, "wrong storage version")
    saved = holdfastctl(cluster.nodes[0].endpoint, "snapshot", "save", f"{cluster.directory}/snapshot").stdout
    assert saved.endswith(b"Server version 3.7.0\n" if is_finished else b"Server version 3.6.0\n")
    hint = holdfastctl(cluster.endpoints, "endpoint", "status").stderr
    assert hint == b"" if is_finished else b"An upgrade is not finished" in hint
    downgrade = holdfastctl(cluster.endpoints, "downgrade", "validate", "3.6", check=False).stdout
    assert downgrade == (b"" if is_finished else b"Downgrade validate success, cluster version 3.7\n")


def test_upgrade_rollback_and_upgrade_again(cluster):
    granted = holdfastctl(cluster.endpoints, "lease", "grant", "3600").stdout.split()[1].decode()
    holdfastctl(cluster.endpoints, "put", "leased", "1", f"--lease={granted}")
    with Writers(cluster.nodes, count=4, timeout_ms=2000) as writers:
        writers.run()
        writers.wait(200)
        restart_all(cluster, NEXT, writers)
        expect_upgrade(cluster, is_finished=False)
        restart_all(cluster, HOLDFASTD, writers)
        restart_all(cluster, NEXT, writers)
        holdfastctl(cluster.endpoints, "upgrade", "finish")
        expect_upgrade(cluster, is_finished=True)
        writers.wait(200)
        writers.stop()
        for node in cluster.nodes:
            writers.verify(node)
    hashes = {line.split(b", ")[1] for line in holdfastctl(
        cluster.endpoints, "endpoint", "hashkv").stdout.splitlines()}
    assert len(hashes) == 1
    assert b"leased" in holdfastctl(cluster.endpoints, "lease", "timetolive", granted,
                                    "--keys").stdout
    # The old version can no longer start.
    last = cluster.nodes[-1]
    last.stop()
    last.program = HOLDFASTD
    last.start()
    assert last.wait_exit() == 11


def wait_followed(standby, cluster):
    revision = revision_of(cluster.endpoints)
    wait_until(lambda: json.loads(holdfastctl(standby.endpoint, "get", "a", "--consistency=s", "-w", "json")
                                  .stdout)["header"]["revision"] >= revision, "the standby did not catch up")


def test_with_an_archive_and_a_standby(tmp_path):
    """Each version can follow and restore what the other has archived."""
    url = f"file://{tmp_path}"
    flags = ["--backup-repository", url]
    with (Cluster(3, flags=flags) as cluster,
          Cluster(1, token="standby", flags=[*flags, "--standby-of", url]) as standbys):
        cluster.start()
        [standby] = standbys.start().nodes
        with Writers(cluster.nodes, count=4, timeout_ms=2000) as writers:
            writers.run()
            restart_all(cluster, NEXT, writers)
            wait_followed(standby, cluster)
            run([HOLDFASTCTL, "backup", "drill", "--repository", url])
            standby.stop()
            assert "with a new copy" not in standby.log
            standby.program = NEXT
            standby.flags[-1] = cluster.peer_urls
            standby.start().wait_ready()
            restart_all(cluster, HOLDFASTD, writers)
            wait_followed(standby, cluster)
            restart_all(cluster, NEXT, writers)
            holdfastctl(cluster.endpoints, "upgrade", "finish")
            writers.wait(200)
            writers.stop()
            revision = revision_of(cluster.endpoints)
            wait_archived(cluster)
            assert len(records(tmp_path)) == 1
            run([NEXT_CTL, "backup", "verify", "--repository", url])
            output = run([NEXT_CTL, "backup", "drill", "--repository", url]).stdout
            assert f"Passed    revision {revision} ".encode() in output
            refused = run([HOLDFASTCTL, "backup", "drill", "--repository", url], check=False)
            assert refused.returncode != 0 and b"version" in refused.stdout + refused.stderr
            holdfastctl(standby.endpoint, "standby", "switch", "--from", cluster.endpoints)
            writers.verify(standby)
        assert "with a new copy" not in standby.log


def converted(cluster, program):
    """Writes a key under etcd, and another after all members have switched to the program."""
    etcdctl(cluster.start().endpoints, "put", "key", "etcd")
    # An etcd that is killed this young may not have committed its members, and cannot be converted then.
    for node in cluster.nodes:
        node.stop()
    crash_into(cluster, program)
    holdfastctl(cluster.endpoints, "put", "key", "holdfast")
    return cluster


def crash_into(cluster, program):
    for node in cluster.nodes:
        node.kill()
        node.program = program
    cluster.start()


def test_the_first_leader_of_a_converted_cluster_raises_the_level():
    with Cluster(3, node_class=Etcd) as cluster:
        assert b"No upgrade is in progress" in holdfastctl(converted(cluster, NEXT).endpoints, "upgrade").stdout


def test_a_converted_cluster_can_roll_back_a_later_upgrade():
    """Nothing was flushed, so the new version starts on the converted state too."""
    with Cluster(1, node_class=Etcd) as cluster:
        crash_into(converted(cluster, HOLDFASTD), NEXT)
        holdfastctl(cluster.endpoints, "put", "key", "upgraded")
        assert b"you can still roll back" in holdfastctl(cluster.endpoints, "upgrade").stdout
