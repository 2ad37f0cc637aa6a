"""An attacker who can write to the repository, but has no keys, squats on file names or plants bundles."""

import re
from datetime import datetime, timedelta

from harness import layout
from harness.backup import obstruct_log, wait_archived
from harness.cluster import holdfastctl, status, wait_until


def raft_index(cluster):
    return status(cluster.nodes[0])["raftIndex"]


def stop_with_segments(cluster, backup):
    """Returns the segments that follow the base backup. The last one only marks their end."""
    known = len(backup.segments())
    for value in "1234":
        holdfastctl(cluster.endpoints, "put", "k", value)
        wait_archived(cluster)
    cluster.nodes[0].kill()
    return backup.segments()[known:]


def test_a_damaged_bundle_does_not_silently_truncate_a_restore(saved, backup, tmp_path):
    *bundled, last = stop_with_segments(saved, backup)

    def damage_first(segment):
        content = bytearray(segment.read_bytes())
        content[-1] ^= segment == bundled[0]
        return content
    layout.write_bundle(bundled, last, damage_first)
    for segment in *bundled[1:], last:
        segment.unlink()
    output = backup.ctl("restore", "--data-dir", tmp_path / "restored", check=False)
    assert "were archived, but are missing or damaged" in output


def test_changes_at_the_start_of_a_provoked_timeline_are_read(saved, backup):
    for words in ["put", "k", "old"], ["del", "k"], ["put", "k", "current"]:
        holdfastctl(saved.endpoints, *words)
    wait_archived(saved)
    old = layout.timeline_of(backup.segments()[-1])
    obstruct_log(old, saved.nodes[0])
    holdfastctl(saved.endpoints, "del", "k")
    revision = status(saved.nodes[0])["header"]["revision"]
    wait_until(lambda: len(layout.manifests(backup.root)) == 2, "no new timeline")
    into = ["--prefix", "k", "--into", saved.endpoints]
    wait_archived(saved)
    plan = backup.ctl("restore", *into, "--time", "latest", "--dry-run", check=False)
    assert f'no key has the prefix "k" at revision {revision};' in plan
    base_time = datetime.strptime(re.search(r"base backup of (\S+),", plan)[1], "%Y-%m-%dT%H:%M:%S.%fZ")
    time = (base_time - timedelta(milliseconds=1)).isoformat(timespec="milliseconds") + "Z"
    output = backup.ctl("restore", "--time", time, *into, check=False)
    assert f'no key has the prefix "k" at revision {revision};' in output
    history = backup.ctl("history", "k")
    assert history.count(" put ") == 2 and history.count(" del") == 2
    assert "Restored  1 of 1" in backup.ctl("restore", "--revision", str(revision - 1), *into)

    wait_archived(saved)
    saved.nodes[0].kill()
    history = backup.ctl("history", "k")
    manifest, = (m for m in layout.manifests(backup.root) if old not in m.parents)
    manifest.unlink()
    assert backup.ctl("history", "k") == history
    for words in ["backup", "mark", "m", "--revision", str(revision)], ["diff", "2", "latest"], ["backup", "verify"]:
        backup.ctl(*words)


def test_a_base_backup_is_retried_if_its_manifest_is_taken(saved, backup):
    manifest, = layout.manifests(backup.root)
    bases = layout.timeline_of(manifest.parent) / "base"
    end = raft_index(saved) + 6
    saved.nodes[0].kill()
    manifest.unlink()
    for index in range(layout.number_of(manifest.parent) + 1, end):
        (base := layout.new_path(bases, index)).mkdir()
        (base / "manifest").touch()
    node = saved.nodes[0].start()
    wait_until(lambda: any(m.stat().st_size for m in layout.manifests(backup.root)), "no base backup")
    assert "manifest: it already exists with different content" in node.log
