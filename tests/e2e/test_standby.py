"""A standby follows a cluster through its archive, and takes its place when the cluster is lost."""

import json
import pathlib
import shutil
import signal
import subprocess
import tarfile
import urllib.request

import pytest

from harness.backup import BUMP, fill, obstruct_log, restore_member, wait_archived
from harness.bench import Bench
from harness.cluster import HOLDFASTCTL, Cluster, ctl, holdfastctl, revision_of, run, status, wait_until
from harness.faults import Rpc, Writers, error_of
from harness.metrics import metric
from harness.standby import claim_folder, has_value, stale, standby_of, takes_writes


@pytest.fixture
def other(archived, repository):
    """A second one, in yet another place."""
    node = standby_of(archived, repository, "other")
    yield node
    node.kill()


@pytest.mark.tsan
def test_a_standby_takes_over(archived, standby):
    standby.start().wait_ready()
    holdfastctl(archived.endpoints, "put", "key001", "newer")
    lease = holdfastctl(archived.endpoints, "lease", "grant", "3600").stdout.split()[1].decode()
    holdfastctl(archived.endpoints, "put", "key002", "leased", f"--lease={lease}")
    wait_until(lambda: has_value(standby, "key002", "leased"), "it does not follow")
    assert has_value(standby, "key001", "newer")
    assert b"caught up with" in holdfastctl(standby.endpoint, "standby", "status").stdout

    refused = holdfastctl(standby.endpoint, "put", "key001", "mine", check=False)
    assert b"this is a standby" in refused.stderr
    refused = holdfastctl(standby.endpoint, "standby", "promote", check=False)
    assert b"would cause split brain" in refused.stderr

    keys = holdfastctl(archived.endpoints, "get", "", "--from-key").stdout
    revision = revision_of(archived.endpoints)
    for node in archived.nodes:
        node.kill()
    holdfastctl(standby.endpoint, "standby", "promote")
    standby.wait_for("this member is now the only member")
    wait_until(lambda: holdfastctl(standby.endpoint, "put", "key001", "here", check=False)
               .returncode == 0, "it takes no writes")
    assert revision_of(standby.endpoint) == revision + BUMP + 1
    assert stale(standby, "", "--from-key") == keys.replace(b"newer", b"here")
    assert lease.encode() in holdfastctl(standby.endpoint, "lease", "list").stdout

    standby.wait_for("base backup complete")
    standby.stop()  # the flag --standby-of has no effect any more
    standby.start().wait_ready()
    # Only a member answers this. A serializable read could come before the log is applied again.
    assert holdfastctl(standby.endpoint, "get", "key001", "--print-value-only").stdout == b"here\n"

    # The archive goes on, so the lost region comes back as the standby of this one.
    old = archived.nodes[0]
    shutil.rmtree(old.data_dir)
    old.flags = ["--standby-of", standby.flags[1], "--initial-cluster", f"n1={old.peer_url}"]
    old.start().wait_ready()
    holdfastctl(standby.endpoint, "put", "key003", "back")
    wait_until(lambda: has_value(old, "key003", "back"), "it does not follow")


@pytest.fixture
def standbys(archived, repository):
    """Three that become a cluster together."""
    fill(archived.nodes[0], "key", 20)
    with Cluster(3, token="standbys",
                 flags=["--standby-of", repository, "--backup-repository", repository]) as group:
        yield group.start()


def test_a_standby_of_three_takes_over(archived, standbys):
    """One of them is away meanwhile, and becomes a member when it is back."""
    for node in standbys.nodes:
        wait_until(lambda n=node: has_value(n, "key019", "text 19"), "it does not follow")
    first, second, late = standbys.nodes
    late.kill()
    for node in archived.nodes:
        node.kill()
    holdfastctl(first.endpoint, "standby", "promote")
    wait_until(lambda: takes_writes(second.endpoint), "it takes no writes")
    assert has_value(first, "key019", "text 19")
    late.start().wait_ready()
    holdfastctl(late.endpoint, "standby", "promote", "--force", check=False)  # changes nothing
    wait_until(lambda: takes_writes(late.endpoint), "it is no member")
    assert len({status(node)["header"]["member_id"] for node in standbys.nodes}) == 3
    assert holdfastctl(late.endpoint, "member", "list").stdout.count(b"started") == 3

    for node in standbys.nodes:  # a restart is no reason to leave the cluster
        node.kill()
        node.start().wait_ready()
        wait_until(lambda n=node: takes_writes(n.endpoint), "it takes no writes")
        assert "restarting as a standby" not in node.log


