"""Every write that a superseded cluster acknowledged is listed by `standby lost`, or the command fails."""

import base64
import json
import pathlib
import shutil

from harness import layout
from harness.backup import fill, wait_archived
from harness.cluster import HOLDFASTCTL, Cluster, control, holdfastctl, leader_of, run, record_of_directory, wait_until
from harness.metrics import skip_if_sanitized
from harness.standby import has_value, restore, standby_of, timelines


def lost(repository, *flags):
    """Returns the exit status, the changes by key, and the messages."""
    result = run([HOLDFASTCTL, "standby", "lost", "--repository", repository, "-w", "json", *flags], check=False)
    changes = json.loads(result.stdout)
    by_key = {base64.b64decode(change["key"]).decode(): change for change in changes}
    assert len(by_key) == len(changes), "a change is listed twice"
    return result.returncode, by_key, result.stderr.decode()


def keys(prefix, count):
    return {f"{prefix}{i:03}" for i in range(count)}


def stop_archiving(cluster):
    """Kills the members, which restart cut off from the repository."""
    wait_until(lambda: any("base backup complete" in node.log for node in cluster.nodes), "no base backup")
    wait_archived(cluster)
    for node in cluster.nodes:
        node.kill()
        node.flags[node.flags.index("--backup-repository") + 1] += "/unreachable"


def flush(node, directory):
    holdfastctl(node.endpoint, "snapshot", "save", f"{directory}/snapshot")


def promote(cluster, repository, name="standby"):
    node = standby_of(cluster, repository, name)
    try:
        control(node.start().wait_ready(), "standby", "promote", "--force")
        node.wait_for("base backup complete")
    finally:
        node.kill()
    return node


def demote(node, repository):
    if "--standby-of" in node.flags:
        node.flags = [flag.removesuffix("/unreachable") for flag in node.flags]
    else:
        node.flags += ["--standby-of", repository]
    node.start().wait_for("restarting as a standby")
    return node


def test_flushed_writes_are_listed_and_complete_only_with_a_quorum(archived, repository):
    stop_archiving(archived)
    leader = leader_of(archived.start())
    fill(leader, "lost", 20)
    for node in archived.nodes:
        wait_until(lambda n=node: has_value(n, "lost019", "text 19"), "the write was not replicated")
        flush(node, archived.directory)
    for node in archived.nodes:
        node.kill()
    promote(archived, repository)
    status, changes, messages = lost(repository)
    assert status == 1 and not changes
    assert "may have acknowledged more writes" in messages and "Nothing was written" not in messages

    first = demote(archived.nodes[0], repository)
    status, changes, messages = lost(repository)
    assert status == 1 and set(changes) == keys("lost", 20) and "demoted so far: 1" in messages
    first.wait_for("the old data can be deleted").kill()
    assert any(record_of_directory(old)["archived"] for old in first.old_directories)

    demote(archived.nodes[1], repository).kill()
    status, changes, _ = lost(repository)
    assert status == 0 and set(changes) == keys("lost", 20)
    assert all(change["cause"] == "promotion" and not change["in_doubt"] for change in changes.values())


def test_writes_that_are_only_in_the_state_are_listed(repository):
    with Cluster(1, flags=["--snapshot-catchup-entries", "1", "--backup-repository", repository]) as cluster:
        [node] = cluster.start().nodes
        fill(node, "kept", 2)
        stop_archiving(cluster)
        at = node.flags.index("--backup-repository")
        del node.flags[at:at + 2]  # so it retains no log for the archive
        node.start().wait_ready()
        for prefix in "lost", "later":
            fill(node, prefix, 20)
            flush(node, cluster.directory)
        fill(node, "last", 2)
        node.kill()
        promote(cluster, repository)
        demote(node, repository).kill()
    status, changes, messages = lost(repository, "--values")
    assert set(changes) == keys("lost", 20) | keys("later", 20) | keys("last", 2)
    assert base64.b64decode(changes["lost007"]["value"]) == b"text 7"
    assert status == 1 and "the log lacks entries" in messages


def test_writes_are_listed_although_the_older_archive_is_gone(repository):
    with Cluster(1, flags=["--snapshot-catchup-entries", "1", "--backup-repository", repository]) as cluster:
        [node] = cluster.start().nodes
        fill(node, "kept", 2)
        stop_archiving(cluster)
        [old] = pathlib.Path(repository[7:]).glob("*/*/base")
        at = node.flags.index("--backup-repository")
        del node.flags[at:at + 2]
        node.start().wait_ready()
        for prefix in "lost", "later":
            fill(node, prefix, 20)
            flush(node, cluster.directory)
        node.kill()
        promote(cluster, repository)
        for directory in old, old.with_name("log"):
            shutil.rmtree(directory, ignore_errors=True)
        demote(node, repository).kill()
    status, changes, messages = lost(repository)
    assert set(changes) >= keys("lost", 20) | keys("later", 20), messages
    assert status == 1 and "some may not be lost" in messages


