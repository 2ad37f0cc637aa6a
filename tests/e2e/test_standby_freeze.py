"""Nothing that the repository does may stop a standby from getting updates from its configured members."""

import json
import shutil
import subprocess
import threading
import urllib.error
import urllib.request

import pytest

from harness import layout
from harness.backup import add_base_backup, copy_archive, record_of, wait_archived
from harness.cluster import HOLDFASTCTL, WAIT_S, Node, control, ctl, free_ports, wait_until
from harness.metrics import metric
from harness.standby import restore, timelines

NEWER_USERS = "a member has newer users or roles"
LATER_EPOCH = "a member is on a newer timeline"


def post(node, path, body, token=""):
    request = urllib.request.Request(node.client_url + path, json.dumps(body).encode(), {"Authorization": token})
    try:
        with urllib.request.urlopen(request, timeout=WAIT_S) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        return json.load(error)


def status(node):
    return control(node, "standby", "status", check=False).stdout.decode()


def applied(node):
    return json.loads(control(node, "endpoint", "status", "-w", "json").stdout)[0]["Status"]["raftAppliedIndex"]


def is_open(node):
    return metric(node, "holdfast_auth_state_known") == 1


def follow(site, *nodes):
    site.standby.flags[1] = ",".join(node.peer_url for node in nodes)
    site.standby.flags += ["--initial-cluster", f"standby={site.standby.peer_url}"]
    return site.standby.start().wait_ready()


def freeze(site, tmp_path):
    """From its next start, the standby sees the repository as it is now."""
    wait_archived(site.cluster)
    shown = copy_archive(site.root, tmp_path / "shown")
    site.standby.flags[3] = f"file://{shown}"
    return shown


def show_without_base(site, timeline, shown):
    copy = copy_archive(timeline, shown / timeline.relative_to(site.root), "base")
    shutil.copy(record_of(timeline), record_of(copy))


def plant_junk(root):
    """While the junk is there, the end of the archive is unknown, so a promotion stays pending."""
    last = layout.segments(root)[-1]
    junk = layout.new_segment(layout.timeline_of(last), 9999)
    junk.write_text("junk")
    return junk


def add_eve(site):
    [member] = site.cluster.nodes
    for words in ["user add root:secret", "user grant-role root root", "user add eve:pw", "user grant-role eve root",
                  "auth enable"]:
        control(member, *words.split())
    return post(member, "/v3/auth/authenticate", {"name": "eve", "password": "pw"})["token"]


@pytest.fixture
def successor(site):
    node = Node("successor", site.cluster.directory, *free_ports(2), list(site.standby.flags))
    node.flags += ["--initial-cluster", f"successor={node.peer_url}"]
    yield node
    node.kill()


