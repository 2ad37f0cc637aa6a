"""An attacker who can write to the repository, but has no key, cannot roll a standby back."""

import http.client
import json
import pathlib
import shutil
import subprocess

import grpc
import pytest

from harness import etcdrpc as pb
from harness import layout
from harness.auth import User
from harness.backup import add_base_backup, copy_archive, next_record, record_of, wait_archived
from harness.cluster import (HOLDFASTCTL, WAIT_S, Cluster, Node, control, ctl, free_ports, holdfastctl,
                             leader_of, wait_until)
from harness.metrics import metric
from harness.standby import ALLOW, restore, timelines

ROLLED_BACK = "ends before changes that this standby knows of"
NOT_LATER = "does not continue this standby's data"
AWAITS_MEMBER = "will serve clients once a member confirms"
NO_AUTH = "serves no clients, because authentication is disabled"


def hide(timeline, tmp_path):
    """Takes a timeline and its record out of the repository. Returns a function that puts them back."""
    moves = [(path, path.rename(tmp_path / f"hidden-{path.name}")) for path in (timeline, record_of(timeline))]
    return lambda: [hidden.rename(path) for path, hidden in moves]


def test_a_damaged_segment_does_not_discard_data(site):
    site.standby.start()
    gap = site.fall_behind_a_gap()
    intact = gap.read_bytes()
    gap.write_bytes(b"junk")
    site.cluster.nodes[0].kill()
    site.standby.start().wait_for("cannot follow the archive; retrying")
    gap.write_bytes(intact)
    wait_until(lambda: site.read() == "new", "the write was not replicated")
    assert not site.copies() and "creating a new copy" not in site.standby.log


def test_a_member_is_preferred_to_a_new_copy(site):
    site.standby.flags[1] = site.cluster.nodes[0].peer_url
    site.standby.start()
    gap = site.fall_behind_a_gap()
    add_base_backup(site.cluster, site.url)
    gap.unlink()
    site.standby.start()
    wait_until(lambda: site.read() == "new", "the write was not replicated")
    assert not site.copies()


def roll_back_a_new_copy(site, tmp_path):
    """Rolls back to before authentication was enabled. Returns a copy of the repository before the
    rollback."""
    before = copy_archive(site.root, tmp_path / "before")
    site.standby.start().wait_ready()
    site.enable_auth()
    wait_until(site.demands_a_user, "the write was not replicated")
    site.standby.stop()
    site.cluster.nodes[0].kill()
    after = site.root.rename(tmp_path / "after")
    before.rename(site.root)
    with open(pathlib.Path(site.standby.member_dir, "snap", "db"), "r+b") as store:
        store.write(b"x" * 16384)

    site.standby.start().wait_for(ROLLED_BACK)
    return after


def test_a_promotion_below_the_minimum_recovery_point_warns(site, tmp_path):
    site.standby.flags += ["--initial-cluster", f"standby={site.standby.peer_url}"]
    roll_back_a_new_copy(site, tmp_path)
    assert b"revoked credentials" in control(site.standby, "standby", "promote",
                                             "--old-members-stopped", "--without-archive").stderr


def test_a_new_copy_stays_closed_until_it_has_the_old_users(site, tmp_path):
    after = roll_back_a_new_copy(site, tmp_path)
    assert len(site.copies()) == 1 and metric(site.standby, "holdfast_auth_state_known") == 0
    site.standby.kill()
    site.standby.start().wait_for(ROLLED_BACK)
    assert metric(site.standby, "holdfast_auth_state_known") == 0

    shutil.copytree(after, site.root, dirs_exist_ok=True)
    wait_until(site.demands_a_user, "the standby did not recover")


def need_a_new_copy(site):
    site.standby.start()
    wait_until(lambda: site.read() == "old", "the write was not replicated")
    gap = site.fall_behind_a_gap()
    add_base_backup(site.cluster, site.url)
    site.cluster.nodes[0].stop()
    gap.unlink()


def test_data_is_kept_until_its_replacement_is_verified(site):
    need_a_new_copy(site)
    rows = {path: path.read_bytes() for path in layout.row_files(site.root)}
    for path in rows:
        path.unlink()
    site.standby.start().wait_for("cannot create a new copy")
    wait_until(lambda: site.read() == "old", "the standby does not serve its old data")
    assert not site.copies()
    for path, content in rows.items():
        path.write_bytes(content)
    wait_until(lambda: site.read() == "new", "the standby did not retry")
    assert len(site.copies()) == 1


