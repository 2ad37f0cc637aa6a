"""holdfastctl unfence, and where an operator sees why a cluster is fenced."""

import pathlib
import re

from harness.backup import wait_archived
from harness.cluster import Cluster, control, holdfastctl, status, wait_until
from harness.http1 import fetch, post
from harness.standby import accepts_writes, gate, standby_of, standbys_of, unreachable


def fence(node):
    assert post(node, "/v3/maintenance/alarm", {"action": "ACTIVATE", "alarm": "MOVED"})[0] == 200


def test_unfence_needs_a_timeline_record(repository):
    with Cluster(1, flags=["--backup-repository", repository]) as cluster:
        [node] = cluster.start().nodes
        wait_archived(cluster)
        fence(node)
        assert "holdfastctl unfence" in str(status(node)["errors"])
        assert "[!]fenced: a switchover" in str(fetch(node.client_port, "/readyz?verbose")[2])
        assert b"holdfastctl unfence" in holdfastctl(node.endpoint, "alarm", "list").stderr
        assert b"holdfastctl unfence" in holdfastctl(node.endpoint, "alarm", "disarm", check=False).stderr
        with unreachable(next(pathlib.Path(repository[7:]).glob("*/timelines"))):
            pending = holdfastctl(node.endpoint, "unfence", "--timeout=1s", check=False)
            assert pending.returncode == 1 and b"lapses in" in pending.stderr
        holdfastctl(node.endpoint, "unfence")
        assert accepts_writes(node.endpoint)

        fence(node)
        node.stop()
        node.flags = [flag for flag in node.flags if flag not in ("--backup-repository", repository)]
        node.start()
        wait_until(lambda: b"MOVED" in holdfastctl(node.endpoint, "alarm", "list", check=False).stdout, "no leader")
        pending = holdfastctl(node.endpoint, "unfence", "--timeout=0s", check=False)
        assert pending.returncode == 1 and b"no --backup-repository" in pending.stderr


def test_a_superseded_cluster_is_unfenced_only_by_naming_the_timeline(repository):
    with Cluster(1, flags=["--backup-repository", repository]) as cluster:
        [node] = cluster.start().nodes
        holdfastctl(node.endpoint, "put", "key", "value")
        wait_archived(cluster)
        standby = standby_of(cluster, repository, "standby")
        try:
            standby.start().wait_ready()
            for words in ["user add root:secret", "user grant-role root root", "auth enable"]:
                holdfastctl(node.endpoint, *words.split())
            control(standby, "standby", "promote", "--force")
            node.wait_for("this cluster is fenced")
            assert holdfastctl(node.endpoint, "unfence", check=False).returncode == 1
            refusal = holdfastctl(node.endpoint, "--user=root:secret", "unfence", check=False)
            assert refusal.returncode == 1 and b"give up the writes" in refusal.stderr
            flag = re.search(r"--supersede-timeline \d+", refusal.stderr.decode())[0]
            control(node, "unfence", *flag.split())
            holdfastctl(node.endpoint, "--user=root:secret", "put", "key", "again")
            standby.wait_for("restarting as a standby of its successor")  # which may precede its fence
        finally:
            standby.kill()


def test_a_promotion_without_a_record_is_fenced_on_contact_once_it_is_given_up(repository):
    with Cluster(1, flags=["--backup-repository", repository]) as cluster, \
            standbys_of(cluster.peer_urls, repository) as group:
        [node], [promoted] = cluster.nodes, group.nodes
        cut = gate(promoted, repository)
        wait_archived(cluster.start())
        group.start()
        node.stop()
        cut.touch()
        holdfastctl(promoted.endpoint, "standby", "promote", "--force", "--without-archive")
        holdfastctl(promoted.endpoint, "put", "key", "given up")
        node.start().wait_for("this cluster is fenced")
        promoted.kill()
        holdfastctl(node.endpoint, "unfence", "--supersede-timeline", "2")
        promoted.start().wait_for("this cluster is fenced")
        assert accepts_writes(node.endpoint) and not accepts_writes(promoted.endpoint)
