"""Which cluster may write: a restore or forced restart supersedes another cluster only deliberately."""

import shutil
from datetime import datetime, timezone

import pytest

from harness import layout
from harness.backup import BUMP, records, restore_member, supersede, wait_archived
from harness.cluster import READY, Cluster, Node, control, ctl, free_ports, holdfastctl, revision_of, wait_until
from harness.standby import accepts_writes, has_value, standby_of, unreachable

FENCED = "this cluster is fenced"
OBSERVES = "waiting to see whether another cluster is still writing"


@pytest.fixture
def root(tmp_path):
    (tmp_path / "repository").mkdir()
    return tmp_path / "repository"


def archived_cluster(root, timeout):
    cluster = Cluster(1, flags=["--backup-repository", f"file://{root}", "--backup-heartbeat-timeout", timeout])
    holdfastctl(cluster.start().endpoints, "put", "key", "first")
    wait_archived(cluster)
    wait_until(lambda: layout.heartbeats(root), "no heartbeat")
    return cluster


def value(node):
    return holdfastctl(node.endpoint, "get", "key", "--print-value-only").stdout.decode().strip()


def latest(root):
    return ctl("history", "key", "--values", "--repository", f"file://{root}")


def wait_fenced(node):
    """Returns the reason that the operator gets."""
    def refusal():
        return holdfastctl(node.endpoint, "put", "key", "refused", check=False).stderr.decode()
    wait_until(lambda: FENCED in refusal(), "the node is not fenced")
    assert READY not in node.log and "SERVING" not in node.log and "unfence" not in refusal()
    return holdfastctl(node.endpoint, "alarm", "list").stderr.decode()


def twin_of(node, tmp_path):
    """Returns a node with the same identity that listens on other ports, as on another machine."""
    (tmp_path / "twin").mkdir()
    return Node(node.name, str(tmp_path / "twin"), *free_ports(2),
                [*node.flags, "--initial-advertise-peer-urls", node.peer_url])


def test_a_restore_waits_until_its_parent_is_no_longer_live(root):
    with archived_cluster(root, "2s") as cluster:
        [node] = cluster.nodes
        node.kill()
        shutil.rmtree(node.data_dir)
        restore_member(node, f"file://{root}")
        node.start().wait_ready()
        assert OBSERVES in node.log and value(node) == "first" and len(records(root)) == 2


def test_a_restore_at_other_peer_urls_fences_the_old_cluster(root):
    url = f"file://{root}"
    with (archived_cluster(root, "2s") as cluster,
          Cluster(1, flags=["--backup-repository", url, "--backup-heartbeat-timeout", "2s"], token="new") as new):
        [old], [node] = cluster.nodes, new.nodes
        old.kill()
        restore_member(node, url)
        node.start().wait_ready()
        assert OBSERVES in node.log and value(node) == "first" and len(list(root.glob("*/timelines"))) == 1
        old.start().wait_for(FENCED)
        assert accepts_writes(node.endpoint) and not accepts_writes(old.endpoint)


def test_a_snapshot_restore_says_what_makes_the_cluster_serve(root, tmp_path):
    with Cluster(3, flags=["--backup-repository", f"file://{root}"]) as cluster:
        holdfastctl(cluster.start().endpoints, "put", "key", "first")
        wait_archived(cluster)
        holdfastctl(cluster.nodes[0].endpoint, "snapshot", "save", tmp_path / "saved")
        for node in cluster.nodes:
            node.kill()
            shutil.rmtree(node.data_dir)
            assert "unfence --supersede-timeline" in ctl(
                "snapshot", "restore", tmp_path / "saved", "--data-dir", node.data_dir, "--name", node.name,
                "--initial-advertise-peer-urls", node.peer_url, *node.flags[:4])
        with unreachable(root):
            for node in cluster.nodes:
                node.start()
            assert not accepts_writes(cluster.endpoints)
        assert all("belongs to another history" in wait_fenced(node) for node in cluster.nodes)
        assert b"unfence --supersede-timeline 1" in holdfastctl(cluster.endpoints, "alarm", "list").stderr
        assert b"`holdfastctl alarm list` says why" in holdfastctl(cluster.endpoints, "doctor", check=False).stdout
        holdfastctl(cluster.endpoints, "unfence", "--supersede-timeline=1")
        assert [value(node.wait_ready()) for node in cluster.nodes] == 3 * ["first"]


