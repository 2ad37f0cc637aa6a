"""The rows of docs/internals/lifecycle.md that no other file covers, and damage to the node record."""

import json
import os
import pathlib
import shutil

import pytest

from harness import layout
from harness.backup import restore_member, wait_archived
from harness.cluster import (HOLDFASTCTL, Cluster, Node, control, free_ports, holdfastctl, leader_of, run, status,
                             wait_until)
from harness.membership import get, members, put, wait_acknowledged
from harness.witness import wait_healthy, witness_add

EXIT_CORRUPT = 7
HAS_FORMED = "has already been restored from the same state"


def wipe(*nodes):
    for node in nodes:
        node.kill()
    for node in nodes:
        shutil.rmtree(node.data_dir)


def follower_of(cluster):
    leader = leader_of(cluster)
    return next(node for node in cluster.nodes if node is not leader)


def flip(path, offset):
    data = bytearray(path.read_bytes())
    data[offset] ^= 1
    path.write_bytes(data)


def test_damage_to_the_record_is_repaired_or_reported():
    with Cluster(1) as cluster:
        node, = cluster.nodes
        put(cluster.start(), "key", "kept")
        record = pathlib.Path(node.member_dir, "identity")
        for offset in 25, 4096 + 25:
            node.kill()
            flip(record, offset)
            assert get(node.start().wait_ready(), "key") == "kept"
        node.kill()
        flip(record, 25)
        flip(record, 4096 + 25)
        assert node.start().wait_exit() == EXIT_CORRUPT
        record.unlink()
        assert node.start().wait_exit() == EXIT_CORRUPT and not record.exists()


def test_an_old_copy_that_cannot_be_set_aside_stays_out_of_use():
    with Cluster(3) as cluster:
        node = follower_of(cluster.start())
        node.kill()
        copy = shutil.copytree(node.member_dir, f"{node.data_dir}.copy", ignore=shutil.ignore_patterns("*.sock"))
        put(cluster, "key", "after the copy")
        node.start().wait_ready()
        wait_acknowledged(cluster)
        node.kill()
        shutil.rmtree(node.member_dir)
        os.symlink(copy, node.member_dir)
        assert node.start().wait_exit() != 0 and "has lost acknowledged entries" in node.log
        assert node.start().wait_exit() != 0 and "has yielded" in node.log
        os.remove(node.member_dir)
        os.rename(copy, node.member_dir)
        assert get(node.start().wait_ready(), "key") == "after the copy" and node.old_directories


# ---- restores ----

def snapshot_restore(node, snapshot):
    run([HOLDFASTCTL, "snapshot", "restore", snapshot, "--data-dir", node.data_dir, "--name", node.name,
         "--initial-cluster", node.flags[1], "--initial-cluster-token", "test",
         "--initial-advertise-peer-urls", node.peer_url])


@pytest.mark.parametrize("third", ["blank", "same", "later"])
def test_a_restored_majority_serves_and_the_third_member_follows(tmp_path, third):
    with Cluster(3) as cluster:
        *majority, late = cluster.start().nodes
        for name in "same", "later":
            holdfastctl(late.endpoint, "put", "key", name)
            holdfastctl(late.endpoint, "snapshot", "save", tmp_path / name)
        wipe(*cluster.nodes)
        for node in majority:
            snapshot_restore(node, tmp_path / "same")
            node.start()
        assert get(majority[0].wait_ready(), "key") == "same"
        if third != "blank":
            snapshot_restore(late, tmp_path / third)
        assert get(late.start().wait_ready(), "key") == "same" and "state differs" not in late.log


@pytest.mark.parametrize("source", ["--backup-repository", "--witness"])
def test_a_restore_that_has_formed_does_not_form_again(tmp_path, source):
    root = tmp_path / "repository"
    root.mkdir()
    with Cluster(3, [source, f"file://{root}", "--backup-heartbeat-timeout", "1s"]) as cluster:
        first, second, third = cluster.start().nodes
        put(cluster, "key", "saved")
        holdfastctl(first.endpoint, "snapshot", "save", tmp_path / "saved")
        if source != "--witness":
            wait_archived(cluster)
            wait_until(lambda: layout.manifests(root))
        wipe(*cluster.nodes)
        for node in cluster.nodes:
            if source == "--witness":
                snapshot_restore(node, tmp_path / "saved")
            else:
                restore_member(node, f"file://{root}")
        again = shutil.copytree(second.data_dir, tmp_path / "again")
        first.start(), second.start().wait_ready()
        wait_until(lambda: source != "--witness" or len(list(root.glob("witness/clusters/*"))) > 3)
        first.kill()
        wipe(second)
        shutil.move(again, second.data_dir)
        second.start(), third.start().wait_for(HAS_FORMED)
        assert third.record["state"] == "restored"


