"""Members of two versions in one cluster: up one by one, back again, and up for good. Clients write
all the time, and nothing that was acknowledged is lost.

HOLDFAST_OLD is the folder with the old version's programs; tests/upgrade/run builds them.
"""

import json
import os

import pytest

from harness.backup import wait_archived
from harness.cluster import HOLDFASTCTL, HOLDFASTD, Cluster, Node, holdfastctl, revision_of, run, wait_until
from harness.faults import Writers

OLD = os.path.join(os.environ["HOLDFAST_OLD"], "holdfastd")
OLD_CTL = os.path.join(os.environ["HOLDFAST_OLD"], "holdfastctl")


class OldNode(Node):
    program = OLD


@pytest.fixture
def cluster():
    """Three members of the old version, with keys and a lease."""
    with Cluster(3, node_class=OldNode) as made:
        made.start()
        yield made


def restart_all(cluster, program, writers):
    """One after the other, as an operator does it."""
    for node in cluster.nodes:
        node.stop()
        node.program = program
        node.start().wait_ready()
        wait_until(lambda: holdfastctl(cluster.endpoints, "survive", check=False).stdout
                   .startswith(b"3 of 3 voters are well"), "a member does not catch up")
        writers.wait(200)


def has_new_features():
    """Whether the old version refuses the data of a cluster that began with the new one."""
    with Cluster(1) as new:
        [node] = new.start().nodes
        holdfastctl(node.endpoint, "put", "key", "value")
        node.stop()
        node.program = OLD
        node.start()
        wait_until(lambda: node.process.poll() is not None or holdfastctl(
            node.endpoint, "get", "key", check=False).returncode == 0, "it neither ends nor answers")
        return node.process.poll() is not None


def test_up_back_and_up(cluster):
    is_newer = has_new_features()
    granted = holdfastctl(cluster.endpoints, "lease", "grant", "3600").stdout.split()[1].decode()
    holdfastctl(cluster.endpoints, "put", "leased", "1", f"--lease={granted}")
    with Writers(cluster.nodes, count=4, timeout_ms=2000) as writers:
        writers.run()
        writers.wait(200)
        restart_all(cluster, HOLDFASTD, writers)
        said = holdfastctl(cluster.endpoints, "upgrade").stdout
        assert (b"the old one can still come back" if is_newer else b"No upgrade is under way") in said
        restart_all(cluster, OLD, writers)
        restart_all(cluster, HOLDFASTD, writers)
        holdfastctl(cluster.endpoints, "upgrade", "finish")
        assert b"No upgrade is under way" in holdfastctl(cluster.endpoints, "upgrade").stdout
        writers.wait(200)
        writers.stop()
        for node in cluster.nodes:
            writers.verify(node)
    hashes = {line.split(b", ")[1] for line in holdfastctl(
        cluster.endpoints, "endpoint", "hashkv").stdout.splitlines()}
    assert len(hashes) == 1
    assert b"leased" in holdfastctl(cluster.endpoints, "lease", "timetolive", granted,
                                    "--keys").stdout
    # What is new works, and the old version cannot come back.
    assert holdfastctl(cluster.endpoints, "role", "add", "reader").stdout == b"Role reader created\n"
    if not is_newer:
        return
    last = cluster.nodes[-1]
    last.stop()
    last.program = OLD
    last.start()
    assert last.wait_exit() == 11


def wait_followed(standby, cluster):
    revision = revision_of(cluster.endpoints)
    wait_until(lambda: json.loads(holdfastctl(standby.endpoint, "get", "a", "--consistency=s", "-w", "json")
                                  .stdout)["header"]["revision"] >= revision, "the standby stays behind")


def test_with_an_archive_and_a_standby(tmp_path):
    """Each version follows and restores what the other one has archived."""
    if b"--standby-of" not in run([OLD, "--help"]).stdout:
        pytest.skip("the old version has no standbys")
    url = f"file://{tmp_path}"
    flags = ["--backup-repository", url]
    with (Cluster(3, node_class=OldNode, flags=flags) as cluster,
          Cluster(1, node_class=OldNode, token="standby", flags=[*flags, "--standby-of", url]) as there):
        cluster.start()
        [standby] = there.start().nodes
        with Writers(cluster.nodes, count=4, timeout_ms=2000) as writers:
            writers.run()
            restart_all(cluster, HOLDFASTD, writers)
            wait_followed(standby, cluster)
            run([OLD_CTL, "backup", "drill", "--repository", url])
            standby.stop()
            assert "begins again with a new copy" not in standby.log
            standby.program = HOLDFASTD
            standby.flags[-1] = cluster.peer_urls  # old members give no log: then it reads the archive
            standby.start().wait_ready()
            restart_all(cluster, OLD, writers)
            wait_followed(standby, cluster)
            restart_all(cluster, HOLDFASTD, writers)
            holdfastctl(cluster.endpoints, "upgrade", "finish")
            writers.wait(200)
            writers.stop()
            revision = revision_of(cluster.endpoints)
            wait_archived(cluster)
            assert len(list(tmp_path.glob("*/*/line"))) == 1
            run([HOLDFASTCTL, "backup", "verify", "--repository", url])
            said = run([HOLDFASTCTL, "backup", "drill", "--repository", url]).stdout
            assert f"Works     revision {revision} ".encode() in said
            holdfastctl(standby.endpoint, "standby", "switch", "--from", cluster.endpoints)
            writers.verify(standby)
        assert "begins again with a new copy" not in standby.log