def test_damaged_data_is_not_replaced_by_another_cluster(site, tmp_path):
    site.standby.start().wait_ready().stop()
    site.cluster.nodes[0].kill()
    ours = site.root.rename(tmp_path / "ours")
    site.root.mkdir()
    ctl("backup", "init", "--repository", site.url)
    with Cluster(1, token="other", flags=["--backup-repository", site.url,
                                         "--backup-keys", str(tmp_path / "members")]) as other:
        other.start()
        wait_until(lambda: layout.manifests(site.root), "no base backup")
    with open(pathlib.Path(site.standby.member_dir, "snap", "db"), "r+b") as store:
        store.write(b"x" * 16384)
    site.standby.start().wait_for("cannot replace the damaged data")
    site.standby.kill()
    assert not site.copies()
    shutil.copytree(ours, site.root, dirs_exist_ok=True)
    site.standby.start()
    wait_until(lambda: site.read() == "old", "the standby did not recover")


def test_an_operators_directories_are_left_alone(site):
    site.standby.start().wait_ready().stop()
    files = [pathlib.Path(f"{site.standby.member_dir}.{suffix}", "file") for suffix in ("copy", "replacement")]
    for file in files:
        file.parent.mkdir()
        file.touch()
    site.standby.start().wait_ready()
    assert all(file.exists() for file in files)


def test_a_standby_does_not_restart_without_its_keys(site):
    site.standby.start().wait_ready().stop()
    del site.standby.flags[-2:]
    site.standby.start().wait_for("has no key to verify it")
    assert site.standby.wait_exit() != 0


def test_an_absent_segment_is_not_the_end_of_the_archive(site):
    site.put("read")
    site.put("lost")
    gap = site.segments()[-1]
    site.put("new")
    site.cluster.nodes[0].kill()
    gap.unlink()
    site.standby.start().wait_for("the archive is missing the log")
    assert "caught-up" not in site.standby.log
    assert metric(site.standby, "holdfast_auth_state_known") == 0


def test_a_promotion_that_waits_at_a_gap_names_the_remedy(site):
    site.standby.start()
    gap = site.fall_behind_a_gap()
    site.cluster.nodes[0].kill()
    gap.unlink()
    site.standby.start().wait_for("the archive is missing the log")
    with subprocess.Popen([HOLDFASTCTL, "--socket", site.standby.data_dir, "standby", "promote", "--force"],
                          stdout=subprocess.PIPE, text=True) as promotion:
        waiting = next((line for line in promotion.stdout if line.startswith("Still waiting")), "")
        promotion.kill()
    assert "missing the log" in waiting and "has a gap" in waiting and "--without-archive" in waiting


def test_an_initial_copy_waits_for_a_named_member(site):
    [member] = site.cluster.nodes
    member.kill()
    site.standby.flags[1] = member.peer_url
    site.standby.start().wait_for(AWAITS_MEMBER)
    assert metric(site.standby, "holdfast_auth_state_known") == 0
    member.start()
    wait_until(lambda: site.read() == "old", "the standby stayed closed")


def test_a_closed_initial_copy_is_promoted_through_the_control_socket(site):
    site.cluster.nodes[0].kill()
    site.standby.flags[1] = site.cluster.nodes[0].peer_url
    site.standby.start().wait_for(AWAITS_MEMBER)
    holdfastctl(f"unix://{site.standby.member_dir}/control.sock", "standby", "promote", "--force")
    wait_until(lambda: site.read() == "old", "the standby was not promoted")


def damage(standby):
    standby.stop()
    with open(pathlib.Path(standby.member_dir, "snap", "db"), "r+b") as store:
        store.write(b"x" * 16384)
    return standby


def test_a_rebuilt_copy_is_promoted_without_a_member(site):
    site.standby.flags[1] = site.cluster.nodes[0].peer_url
    need_a_new_copy(site)
    site.standby.start()
    wait_until(lambda: site.read() == "new" or AWAITS_MEMBER in site.standby.log, "the copy was not rebuilt")
    assert site.read() == "new" and len(site.copies()) == 1
    holdfastctl(site.standby.endpoint, "standby", "promote", "--force")