def test_a_restored_member_keeps_the_members_of_its_restore(root):
    with archived_cluster(root, "20s"), Cluster(2, token="new") as new:
        node = new.nodes[0]
        restore_member(node, f"file://{root}")
        flags = node.flags
        for other in [["--initial-cluster-token", "other"], ["--initial-cluster", f"{node.name}={node.peer_url}"]]:
            node.flags = flags + other
            node.start().wait_for("waiting for n2").kill()


@pytest.mark.parametrize("origin", ["restore", "forced restart"])
def test_a_copy_never_supersedes_the_live_cluster(root, tmp_path, origin):
    """Not even later, when that cluster has an outage."""
    with archived_cluster(root, "20s") as cluster:
        [node] = cluster.nodes
        twin = twin_of(node, tmp_path)
        if origin == "restore":
            ctl("restore", "--repository", f"file://{root}", "--data-dir", twin.data_dir, "--name", node.name,
                "--initial-advertise-peer-urls", node.peer_url, *node.flags[:4])
        else:
            node.stop()
            shutil.copytree(node.data_dir, twin.data_dir, ignore=shutil.ignore_patterns("*.sock"))
            node.start().wait_ready()
            twin.flags.append("--force-new-cluster")
        try:
            twin.start().wait_for("is still being written by a running cluster")
            assert "unfence --supersede-timeline 1" in twin.log and not accepts_writes(twin.endpoint)
            assert accepts_writes(node.endpoint)
            node.kill()
            twin.kill()
            twin.start()
            wait_fenced(twin)
            assert not accepts_writes(twin.endpoint) and len(records(root)) == 1
        finally:
            twin.kill()


def test_forking_from_a_superseded_timeline_takes_its_successors_number(root):
    """After a failover, a member of the old region is started with --force-new-cluster."""
    with archived_cluster(root, "20s") as cluster:
        [old], new = cluster.nodes, standby_of(cluster, f"file://{root}", "standby")
        try:
            new.start().wait_ready()
            old.kill()
            control(new, "standby", "promote", "--force")
            new.wait_for("base backup complete")  # `history` shows only the changes after it
            holdfastctl(new.endpoint, "put", "key", "promoted")
            promoted = revision_of(new.endpoint)
            wait_until(lambda: "promoted" in latest(root), "the write was not archived")
            old.flags.append("--force-new-cluster")
            old.start().wait_for("timeline 2 (promotion by standby")
            assert not accepts_writes(old.endpoint) and accepts_writes(new.endpoint)
            assert "promoted" in latest(root)

            old.stop()
            supersede(old, root).start()
            wait_until(lambda: accepts_writes(old.endpoint), "the fence was not lifted")
            assert value(old) == "first" and revision_of(old.endpoint) > promoted + BUMP // 2
            new.wait_for(FENCED)
            wait_until(lambda: not accepts_writes(new.endpoint), "both clusters accept writes")
        finally:
            new.kill()


def test_a_gap_in_the_chain_makes_the_lost_writes_unknown(root):
    """A rollback of the repository has erased a whole timeline."""
    with archived_cluster(root, "2s") as cluster:
        [old], new = cluster.nodes, standby_of(cluster, f"file://{root}", "standby")
        try:
            new.start().wait_ready()
            old.kill()
            control(new, "standby", "promote", "--force")
            new.wait_for("base backup complete")
        finally:
            new.kill()
    records(root)[0].unlink()
    shutil.rmtree(*root.glob("*/00000001-*"))
    assert "the record of timeline 1 is missing" in ctl("standby", "lost", "--repository", f"file://{root}", check=False)


