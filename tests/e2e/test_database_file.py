"""Scripts test for member/snap/db and member/wal/*.wal, and back a member up by copying the former."""

import json
import os
import pathlib
import shutil

import pytest

from harness.cluster import HOLDFASTCTL, Cluster, Etcd, NewEtcd, Node, etcdctl, holdfastctl, run, status
from harness.membership import get, put
from harness.metrics import skip_if_sanitized
from harness.rpc import Client, Put

PAGE_BYTES = 4096
FOREIGN_DATA = 4
needs_new_etcd = pytest.mark.skipif(not os.path.exists(NewEtcd.program), reason="needs `make peers`")


def database(node):
    return pathlib.Path(node.member_dir, "snap", "db")


def has_log(node):
    return any(pathlib.Path(node.member_dir).glob("wal/*.wal"))


def contents(directory):
    return {path: path.is_file() and path.read_bytes() for path in pathlib.Path(directory).rglob("*")}


def restore(file, data_dir, *flags):
    return run([HOLDFASTCTL, "snapshot", "restore", file, "--data-dir", data_dir, *flags], check=False)


def status_of(file):
    return run([HOLDFASTCTL, "snapshot", "status", file, "-w", "json"], check=False)


@pytest.fixture
def node():
    """A member that was stopped cleanly, with enough keys for several pages."""
    with Cluster(1) as cluster:
        cluster.start()
        for i in range(20):
            holdfastctl(cluster.endpoints, "put", f"key{i}", str(i) * 500)
        cluster.nodes[0].stop()
        yield cluster.nodes[0]


def test_a_copy_of_a_stopped_member_has_every_write(node, tmp_path):
    lease = etcdctl(node.start().wait_ready().endpoint, "lease", "grant", "1000").stdout.split()[1].decode()
    etcdctl(node.endpoint, "put", "last", "write", "--lease", lease)
    revision = status(node)["header"]["revision"]
    node.stop()
    copy = shutil.copy(database(node), tmp_path)
    before = contents(tmp_path)
    found = json.loads(status_of(copy).stdout)
    assert (found["revision"], found["totalKey"]) == (revision, 21)
    assert b"is not an etcd data directory" in restore(node.data_dir, tmp_path / "never").stderr
    shutil.rmtree(node.data_dir)
    assert b"use --skip-hash-check" in restore(copy, node.data_dir).stderr
    assert restore(copy, node.data_dir, "--skip-hash-check").returncode == 0
    assert contents(tmp_path) == before and has_log(node)
    assert get(node.start().wait_ready(), "last") == "write" and get(node, "key7") == "7" * 500
    assert lease.encode() in etcdctl(node.endpoint, "lease", "list").stdout


def test_a_torn_copy_is_never_taken_for_other_data(node, tmp_path):
    """Each page is replaced with each of its neighbours, as if a flush had reused it, and the file is cut there."""
    whole, expected = database(node).read_bytes(), status_of(database(node)).stdout
    refusals = 0
    for at in range(2 * PAGE_BYTES, len(whole), PAGE_BYTES):
        neighbours = whole[at - PAGE_BYTES:at], whole[at + PAGE_BYTES:at + 2 * PAGE_BYTES]
        number, rest = whole[at:at + 8], whole[at + PAGE_BYTES:]
        for torn in whole[:at], *(whole[:at] + number + page[8:] + rest for page in neighbours):
            (tmp_path / "db").write_bytes(torn)
            result = status_of(tmp_path / "db")
            refusals += result.returncode
            assert result.stdout == expected or (result.returncode == 1 and b"torn" in result.stderr), result
    assert refusals > 0


def test_an_encrypted_or_unflushed_copy_is_refused(tmp_path):
    (tmp_path / "key").write_text("ab" * 32)
    (tmp_path / "key").chmod(0o600)
    with Cluster(1, ["--encryption-key", f"file:{tmp_path}/key"]) as cluster:
        put(cluster.start(), "key", "value")
        node, = cluster.nodes
        assert b"has no data" in status_of(database(node)).stderr
        node.stop()
        assert b"is encrypted" in restore(database(node), tmp_path / "never", "--skip-hash-check").stderr
        assert not (tmp_path / "never").exists()


def test_a_member_does_not_start_on_the_database_alone(node):
    shutil.move(database(node).parent, node.directory)
    shutil.rmtree(node.member_dir)
    shutil.copytree(f"{node.directory}/snap", database(node).parent)
    assert node.start().wait_exit() == FOREIGN_DATA and "--skip-hash-check" in node.log


def test_a_member_has_a_log_once_it_belongs_to_a_cluster():
    with Cluster(2) as cluster:
        first = cluster.nodes[0].start().wait_for("listening for clients")
        assert not has_log(first)
        first.kill()
        assert all(has_log(node) and database(node).is_file() for node in cluster.start().nodes)


@pytest.mark.parametrize("etcd_class", [Etcd, pytest.param(NewEtcd, marks=needs_new_etcd)])
@pytest.mark.parametrize("is_blank", [False, True])
def test_etcd_refuses_the_directory_and_leaves_it_unchanged(etcd_class, is_blank):
    with Cluster(2 if is_blank else 1) as cluster:
        node = cluster.nodes[0].start()
        node.wait_for("listening for clients") if is_blank else node.wait_ready()
        node.kill()
        before = contents(node.data_dir)
        etcd = etcd_class(node.name, node.directory, node.client_port, node.peer_port, node.flags)
        cluster.nodes.append(etcd)
        assert etcd.start().wait_exit() != 0
        assert contents(node.data_dir) == before


def test_a_small_address_space_limits_the_store_instead_of_preventing_the_start():
    skip_if_sanitized()
    class Limited(Node):
        def command(self):
            return ["prlimit", f"--as={400 << 30}", *super().command()]

    with Cluster(1, node_class=Limited) as cluster:
        node, = cluster.start().nodes
        holdfastctl(node.endpoint, "put", "key", "value")
        assert "the address space limits the size of the store" in node.log


def test_a_store_from_a_large_address_space_is_readable_in_a_small_one(node):
    """The file records the map size of 4 TiB. Some arm64 kernels have 39 address bits, or 512 GiB."""
    skip_if_sanitized()
    for command in ["snapshot", "status", database(node)], ["recover", "plan", node.data_dir]:
        expected = run([HOLDFASTCTL, *command]).stdout
        assert run(["prlimit", f"--as={400 << 30}", HOLDFASTCTL, *command]).stdout == expected


def test_a_restore_can_be_copied_over_the_old_directory(node, tmp_path):
    holdfastctl(node.start().wait_ready().endpoint, "put", "key", "saved")
    holdfastctl(node.endpoint, "snapshot", "save", tmp_path / "saved.db")
    holdfastctl("", "snapshot", "restore", tmp_path / "saved.db", "--data-dir", tmp_path / "restored",
                "--name", node.name, "--initial-advertise-peer-urls", node.peer_url, *node.flags[:4])
    for _ in range(2):
        with Client(node.endpoint) as client:
            for _ in range(40):
                client.kv.Put(Put(key=b"key", value=os.urandom(1 << 20)))
        node.stop()
        assert len(list(pathlib.Path(node.member_dir).glob("journal/*.seg"))) > 2
        shutil.copytree(tmp_path / "restored/member", node.member_dir, dirs_exist_ok=True)
        assert get(node.start().wait_ready(), "key") == "saved"