def test_a_rebuilt_initial_copy_still_waits_for_a_member(site):
    site.cluster.nodes[0].kill()
    site.standby.flags[1] = site.cluster.nodes[0].peer_url
    damage(site.standby.start().wait_for(AWAITS_MEMBER)).start()
    wait_until(lambda: AWAITS_MEMBER in site.standby.log or "caught-up" in site.standby.log, "the archive was not read")
    assert len(site.copies()) == 1 and metric(site.standby, "holdfast_auth_state_known") == 0


def probe(node, path):
    connection = http.client.HTTPConnection(node.address, node.client_port, timeout=WAIT_S)
    connection.request("GET", path)
    with connection.getresponse() as response:
        return response.status, response.read().decode()


def test_a_standby_serves_only_while_authentication_is_enabled(site):
    [member], standby = site.cluster.nodes, site.strict().start().wait_for(NO_AUTH)
    readyz = "/readyz?exclude=linearizable_read"
    assert NO_AUTH.encode() in holdfastctl(standby.endpoint, "get", "--consistency=s", "key", check=False).stderr
    assert ALLOW.encode() in control(standby, "standby", "status").stdout
    status, text = probe(standby, readyz)
    assert status == 503 and NO_AUTH in text and probe(standby, "/livez")[0] == 200

    site.enable_auth()
    standby.wait_ready()
    assert site.demands_a_user() and probe(standby, readyz)[0] == 200
    with User(member.endpoint, "root", "secret") as root, grpc.insecure_channel(standby.endpoint) as channel:
        token = root.metadata
        control(member, "put", "key", "after the login")
        wait_until(lambda: b"after the login" in control(standby, "get", "--consistency=s", "key").stdout)
        watch = pb.WatchStub(channel).Watch(
            iter([pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"key"))]), WAIT_S, token)
        created = next(watch)
        assert created.created and not created.canceled
        control(member, "auth", "disable")
        control(member, "put", "key", "after auth disable")
        with pytest.raises(grpc.RpcError, match=NO_AUTH):
            next(watch)
    standby.wait_for(NO_AUTH, count=2)
    assert probe(standby, readyz)[0] == 503

    control(member, "auth", "enable")
    wait_until(site.demands_a_user, "the standby stayed closed")


def test_a_waiting_promotion_does_not_outlive_authentication(site):
    site.enable_auth()
    [member], standby = site.cluster.nodes, site.strict().start().wait_ready()
    with User(member.endpoint, "root", "secret") as root:
        token = root.metadata[0][1]
    control(member, "put", "key", "after the login")
    wait_until(lambda: b"after the login" in control(standby, "get", "--consistency=s", "key").stdout)
    blocker = next_record(site.root)
    blocker.write_text("junk")
    connection = http.client.HTTPConnection(standby.address, standby.client_port, timeout=WAIT_S)
    connection.request("POST", "/v3/holdfast/standby", '{"promotes": true, "renews": true}', {"Authorization": token})
    with connection.getresponse() as response:
        assert response.status == 200
    control(member, "auth", "disable")
    wait_archived(site.cluster)
    blocker.unlink()
    standby.wait_for("the caller may not promote this standby")
    assert standby.record["state"] == "standby"


def test_a_switch_to_a_closed_standby_stops_no_writes(site):
    standby = site.strict().start().wait_for(NO_AUTH)
    for endpoint in standby.endpoint, f"unix://{standby.member_dir}/control.sock":
        refused = holdfastctl(endpoint, "standby", "switch", "--from", site.cluster.endpoints, check=False)
        assert refused.returncode != 0 and ALLOW.encode() in refused.stderr
        site.put("still accepted")
    site.cluster.nodes[0].kill()
    assert b"will serve anonymous clients" in control(standby, "standby", "promote", "--force").stderr


