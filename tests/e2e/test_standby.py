"""A standby follows a cluster through its archive, and is promoted when the cluster is lost."""

import json
import os
import pathlib
import shutil
import signal
import subprocess
import urllib.request

import pytest

from harness import layout
from harness.backup import BUMP, add_base_backup, fill, obstruct_log, restore_member, supersede, wait_archived
from harness.bench import Bench
from harness.cluster import HOLDFASTCTL, Cluster, ctl, holdfastctl, revision_of, run, status, wait_until
from harness.faults import Rpc, Writers, error_of
from harness.metrics import metric
from harness.standby import accepts_writes, has_value, record_blocker, stale, standby_of


@pytest.fixture
def other(archived, repository):
    """A second standby, in another region."""
    node = standby_of(archived, repository, "other")
    yield node
    node.kill()


@pytest.mark.tsan
def test_a_standby_is_promoted(archived, standby):
    standby.start().wait_ready()
    holdfastctl(archived.endpoints, "put", "key001", "newer")
    lease = holdfastctl(archived.endpoints, "lease", "grant", "3600").stdout.split()[1].decode()
    holdfastctl(archived.endpoints, "put", "key002", "leased", f"--lease={lease}")
    wait_until(lambda: has_value(standby, "key002", "leased"), "the write was not replicated")
    assert has_value(standby, "key001", "newer")
    assert b"caught up with" in holdfastctl(standby.endpoint, "standby", "status").stdout
    assert b"1 standby is replicating" in holdfastctl(standby.endpoint, "doctor", check=False).stdout

    refused = holdfastctl(standby.endpoint, "put", "key001", "mine", check=False)
    assert b"this is a standby" in refused.stderr
    refused = holdfastctl(standby.endpoint, "standby", "promote", check=False)
    assert b"the old cluster still responds" in refused.stderr

    keys = holdfastctl(archived.endpoints, "get", "", "--from-key").stdout
    revision = revision_of(archived.endpoints)
    for node in archived.nodes:
        node.kill()
    holdfastctl(standby.endpoint, "standby", "promote", "--force")
    standby.wait_for("this member is now the only member")
    wait_until(lambda: holdfastctl(standby.endpoint, "put", "key001", "here", check=False)
               .returncode == 0, "the new cluster does not accept writes")
    assert revision_of(standby.endpoint) == revision + BUMP + 1
    assert stale(standby, "", "--from-key") == keys.replace(b"newer", b"here")
    assert lease.encode() in holdfastctl(standby.endpoint, "lease", "list").stdout

    standby.wait_for("base backup complete")
    standby.stop()  # --standby-of has no effect from now on
    standby.start().wait_ready()
    # Only a member serves a linearizable read. A serializable one could precede the log replay.
    assert holdfastctl(standby.endpoint, "get", "key001", "--print-value-only").stdout == b"here\n"

    # The archive continues, so the lost region can return as a standby of the new cluster.
    old = archived.nodes[0]
    shutil.rmtree(old.data_dir)
    old.flags = ["--standby-of", standby.flags[1], "--initial-cluster", f"n1={old.peer_url}"]
    old.start().wait_ready()
    holdfastctl(standby.endpoint, "put", "key003", "back")
    wait_until(lambda: has_value(old, "key003", "back"), "the write was not replicated")


@pytest.fixture
def standbys(archived, repository):
    """A group of three standbys, which are promoted together."""
    fill(archived.nodes[0], "key", 20)
    with Cluster(3, token="standbys",
                 flags=["--standby-of", repository, "--backup-repository", repository]) as group:
        yield group.start()