@pytest.mark.parametrize("shows_record, writes", [(True, 1), (False, 1200)])
def test_a_provoked_timeline_does_not_stop_replication(site, tmp_path, shows_record, writes):
    """After 1,024 entries, the member has forgotten the state hash at the standby's position."""
    [first], [member] = timelines(site), site.cluster.nodes
    follow(site, member).stop()
    shown = freeze(site, tmp_path)
    site.put("hidden")
    last = site.segments()[-1]
    for index in range(layout.number_of(last) + 1, applied(member) + 2):
        layout.new_segment(first, index).write_text("junk")
    control(member, "put", "key", "provokes")
    wait_until(lambda: timelines(site) - {first}, "no new timeline")
    if shows_record:
        second = (timelines(site) - {first}).pop()
        show_without_base(site, second, shown)
    writers = [threading.Thread(target=lambda: [post(member, "/v3/kv/put", {"key": "aw=="})
                                                for _ in range(writes // 8)]) for _ in range(8)]
    for writer in writers:
        writer.start()
    for writer in writers:
        writer.join()
    control(member, "put", "key", "current")
    site.standby.start()
    wait_until(lambda: site.read() == "current", "the member is not followed")


def test_a_later_epoch_is_detected_before_its_fork_point(site, successor, tmp_path):
    [first], [member] = timelines(site), site.cluster.nodes
    follow(site, member, successor).stop()
    shown = freeze(site, tmp_path)
    site.put("hidden")
    successor.start().wait_ready()
    member.kill()
    control(successor, "standby", "promote", "--force")
    wait_until(lambda: timelines(site) - {first}, "no new timeline")
    second = (timelines(site) - {first}).pop()
    show_without_base(site, second, shown)
    site.standby.start().wait_for(LATER_EPOCH)
    assert not is_open(site.standby)
    assert "caught up with" not in status(site.standby)


def test_a_stale_member_does_not_hide_a_current_one(site, successor, tmp_path):
    """Neither the old cluster nor the standby sees the promotion in the repository."""
    [member] = site.cluster.nodes
    wait_archived(site.cluster)
    elsewhere = copy_archive(site.root, tmp_path / "elsewhere")
    successor.flags[1] = successor.flags[3] = f"file://{elsewhere}"
    successor.start().wait_ready()
    follow(site, member, successor)
    control(successor, "standby", "promote", "--force")
    site.standby.wait_for(LATER_EPOCH)
    assert not is_open(site.standby)


def test_a_standby_that_cannot_get_a_revocation_closes_durably(site, tmp_path):
    """A pending promotion stops it from applying the member's entries."""
    [member] = site.cluster.nodes
    junk = plant_junk(freeze(site, tmp_path))
    token = add_eve(site)
    standby = follow(site, member)
    with subprocess.Popen([HOLDFASTCTL, "--endpoints", f"unix://{standby.member_dir}/control.sock", "standby",
                           "promote", "--force"]) as promotion:
        try:
            wait_until(lambda: metric(standby, "holdfast_standby_follows_member") == 0, "the promotion did not start")
            control(member, "user", "delete", "eve")
            standby.wait_for(NEWER_USERS)
        finally:
            promotion.kill()
    assert not is_open(standby)
    standby.stop()
    member.stop()
    junk.unlink()
    standby.start().wait_for("ends before changes that this standby knows of")
    assert not is_open(standby)
    member.start()
    wait_until(lambda: is_open(standby), "the standby did not reopen")
    refusal = post(standby, "/v3/kv/range", {"key": "aw==", "serializable": True}, token)
    assert "invalid auth token" in refusal["message"]


def test_a_deleted_user_cannot_complete_a_promotion(site, tmp_path):
    """The repository unblocks eve's promotion as soon as the standby could have learned of her deletion."""
    [member] = site.cluster.nodes
    junk = plant_junk(freeze(site, tmp_path))
    token = add_eve(site)
    standby = follow(site, member)
    assert "error" not in post(standby, "/v3/holdfast/standby", {"promotes": True, "renews": True}, token)
    control(member, "user", "delete", "eve")
    junk.unlink()
    post(standby, "/v3/holdfast/standby", {"promotes": True, "renews": True, "without_archive": True}, token)
    wait_until(lambda: "promotion refused" in standby.log or "restarting to form a cluster" in standby.log,
               "the promotion is still pending")
    assert "restarting to form a cluster" not in standby.log
    wait_until(lambda: is_open(standby), "replication did not resume")


def test_changes_of_users_do_not_close_a_healthy_standby(site):
    [member] = site.cluster.nodes
    standby = follow(site, member)
    before = standby.log.count("authentication state changed")
    for i in range(30):
        control(member, "role", "add", f"role{i}")
    site.put("new")
    wait_until(lambda: site.read() == "new", "the write was not replicated")
    assert standby.log.count("authentication state changed") == before


def test_a_restore_is_followed_from_its_first_base_backup(site):
    """The member is past that base backup by the time the standby learns of the restore."""
    [first], [member] = timelines(site), site.cluster.nodes
    kept = set(site.segments())
    standby = follow(site, member)
    site.put("undone")
    wait_until(lambda: site.read() == "undone", "the write was not replicated")
    member.kill()
    standby.stop()
    for segment in set(site.segments()) - kept:
        segment.unlink()
    standby.flags[3], hidden = f"{site.url}-away", standby.flags[3]
    restore(site, first)
    site.put("current")
    standby.start().wait_for(LATER_EPOCH).stop()
    standby.flags[3] = hidden
    shutil.rmtree(first / "log")  # so that only a base backup leads to the new timeline
    standby.start()
    wait_until(lambda: site.read() == "current", "the restore was not followed")


@pytest.mark.parametrize("event", ["restore", "promotion"])
def test_a_running_standby_follows_into_a_later_epoch(site, successor, event):
    [first], [member] = timelines(site), site.cluster.nodes
    standby = follow(site, member, successor)
    successor.start().wait_ready()
    if event == "restore":
        restore(site, first)
    else:
        member.kill()
        control(successor, "standby", "promote", "--force")
        member = successor
    for i in range(10):
        control(member, "put", "key", f"value {i}")
    wait_until(lambda: site.read() == "value 9", "the write was not replicated")
    wait_until(lambda: f"replicating from the member at {member.peer_url}" in status(standby),
               "the standby is not connected to a member")


def test_a_base_backup_does_not_replace_a_longer_log(site):
    """After a crash, the standby's applied state is older than that base backup, and its journal is newer."""
    [member] = site.cluster.nodes
    standby = site.standby
    standby.flags += ["--initial-cluster", f"standby={standby.peer_url}"]
    standby.start().wait_ready()
    site.put("in the base backup")
    add_base_backup(site.cluster, site.url)
    site.put("kept")
    wait_until(lambda: site.read() == "kept", "the write was not replicated")
    standby.kill()
    control(member, "put", "missed", "value")  # otherwise the standby's own log would close the gap
    wait_archived(site.cluster)
    deleted = set(site.segments())
    control(member, "put", "other", "value")
    wait_archived(site.cluster)
    member.kill()
    for segment in deleted:
        segment.unlink()
    standby.start()
    wait_until(lambda: "is missing the log" in status(standby), "the standby found another source for the log")
    assert "creating a new copy" not in standby.log
    control(standby, "standby", "promote", "--old-members-stopped", "--without-archive")
    wait_until(lambda: b"kept" in control(standby, "get", "key", check=False).stdout, "the standby lost its log")


def test_a_restore_that_undoes_a_promotion_with_new_users_is_followed(site, successor):
    [first], [member] = timelines(site), site.cluster.nodes
    standby = follow(site, member, successor)
    successor.start().wait_ready()
    member.kill()
    control(successor, "standby", "promote", "--force")
    control(successor, "role", "add", "undone")
    control(successor, "put", "key", "undone")
    wait_until(lambda: site.read() == "undone", "the promotion was not followed")
    successor.kill()
    standby.kill()
    restore(site, first)
    site.put("current")
    standby.flags[3], hidden = f"{site.url}-away", standby.flags[3]
    standby.start().wait_for(LATER_EPOCH).stop()  # its journal still has the promotion's entries
    standby.flags[3] = hidden
    standby.start()
    wait_until(lambda: site.read() == "current" and is_open(standby), "the standby stayed closed")


def test_a_standby_flushes_when_it_enters_an_epoch(site, successor):
    """Otherwise it restarts in the old epoch, whose members could overwrite its journal."""
    [member] = site.cluster.nodes
    standby = follow(site, member, successor)
    successor.start().wait_ready()
    flushes = metric(standby, "holdfast_flushes_total")
    member.kill()
    control(successor, "standby", "promote", "--force", "--keep-revisions")
    control(successor, "put", "key", "promoted")
    wait_until(lambda: site.read() == "promoted", "the promotion was not followed")
    wait_until(lambda: metric(standby, "holdfast_flushes_total") > flushes, "the standby did not flush")
