"""Members that are started from old copies of their data directories, such as virtual machine snapshots."""

import shutil

import pytest

from harness import layout
from harness.backup import records, restore_member, wait_archived
from harness.cluster import HOLDFASTCTL, Cluster, Node, ctl, free_ports, holdfastctl, run, wait_until
from harness.rpc import Client
from harness.standby import accepts_writes, has_value, standbys_of, state, unreachable

FENCED = "this cluster is fenced"
DIVERGED = "diverged"
WRITES = 10  # more than the entries of a restart
FIRST_SKIP_TERM_MAX = 8200  # state/members/epoch.h


@pytest.fixture
def root(tmp_path):
    (tmp_path / "repository").mkdir()
    return tmp_path / "repository"


def archiving(*roots):
    return [flag for root in roots for flag in ("--backup-repository", f"file://{root}")]


def put_many(cluster, key, count=WRITES):
    for _ in range(count):
        holdfastctl(cluster.endpoints, "put", key, "value")


def wait_restorable(cluster, *roots):
    wait_until(lambda: all(layout.manifests(root) for root in roots), "no base backup")
    wait_archived(cluster)


def copies_take(nodes):
    for node in nodes:
        node.kill()
        run(["cp", "-a", node.data_dir, f"{node.data_dir}.copy"])


def copies_put_back(nodes):
    for node in nodes:
        node.kill()
        shutil.rmtree(node.data_dir)
        shutil.move(f"{node.data_dir}.copy", node.data_dir)


def outgrow_one_skip(cluster, root):
    """Restarts the cluster without its repository until its term is higher than one such restart can reach."""
    term = 0
    while term <= FIRST_SKIP_TERM_MAX:
        for node in cluster.nodes:
            node.kill()
        with unreachable(root):
            put_many(cluster.start(), "archived", 1)
            with Client(cluster.nodes[0].endpoint) as client:
                term = client.range(b"archived").header.raft_term


def roll_back(cluster, *roots, standbys=(), outages=False):
    """Leaves the nodes stopped, and without the key "archived". With `outages`, the archive ends with higher terms
    than the copies can reach. Its first new entries skip none, so a copy cannot draw their term by chance."""
    copies_take([*cluster.nodes, *standbys])
    put_many(cluster.start(), "archived")
    if outages:
        outgrow_one_skip(cluster, roots[0])
    wait_restorable(cluster, *roots)
    copies_put_back([*cluster.nodes, *standbys])


def overtake(cluster):
    """Afterwards the copies have a longer log than the archive."""
    put_many(cluster, "copy", 3 * WRITES)


def lost(root):
    return run([HOLDFASTCTL, "standby", "lost", "--repository", f"file://{root}"], check=False)


def expect_archive_intact(cluster, root):
    [node] = cluster.nodes
    node.kill()
    assert len(records(root)) == 1
    shutil.rmtree(node.data_dir)
    restore_member(node, f"file://{root}")
    node.flags = node.flags[:4]
    node.start().wait_ready()
    assert has_value(node, "archived", "value") and not has_value(node, "copy", "value")


@pytest.fixture
def single(root):
    with Cluster(1, archiving(root)) as cluster:
        wait_restorable(cluster.start(), root)
        yield cluster


def test_a_copy_that_starts_before_the_repository_is_mounted_is_fenced(single, root):
    roll_back(single, root)
    root.rename(root.with_suffix(".away"))
    root.mkdir()
    overtake(single.start())
    shutil.rmtree(root)
    root.with_suffix(".away").rename(root)
    single.nodes[0].wait_for(FENCED)
    expect_archive_intact(single, root)


def test_recover_plan_does_not_vouch_for_a_quorum_of_copies(single, root):
    [node] = single.nodes
    node.stop()
    plan = ["recover", "plan", node.data_dir]
    assert "The archive has nothing" in ctl(*plan, "--repository", f"file://{root}")
    roll_back(single, root)
    assert "unless they are old copies" in ctl(*plan)
    assert "they are old copies" in ctl(*plan, "--repository", f"file://{root}", check=False)


