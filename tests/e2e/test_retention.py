"""What `backup prune` and `backup verify` do with restore points and earlier timelines."""

import shutil

from harness import layout, s3
from harness.backup import restore_member, wait_archived
from harness.cluster import Cluster, ctl, holdfastctl, wait_until
from harness.fake_s3 import Bucket
from harness.membership import get, put
from harness.standby import has_value

NOTHING = ["--window=0s", "--days=0", "--weeks=0", "--months=0", "--force"]
FIRST = "00000001-*"


def base_backup_add(node):
    holdfastctl(node.endpoint, "put", "key", "later")
    holdfastctl(node.endpoint, "backup", "now")


def test_a_timeline_that_a_switchover_ended_expires_with_its_last_restore_point(archived, standby, repository):
    def run(*words, **options):
        return ctl(*words, "--repository", repository, **options)

    wait_until(lambda: layout.manifests(repository, FIRST), "no base backup")
    run("backup", "mark", "release", "--endpoints", archived.endpoints)
    standby.start().wait_ready()
    holdfastctl(standby.endpoint, "standby", "switch", "--from", archived.endpoints)
    base_backup_add(standby.wait_for("base backup complete"))
    before = layout.manifests(repository, FIRST)
    run("backup", "prune", *NOTHING)
    assert layout.manifests(repository, FIRST) == before
    run("restore", "--mark", "release", "--data-dir", f"{archived.directory}/restored")

    assert "of timeline 00000001-" in run("backup", "unmark", "release")
    assert "there is no restore point release" in run("backup", "unmark", "release", check=False)
    # The pruner's clock counts whole seconds, so the successor's first base backup may still lie ahead.
    wait_until(lambda: "1 timelines that a switchover ended" in run("backup", "prune", *NOTHING))
    assert not layout.manifests(repository, FIRST) and not layout.segments(repository, FIRST)
    assert "Nothing was written to the old cluster" in run("standby", "lost")
    assert "has expired" in run("history", "key", "--timeline=1", check=False)
    assert "nothing can be restored" not in run("backup", "verify")
    run("backup", "verify", "--days=7")
    run("backup", "drill")


def test_a_timeline_that_a_failover_ended_is_kept(archived, standby, repository):
    standby.start().wait_ready()
    holdfastctl(archived.endpoints, "put", "key", "old")
    wait_until(lambda: has_value(standby, "key", "old"), "the write was not replicated")
    for node in archived.nodes:
        node.kill()
    holdfastctl(standby.endpoint, "standby", "promote", "--force")
    base_backup_add(standby.wait_for("base backup complete"))
    before = layout.manifests(repository, FIRST), layout.segments(repository, FIRST)
    assert "Warning: earlier" not in ctl("backup", "prune", *NOTHING, "--repository", repository)
    assert (layout.manifests(repository, FIRST), layout.segments(repository, FIRST)) == before


def test_cold_log_of_an_earlier_timeline_is_not_damage(monkeypatch):
    for name, value in s3.KEYS.items():
        monkeypatch.setenv(name, value)
    with Bucket() as bucket, Cluster(1, ["--backup-repository", bucket.url]) as cluster:
        [node] = cluster.start().nodes
        wait_archived(cluster)
        before = set(bucket.find("/log/"))
        put(cluster, "key", "first")
        wait_archived(cluster)
        cold = set(bucket.find("/log/")) - before
        put(cluster, "key", "last")
        ctl("backup", "mark", "release", "--repository", bucket.url, "--endpoints", node.endpoint)
        holdfastctl(node.endpoint, "backup", "now")
        node.stop()
        shutil.rmtree(node.data_dir)
        restore_member(node, bucket.url)
        node.flags.append("--supersede-timeline=1")
        assert get(node.start().wait_ready().wait_for("base backup complete"), "key") == "last"
        wait_until(lambda: len(bucket.find("manifest")) == 3, "the second timeline has no base backup")
        bucket.cold.update(cold)
        output = ctl("backup", "verify", "--repository", bucket.url, check=False)
        assert "release: the restore point cannot be restored" in output and "cold storage" in output
        assert not any(bucket.objects[name] for name in bucket.find("/damage/"))
