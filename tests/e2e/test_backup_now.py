"""`backup now` succeeds only once the repository has a base backup that is newer than the request."""

import re
import subprocess

from harness import layout
from harness.backup import wait_archived
from harness.cluster import HOLDFASTCTL, Cluster, holdfastctl, leader_of, run, status, wait_until
from harness.faults import FAST


def newest_base(backup):
    return layout.manifests(backup.root)[-1].parent


def error_of(cluster, *flags):
    result = holdfastctl(cluster.endpoints, "backup", "now", *flags, check=False)
    assert result.returncode == 1, result
    return result.stderr.decode()


def test_every_member_of_an_idle_cluster_gets_a_new_base_backup(backup):
    with Cluster(3, [*FAST, "--backup-repository", backup.url]) as cluster:
        cluster.start()
        sockets = [f"unix://{node.data_dir}/member/control.sock" for node in cluster.nodes]
        for endpoint in cluster.endpoints.split(",") + sockets:
            index = status(leader_of(cluster))["raftIndex"]
            holdfastctl(endpoint, "backup", "now")
            assert layout.number_of(newest_base(backup)) > index
        run([HOLDFASTCTL, "backup", "verify", "--replay", "--repository", backup.url])


def test_it_needs_a_repository():
    with Cluster(1, FAST) as cluster:
        assert "has no backup repository" in error_of(cluster.start())


def test_it_outlasts_an_outage_and_a_leader(backup):
    with Cluster(3, [*FAST, "--backup-repository", backup.url]) as cluster:
        wait_archived(cluster.start())
        away = backup.root.rename(backup.root.with_name("away"))
        wait_until(lambda: str(backup.root) in error_of(cluster, "--timeout=300ms"))
        leader = leader_of(cluster)
        index = status(leader)["raftIndex"]
        with subprocess.Popen([HOLDFASTCTL, "--endpoints", cluster.endpoints, "backup", "now"]) as command:
            wait_until(lambda: status(leader)["raftIndex"] > index)
            leader.kill()
            away.rename(backup.root)
        assert command.returncode == 0 and layout.number_of(newest_base(backup)) > index


def test_a_new_recipient_can_decrypt_the_base_backup(saved, backup, tmp_path):
    key = tmp_path / "added.key"
    run(["age-keygen", "-o", key])
    backup.members.write_text(backup.members.read_text() + re.search(r"age1\w+\n", key.read_text())[0])
    for keys in (key, backup.members):
        assert "restart every member" in error_of(saved, "--keys", keys)
    for node in saved.nodes:
        node.stop()
    holdfastctl(saved.start().endpoints, "backup", "now", "--keys", key)
    run(["age", "-d", "-i", key, next(newest_base(backup).glob("rows-*"))])


def test_a_base_backup_holds_values_as_they_are_stored(saved, backup):
    """Otherwise a restore would compress each one again, and demand free space for their plain size."""
    value = "a value that is compressed where it arrives " * 1000
    holdfastctl(saved.endpoints, "put", "large", value)
    holdfastctl(saved.endpoints, "backup", "now")
    (file,) = set(newest_base(backup).iterdir()) - set(layout.manifests(backup.root))
    rows = run(["zstd", "-d", "-c"], stdin=run(["age", "-d", "-i", backup.recovery, file]).stdout).stdout
    assert b"large" in rows and len(rows) < len(value)
    backup.ctl("backup", "verify", "--replay")