def test_a_demoted_member_stays_closed_until_it_reaches_the_new_timeline(site, tmp_path):
    [member], old = site.cluster.nodes, layout.timeline_of(site.segments()[0])
    site.standby.flags += ["--initial-cluster", f"standby={site.standby.peer_url}"]
    site.standby.start().wait_ready()
    member.kill()
    control(site.standby, "standby", "promote", "--force")
    site.standby.wait_for("base backup complete")
    [successor] = timelines(site) - {old}
    wait_until(lambda: layout.heartbeats(site.root, successor.name), "no heartbeat")
    site.standby.kill()
    show = hide(successor, tmp_path)

    # Without its keys, the restart as a standby fails, which leaves time to hide the timeline again.
    member.flags += ["--backup-keys", str(site.keys), "--standby-of", site.url, ALLOW]
    member.start().wait_ready()
    keys = site.keys.rename(tmp_path / "away")
    show()
    member.wait_for("restarting as a standby").wait_exit()
    keys.rename(site.keys)
    show = hide(successor, tmp_path)

    member.start().wait_for(NOT_LATER)
    assert metric(member, "holdfast_auth_state_known") == 0
    show()
    member.wait_ready()


def test_a_standby_recovers_its_minimum_recovery_point_from_its_journal(site, tmp_path):
    before = copy_archive(site.root, tmp_path / "before")
    record = pathlib.Path(site.standby.start().wait_ready().member_dir, "identity")
    earlier = record.read_bytes()
    site.enable_auth()
    wait_until(site.demands_a_user, "the write was not replicated")
    site.standby.kill()
    site.cluster.nodes[0].kill()
    record.write_bytes(earlier)  # the crash came before the write
    shutil.rmtree(site.root)
    before.rename(site.root)
    site.standby.start().wait_for(ROLLED_BACK)
    assert metric(site.standby, "holdfast_auth_state_known") == 0


def test_a_failing_fence_check_is_reported(site):
    [member], name = site.cluster.nodes, "holdfast_archive_fence_check_failing"
    assert metric(member, name) == 0
    planted = next_record(site.root)
    planted.write_text("junk")
    member.kill()
    member.start().wait_for("the fence check is failing")
    assert metric(member, name) == 1
    site.put("a planted record stops no writes")
    planted.unlink()
    member.wait_for("the fence check has recovered")
    assert metric(member, name) == 0


def test_the_example_script_lists_only_valid_names(site):
    store = pathlib.Path(__file__).parents[2] / "examples" / "backup" / "store"
    segment = site.segments()[0]
    for name in "x\njunk", "x\n1 twice\n1 twice":
        (segment.parent / name).touch()
    lines = subprocess.check_output([store, site.root, "list", "", ""], text=True).splitlines()
    assert f"{segment.stat().st_size} {segment.relative_to(site.root)}" in lines
    assert not any("junk" in line or "twice" in line for line in lines)


def test_a_standby_never_returns_to_an_undone_promotion(site, tmp_path):
    """The restore has lower terms than the promotion that it undoes."""
    [first], [member] = timelines(site), site.cluster.nodes
    promoted = Node("promoted", site.cluster.directory, *free_ports(2), list(site.standby.flags))
    promoted.flags += ["--initial-cluster", f"promoted={promoted.peer_url}"]
    site.standby.start().wait_ready()
    try:
        promoted.start().wait_ready()
        member.kill()
        control(promoted, "standby", "promote", "--force")
        holdfastctl(promoted.endpoint, "put", "key", "undone")
        promoted.wait_for("base backup complete")
        wait_until(lambda: site.read() == "undone", "the promotion was not followed")
    finally:
        promoted.kill()
    current = restore(site, first)
    site.put("current")
    wait_until(lambda: site.read() == "current", "the restore was not followed")
    site.standby.stop()
    member.kill()

    show = hide(current, tmp_path)
    site.standby.start().wait_for(NOT_LATER)
    wait_until(lambda: site.read() == "current", "the standby did not keep its data")
    site.standby.stop()
    with open(pathlib.Path(site.standby.member_dir, "snap", "db"), "r+b") as store:
        store.write(b"x" * 16384)
    site.standby.start().wait_for("is not later than this standby's data")
    assert len(site.copies()) == 1
    show()
    wait_until(lambda: site.read() == "current", "the standby did not recover")


