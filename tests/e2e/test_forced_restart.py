"""--force-new-cluster and `recover plan` on a member that is behind the archive."""

import json
import pathlib
import shutil

import pytest

from harness.backup import BUMP, restore_member, wait_archived
from harness.cluster import Cluster, ctl, holdfastctl, leader_of
from harness.membership import EXIT_USAGE, get, put


@pytest.fixture
def survivor(backup):
    """The last of three members, stopped. It lacks the key `late`, which the encrypted archive has."""
    assert backup.init()[0] == 0
    with Cluster(3, flags=["--backup-repository", backup.url, "--backup-keys", str(backup.members),
                           "--backup-heartbeat-timeout=1s"]) as cluster:
        cluster.start()
        leader = leader_of(cluster)
        node = next(n for n in cluster.nodes if n is not leader)
        wait_archived(cluster)
        node.stop()
        cluster.nodes.remove(node)
        put(cluster, "late", "acknowledged")
        wait_archived(cluster)
        for lost in cluster.nodes:
            lost.kill()
        cluster.nodes = [node]
        node.flags.append("--force-new-cluster")
        yield node


def replace_flag(node, flag, value):
    node.flags[node.flags.index(flag) + 1] = str(value)


def test_a_forced_member_replays_the_archive_once_it_can_decrypt_it(survivor, backup):
    assert "unknown: pass --repository" in ctl("recover", "plan", survivor.data_dir)
    assert "would refuse to start" in backup.ctl("recover", "plan", survivor.data_dir, keys=backup.members,
                                                 check=False)
    assert "The member will replay entries" in backup.ctl("recover", "plan", survivor.data_dir)

    assert survivor.start().wait_exit() == EXIT_USAGE
    assert "add the recovery key" in survivor.log and "without --backup-repository" in survivor.log

    replace_flag(survivor, "--backup-keys", backup.all_keys())
    survivor.start().wait_for("this member is now the only member").wait_for("restart clients").wait_ready()
    assert get(survivor, "late") == "acknowledged"
    reply = json.loads(holdfastctl(survivor.endpoint, "get", "late", "-w", "json").stdout)
    assert reply["header"]["revision"] == reply["kvs"][0]["mod_revision"] + BUMP


def test_a_forced_member_waits_for_a_repository_that_is_not_mounted(survivor, backup, tmp_path):
    mount = tmp_path / "mount"
    mount.mkdir()
    replace_flag(survivor, "--backup-repository", f"file://{mount}")
    replace_flag(survivor, "--backup-keys", backup.all_keys())
    survivor.start().wait_for("may be unmounted")
    for entry in sorted(pathlib.Path(backup.url[7:]).iterdir(), key=pathlib.Path.is_file):  # the marker comes last
        entry.rename(mount / entry.name)
    assert get(survivor.wait_ready(), "late") == "acknowledged"


def test_a_forced_member_reads_the_other_repositories_while_it_waits(survivor, backup, tmp_path):
    replace_flag(survivor, "--backup-repository", f"file://{tmp_path}/lost")
    replace_flag(survivor, "--backup-keys", backup.all_keys())
    survivor.flags += ["--backup-repository", backup.url]
    survivor.start().wait_for("is waiting for the archive").wait_for("has every entry that is in the archive").stop()
    assert "now the only member" not in survivor.log
    survivor.flags = ["--force-new-cluster"]
    assert get(survivor.start().wait_ready(), "late") == "acknowledged"


def test_recover_plan_says_what_it_could_not_check(survivor, backup):
    plan = ["recover", "plan", survivor.data_dir]
    assert "A forced member waits for the archive" in ctl(*plan, "--repository=exec:exit 44 #", check=False)
    assert "Not checked: the archive" in ctl(*plan, "--repository=")
    assert "Not checked: any other repository" in backup.ctl(*plan)


def test_only_the_operator_gives_up_on_a_hung_repository(survivor, backup):
    replace_flag(survivor, "--backup-repository", "exec:exec sleep 1000 #")
    survivor.start().wait_for("the repository does not respond").stop()
    assert "start once without --backup-repository" in survivor.log and "now the only member" not in survivor.log
    survivor.flags = ["--force-new-cluster"]
    survivor.start().wait_ready()
    holdfastctl(survivor.endpoint, "put", "key", "value")
    survivor.stop()
    plan = backup.ctl("recover", "plan", survivor.data_dir, check=False)
    assert "start their members normally" in plan and "restore" not in plan, "only this directory has the write"


def test_recover_plan_does_not_mix_two_histories(tmp_path):
    """Two bootstraps with the same flags have the same cluster ID, and terms of the same epoch."""
    with Cluster(2, flags=["--backup-repository", ""]) as cluster:
        for name in ("first", "second"):
            (tmp_path / name).mkdir()
            ctl("backup", "init", "--repository", f"file://{tmp_path / name}")
            for node in cluster.nodes:
                replace_flag(node, "--backup-repository", f"file://{tmp_path / name}")
                node.data_dir += f".{name}"
            cluster.start()
            put(cluster, "key", name)
            wait_archived(cluster)
            for node in cluster.nodes:
                node.stop()
        plan = ["recover", "plan", node.data_dir, "--repository"]
        assert "has nothing that it lacks" in ctl(*plan, f"file://{tmp_path}/second")
        assert "does not continue this member's log" in ctl(*plan, f"file://{tmp_path}/first", check=False)


def test_recover_plan_does_not_compare_terms_across_epochs():
    """The forced member has the highest term, and is a quorum of its own, but lacks the other members' last write."""
    with Cluster(3) as cluster:
        forced, *others = cluster.start().nodes
        put(cluster, "key", "shared")
        forced.stop()
        cluster.nodes = others
        put(cluster, "key", "acknowledged")
        for node in others:
            node.stop()
        cluster.nodes = [forced]
        forced.flags.append("--force-new-cluster")
        forced.start().wait_for("this member is now the only member").stop()
        plan = ctl("recover", "plan", forced.data_dir, *(node.data_dir for node in others), check=False)
        assert "different timelines" in plan and "quorum" not in plan


def test_recover_plan_does_not_advise_forcing_a_restored_directory(archived, repository):
    """holdfastd would ignore the flag."""
    node = archived.nodes[0]
    wait_archived(archived)
    node.kill()
    shutil.rmtree(node.data_dir)
    restore_member(node, repository)
    plan = ctl("recover", "plan", node.data_dir, check=False)
    assert "restore again" in plan and "--force-new-cluster" not in plan