def promote(*nodes):
    """All at the same time. Returns what each command says, once it has ended."""
    commands = [subprocess.Popen([HOLDFASTCTL, "--endpoints", node.endpoint, "standby", "promote"],
                                 stdout=subprocess.PIPE, stderr=subprocess.STDOUT) for node in nodes]
    return [command.communicate()[0].decode() for command in commands]


def test_all_are_told_to_take_over(archived, standbys):
    """There is still one cluster."""
    for node in archived.nodes:
        node.kill()
    promote(*standbys.nodes)
    for node in standbys.nodes:
        wait_until(lambda n=node: takes_writes(n.endpoint), "it takes no writes")
    assert len({status(node)["leader"] for node in standbys.nodes}) == 1


def test_a_planned_switch_loses_nothing(archived, standby):
    standby.start().wait_ready()
    with Writers(archived.nodes, count=4) as writers:
        writers.run()
        writers.wait(500)
        said = holdfastctl(standby.endpoint, "standby", "switch", "--from", archived.endpoints)
        assert b"Switched at revision" in said.stdout
        writers.stop()
        writers.verify(standby)
    for late in [["put", "key001", "late"], ["del", "key001"], ["lease", "grant", "60"]]:
        refused = holdfastctl(archived.endpoints, *late, check=False)
        assert b"this cluster has been superseded" in refused.stderr
    with Rpc(archived.nodes[0]) as old:
        old.get(b"key001")  # it has the alarm then
        index = old.status().raftIndex
        for _ in range(100):
            error_of(old.put, b"key001", b"late")
        assert old.status().raftIndex < index + 100, "refused writes are in the log"
    before = revision_of(standby.endpoint)
    holdfastctl(standby.endpoint, "put", "key001", "here")
    assert revision_of(standby.endpoint) == before + 1


def failed_switch(archived, standby):
    said = holdfastctl(standby.endpoint, "standby", "switch", "--from", archived.endpoints, check=False)
    assert said.returncode != 0
    return (said.stdout + said.stderr).decode()


def test_a_switch_checks_the_claim_before_it_stops_writes(archived, standby, repository):
    standby.start().wait_ready()
    claim_folder(repository).mkdir()
    (claim_folder(repository) / "0001").touch()
    said = failed_switch(archived, standby)
    assert "switchover not started" in said and "claim/0001" in said
    assert takes_writes(archived.endpoints)


def test_a_switch_that_cannot_store_its_claim_is_rolled_back(archived, standby, repository):
    """Only a write notices the directory. Removing it must not revive the promotion."""
    standby.start().wait_ready()
    obstacle = claim_folder(repository) / "0001"
    obstacle.mkdir(parents=True)
    said = failed_switch(archived, standby)
    assert "rolled back" in said and "claim/0001" in said
    obstacle.rmdir()
    assert takes_writes(archived.endpoints)
    wait_until(lambda: has_value(standby, "key001", "here"), "it does not follow")
    assert not takes_writes(standby.endpoint)
    holdfastctl(standby.endpoint, "standby", "switch", "--from", archived.endpoints)
    assert takes_writes(standby.endpoint) and not takes_writes(archived.endpoints)


def test_a_rollback_keeps_the_alarm_of_an_earlier_switch(archived, standby, repository):
    standby.start().wait_ready()
    (claim_folder(repository) / "0001").mkdir(parents=True)
    command = [HOLDFASTCTL, "--endpoints", standby.endpoint, "standby", "switch", "--from", archived.endpoints]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as first:
        while b"Promoting the standby" not in first.stdout.readline():
            assert first.poll() is None
        first.kill()
    standby.kill()
    standby.start().wait_ready()
    said = failed_switch(archived, standby)
    assert "may still reject writes" in said and "rolled back" not in said
    assert not takes_writes(archived.endpoints)


def test_a_promotion_does_not_wait_until_the_old_cluster_pauses(archived, standby):
    """Nobody reaches the old cluster to stop it, and each poll finds a new segment."""
    standby.start().wait_ready()
    with Bench(archived.endpoints, "put-one", "--rate", 30, "--value-bytes", 256 << 10, "--seconds", 3600,
               "--connections", 1):
        wait_until(lambda: status(standby)["header"]["revision"] > 40, "it does not follow")
        urllib.request.urlopen(f"{standby.client_url}/v3/holdfast/standby", b'{"promotes": true}').close()
        standby.wait_for("restarting to form a cluster")