def test_a_copy_that_is_given_only_the_second_repository_is_fenced(root, tmp_path):
    first = tmp_path / "first"
    first.mkdir()
    with Cluster(1, archiving(first, root)) as cluster:
        [node] = cluster.start().nodes
        wait_restorable(cluster, first, root)
        roll_back(cluster, first, root)
        node.flags = node.flags[:4] + archiving(root)
        node.start().wait_for(FENCED)
        expect_archive_intact(cluster, root)


def test_a_copy_from_before_archiving_uploads_no_base_backup(root):
    with Cluster(1) as cluster:
        [node] = cluster.start().nodes
        holdfastctl(node.endpoint, "put", "shared", "value")
        node.flags += archiving(root)
        roll_back(cluster, root)
        node.flags = node.flags[:4]
        overtake(cluster.start())
        node.kill()
        node.flags += archiving(root)
        node.start().wait_for(FENCED)
        expect_archive_intact(cluster, root)


@pytest.mark.parametrize("outages, writes", [(False, 3 * WRITES), (True, 3)])
def test_a_copy_that_has_served_cannot_be_forced(root, outages, writes):
    with Cluster(2, archiving(root)) as cluster:
        wait_restorable(cluster.start(), root)
        roll_back(cluster, root, outages=outages)
        with unreachable(root):
            put_many(cluster.start(), "copy", writes)
            for node in cluster.nodes:
                node.kill()
        assert DIVERGED in ctl("recover", "plan", node.data_dir, "--repository", f"file://{root}", check=False)
        node.flags.append("--force-new-cluster")
        assert node.start().wait_exit() != 0 and DIVERGED in node.log


def test_a_standby_that_has_followed_a_copy_does_not_continue_the_archive(single, root):
    with standbys_of(single.peer_urls, f"file://{root}") as group:
        [standby] = group.start().nodes
        roll_back(single, root, standbys=[standby])
        with unreachable(root):
            overtake(single.start())
            holdfastctl(single.endpoints, "put", "last", "value")
            standby.start()
            wait_until(lambda: has_value(standby, "last", "value"))
            single.nodes[0].kill()
        wait_until(lambda: DIVERGED in state(standby), "the standby has not noticed")
        expect_archive_intact(single, root)


@pytest.mark.parametrize("outages", [False, True])
def test_copies_that_are_demoted_one_by_one_save_their_writes(root, outages):
    url = f"file://{root}"
    with Cluster(2, archiving(root)) as cluster, standbys_of(url, url) as group:
        wait_restorable(cluster.start(), root)
        roll_back(cluster, root, outages=outages)
        with unreachable(root):
            put_many(cluster.start(), "copy", 3)
            for node in cluster.nodes:
                node.kill()
        holdfastctl(group.start().endpoints, "standby", "promote", "--force")
        for node in cluster.nodes:
            node.flags += ["--standby-of", url]
        cluster.nodes[0].start().wait_for(DIVERGED)
        cluster.nodes[1].start()
        wait_until(lambda: b"  copy\n" in lost(root).stdout, "the copy's write is not listed")


def test_of_two_running_copies_one_is_fenced_and_its_writes_are_listed(single, root):
    """Both write while the repository is away, so neither can tell until it archives."""
    [node] = single.nodes
    holdfastctl(node.endpoint, "put", "shared", "value")
    copies_take([node])
    twin = Node(node.name, node.directory, *free_ports(2),
                [*node.flags, "--initial-advertise-peer-urls", node.peer_url])
    twin.data_dir += ".copy"
    single.nodes.append(twin)
    keys = {node: "original", twin: "twin"}
    with unreachable(root):
        for copy in single.start().nodes:
            holdfastctl(copy.endpoint, "put", keys[copy], "value")
    wait_until(lambda: any(FENCED in copy.log for copy in keys), "both copies serve")
    loser, winner = sorted(keys, key=lambda copy: FENCED not in copy.log)
    assert accepts_writes(winner.endpoint) and not accepts_writes(loser.endpoint) and len(records(root)) == 1
    wait_until(lambda: (result := lost(root)).returncode == 0 and result.stdout, "no complete list")
    assert [line.split()[-1] for line in lost(root).stdout.decode().splitlines() if " put " in line] == [keys[loser]]