def test_a_group_of_three_standbys_is_promoted(archived, standbys):
    """One of them is down during the promotion, and becomes a member when it returns."""
    for node in standbys.nodes:
        wait_until(lambda n=node: has_value(n, "key019", "text 19"), "the write was not replicated")
    first, second, late = standbys.nodes
    late.kill()
    for node in archived.nodes:
        node.kill()
    holdfastctl(first.endpoint, "standby", "promote", "--force")
    wait_until(lambda: accepts_writes(second.endpoint), "the new cluster does not accept writes")
    assert has_value(first, "key019", "text 19")
    late.start().wait_ready()
    holdfastctl(late.endpoint, "standby", "promote", "--force", check=False)  # changes nothing
    wait_until(lambda: accepts_writes(late.endpoint), "the standby did not join")
    assert len({status(node)["header"]["member_id"] for node in standbys.nodes}) == 3
    assert holdfastctl(late.endpoint, "member", "list").stdout.count(b"started") == 3

    for node in standbys.nodes:  # a restart must not demote a member
        node.kill()
        node.start().wait_ready()
        wait_until(lambda n=node: accepts_writes(n.endpoint), "the new cluster does not accept writes")
        assert "restarting as a standby" not in node.log


def promote(*nodes):
    """Promotes all nodes concurrently, and returns each command's output."""
    commands = [subprocess.Popen([HOLDFASTCTL, "--endpoints", node.endpoint, "standby", "promote", "--force"],
                                 stdout=subprocess.PIPE, stderr=subprocess.STDOUT) for node in nodes]
    return [command.communicate()[0].decode() for command in commands]


def test_all_standbys_of_a_group_are_promoted_concurrently(archived, standbys):
    """The result is still a single cluster."""
    for node in archived.nodes:
        node.kill()
    promote(*standbys.nodes)
    for node in standbys.nodes:
        wait_until(lambda n=node: accepts_writes(n.endpoint), "the new cluster does not accept writes")
    assert len({status(node)["leader"] for node in standbys.nodes}) == 1


def test_a_planned_switch_loses_nothing(archived, standby):
    standby.start().wait_ready()
    with Writers(archived.nodes, count=4) as writers:
        writers.run()
        writers.wait(500)
        result = holdfastctl(standby.endpoint, "standby", "switch", "--from", archived.endpoints)
        assert b"Switched at revision" in result.stdout
        writers.stop()
        writers.verify(standby)
    for late in [["put", "key001", "late"], ["del", "key001"], ["lease", "grant", "60"]]:
        refused = holdfastctl(archived.endpoints, *late, check=False)
        assert b"this cluster is fenced" in refused.stderr
    with Rpc(archived.nodes[0]) as old:
        error_of(old.get, b"key001")  # makes sure that it has applied the alarm
        index = old.status().raftIndex
        for _ in range(100):
            error_of(old.put, b"key001", b"late")
        assert old.status().raftIndex < index + 100, "rejected writes were appended to the log"
    before = revision_of(standby.endpoint)
    holdfastctl(standby.endpoint, "put", "key001", "here")
    assert revision_of(standby.endpoint) == before + 1


def failed_switch(archived, standby):
    result = holdfastctl(standby.endpoint, "standby", "switch", "--from", archived.endpoints, check=False)
    assert result.returncode != 0
    return (result.stdout + result.stderr).decode()


def test_a_switch_checks_the_timeline_records_before_it_stops_writes(archived, standby, repository):
    standby.start().wait_ready()
    (next(pathlib.Path(repository[7:]).glob("*/timelines")) / layout.record_name(2)).touch()
    output = failed_switch(archived, standby)
    assert "switchover not started" in output and f"timelines/{layout.record_name(2)}" in output
    assert accepts_writes(archived.endpoints)


def test_a_switch_that_cannot_store_its_record_is_rolled_back(archived, standby, repository):
    """Only a write detects the fault. Its end must not revive the promotion."""
    blocker = record_blocker(standby, repository)
    standby.start().wait_ready()
    output = failed_switch(archived, standby)
    assert "rolled back" in output and "keeps retrying" in output
    blocker.unlink()
    assert accepts_writes(archived.endpoints)
    wait_until(lambda: has_value(standby, "key001", "here"), "the write was not replicated")
    assert not accepts_writes(standby.endpoint)
    # The standby reports its last failure until its next successful read of the repository.
    wait_until(lambda: b"switchover not started" not in holdfastctl(
        standby.endpoint, "standby", "switch", "--from", archived.endpoints, check=False).stderr)
    assert accepts_writes(standby.endpoint) and not accepts_writes(archived.endpoints)