def test_writes_that_only_a_forced_successor_archived_are_listed(repository):
    def has_timelines(count):
        return len(layout.manifests(repository)) >= count
    with Cluster(1, flags=["--backup-repository", repository]) as cluster:
        [node] = cluster.start().nodes
        flags = list(node.flags)
        stop_archiving(cluster)
        fill(node.start().wait_ready(), "inherited", 3)
        node.kill()
        node.flags = [*flags, "--force-new-cluster", "--supersede-timeline=1"]
        node.start()
        wait_until(lambda: has_timelines(2), "the forced cluster has no base backup")
        node.kill()
        shutil.rmtree(node.data_dir)
        history = next(pathlib.Path(repository[7:]).glob("*/00000001-*")).name.split("-")[1]
        node.flags = [*flags, f"--start-over={history}:2"]
        node.start()
        wait_until(lambda: has_timelines(3), "the empty cluster has no base backup")
    assert set(lost(repository)[1]) == keys("inherited", 3)


def test_the_tail_of_a_deposed_leader_is_not_reported_and_hides_nothing(archived, repository):
    stop_archiving(archived)
    deposed = leader_of(archived.start())
    others = [node for node in archived.nodes if node is not deposed]
    for node in others:
        node.kill()
    for i in range(3):
        holdfastctl(deposed.endpoint, "put", "--command-timeout=100ms", f"replaced{i}", "1", check=False)
    deposed.kill()
    for node in others:
        node.start()
    fill(others[0].wait_ready(), "acknowledged", 8)
    for node in others:
        node.kill()
    promote(archived, repository)

    demote(deposed, repository).kill()
    status, changes, _ = lost(repository)
    assert status == 1 and not changes
    assert all(change["in_doubt"] for change in lost(repository, "--uncommitted")[1].values())
    demote(others[0], repository).kill()
    status, changes, _ = lost(repository, "--uncommitted")
    assert status == 0 and set(changes) == keys("acknowledged", 8)

    # A tail is valid only under its own name, and a planted one is not read beyond its header.
    tail = layout.numbered(repository, "tail")[0]
    planted = pathlib.Path(shutil.copy(tail, layout.new_path(layout.timeline_of(tail) / "tail", 1)))
    status, _, messages = lost(repository)
    assert status == 1 and "the content does not match the file name" in messages
    with open(planted, "wb") as file:
        file.truncate(1 << 30)
    skip_if_sanitized()
    result = run(["prlimit", f"--data={1 << 30}", HOLDFASTCTL, "standby", "lost", "--repository", repository],
                 check=False)
    assert result.returncode == 1 and planted.name.encode() in result.stderr


def test_earlier_failovers_and_a_cluster_without_a_timeline_are_covered(repository):
    """The loser is promoted without the repository, and reaches it only when it is demoted."""
    with Cluster(1, flags=["--backup-repository", repository]) as cluster:
        [first] = cluster.start().nodes
        fill(first, "kept", 2)
        stop_archiving(cluster)
        fill(first.start().wait_ready(), "first", 2)
        first.kill()
        loser = standby_of(cluster, repository, "loser")
        second = None
        try:
            loser.start().wait_ready()
            wait_until(lambda: has_value(loser, "kept001", "text 1"), "the write was not replicated")
            loser.kill()
            loser.flags = [flag + "/unreachable" if flag == repository else flag for flag in loser.flags]
            control(loser.start().wait_for("no leader is reachable"), "standby", "promote",
                    "--old-members-stopped", "--without-archive")
            fill(loser, "loser", 2)
            loser.kill()

            second = promote(cluster, repository, "second")
            second.flags = [flag + "/unreachable" if flag == repository else flag for flag in second.flags]
            fill(second.start().wait_ready(), "second", 2)
            second.kill()
            promote(cluster, repository, "third")
            for node in first, loser, second:
                demote(node, repository).kill()
        finally:
            for node in filter(None, [loser, second]):
                node.kill()
    status, changes, messages = lost(repository)
    assert status == 0, messages
    assert {key: change["cause"] for key, change in changes.items()} == {
        **dict.fromkeys(keys("first", 2) | keys("second", 2), "promotion"), **dict.fromkeys(keys("loser", 2), "abandoned")}
    assert set(lost(repository, "--timeline", "2")[1]) == keys("second", 2)


def test_writes_that_a_restore_left_behind_are_listed(site):
    [first] = timelines(site)
    second = restore(site, first)
    site.put("undone")
    restore(site, first)
    status, changes, messages = lost(site.url, "--keys", site.keys, "--values")
    assert (changes["key"]["timeline"], base64.b64decode(changes["key"]["value"])) == (second.name, b"undone")
    assert status == 1 and messages.count("Unknown") == messages.count("may have acknowledged more writes") == 2