# ---- new addresses ----

def move(node):
    node.kill()
    node.peer_port, = free_ports(1)
    return node.start()


def test_a_member_that_returns_at_a_new_address_is_moved():
    with Cluster(3) as cluster:
        node, other, _ = cluster.start().nodes
        put(cluster, "key", "kept")
        member_id = status(node)["header"]["member_id"]
        for _ in range(2):
            assert get(move(node).wait_ready(), "key") == "kept"
            wait_until(lambda: holdfastctl(cluster.endpoints, "survive", check=False).returncode == 0)
        member = members(cluster)[node.name]
        assert member["ID"] == member_id and member["peerURLs"] == [node.peer_url]
        other.kill()
        put(cluster, "key", "with its vote")


def test_a_member_finds_a_leader_that_has_moved_in_its_absence():
    with Cluster(5) as cluster:
        absent, leader, *_ = cluster.start().nodes
        absent.kill()
        leader.flags = [*leader.flags, "--leader-priority", "10"]
        move(leader).wait_ready().wait_for('"role":"leader"')
        put(cluster, "key", "later")
        assert get(absent.start().wait_ready(), "key") == "later"
        assert members(cluster)[leader.name]["peerURLs"] == [leader.peer_url]


def test_one_site_returns_without_the_initial_flags(tmp_path):
    with Cluster(2, ["--witness", f"file://{tmp_path}"]) as pair:
        witness_add(pair.start())
        a, b = pair.nodes
        put(pair, "key", "kept")
        wait_healthy(a)
        b.kill()
        put(pair, "key", "kept")
        a.kill()
        a.flags = ["--witness", f"file://{tmp_path}", "--initial-advertise-peer-urls", "http://localhost:2380"]
        assert get(a.start().wait_ready(), "key") == "kept"


def test_a_leader_with_an_empty_mount_keeps_the_witness(tmp_path):
    shared, empty = tmp_path / "shared", tmp_path / "empty"
    shared.mkdir(), empty.mkdir()
    with Cluster(2, ["--witness", f"file://{shared}"]) as pair:
        witness_add(pair.start())
        a, b = pair.nodes
        a.stop()
        a.flags = [*a.flags, "--witness", f"file://{empty}", "--leader-priority", "10"]
        a.start()
        wait_until(lambda: leader_of(pair) is a and len(list(empty.glob("witness/clusters/*"))) > 1)
        put(pair, "key", "kept")
        a.kill()
        put(pair, "key", "at the other site")
        assert "removed an unusable witness" not in a.log


# ---- with authentication ----

@pytest.fixture
def guarded(tmp_path):
    (tmp_path / "password").write_text("secret")
    with Cluster(3, ["--initial-root-password-file", str(tmp_path / "password")]) as cluster:
        yield cluster.start()


@pytest.mark.parametrize("flag", ["--join", "--spare"])
def test_a_stranger_waits_for_root(guarded, flag):
    first = guarded.nodes[0]
    node = Node("stranger", guarded.directory, *free_ports(2), [flag, first.peer_url])
    guarded.nodes.append(node)
    node.start().wait_for("as root, run `holdfastctl member add")
    assert node.record["state"] == "empty"
    wait_until(lambda: control(first, "member", "add", node.name, "--peer-urls", node.peer_url,
                               check=False).returncode == 0)
    node.wait_ready()


def test_a_new_address_needs_root_but_a_blank_disk_does_not(guarded):
    first, node, _ = guarded.nodes
    move(node).wait_for(f"as root, run `holdfastctl member update {node.name}")
    control(first, "member", "update", node.name, "--peer-urls", node.peer_url)
    node.wait_ready()
    wipe(first)
    first.start().wait_ready()


def test_doctor_fails_on_unverified_peers(guarded):
    report = holdfastctl(guarded.endpoints, "--user", "root:secret", "doctor", "-w", "json", check=False)
    assert any(finding["status"] == "failed" and "does not verify its peers" in finding["message"]
               for finding in json.loads(report.stdout)["findings"])
