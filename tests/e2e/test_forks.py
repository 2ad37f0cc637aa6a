"""Every reader of the archive continues a timeline's parent, whether or not the timeline has a base backup."""

import json
import pathlib
import shutil
from datetime import UTC, datetime

from harness import layout
from harness.backup import restore_member, supersede, wait_archived
from harness.cluster import Cluster, ctl, holdfastctl, wait_until
from harness.standby import ALLOW, gate, has_value, standby_of


def put(node, key, value):
    return json.loads(holdfastctl(node.endpoint, "put", key, value, "-w", "json").stdout)["header"]["revision"]


def test_a_forced_member_archives_what_its_parent_lacks(repository, tmp_path_factory):
    archive = ["--repository", repository]
    with Cluster(1, flags=["--backup-repository", repository, ALLOW]) as cluster:
        node, = cluster.start().nodes
        flags = list(node.flags)
        put(node, "key", "archived")
        wait_until(lambda: layout.manifests(repository), "no base backup")
        wait_archived(cluster)
        node.kill()
        node.flags = [f"{flag}/unreachable" if flag == repository else flag for flag in flags]
        unarchived = put(node.start().wait_ready(), "key", "unarchived")
        node.kill()

        node.flags = [*flags, "--force-new-cluster", "--supersede-timeline=1"]
        gate(node, repository, "create*/base/*|put*/base/*").touch()
        revision = put(node.start().wait_ready(), "key", "forced")
        ctl("backup", "mark", "forced", "--endpoints", node.endpoint, *archive)  # waits for the log
        assert len(layout.manifests(repository)) == 1

        targets = {"--time=latest": revision, "--mark=forced": revision, f"--revision={unarchived}": unarchived}
        for target, expected in targets.items():
            restored = ctl("restore", *archive, target, "--data-dir", tmp_path_factory.mktemp("restored") / "data")
            assert f"Restored  revision {expected} " in restored
        ctl("backup", "verify", "--replay", *archive)
        assert ctl("history", "key", *archive).count(" put ") == 3

        standby = standby_of(cluster, repository, "standby")
        try:
            standby.start().wait_ready()
            wait_until(lambda: has_value(standby, "key", "forced"), "a new standby cannot cross the fork")
        finally:
            standby.kill()


def test_undo_reverts_a_deletion_from_before_a_restore(repository):
    with Cluster(1, flags=["--backup-repository", repository]) as cluster:
        node, = cluster.start().nodes
        put(node, "app/key", "value")
        wait_archived(cluster)
        since = datetime.now(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        holdfastctl(node.endpoint, "del", "app/key")
        wait_archived(cluster)
        node.kill()
        shutil.rmtree(node.data_dir)
        restore_member(node, repository)
        supersede(node, pathlib.Path(repository.removeprefix("file://"))).start().wait_ready()
        put(node, "other", "value")
        wait_archived(cluster)
        holdfastctl(node.endpoint, "undo", "--prefix", "app/", "--since", since, "--yes", "--repository", repository)
        assert has_value(node, "app/key", "value")