def test_another_standby_goes_on(archived, standby, other):
    """It follows the cluster that has taken over, with the data that it has. If it has followed the old
    one for longer, it lets go of what the new one lacks."""
    standby.start().wait_ready()
    other.start().wait_ready()
    wait_until(lambda: has_value(standby, "key019", "text 19"), "it does not follow")
    said = holdfastctl(standby.endpoint, "standby", "promote", "--force").stdout
    assert b"The old cluster is fenced" in said
    assert not takes_writes(archived.endpoints)
    standby.wait_for("this member is now the only member")
    wait_until(lambda: holdfastctl(standby.endpoint, "put", "key001", "new", check=False)
               .returncode == 0, "it takes no writes")
    wait_until(lambda: has_value(other, "key001", "new"), "it does not follow the new cluster")
    assert status(other)["header"]["revision"] == revision_of(standby.endpoint)
    assert "with a new copy" not in other.log


def test_a_planted_segment_does_not_block_a_group(archived, standbys, repository):
    for node in standbys.nodes:
        wait_until(lambda n=node: has_value(n, "key019", "text 19"), "it does not follow")
    for node in archived.nodes:
        node.kill()
    log = max(pathlib.Path(repository[7:]).glob("*/*/log"))
    (log / f"{10**6:020}.seg").touch()
    first = standbys.nodes[0]
    holdfastctl(first.endpoint, "standby", "promote", "--without-archive")
    wait_until(lambda: takes_writes(first.endpoint), "it takes no writes")


def test_one_of_the_group_is_ahead(archived, standbys, repository):
    """It has more of the old cluster's changes on its disk than the others, who found the new cluster
    without it. The archive is lost, so it cannot have a copy from there."""
    first, second, ahead = standbys.nodes
    for node in standbys.nodes:
        wait_until(lambda n=node: has_value(n, "key019", "text 19"), "it does not follow")
    first.stop()
    second.stop()
    holdfastctl(archived.endpoints, "put", "key001", "lost")
    wait_until(lambda: has_value(ahead, "key001", "lost"), "it does not follow")
    ahead.stop()
    for node in archived.nodes:
        node.kill()
    shutil.rmtree(repository[7:])
    for node in standbys.nodes:
        node.start()
    command = subprocess.Popen([HOLDFASTCTL, "--endpoints", first.endpoint, "standby", "promote",
                                "--without-archive"])
    ahead.wait_for("joining the cluster that another promoted standby")
    ahead.signal(signal.SIGSTOP)
    wait_until(lambda: takes_writes(second.endpoint), "it takes no writes")
    ahead.signal(signal.SIGCONT)
    wait_until(lambda: takes_writes(ahead.endpoint), "it is no member")
    assert command.wait() == 0
    assert holdfastctl(ahead.endpoint, "member", "list").stdout.count(b"started") == 3


def test_the_first_one_is_lost_right_after_its_promotion(archived, standbys):
    """The operator puts another one in its place. When it is back, it comes in by itself."""
    first, second, third = standbys.nodes
    for node in standbys.nodes:
        wait_until(lambda n=node: has_value(n, "key019", "text 19"), "it does not follow")
    for node in [*archived.nodes, second, third]:
        node.kill()
    command = subprocess.Popen([HOLDFASTCTL, "--endpoints", first.endpoint, "standby", "promote"])
    first.wait_for("restarting to form a cluster")
    wait_until(lambda: b"is waiting for a majority of its group" in holdfastctl(
        f"unix://{first.data_dir}/control.sock", "standby", "status", check=False).stdout,
        "it does not say what it waits for")
    first.kill()
    command.kill()
    second.start().wait_ready()
    third.start().wait_ready()
    assert "--instead-of=n1" in promote(second)[0]
    holdfastctl(second.endpoint, "standby", "promote", "--instead-of=n1")
    holdfastctl(second.endpoint, "put", "key001", "here")
    first.start()
    wait_until(lambda: takes_writes(first.endpoint), "it is no member")
    assert holdfastctl(first.endpoint, "member", "list").stdout.count(b"started") == 3