def test_an_abandoned_switch_is_rolled_back(archived, standby, repository):
    record_blocker(standby, repository)
    standby.start().wait_ready()
    command = [HOLDFASTCTL, "--endpoints", standby.endpoint, "standby", "switch", "--from", archived.endpoints]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as first:
        while b"Promoting the standby" not in first.stdout.readline():
            assert first.poll() is None
        first.kill()
    standby.kill()
    wait_until(lambda: accepts_writes(archived.endpoints), "the old cluster is still fenced")


def test_a_rollback_keeps_any_other_fence(archived, standby, repository):
    """It may be that of a promotion without a timeline record."""
    record_blocker(standby, repository)
    standby.start().wait_ready()
    urllib.request.urlopen(f"{archived.nodes[0].client_url}/v3/maintenance/alarm",
                           b'{"action": "ACTIVATE", "alarm": "MOVED"}').close()
    output = failed_switch(archived, standby)
    assert "still rejects writes" in output and "rolled back" not in output
    assert not accepts_writes(archived.endpoints)
    holdfastctl(archived.endpoints, "unfence")
    assert accepts_writes(archived.endpoints)


def test_a_promotion_does_not_wait_until_the_old_cluster_pauses(archived, standby):
    """The old cluster cannot be reached to fence it, and each poll finds a new segment."""
    standby.start().wait_ready()
    with Bench(archived.endpoints, "put-one", "--rate", 30, "--value-bytes", 256 << 10, "--seconds", 3600,
               "--connections", 1):
        wait_until(lambda: status(standby)["header"]["revision"] > 40, "the write was not replicated")
        urllib.request.urlopen(f"{standby.client_url}/v3/holdfast/standby", b'{"promotes": true, "renews": true}').close()
        standby.wait_for("restarting to form a cluster")


def test_another_standby_follows_the_promoted_cluster(archived, standby, other):
    """It follows the promoted cluster with its existing data. If it got further in the old cluster's log, it
    discards the entries that the new cluster lacks."""
    standby.start().wait_ready()
    other.start().wait_ready()
    wait_until(lambda: has_value(standby, "key019", "text 19"), "the write was not replicated")
    result = holdfastctl(standby.endpoint, "standby", "promote", "--force", "-w", "json")
    assert b"The old cluster is fenced" in result.stderr and json.loads(result.stdout)["is_old_cluster_stopped"]
    assert not accepts_writes(archived.endpoints)
    standby.wait_for("this member is now the only member")
    wait_until(lambda: holdfastctl(standby.endpoint, "put", "key001", "new", check=False)
               .returncode == 0, "the new cluster does not accept writes")
    wait_until(lambda: has_value(other, "key001", "new"), "the new cluster is not followed")
    assert status(other)["header"]["revision"] == revision_of(standby.endpoint)
    assert "with a new copy" not in other.log


def test_a_base_backup_beyond_the_end_of_the_log_is_not_ignored(archived, standby, repository):
    """The repository loses its newest segments, and the cluster is lost after it has replaced them with a
    base backup."""
    root = pathlib.Path(repository[7:])
    standby.start().wait_ready()
    wait_until(lambda: has_value(standby, "key019", "text 19"), "the write was not replicated")
    standby.stop()
    kept = set(layout.segments(root))
    holdfastctl(archived.endpoints, "put", "key001", "only in the base backup")
    add_base_backup(archived, repository)
    for node in archived.nodes:
        node.kill()
    for segment in set(layout.segments(root)) - kept:
        segment.unlink()
    standby.start().wait_for("restarting with a new copy")
    wait_until(lambda: has_value(standby, "key001", "only in the base backup"), "the base backup was not used")


