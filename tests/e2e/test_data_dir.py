"""Procedures that work on etcd's data directory work here: DATA_DIR/member, restores, changed flags."""

import os
import pathlib
import shutil

import pytest

from harness.backup import wait_archived
from harness.certs import Authority
from harness.cluster import HOLDFASTCTL, Cluster, Etcd, Node, free_ports, holdfastctl, run, status, wait_until
from harness.membership import get, put
from harness.witness import wait_healthy, witness_add


@pytest.fixture
def single():
    with Cluster(1) as cluster:
        put(cluster.start(), "key", "saved")
        holdfastctl(cluster.endpoints, "snapshot", "save", f"{cluster.directory}/saved.db")
        put(cluster, "key", "later")
        cluster.nodes[0].kill()  # before the first flush, so that the store has no membership
        yield cluster


def restore(cluster, data_dir, check=True):
    return run([HOLDFASTCTL, "snapshot", "restore", f"{cluster.directory}/saved.db", "--data-dir", data_dir],
               check=check)


def copy_of(cluster, node, name):
    """Adds a process with its own ports on a copy of the stopped node's directory."""
    copy = Node(name, f"{cluster.directory}/copies", *free_ports(2), node.flags)
    shutil.copytree(node.member_dir, copy.member_dir, ignore=shutil.ignore_patterns("*.sock"))
    cluster.nodes.append(copy)
    return copy


def test_the_member_directory_can_be_exchanged_and_deleted(single):
    node, = single.nodes
    restore(single, f"{single.directory}/missing/parents")
    shutil.rmtree(node.member_dir)
    assert not os.listdir(node.data_dir), "OpenShift's restore script insists on that"
    shutil.move(f"{single.directory}/missing/parents/member", node.data_dir)
    assert get(node.start().wait_ready(), "key") == "saved"
    node.kill()
    shutil.rmtree(node.member_dir)
    assert get(node.start().wait_ready(), "key") == ""


def test_a_restore_stays_within_the_data_directory(single):
    target = pathlib.Path(single.directory, "volume")
    (target / "lost+found").mkdir(parents=True)
    inode = target.stat().st_ino
    restore(single, target)
    assert target.stat().st_ino == inode, "it might have been a mount point"
    assert b"not empty" in restore(single, target, check=False).stderr
    assert b"not empty" in restore(single, single.directory, check=False).stderr


@pytest.mark.parametrize("is_restored", [False, True])
def test_etcd_refuses_the_directory(single, is_restored):
    node, = single.nodes
    if is_restored:
        shutil.rmtree(node.data_dir)
        restore(single, node.data_dir)
    before = sorted(os.listdir(node.member_dir))
    single.nodes.append(Etcd(node.name, single.directory, node.client_port, node.peer_port, node.flags))
    assert not single.nodes[-1].start().serves_or_exits()
    assert sorted(os.listdir(node.member_dir)) == before


def test_a_directory_that_was_set_aside_can_be_started(single):
    node, = single.nodes
    node.data_dir = shutil.move(node.member_dir, f"{node.member_dir}.old-1")
    assert get(node.start().wait_ready(), "key") == "later"


def test_the_operators_own_journal_is_left_alone(single):
    node, = single.nodes
    journal = pathlib.Path(node.data_dir, "journal")
    journal.mkdir()
    (journal / "system.journal").touch()
    assert get(node.start().wait_ready(), "key") == "later"
    node.kill()
    shutil.rmtree(node.member_dir)
    node.start().wait_ready()
    assert os.listdir(journal) == ["system.journal"]


@pytest.mark.parametrize("flags", [
    ["--initial-cluster-token", "other"],
    ["--initial-cluster", "a=http://127.0.0.1:1,b=http://127.0.0.1:2"],
    ["--initial-cluster", "nonsense"],
    ["--initial-cluster-state", "existing"],
    ["--initial-advertise-peer-urls", "http://127.0.0.1:1"],
    ["--name", "other"],
], ids=" ".join)
def test_bootstrap_flags_are_ignored_once_there_is_data(single, flags):
    node, = single.nodes
    node.flags = [*node.flags, *flags]
    assert get(node.start().wait_ready(), "key") == "later"


def test_a_single_member_can_grow_after_a_restart_without_its_peer_url(single):
    """RKE2 passes it only for the first start, so the default makes the member look moved."""
    node, = single.nodes
    node.flags = [*node.flags, "--initial-advertise-peer-urls", "http://localhost:2380"]
    node.start().wait_ready()
    single.nodes.append(Node("n2", single.directory, *free_ports(2), ["--join", node.peer_url]))
    assert get(single.nodes[-1].start().wait_ready(), "key") == "later"


def test_a_default_restore_is_refused_by_a_member_of_a_larger_cluster(single):
    with Cluster(3) as trio:
        node = trio.nodes[0]
        restore(single, node.data_dir)
        assert node.start().wait_exit() != 0 and "restored with fewer members" in node.log


