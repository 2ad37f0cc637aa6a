"""Archiving continues when the leader cannot reach the repository, and completes at shutdown."""

import signal

from harness.backup import fill, restore_member, wait_archived
from harness.cluster import STOPPED, Cluster, keys_of, leader_of, wait_until
from harness.faultfs import FaultFs
from harness.faults import FAST
from harness.metrics import metric

STORE = "examples/backup/store"
NOT_ARCHIVED = "shutting down with changes that are not archived"


def test_archiving_moves_away_from_a_leader_without_the_repository(tmp_path):
    (tmp_path / "repository").mkdir()
    with Cluster(3, FAST) as cluster:
        for node in cluster.nodes:
            node.flags += ["--backup-repository", f"exec:test ! -e {tmp_path / node.name} || exit 44; "
                                                  f"exec {STORE} {tmp_path}/repository"]
        old = leader_of(cluster.start())
        wait_archived(cluster)
        (tmp_path / old.name).touch()
        fill(old, "k", 1)
        old.wait_for("transferring leadership to a member that can reach the backup repository")
        wait_until(lambda: metric(old, "holdfast_archive_leader_transfers_total") == 1)
        wait_archived(cluster)


def test_a_simultaneous_shutdown_archives_every_write(tmp_path):
    url = f"file://{tmp_path}"
    with Cluster(3, [*FAST, "--backup-repository", url, "--backup-shutdown-timeout", "1m"]) as cluster:
        cluster.start()
        for node in cluster.nodes:
            fill(node, node.name, 10)
        for node in cluster.nodes:
            node.signal(signal.SIGTERM)
        for node in cluster.nodes:
            assert node.wait_exit() == STOPPED and NOT_ARCHIVED not in node.log
    with Cluster(1, FAST) as restored:
        restore_member(restored.nodes[0], url)
        assert len(keys_of(restored.start().nodes[0].endpoint)) == 30


def test_a_hung_repository_does_not_block_a_shutdown(tmp_path):
    (tmp_path / "repository").mkdir()
    hang = tmp_path / "hang"
    script = tmp_path / "store"
    script.write_text(f'[ ! -e {hang} ] || exec sleep 600\nexec {STORE} {tmp_path}/repository "$@"\n')
    with Cluster(1, ["--backup-repository", f"exec:sh {script}"]) as cluster:
        node = cluster.nodes[0]
        node.flags += ["--backup-shutdown-timeout", "200ms"]
        wait_archived(cluster.start())
        hang.touch()
        fill(node, "k", 1)
        node.stop()
        assert NOT_ARCHIVED in node.log and "did not respond in time" in node.log


def test_a_hung_file_system_does_not_block_a_shutdown():
    """Unlike a command, a system call cannot be cancelled."""
    with FaultFs() as disk, Cluster(1) as cluster:
        node = cluster.start().nodes[0]  # a bootstrap would wait for the repository
        fill(node, "k", 1)
        node.stop()
        node.flags += ["--backup-repository", f"file://{disk.mount}", "--backup-shutdown-timeout", "200ms"]
        disk.send("hold sync * 100")
        node.start()
        disk.send("await")
        node.signal(signal.SIGTERM)
        node.wait_for("exiting without waiting for a repository operation")
        disk.send("release")  # unlike NFS, FUSE makes even a dying process wait for the response
        assert node.wait_exit() == STOPPED


def test_a_hung_file_system_does_not_block_the_shutdown_of_a_forced_member():
    """It reads the archive before it starts, in a component that other members do not have."""
    with FaultFs() as disk, Cluster(1) as cluster:
        node = cluster.nodes[0]
        node.flags += ["--backup-repository", f"file://{disk.backing}"]  # archiving needs hard links
        wait_archived(cluster.start())
        node.stop()
        node.flags[-1] = f"file://{disk.mount}"
        node.flags += ["--force-new-cluster", "--backup-shutdown-timeout", "200ms"]
        disk.send("hold open *")
        node.start()
        try:
            disk.send("await")
            node.signal(signal.SIGTERM)
            node.wait_for("exiting without waiting for a repository operation")
        finally:
            disk.send("release")
        assert node.wait_exit() == STOPPED