def test_a_timeline_that_a_restore_has_undone_remains_a_target(root, tmp_path):
    """The second restore returns to the first timeline, so the second one is nobody's ancestor."""
    url = f"file://{root}"
    with archived_cluster(root, "2s") as cluster:
        [node] = cluster.nodes
        ctl("backup", "mark", "first", "--repository", url, "--endpoints", node.endpoint)
        for name in "second", "third":
            node.kill()
            shutil.rmtree(node.data_dir)
            restore_member(supersede(node, root), url, "--mark", "first")
            holdfastctl(node.start().wait_for("base backup complete").endpoint, "put", "key", name)
            ctl("backup", "mark", name, "--repository", url, "--endpoints", node.endpoint)
            if name == "second":
                revision, time = revision_of(node.endpoint), datetime.now(timezone.utc).isoformat(timespec="milliseconds")
    for i, target in enumerate([["--mark", "second"], ["--revision", str(revision)], ["--time", time]]):
        assert f"Restored  revision {revision}" in ctl("restore", "--repository", url, *target, "--data-dir",
                                                       tmp_path / f"restored{i}")
    ctl("backup", "check", "--repository", url)
    for segment in layout.segments(root, "00000002-*"):
        segment.unlink()
    assert "second: the restore point cannot be restored" in ctl("backup", "check", "--repository", url, check=False)


def test_a_switch_refuses_a_clone(root, tmp_path):
    with archived_cluster(root, "2s") as cluster, Cluster(1) as other:
        [clone], standby = other.nodes, standby_of(cluster, f"file://{root}", "standby")
        restore_member(clone, f"file://{root}")
        try:
            standby.start().wait_ready()
            result = holdfastctl(standby.endpoint, "standby", "switch", "--from", other.start().endpoints, check=False)
            assert b"not started: --from is not the cluster" in result.stderr and accepts_writes(clone.endpoint)
        finally:
            standby.kill()


def test_a_superseded_cluster_gives_no_restore_point(root):
    """The successor's log has other entries at its position, even if they leave the revision unchanged."""
    url = f"file://{root}"
    with archived_cluster(root, "2s") as cluster, Cluster(1, flags=["--backup-repository", url], token="new") as new:
        [old], [node] = cluster.nodes, new.nodes
        old.stop()
        restore_member(supersede(node, root), url)
        node.start().wait_ready().wait_for("base backup complete")
        mark = ["backup", "mark", "stale", "--endpoints", old.endpoint, "--repository", url, "--archive-timeout=1s"]
        flags, old.flags = old.flags, old.flags[:4]
        old.start().wait_ready()
        assert "not the timeline of the cluster at --endpoints" in ctl(*mark, check=False)
        old.stop()
        old.flags = flags
        old.start().wait_for(FENCED)
        wait_until(lambda: "a fenced cluster or a fork" in ctl(*mark, check=False))
        assert not list(root.glob("*/*/restore-points/*"))


def test_a_second_repository_s_timeline_is_superseded_only_by_name(root, tmp_path):
    """Both repositories have a timeline 1, of unrelated clusters with the same ID."""
    first = tmp_path / "first"
    first.mkdir()
    ctl("backup", "init", "--repository", f"file://{first}")
    with archived_cluster(root, "2s") as cluster:
        [node], [rival] = cluster.nodes, root.glob("*/0*")
        node.kill()
        shutil.rmtree(node.data_dir)
        node.flags = [*node.flags[:4], "--backup-repository", f"file://{first}"]
        node.start().wait_ready().stop()
        node.flags += ["--backup-repository", f"file://{root}", "--supersede-timeline=1"]
        node.start().wait_for(rival.name).stop()
        assert len(records(root)) == 1
        node.flags[-1] = f"--supersede-timeline={rival.name}"
        node.start()
        wait_until(lambda: len(records(root)) == 2, "the named timeline was not superseded")


def test_a_restored_cluster_waits_for_its_repository(root):
    with archived_cluster(root, "20s") as cluster:
        [node] = cluster.nodes
        node.kill()
        shutil.rmtree(node.data_dir)
        restore_member(supersede(node, root), f"file://{root}")
        away = root.rename(root.with_name("away"))
        node.start().wait_for("the fence check is failing")
        assert holdfastctl(node.endpoint, "put", "--command-timeout=4s", "key", "early", check=False).returncode != 0
        away.rename(root)
        assert value(node.wait_ready()) == "first"