def test_a_planted_segment_does_not_block_a_group(archived, standbys, repository):
    for node in standbys.nodes:
        wait_until(lambda n=node: has_value(n, "key019", "text 19"), "the write was not replicated")
    for node in archived.nodes:
        node.kill()
    layout.new_segment(layout.timeline_of(layout.segments(repository)[-1]), 10**6).touch()
    first = standbys.nodes[0]
    holdfastctl(first.endpoint, "standby", "promote", "--old-members-stopped", "--without-archive")
    wait_until(lambda: accepts_writes(first.endpoint), "the new cluster does not accept writes")


def test_a_standby_that_is_ahead_of_its_group_still_joins(archived, standbys, repository):
    """One standby has more of the old cluster's changes on disk than the others, which form the new cluster
    without it. The archive is lost, so it cannot get a new copy from there."""
    first, second, ahead = standbys.nodes
    for node in standbys.nodes:
        wait_until(lambda n=node: has_value(n, "key019", "text 19"), "the write was not replicated")
    first.stop()
    second.stop()
    holdfastctl(archived.endpoints, "put", "key001", "lost")
    wait_until(lambda: has_value(ahead, "key001", "lost"), "the write was not replicated")
    ahead.stop()
    for node in archived.nodes:
        node.kill()
    shutil.rmtree(repository[7:])
    for node in standbys.nodes:
        node.start()
    command = subprocess.Popen([HOLDFASTCTL, "--endpoints", first.endpoint, "standby", "promote",
                                "--old-members-stopped",
                                "--without-archive"])
    ahead.wait_for("joining the cluster that another promoted standby")
    ahead.signal(signal.SIGSTOP)
    wait_until(lambda: accepts_writes(second.endpoint), "the new cluster does not accept writes")
    ahead.signal(signal.SIGCONT)
    wait_until(lambda: accepts_writes(ahead.endpoint), "the standby did not join")
    assert command.wait() == 0
    assert holdfastctl(ahead.endpoint, "member", "list").stdout.count(b"started") == 3


def test_the_promoted_standby_is_lost_right_after_its_promotion(archived, standbys):
    """The operator promotes another standby in its place. When it returns, it rejoins automatically."""
    first, second, third = standbys.nodes
    for node in standbys.nodes:
        wait_until(lambda n=node: has_value(n, "key019", "text 19"), "the write was not replicated")
    for node in [*archived.nodes, second, third]:
        node.kill()
    command = subprocess.Popen([HOLDFASTCTL, "--endpoints", first.endpoint, "standby", "promote", "--force"])
    first.wait_for("restarting to form a cluster")
    wait_until(lambda: b"is waiting for a majority of its group" in holdfastctl(
        f"unix://{first.member_dir}/control.sock", "standby", "status", check=False).stdout,
        "the status does not say what the promotion is waiting for")
    first.kill()
    command.kill()
    second.start().wait_ready()
    third.start().wait_ready()
    assert "--instead-of=n1" in promote(second)[0]
    holdfastctl(second.endpoint, "standby", "promote", "--force", "--instead-of=n1")
    holdfastctl(second.endpoint, "put", "key001", "here")
    first.start()
    wait_until(lambda: accepts_writes(first.endpoint), "the standby did not join")
    assert holdfastctl(first.endpoint, "member", "list").stdout.count(b"started") == 3


def test_only_one_of_two_concurrent_promotions_wins(archived, standby, other):
    """They do not know of each other. One wins; the other reports that and follows it."""
    for node in [standby, other]:
        node.start().wait_ready()
        wait_until(lambda n=node: has_value(n, "key019", "text 19"), "the write was not replicated")
    for node in archived.nodes:
        node.kill()
    output = promote(standby, other)
    winner, loser = (standby, other) if "Promotion complete" in output[0] else (other, standby)
    assert "Promotion complete" in output[winner is other]
    assert "restart clients" in output[winner is other]
    assert f"timeline 2 (promotion by {winner.name}, {winner.peer_url}, " in output[winner is standby]
    holdfastctl(winner.endpoint, "put", "key001", "new")
    wait_until(lambda: has_value(loser, "key001", "new"), "the new cluster is not followed")
    assert b"came first" in holdfastctl(loser.endpoint, "standby", "status").stdout