def test_the_request_limit_can_be_raised(single):
    node, = single.nodes
    node.flags = [*node.flags, "--max-request-bytes", str(20 << 20)]
    holdfastctl(node.start().wait_ready().endpoint, "--max-request-bytes", str(20 << 20), "put", "large",
                stdin=b"x" * (17 << 20))
    node.kill()
    assert len(get(node.start().wait_ready(), "large")) == 17 << 20 and get(node, "key") == "later"


def test_a_copy_does_not_use_the_witness_but_a_renamed_member_does(tmp_path):
    with Cluster(2, flags=["--witness", f"file://{tmp_path}"]) as pair:
        witness_add(pair.start())
        a, b = pair.nodes
        member_id = status(a)["header"]["member_id"]
        a.kill()
        b.kill()
        copy = copy_of(pair, a, a.name).start().wait_for("cannot use the witness")
        assert not status(copy).get("leader")
        copy.kill()
        a.flags = [*a.flags, "--name", "renamed"]
        a.start(), b.start()
        a.wait_for("another voter has confirmed")
        wait_healthy(a)
        b.kill()
        a.wait_for("won the witness's vote")
        assert status(a)["header"]["member_id"] == member_id


def test_a_copy_is_refused_by_its_peers_even_after_a_refused_forced_restart(tmp_path):
    with Cluster(2, flags=["--witness", f"file://{tmp_path}"]) as pair:
        witness_add(pair.start())
        a, b = pair.nodes
        a.kill()
        copy = copy_of(pair, a, "copy")
        record = pathlib.Path(copy.member_dir, "identity").read_bytes()
        copy.flags = [*a.flags, "--force-new-cluster"]
        assert copy.start().wait_exit() != 0
        assert pathlib.Path(copy.member_dir, "identity").read_bytes() == record
        copy.flags = a.flags
        copy.start().wait_for("has not been reached at the peer URL")


def test_the_original_does_not_use_the_witness_once_its_copy_has_taken_over(tmp_path):
    with Cluster(2, flags=["--witness", f"file://{tmp_path}"]) as pair:
        witness_add(pair.start())
        a, b = pair.nodes
        holdfastctl(a.endpoint, "member", "update", f"{status(a)['header']['member_id']:x}",
                    f"--peer-urls=http://127.0.0.1:{free_ports(1)[0]}")
        a.kill()
        b.kill()
        a.start().wait_for("cannot use the witness").wait_for("has another peer URL for this member")
        assert not status(a).get("leader")


class TlsPeer(Node):
    peer_host = "127.0.0.1"

    @property
    def peer_url(self):
        return f"https://{self.peer_host}:{self.peer_port}"


def test_the_operator_confirms_a_move_for_which_there_is_no_leader(tmp_path):
    authority = Authority(str(tmp_path))
    cert, key = authority.sign("peer")
    with Cluster(3, node_class=TlsPeer, flags=["--peer-cert-file", cert, "--peer-key-file", key,
                                               "--peer-trusted-ca-file", authority.cert]) as cluster:
        moved, down, survivor = cluster.start().nodes
        put(cluster, "key", "kept")
        moved.stop()
        put(cluster, "key", "kept")  # wait until there is a leader again
        down.kill()
        moved.peer_host = "127.0.0.2"
        cert, key = authority.sign("moved", hosts="IP:127.0.0.1,IP:127.0.0.2")
        moved.flags = [*moved.flags, "--peer-cert-file", cert, "--peer-key-file", key]
        run([HOLDFASTCTL, "data-dir", "accept", "--unsigned", moved.data_dir])  # confirms something else
        survivor.wait_for("no quorum")
        moved.start().wait_for("no quorum").wait_for("only and latest directory").stop()
        assert b"the cluster can split" in run([HOLDFASTCTL, "data-dir", "accept", moved.data_dir]).stdout
        assert get(moved.start().wait_ready(), "key") == "kept"
        wait_until(lambda: moved.peer_url in holdfastctl(survivor.endpoint, "member", "list").stdout.decode())
        down.start().wait_ready()
        survivor.kill()
        wait_until(lambda: holdfastctl(moved.endpoint, "put", "key", "later", check=False).returncode == 0)


def test_a_moved_single_member_archives_once_the_operator_confirms(tmp_path):
    with Cluster(1, flags=["--backup-repository", f"file://{tmp_path}"]) as cluster:
        put(cluster.start(), "key", "first")
        wait_archived(cluster)
        cluster.nodes[0].stop()
        copy = copy_of(cluster, cluster.nodes[0], "moved")
        before = sorted(tmp_path.rglob("*"))
        for _ in range(2):
            holdfastctl(copy.start().wait_ready().wait_for("may be a copy").endpoint, "put", "key", "second")
            copy.kill()
        assert sorted(tmp_path.rglob("*")) == before
        run([HOLDFASTCTL, "data-dir", "accept", copy.data_dir])
        copy.start().wait_ready()
        wait_archived(cluster)