def test_only_standby_lost_reads_the_tail_of_a_demoted_member(site, tmp_path):
    [first], [member] = timelines(site), site.cluster.nodes
    site.standby.flags += ["--initial-cluster", f"standby={site.standby.peer_url}"]
    site.standby.start().wait_ready()
    other = Node("other", site.cluster.directory, *free_ports(2), [
        "--standby-of", member.peer_url, "--backup-repository", site.url, ALLOW, "--backup-keys", str(site.keys)])
    other.start().wait_ready().stop()
    absent = Node("absent", site.cluster.directory, *free_ports(2), ["--initial-cluster-state", "existing"])
    absent.flags += ["--initial-cluster", f"{member.name}={member.peer_url},absent={absent.peer_url}"]
    holdfastctl(member.endpoint, "member", "add", "absent", "--peer-urls", absent.peer_url)
    try:
        absent.start()
        member.wait_for("promoted a learner")
    finally:
        absent.kill()
    holdfastctl(member.endpoint, "put", "--command-timeout=1s", "key", "uncommitted", check=False)
    member.kill()
    control(site.standby, "standby", "promote", "--force")
    site.standby.wait_for("base backup complete")
    [successor] = timelines(site) - {first}
    wait_until(lambda: layout.heartbeats(site.root, successor.name), "no heartbeat, for which a demotion waits")
    site.standby.kill()
    member.flags += ["--backup-keys", str(site.keys), "--standby-of", site.url, ALLOW]
    member.start().wait_for("restarting as a standby").kill()
    assert "uncommitted" not in ctl("history", "key", "--repository", site.url, "--keys", site.keys, "--values",
                                    "--timeline", first.name)
    assert "  key\nuncommitted\n" in ctl("standby", "lost", "--repository", site.url, "--keys", site.keys, "--values",
                                         "--uncommitted", check=False)

    # The attacker hides the successor, and passes the tail off as each of the next segments.
    hide(successor, tmp_path)
    [tail] = layout.numbered(site.root, "tail", first.name)
    last = layout.number_of(site.segments()[-1])
    for index in range(last + 1, last + 10):
        shutil.copy(tail, layout.new_segment(first, index))
    assert "uncommitted" not in ctl("history", "key", "--repository", site.url, "--keys", site.keys, "--values",
                                    check=False)
    try:
        other.start().wait_for("cannot follow the archive; retrying")
        assert b"old" in control(other, "get", "--consistency=s", "key").stdout
    finally:
        other.kill()


@pytest.mark.parametrize("source", ["archive", "member"])
def test_the_log_of_another_restore_is_not_applied(site, source, tmp_path):
    """Both restores fork at the same entry, and the abandoned one has the longer log."""
    [node], [first] = site.cluster.nodes, timelines(site)
    restore(site, first)
    for _ in range(20):
        holdfastctl(node.endpoint, "put", "key", "abandoned")
    site.put("abandoned")
    node.kill()
    abandoned = shutil.copytree(node.data_dir, f"{node.data_dir}.abandoned",
                                ignore=shutil.ignore_patterns("*.sock"))
    current = restore(site, first)
    site.put("current")
    if source == "member":
        site.standby.flags[1] = node.peer_url
    site.standby.start()
    wait_until(lambda: site.read() == "current", "the write was not replicated")
    site.standby.stop()
    node.kill()
    hide(current, tmp_path)
    if source == "member":
        shutil.rmtree(node.data_dir)
        shutil.move(abandoned, node.data_dir)
        node.start().wait_ready()
    site.standby.start().wait_for("does not continue this standby's data")
    if source == "member":
        wait_until(lambda: "not known to continue" in site.standby.log or "log has diverged" in site.standby.log,
                   "the standby did not reject the member")
    wait_until(lambda: site.read() == "current", "the standby did not keep its data")
    assert not site.copies()


def test_a_member_does_not_confirm_an_initial_copy_of_another_restore(site, tmp_path):
    """The member's log reaches the index at which the abandoned restore ends."""
    [first], [member] = timelines(site), site.cluster.nodes

    def applied(node):
        return json.loads(control(node, "endpoint", "status", "-w", "json").stdout)[0]["Status"]["raftAppliedIndex"]

    restore(site, first)
    for _ in range(10):
        site.put("abandoned")
    member.kill()
    shown = copy_archive(site.root, tmp_path / "shown")
    restore(site, first)
    member.stop()
    site.standby.flags[1], site.standby.flags[3] = member.peer_url, f"file://{shown}"
    end = applied(site.standby.start().wait_for(AWAITS_MEMBER))
    site.standby.stop()
    member.start().wait_ready()
    site.put("current")
    while applied(member) < end:
        site.put("current")
    site.standby.start()
    wait_until(lambda: "a member is on a newer timeline" in site.standby.log or "caught-up" in site.standby.log,
               "the standby did not contact the member")
    assert metric(site.standby, "holdfast_auth_state_known") == 0