def test_a_promotion_without_the_archive_yields_to_a_rival(archived, standby, other, repository):
    """It could not know about the other promotion, so it yields when it learns of it."""
    for node in [standby, other]:
        node.start().wait_ready()
        wait_until(lambda n=node: has_value(n, "key019", "text 19"), "the write was not replicated")
    for node in archived.nodes:
        node.kill()
    standby.stop()
    root = pathlib.Path(repository[7:])
    away = root.rename(root.with_name("away"))
    standby.start()
    holdfastctl(standby.endpoint, "standby", "promote", "--old-members-stopped", "--without-archive")
    holdfastctl(standby.endpoint, "put", "key001", "unheard")
    standby.stop()
    away.rename(root)
    holdfastctl(other.endpoint, "standby", "promote", "--force")
    holdfastctl(other.endpoint, "put", "key002", "new")
    follows = standby.flags[:2]
    standby.flags = standby.flags[2:]
    standby.start().wait_for("this cluster is fenced")
    wait_until(lambda: b"this cluster is fenced" in holdfastctl(
        standby.endpoint, "put", "key001", "late", check=False).stderr, "the superseded cluster still accepts writes")

    standby.stop()
    standby.flags += follows
    standby.start()
    wait_until(lambda: has_value(standby, "key002", "new"), "the new cluster is not followed")
    assert has_value(standby, "key001", "text 1")