def test_a_superseded_cluster_does_not_return_without_its_mount(root):
    """An unmounted directory has no record of the promotion, like a repository that was rolled back."""
    with archived_cluster(root, "20s") as cluster:
        [old], new = cluster.nodes, standby_of(cluster, f"file://{root}", "standby")
        try:
            new.start().wait_ready()
            control(new, "standby", "promote", "--force")
            old.wait_for(FENCED)
            wait_until(lambda: not accepts_writes(old.endpoint), "both clusters accept writes")
        finally:
            new.kill()
        root.rename(root.with_name("away"))
        root.mkdir()
        wait_until(lambda: b"is mounted" in holdfastctl(old.endpoint, "unfence", "--timeout=1s", check=False).stderr,
                   "unfence does not say why it waits")
        assert not accepts_writes(old.endpoint) and not records(root)

        ctl("backup", "init", "--repository", f"file://{root}")
        refusal = holdfastctl(old.endpoint, "unfence", check=False)
        assert refusal.returncode != 0 and b"--supersede-timeline 2" in refusal.stderr
        holdfastctl(old.endpoint, "unfence", "--supersede-timeline=2")
        assert revision_of(old.endpoint) > BUMP + BUMP // 2


def test_a_forced_restart_gives_up_archived_writes_only_on_request(root, tmp_path):
    with archived_cluster(root, "2s") as cluster:
        [node] = cluster.nodes
        node.stop()
        stale = shutil.copytree(node.data_dir, tmp_path / "stale", ignore=shutil.ignore_patterns("*.sock"))
        holdfastctl(node.start().wait_ready().endpoint, "put", "key", "second")
        wait_until(lambda: "second" in latest(root), "the write was not archived")
        node.kill()
        shutil.rmtree(node.data_dir)
        shutil.move(stale, node.data_dir)
        away = root.rename(root.with_name("away"))
        flags, node.flags = node.flags, ["--force-new-cluster"]
        holdfastctl(node.start().wait_ready().endpoint, "put", "key", "forced")
        node.stop()
        node.flags = flags
        node.start().wait_ready()
        away.rename(root)
        node.wait_for("has entries that this cluster lacks")
        assert holdfastctl(node.endpoint, "unfence", check=False).returncode != 0
        assert "second" in latest(root) and len(records(root)) == 1


def test_the_second_repository_is_no_way_around_the_fence(root, tmp_path):
    second = tmp_path / "second"
    second.mkdir()
    with Cluster(1, flags=["--backup-repository", f"file://{root}", "--backup-repository", f"file://{second}"]) as cluster:
        [node] = cluster.start().nodes
        wait_until(lambda: layout.heartbeats(second) and layout.manifests(second),
                   "no heartbeat or base backup")
        twin = twin_of(node, tmp_path)
        twin.flags.remove("--backup-repository")
        twin.flags.remove(f"file://{root}")
        ctl("restore", "--repository", f"file://{second}", "--data-dir", twin.data_dir, "--name", node.name,
            "--initial-advertise-peer-urls", node.peer_url, *node.flags[:4])
        standby = standby_of(cluster, f"file://{second}", "standby")
        try:
            twin.start().wait_for("is still being written by a running cluster")
            assert not accepts_writes(twin.endpoint) and accepts_writes(node.endpoint)
            standby.start().wait_ready()
            node.kill()
            refusal = control(standby, "standby", "promote", "--force", check=False)
            assert refusal.returncode != 0 and b"cannot fence the cluster" in refusal.stderr
            assert "No superseded cluster" in ctl("standby", "lost", "--repository", f"file://{root}")
            assert "may be incomplete" in ctl("standby", "lost", "--repository", f"file://{second}", check=False)
        finally:
            twin.kill()
            standby.kill()


def test_a_restore_to_latest_does_not_drop_what_was_archived_later(root, tmp_path):
    with archived_cluster(root, "2s") as cluster:
        [node] = cluster.nodes
        twin = twin_of(node, tmp_path)
        ctl("restore", "--repository", f"file://{root}", "--data-dir", twin.data_dir, "--name", node.name,
            "--initial-advertise-peer-urls", node.peer_url, *node.flags[:4])
        holdfastctl(node.endpoint, "put", "key", "second")
        wait_until(lambda: "second" in latest(root), "the write was not archived")
        node.kill()
        try:
            twin.start().wait_for("has entries that this cluster lacks")
            assert not accepts_writes(twin.endpoint) and len(records(root)) == 1
        finally:
            twin.kill()