def test_two_places_are_told_to_take_over(archived, standby, other):
    """They do not know of each other. One takes over, and the other one says so, and follows it."""
    for node in [standby, other]:
        node.start().wait_ready()
        wait_until(lambda n=node: has_value(n, "key019", "text 19"), "it does not follow")
    for node in archived.nodes:
        node.kill()
    said = promote(standby, other)
    winner, loser = (standby, other) if "Promotion complete" in said[0] else (other, standby)
    assert "Promotion complete" in said[winner is other]
    assert f"{winner.name} ({winner.peer_url}) was promoted first" in said[winner is standby]
    holdfastctl(winner.endpoint, "put", "key001", "new")
    wait_until(lambda: has_value(loser, "key001", "new"), "it does not follow the new cluster")
    assert b"was promoted first" in holdfastctl(loser.endpoint, "standby", "status").stdout


def test_one_that_took_over_without_the_archive(archived, standby, other, repository):
    """It could not know that another one had. So it gives way when it hears of that."""
    for node in [standby, other]:
        node.start().wait_ready()
        wait_until(lambda n=node: has_value(n, "key019", "text 19"), "it does not follow")
    for node in archived.nodes:
        node.kill()
    standby.stop()
    root = pathlib.Path(repository[7:])
    away = root.rename(root.with_name("away"))
    standby.start()
    holdfastctl(standby.endpoint, "standby", "promote", "--without-archive")
    holdfastctl(standby.endpoint, "put", "key001", "unheard")
    standby.stop()
    away.rename(root)
    holdfastctl(other.endpoint, "standby", "promote")
    holdfastctl(other.endpoint, "put", "key002", "new")
    other.wait_for("base backup complete")  # only its timeline record fences a rival
    follows = standby.flags[:2]
    standby.flags = standby.flags[2:]
    standby.start().wait_for("was also promoted and takes precedence")
    wait_until(lambda: b"this cluster has been superseded" in holdfastctl(
        standby.endpoint, "put", "key001", "late", check=False).stderr, "it takes writes")

    standby.stop()
    standby.flags += follows
    standby.start()
    wait_until(lambda: has_value(standby, "key002", "new"), "it does not follow the new cluster")
    assert has_value(standby, "key001", "text 1")