def test_a_restart_cancels_a_pending_promotion(archived, standby, repository):
    """The operator is told to promote it again."""
    standby.start().wait_ready()
    wait_until(lambda: has_value(standby, "key019", "text 19"), "the write was not replicated")
    for node in archived.nodes:
        node.kill()
    root = pathlib.Path(repository[7:])
    away = root.rename(root.with_name("away"))
    command = [HOLDFASTCTL, "--endpoints", standby.endpoint, "standby", "promote", "--force"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        while b"Applying the rest" not in process.stdout.readline():
            assert process.poll() is None
        standby.kill()
        standby.start()
        assert b"promote it again" in process.communicate()[1]
    away.rename(root)


def test_a_standby_that_cannot_follow(archived, standby, tmp_path_factory, tmp_path):
    """A switchover to it stops no writes. A promotion reports how far it eventually got."""
    link = tmp_path_factory.mktemp("standby") / "repository"
    link.symlink_to(tmp_path)
    standby.flags[1] = f"file://{link}"
    standby.start().wait_ready()
    standby.stop()
    link.unlink()
    standby.start().wait_for("cannot follow the archive; retrying")
    wait_until(lambda: metric(standby, "holdfast_standby_behind_seconds") > 0, "the standby reports no lag")
    result = holdfastctl(standby.endpoint, "standby", "switch", "--from", archived.endpoints, check=False)
    assert b"switchover not started" in result.stderr and accepts_writes(archived.endpoints)

    revision = revision_of(archived.endpoints)
    wait_archived(archived)
    for node in archived.nodes:
        node.kill()
    command = [HOLDFASTCTL, "--endpoints", standby.endpoint, "standby", "promote", "--force"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        while "Applying the rest" not in process.stdout.readline():
            assert process.poll() is None
        link.symlink_to(tmp_path)
        output = process.stdout.read()
    assert f"up to revision {revision}, written at " in output or "up to at least revision" in output


def test_only_one_of_two_promotions_without_the_archive_survives(archived, standby, other, repository):
    """Neither could know of the other. When the archive is back, only one of them continues."""
    both = [standby, other]
    for node in both:
        node.start().wait_ready()
        wait_until(lambda n=node: has_value(n, "key019", "text 19"), "the write was not replicated")
        node.stop()
    for node in archived.nodes:
        node.kill()
    root = pathlib.Path(repository[7:])
    away = root.rename(root.with_name("away"))
    for node in both:
        node.start()
        holdfastctl(node.endpoint, "standby", "promote", "--old-members-stopped", "--without-archive")
        holdfastctl(node.endpoint, "put", "key001", node.name)
    away.rename(root)

    messages = ["this cluster is fenced", "restarting as a standby"]
    wait_until(lambda: any(message in node.log for node in both for message in messages), "neither cluster yielded")
    [loser] = [node for node in both if any(message in node.log for message in messages)]
    [winner] = [node for node in both if node is not loser]
    wait_until(lambda: holdfastctl(loser.endpoint, "put", "key002", "late",
                                   check=False).returncode != 0, "both clusters accept writes")
    holdfastctl(winner.endpoint, "put", "key002", "new")


def test_failover_and_failback(archived, standby, repository):
    """All members have --standby-of, so a superseded cluster follows its successor with its existing data."""
    standby.start().wait_ready()
    wait_until(lambda: has_value(standby, "key019", "text 19"), "the write was not replicated")
    for node in archived.nodes:
        node.kill()
    holdfastctl(standby.endpoint, "standby", "promote", "--force")
    wait_until(lambda: accepts_writes(standby.endpoint), "the new cluster does not accept writes")

    for node in archived.nodes:
        node.flags += ["--standby-of", repository]
        node.start()
    for node in archived.nodes:
        wait_until(lambda n=node: has_value(n, "key001", "here"), "the write was not replicated")
        assert "this member's cluster has been superseded; restarting as a standby" in node.log
        assert "with a new copy" not in node.log

    revision = revision_of(standby.endpoint)
    result = holdfastctl(archived.endpoints, "standby", "switch", "--from", standby.endpoint)
    assert f"Switched at revision {revision}".encode() in result.stdout
    holdfastctl(archived.endpoints, "put", "key002", "back again")
    wait_until(lambda: has_value(standby, "key002", "back again"), "the write was not replicated")
    assert "with a new copy" not in standby.log


def test_the_old_cluster_does_not_hide_the_new_one(archived, standby):
    """After a switch the old cluster still runs, and archives into the same repository."""
    standby.start().wait_ready()
    holdfastctl(standby.endpoint, "standby", "switch", "--from", archived.endpoints)
    holdfastctl(standby.endpoint, "put", "key001", "after the switch")
    standby.wait_for("base backup complete")
    wait_until(lambda: metric(standby, "holdfast_archive_behind_seconds") == 0, "the archive did not catch up")
    assert b"cannot be disarmed" in holdfastctl(archived.endpoints, "alarm", "disarm", check=False).stderr
    wait_archived(archived)
    assert "16 bytes" in ctl("history", "key001", "--repository", standby.flags[1])
    assert "Nothing was written" in ctl("standby", "lost", "--repository", standby.flags[1])


def test_a_returning_old_cluster_is_fenced_and_its_lost_writes_are_reported(archived, standby, repository):
    """Local clients keep writing to it while its region is partitioned. Then it learns from the repository
    that it has been superseded."""
    standby.start().wait_ready()
    wait_until(lambda: has_value(standby, "key019", "text 19"), "the write was not replicated")
    for node in archived.nodes:
        node.kill()
    holdfastctl(standby.endpoint, "standby", "promote", "--force")
    standby.wait_for("base backup complete")
    assert " put " in ctl("history", "key019", "--repository", repository)
    assert "may have acknowledged more writes" in ctl("standby", "lost", "--repository", repository, check=False)

    root = pathlib.Path(repository[7:])
    away = root.rename(root.with_name("away"))
    archived.start()
    holdfastctl(archived.endpoints, "put", "key001", "unheard")
    away.rename(root)
    wait_until(lambda: b"this cluster is fenced" in holdfastctl(
        archived.endpoints, "del", "key002", check=False).stderr, "the superseded cluster still accepts writes")
    assert b"alarm:MOVED" in holdfastctl(archived.endpoints, "alarm", "list").stdout
    wait_archived(archived)
    lost = ctl("standby", "lost", "--repository", repository, "--values")
    assert "  key001\nunheard\n" in lost and "key019" not in lost
    assert has_value(standby, "key001", "text 1")

    # While the promoted timeline has no base backup, a restore still leaves its parent at the fork.
    change = json.loads(run([HOLDFASTCTL, "standby", "lost", "--repository", repository, "-w",
                             "json"]).stdout)[0]
    manifest = layout.manifests(root)[-1]
    hidden = manifest.rename(root.with_name("manifest"))
    output = ctl("restore", "--repository", repository, "--revision", str(change["revision"]),
                 "--data-dir", str(root.with_name("restored")), check=False)
    assert f"skips revision {change['revision']}; if the superseded cluster wrote it, add --timeline" in output
    hidden.rename(manifest)

    # A later timeline of the promoted cluster does not hide the lost write.
    promoted = max(root.glob("*/*/base")).parent
    obstruct_log(promoted, standby)
    holdfastctl(standby.endpoint, "put", "other", "1")
    wait_until(lambda: len(layout.manifests(root)) == 3, "no new timeline")
    assert "  key001\n" in ctl("standby", "lost", "--repository", repository)


def test_a_restart_before_the_first_base_backup(archived, standby, repository):
    """The repository is unreachable just after a promotion. The new cluster still starts its own timeline."""
    standby.start().wait_ready()
    wait_until(lambda: has_value(standby, "key019", "text 19"), "the write was not replicated")
    for node in archived.nodes:
        node.kill()
    command = subprocess.Popen([HOLDFASTCTL, "--endpoints", standby.endpoint, "standby", "promote", "--force"])
    standby.wait_for("restarting to form a cluster")
    root = pathlib.Path(repository[7:])
    away = root.rename(root.with_name("away"))
    standby.wait_for("this member is now the only member")
    command.wait()
    standby.stop()
    away.rename(root)
    standby.start().wait_for("base backup complete")
    holdfastctl(standby.endpoint, "put", "key001", "here")
    wait_until(lambda: metric(standby, "holdfast_archive_behind_seconds") == 0, "the archive did not catch up")
    assert "Passed" in ctl("backup", "drill", "--repository", repository)
    for node in archived.nodes:
        node.start()
    wait_until(lambda: b"this cluster is fenced" in holdfastctl(
        archived.endpoints, "put", "key001", "there", check=False).stderr,
        "the superseded cluster still accepts writes")


def test_a_standby_that_was_down_for_days_reads_bundles(archived, standby, repository):
    """By then, the leader has packed the log into bundles. The standby must read them back to back:
    mistaking the end of each for the end of the log would cost a few seconds per bundle."""
    standby.start().wait_ready()
    standby.stop()
    for i in range(17):
        holdfastctl(archived.endpoints, "put", "key001", stdin=b"%02d" % i + os.urandom(1 << 20))
        wait_archived(archived)
    segments = layout.segments(repository)[-17:]
    for segment, following in zip(segments[:-2], segments[1:]):  # the leader looks for the newest segment
        layout.write_bundle([segment], following)
        segment.unlink()
    standby.start().wait_ready()
    wait_until(lambda: stale(standby, "key001", "--print-value-only").startswith(b"16"),
               "the write was not replicated")


def test_a_standby_creates_a_new_copy_if_the_log_is_gone(archived, standby, repository):
    """The standby creates a new copy, and reports the old one until the operator deletes it."""
    standby.start().wait_ready()
    wait_until(lambda: has_value(standby, "key019", "text 19"), "the write was not replicated")
    standby.stop()
    for value in ["new", "newer"]:  # one segment each
        holdfastctl(archived.endpoints, "put", "key001", value)
        wait_archived(archived)
    add_base_backup(archived, repository)
    for segment in layout.segments(repository)[:-1]:
        segment.unlink()
    standby.start()
    wait_until(lambda: has_value(standby, "key001", "newer"), "the write was not replicated")
    assert "restarting with a new copy" in standby.log
    wait_until(lambda: metric(standby, "holdfast_old_data_bytes") > 0, "the old data is not reported")
    assert "old data is using disk space" in standby.log


def test_a_standby_replaces_its_damaged_data(archived, standby):
    standby.start().wait_ready()
    standby.stop()
    with open(pathlib.Path(standby.member_dir, "snap", "db"), "r+b") as store:
        store.write(b"x" * 16384)
    standby.start().wait_for("the standby's data is damaged").wait_ready()
    assert "cannot open the standby's data" in standby.log
    wait_until(lambda: has_value(standby, "key019", "text 19"), "the write was not replicated")


def test_a_damaged_base_backup_falls_back_to_the_previous_one(archived, standby, repository):
    """Everything that starts from a base backup falls back to the previous one, and names the damaged
    file."""
    add_base_backup(archived, repository)
    rows = layout.row_files(repository)[-1]
    rows.write_bytes(rows.read_bytes()[:-1])
    holdfastctl(archived.endpoints, "del", "key001")
    wait_archived(archived)
    standby.start().wait_ready()
    assert rows.name in standby.log and has_value(standby, "key019", "text 19")
    for words, result in [
            (["backup", "drill"], "Error: a base backup is damaged"),
            (["backup", "verify"], "Error: "),
            (["restore", "--data-dir", f"{standby.data_dir}.restored"], "Restored  revision 22"),
            (["restore", "--revision=21", "--prefix=key001", "--into", archived.endpoints], "1 of 1")]:
        output = ctl(*words, "--repository", repository, check="Error" not in result)
        assert rows.name in output and result in output


def test_other_clusters_in_the_repository(archived, standby, repository):
    """A standby that has data follows the cluster that the data belongs to."""
    standby.start().wait_ready()
    standby.stop()
    with Cluster(1, flags=["--backup-repository", repository], token="another") as other:
        other.start().nodes[0].wait_for("base backup complete")
    standby.start().wait_ready()
    holdfastctl(archived.endpoints, "put", "key001", "newer")
    wait_until(lambda: has_value(standby, "key001", "newer"), "the write was not replicated")

    # A standby without data does not guess.
    standby.kill()
    shutil.rmtree(standby.data_dir)
    standby.start().wait_for("several clusters: choose one with --cluster")
    standby.wait_exit()
    listed = json.loads(holdfastctl(archived.endpoints, "member", "list", "-w", "json").stdout)
    standby.flags += ["--archive-cluster", f"{listed['header']['cluster_id']:016x}"]
    standby.start().wait_ready()
    wait_until(lambda: has_value(standby, "key001", "newer"), "the write was not replicated")


def test_a_standby_follows_a_restore_at_other_peer_urls(archived, standby, repository):
    standby.start().wait_ready()
    wait_archived(archived)
    for node in archived.nodes:
        node.kill()
    with Cluster(1, flags=["--backup-repository", repository], token="restored") as restored:
        restore_member(supersede(restored.nodes[0], pathlib.Path(repository[7:])), repository)
        holdfastctl(restored.start().endpoints, "put", "key001", "restored")
        wait_until(lambda: has_value(standby, "key001", "restored"), "the write was not replicated")


def test_the_repository_is_lost_too(archived, standby):
    """The standby continues with the data that it has. Clients cannot log in to a standby, but the control
    socket needs no password."""
    for line in ["user add root:secret", "role add root", "user grant-role root root",
                 "auth enable", "--user root:secret put key001 last"]:
        holdfastctl(archived.endpoints, *line.split())
    socket = ["--socket", standby.data_dir]
    standby.start().wait_ready()
    wait_until(lambda: "last" in ctl(*socket, "get", "key001", "--consistency=s", check=False),
               "the write was not replicated")
    for node in archived.nodes:
        node.kill()
    standby.stop()
    standby.flags = standby.flags[4:]
    standby.start()
    assert standby.wait_exit() == 2 and "add --standby-of" in standby.log
    standby.flags.insert(0, "--force-new-cluster")
    standby.start().wait_for("this member is now the only member")
    assert "last" in ctl(*socket, "get", "key001")