def test_a_standby_is_not_promoted_in_a_repository_that_the_cluster_has_left(root, tmp_path):
    moved = tmp_path / "moved"
    moved.mkdir()
    ctl("backup", "init", "--repository", f"file://{moved}")
    with archived_cluster(root, "20s") as cluster:
        [node], standby = cluster.nodes, standby_of(cluster, f"file://{root}", "standby")
        standby.flags[1] = node.peer_url
        try:
            standby.start().wait_ready()
            node.stop()
            node.flags[node.flags.index(f"file://{root}")] = f"file://{moved}"
            node.start().wait_for("starting a new timeline")
            wait_archived(cluster)
            holdfastctl(node.endpoint, "put", "key", "second")
            wait_until(lambda: has_value(standby, "key", "second"), "the standby does not follow the member")
            refusal = control(standby, "standby", "promote", "--force", check=False)
            assert refusal.returncode != 0 and b"has moved to another one" in refusal.stderr
            assert len(records(root)) == 1 and accepts_writes(node.endpoint)
            node.kill()
            promoted = control(standby, "standby", "promote", "--old-members-stopped", "--without-archive")
            assert b"may still be taking writes" in promoted.stderr
            assert value(standby) == "second"
        finally:
            standby.kill()


def test_a_clone_that_is_given_the_repository_of_its_original_does_no_harm(root, tmp_path):
    own = tmp_path / "own"
    own.mkdir()
    ctl("backup", "init", "--repository", f"file://{own}")
    with archived_cluster(root, "20s") as cluster:
        [node] = cluster.nodes
        clone = twin_of(node, tmp_path)
        ctl("restore", "--repository", f"file://{root}", "--data-dir", clone.data_dir, "--name", node.name,
            "--initial-advertise-peer-urls", node.peer_url, *node.flags[:4])
        repository = clone.flags.index(f"file://{root}")
        clone.flags[repository] = f"file://{own}"
        try:
            holdfastctl(clone.start().wait_ready().endpoint, "put", "key", "cloned")
            clone.stop()
            clone.flags[repository] = f"file://{root}"
            clone.start().wait_for(FENCED)
            assert accepts_writes(node.endpoint) and len(records(root)) == 1
            assert "cloned" not in latest(root)
        finally:
            clone.kill()


def test_a_cluster_without_its_first_repository_is_live_in_the_second(root, tmp_path):
    second = tmp_path / "second"
    second.mkdir()
    urls = [f"file://{root}", f"file://{second}"]
    with Cluster(1, [word for url in urls for word in ("--backup-repository", url)]) as cluster:
        [node] = cluster.start().nodes
        wait_until(lambda: layout.heartbeats(second), "no heartbeat")
        standby = standby_of(cluster, urls[0], "standby")
        cluster.nodes.append(standby)
        standby.flags += ["--backup-repository", urls[1]]
        standby.start().wait_ready()
        node.kill()
        with unreachable(root):
            holdfastctl(standby.endpoint, "standby", "promote", "--old-members-stopped", "--without-archive")
            wait_until(lambda: layout.heartbeats(second, "00000002-*"), "the promoted cluster looks lost")


def test_verify_skips_an_earlier_timeline_only_if_it_was_removed(root):
    repository = f"file://{root}"
    with Cluster(1, flags=["--backup-repository", repository]) as cluster:
        node, = cluster.start().nodes
        wait_archived(cluster)
        node.stop()
        shutil.rmtree(node.data_dir)
        restore_member(node, repository)
        supersede(node, root).start().wait_ready()
        wait_until(lambda: len(layout.manifests(root)) == 2, "no second base backup")
        wait_archived(cluster)
    assert "Earlier   timeline 00000001" in ctl("backup", "check", "--repository", repository)
    sampled = ctl("backup", "verify", "--days=7", "--window=1ms", "--repository", repository)
    assert "Omitted   any timelines before 00000002" in sampled and "older history; the next run starts over" in sampled
    earlier, = root.glob("*/00000001-*")
    shutil.rmtree(earlier)
    assert "Skipped   earlier timelines" in ctl("backup", "verify", "--repository", repository)
    earlier.symlink_to(earlier)  # it can no longer be listed
    assert holdfastctl("", "backup", "verify", "--repository", repository, check=False).returncode != 0