def test_a_restart_before_it_takes_over(archived, standby, repository):
    """The operator hears that it has to be promoted again."""
    standby.start().wait_ready()
    wait_until(lambda: has_value(standby, "key019", "text 19"), "it does not follow")
    for node in archived.nodes:
        node.kill()
    root = pathlib.Path(repository[7:])
    away = root.rename(root.with_name("away"))
    command = [HOLDFASTCTL, "--endpoints", standby.endpoint, "standby", "promote"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as asked:
        while b"Applying the rest" not in asked.stdout.readline():
            assert asked.poll() is None
        standby.kill()
        standby.start()
        assert b"promote it again" in asked.communicate()[1]
    away.rename(root)


def test_a_standby_that_cannot_follow(archived, standby, tmp_path_factory, tmp_path):
    """No writes are stopped for it. A promotion names what it has got in the end."""
    link = tmp_path_factory.mktemp("standby") / "repository"
    link.symlink_to(tmp_path)
    standby.flags[1] = f"file://{link}"
    standby.start().wait_ready()
    standby.stop()
    link.unlink()
    standby.start().wait_for("cannot follow the archive; retrying")
    wait_until(lambda: metric(standby, "holdfast_standby_behind_seconds") > 0, "it shows no lag")
    said = holdfastctl(standby.endpoint, "standby", "switch", "--from", archived.endpoints, check=False)
    assert b"switchover not started" in said.stderr and takes_writes(archived.endpoints)

    revision = revision_of(archived.endpoints)
    wait_archived(archived)
    for node in archived.nodes:
        node.kill()
    command = [HOLDFASTCTL, "--endpoints", standby.endpoint, "standby", "promote"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as asked:
        while "Applying the rest" not in asked.stdout.readline():
            assert asked.poll() is None
        link.symlink_to(tmp_path)
        said = asked.stdout.read()
    assert f"up to revision {revision}, written at " in said or "up to at least revision" in said


def test_both_took_over_without_the_archive(archived, standby, other, repository):
    """Neither could know of the other one. When the archive is back, only one of them goes on."""
    both = [standby, other]
    for node in both:
        node.start().wait_ready()
        wait_until(lambda n=node: has_value(n, "key019", "text 19"), "it does not follow")
        node.stop()
    for node in archived.nodes:
        node.kill()
    root = pathlib.Path(repository[7:])
    away = root.rename(root.with_name("away"))
    for node in both:
        node.start()
        holdfastctl(node.endpoint, "standby", "promote", "--without-archive")
        holdfastctl(node.endpoint, "put", "key001", node.name)
    away.rename(root)

    ends = ["was also promoted and takes precedence", "restarting as a standby"]
    wait_until(lambda: any(end in node.log for node in both for end in ends), "both go on")
    [loser] = [node for node in both if any(end in node.log for end in ends)]
    [winner] = [node for node in both if node is not loser]
    wait_until(lambda: holdfastctl(loser.endpoint, "put", "key002", "late",
                                   check=False).returncode != 0, "both take writes")
    holdfastctl(winner.endpoint, "put", "key002", "new")


def test_roles_change_and_change_back(archived, standby, repository):
    """All members have --standby-of. So whoever has lost its place follows the cluster that has taken
    it, with the data that it has."""
    standby.start().wait_ready()
    wait_until(lambda: has_value(standby, "key019", "text 19"), "it does not follow")
    for node in archived.nodes:
        node.kill()
    holdfastctl(standby.endpoint, "standby", "promote")
    wait_until(lambda: takes_writes(standby.endpoint), "it takes no writes")

    for node in archived.nodes:
        node.flags += ["--standby-of", repository]
        node.start()
    for node in archived.nodes:
        wait_until(lambda n=node: has_value(n, "key001", "here"), "it does not follow")
        assert "this member's cluster has been superseded; restarting as a standby" in node.log
        assert "with a new copy" not in node.log

    revision = revision_of(standby.endpoint)
    said = holdfastctl(archived.endpoints, "standby", "switch", "--from", standby.endpoint)
    assert f"Switched at revision {revision}".encode() in said.stdout
    holdfastctl(archived.endpoints, "put", "key002", "back again")
    wait_until(lambda: has_value(standby, "key002", "back again"), "it does not follow")
    assert "with a new copy" not in standby.log


def test_the_old_cluster_does_not_hide_the_new_one(archived, standby):
    """After a switch the old cluster still runs, and archives into the same repository."""
    standby.start().wait_ready()
    holdfastctl(standby.endpoint, "standby", "switch", "--from", archived.endpoints)
    holdfastctl(standby.endpoint, "put", "key001", "after the switch")
    standby.wait_for("base backup complete")
    wait_until(lambda: metric(standby, "holdfast_archive_behind_seconds") == 0, "it stays behind")
    holdfastctl(archived.endpoints, "alarm", "disarm")
    holdfastctl(archived.endpoints, "del", "key002", check=False)  # the alarm is back within seconds
    wait_archived(archived)
    assert "16 bytes" in ctl("history", "key001", "--repository", standby.flags[1])


def test_an_old_cluster_that_comes_back(archived, standby, repository):
    """While its region is cut off, clients there write to it. Then it hears from the repository that
    another cluster has taken over."""
    standby.start().wait_ready()
    wait_until(lambda: has_value(standby, "key019", "text 19"), "it does not follow")
    for node in archived.nodes:
        node.kill()
    holdfastctl(standby.endpoint, "standby", "promote")
    standby.wait_for("base backup complete")
    assert " put " in ctl("history", "key019", "--repository", repository)
    assert "Nothing was written" in ctl("standby", "lost", "--repository", repository)

    root = pathlib.Path(repository[7:])
    away = root.rename(root.with_name("away"))
    archived.start()
    holdfastctl(archived.endpoints, "put", "key001", "unheard")
    away.rename(root)
    wait_until(lambda: b"this cluster has been superseded" in holdfastctl(
        archived.endpoints, "del", "key002", check=False).stderr, "it takes writes")
    assert b"alarm:MOVED" in holdfastctl(archived.endpoints, "alarm", "list").stdout
    wait_archived(archived)
    lost = ctl("standby", "lost", "--repository", repository, "--values")
    assert "  key001\nunheard\n" in lost and "key019" not in lost
    assert has_value(standby, "key001", "text 1")

    # While the promoted timeline has no base backup, a restore still stops at the fork.
    change = json.loads(run([HOLDFASTCTL, "standby", "lost", "--repository", repository, "-w",
                             "json"]).stdout)[0]
    manifest = max(root.glob("*/*/base/*/manifest"))
    hidden = manifest.rename(root.with_name("manifest"))
    said = ctl("restore", "--repository", repository, "--revision", str(change["revision"]),
               "--data-dir", str(root.with_name("restored")), check=False)
    assert "cannot restore a point between" in said
    hidden.rename(manifest)

    # A later timeline of the promoted cluster does not hide the lost write.
    promoted = max(root.glob("*/*/timeline")).parent
    obstruct_log(promoted, standby)
    holdfastctl(standby.endpoint, "put", "other", "1")
    wait_until(lambda: len(list(root.glob("*/*/base/*/manifest"))) == 3, "a new timeline")
    assert "  key001\n" in ctl("standby", "lost", "--repository", repository)


def test_a_restart_before_the_first_complete_state(archived, standby, repository):
    """The repository is away just after a take-over. The new cluster still begins a line of its own."""
    standby.start().wait_ready()
    wait_until(lambda: has_value(standby, "key019", "text 19"), "it does not follow")
    for node in archived.nodes:
        node.kill()
    command = subprocess.Popen([HOLDFASTCTL, "--endpoints", standby.endpoint, "standby", "promote"])
    standby.wait_for("restarting to form a cluster")
    root = pathlib.Path(repository[7:])
    away = root.rename(root.with_name("away"))
    standby.wait_for("this member is now the only member")
    command.wait()
    standby.stop()
    away.rename(root)
    standby.start().wait_for("base backup complete")
    holdfastctl(standby.endpoint, "put", "key001", "here")
    wait_until(lambda: metric(standby, "holdfast_archive_behind_seconds") == 0, "it stays behind")
    assert "Passed" in ctl("backup", "drill", "--repository", repository)
    archived.start()
    wait_until(lambda: b"this cluster has been superseded" in holdfastctl(
        archived.endpoints, "put", "key001", "there", check=False).stderr, "it takes writes")


def test_a_standby_that_was_away_for_days(archived, standby, repository):
    """By then `backup prune` has put the log into large files. It reads one after the other: if it took
    the end of each for the end of the log, it would wait some seconds there."""
    standby.start().wait_ready()
    standby.stop()
    for i in range(17):
        holdfastctl(archived.endpoints, "put", "key001", stdin=b"%02d" % i + bytes(1 << 20))
        wait_archived(archived)
    segments = sorted(pathlib.Path(repository[7:]).glob("*/*/log/*.seg"))[-17:]
    hours = segments[0].parent.with_name("bundles")
    hours.mkdir()
    for segment, behind in zip(segments[:-2], segments[1:]):  # the leader looks for the newest one
        with tarfile.open(hours / f"{segment.stem}-{int(behind.stem) - 1:020}.tar", "w",
                          format=tarfile.USTAR_FORMAT) as file:
            file.add(segment, segment.name)
        segment.unlink()
    standby.start().wait_ready()
    wait_until(lambda: stale(standby, "key001", "--print-value-only").startswith(b"16"),
               "it does not follow")


def test_the_log_that_it_needs_is_gone(archived, standby, repository):
    """Then it makes a new copy, and tells of the old one until somebody deletes it."""
    standby.start().wait_ready()
    wait_until(lambda: has_value(standby, "key019", "text 19"), "it does not follow")
    standby.stop()
    for value in ["new", "newer"]:  # in a segment each
        holdfastctl(archived.endpoints, "put", "key001", value)
        wait_archived(archived)
    ctl("backup", "roll", "--repository", repository)
    for segment in sorted(pathlib.Path(repository[7:]).glob("*/*/log/*.seg"))[:-1]:
        segment.unlink()
    standby.start()
    wait_until(lambda: has_value(standby, "key001", "newer"), "it does not follow")
    assert "restarting with a new copy" in standby.log
    wait_until(lambda: metric(standby, "holdfast_old_data_bytes") > 0, "it forgets the old data")
    assert "old data is using disk space" in standby.log


def test_its_own_data_is_damaged(archived, standby):
    standby.start().wait_ready()
    standby.stop()
    with open(pathlib.Path(standby.data_dir, "store", "data.mdb"), "r+b") as store:
        store.write(b"x" * 16384)
    standby.start().wait_for("the standby's data is damaged").wait_ready()
    assert "cannot open the standby's data" in standby.log
    wait_until(lambda: has_value(standby, "key019", "text 19"), "it does not follow")


def test_the_newest_complete_state_is_damaged(archived, standby, repository):
    """Everything that begins with a complete state uses the one before, and names the file."""
    wait_archived(archived)
    ctl("backup", "roll", "--repository", repository)
    rows = max(pathlib.Path(repository[7:]).glob("*/*/base/*/rows-*"))
    rows.write_bytes(rows.read_bytes()[:-1])
    holdfastctl(archived.endpoints, "del", "key001")
    wait_archived(archived)
    standby.start().wait_ready()
    assert rows.name in standby.log and has_value(standby, "key019", "text 19")
    for words, result in [
            (["backup", "drill"], "Error: a base backup is damaged"),
            (["backup", "verify"], "Error: "),
            (["restore", "--data-dir", f"{standby.data_dir}.restored"], "Restored  revision 22"),
            (["restore", "--revision=21", "--prefix=key001", "--into", archived.endpoints], "1 of 1"),
            (["backup", "roll"], "Created   base backup")]:
        said = ctl(*words, "--repository", repository, check="Error" not in result)
        assert rows.name in said and result in said


def test_other_clusters_in_the_repository(archived, standby, repository):
    """As after a restore. A standby that has data follows the cluster that the data is of."""
    standby.start().wait_ready()
    standby.stop()
    with Cluster(1, flags=["--backup-repository", repository], token="another") as other:
        other.start().nodes[0].wait_for("base backup complete")
    standby.start().wait_ready()
    holdfastctl(archived.endpoints, "put", "key001", "newer")
    wait_until(lambda: has_value(standby, "key001", "newer"), "it does not follow")

    # One that has none does not guess.
    standby.kill()
    shutil.rmtree(standby.data_dir)
    standby.start().wait_for("several clusters: choose one with --cluster")
    standby.wait_exit()
    listed = json.loads(holdfastctl(archived.endpoints, "member", "list", "-w", "json").stdout)
    standby.flags += ["--archive-cluster", f"{listed['header']['cluster_id']:016x}"]
    standby.start().wait_ready()
    wait_until(lambda: has_value(standby, "key001", "newer"), "it does not follow")


def test_its_cluster_is_restored_under_another_id(archived, standby, repository):
    """Its archive looks complete, since nobody writes there any more."""
    standby.start().wait_ready()
    wait_archived(archived)
    for node in archived.nodes:
        node.kill()
    with Cluster(1, flags=["--backup-repository", repository], token="restored") as restored:
        restore_member(restored.nodes[0], repository)
        restored.start().nodes[0].wait_for("base backup complete")
        restored_id = f"{status(restored.nodes[0])['header']['cluster_id']:016x}"
        said = holdfastctl(standby.endpoint, "standby", "switch", "--from", restored.endpoints, check=False)
        assert b"switchover not started" in said.stderr and takes_writes(restored.endpoints)
        standby.wait_for(f"start with --archive-cluster {restored_id}")
        assert holdfastctl(standby.endpoint, "standby", "status", check=False).returncode == 1

        standby.stop()
        standby.flags += ["--archive-cluster", restored_id]
        assert standby.start().wait_exit() == 4
        shutil.rmtree(standby.data_dir)
        standby.start().wait_ready()
        wait_until(lambda: has_value(standby, "key001", "here"), "it does not follow")


def test_the_repository_is_lost_too(archived, standby):
    """Then the standby goes on with what it has. Nobody can log in at a standby, but its own machine
    needs no password."""
    for line in ["user add root:secret", "role add root", "user grant-role root root",
                 "auth enable", "--user root:secret put key001 last"]:
        holdfastctl(archived.endpoints, *line.split())
    socket = ["--socket", standby.data_dir]
    standby.start().wait_ready()
    wait_until(lambda: "last" in ctl(*socket, "get", "key001", "--consistency=s", check=False),
               "it does not follow")
    for node in archived.nodes:
        node.kill()
    standby.stop()
    standby.flags = standby.flags[4:]
    standby.start()
    assert standby.wait_exit() == 2 and "add --standby-of" in standby.log
    standby.flags.insert(0, "--force-new-cluster")
    standby.start().wait_for("this member is now the only member")
    assert "last" in ctl(*socket, "get", "key001")
