"""Snapshots: from etcd to Holdfast and back, into clusters of other sizes, and from damaged files. Uses
           Debian's etcd."""

import base64
import contextlib
import hashlib
import json
import os
import shutil
import signal
import socket
import threading
import urllib.request

import pytest

from harness.backup import BUMP
from harness.cluster import (HOLDFASTCTL, Cluster, Etcd, NewEtcd, etcdctl, holdfastctl, keys_of, revision_of,
                             run)
from harness.rpc import Client, pb


def restore(node, source, *flags, check=True):
    """Restores with the flags that the node starts with, as operators do."""
    return run([HOLDFASTCTL, "snapshot", "restore", source, "--name", node.name,
                "--data-dir", node.data_dir, "--initial-advertise-peer-urls", node.peer_url,
                *node.flags, *flags], check=check)


def fill(endpoint):
    for i in range(50):
        etcdctl(endpoint, "put", f"key{i:03}", f"value{i}")
    etcdctl(endpoint, "del", "key007")
    etcdctl(endpoint, "compaction", "20")
    etcdctl(endpoint, "put", "key001", "x" * 100_000)


@pytest.fixture(scope="module")
def etcd_snapshot(tmp_path_factory):
    """Returns a snapshot of an etcd, its data directory after shutdown, and its keys and revision."""
    directory = tmp_path_factory.mktemp("etcd")
    path = str(directory / "etcd.db")
    with Cluster(1, node_class=Etcd) as etcd:
        etcd.start()
        endpoint = etcd.endpoints
        fill(endpoint)
        etcdctl(endpoint, "snapshot", "save", path)
        keys, revision = keys_of(endpoint), revision_of(endpoint)
        running = run([HOLDFASTCTL, "snapshot", "restore", etcd.nodes[0].data_dir, "--data-dir",
                       str(directory / "never")], check=False)
        etcd.nodes[0].stop()
        shutil.copytree(etcd.nodes[0].data_dir, directory / "data")
    assert "in use by a running etcd" in running.stderr.decode()
    assert not os.path.exists(directory / "never")
    return path, str(directory / "data"), keys, revision


@pytest.mark.smoke
def test_five_members_from_one_snapshot_of_etcd(etcd_snapshot):
    path, _, keys, revision = etcd_snapshot
    with Cluster(5) as cluster:
        for node in cluster.nodes:
            output = restore(node, path).stdout.decode()
            assert f"at revision {revision + BUMP}\n" in output
        cluster.start()
        for node in cluster.nodes:
            assert keys_of(node.endpoint) == keys
        assert revision_of(cluster.endpoints) == revision + BUMP
        compacted = etcdctl(cluster.endpoints, "get", "key001", f"--rev={revision}", check=False)
        assert b"required revision has been compacted" in compacted.stderr
        etcdctl(cluster.endpoints, "put", "new", "key")
        assert keys_of(cluster.nodes[4].endpoint)[-1][3] == revision + BUMP + 1
        for node in cluster.nodes:
            node.kill()
        cluster.start()
        assert keys_of(cluster.nodes[0].endpoint)[:-1] == keys


def restore_to_etcd(node, saved):
    flags = ["snapshot", "restore", saved, "--name", node.name, "--data-dir", node.data_dir,
             "--initial-advertise-peer-urls", node.peer_url, *node.flags]
    if isinstance(node, NewEtcd):
        run([NewEtcd.program + "utl", *flags])
    else:
        etcdctl("", *flags)


@pytest.mark.parametrize("etcd_class", [Etcd, NewEtcd])
def test_back_to_etcd(etcd_snapshot, tmp_path, etcd_class):
    """etcd gets back the same keys with their history, plus what was written in between."""
    if not os.path.exists(etcd_class.program):
        pytest.skip("`make peers` builds it")
    path, _, _, revision = etcd_snapshot
    saved = str(tmp_path / "holdfast.db")
    with Cluster(3) as cluster:
        for node in cluster.nodes:
            restore(node, path, "--keep-revisions")
        cluster.start()
        etcdctl(cluster.endpoints, "put", "key010", "changed here")
        etcdctl(cluster.endpoints, "del", "key011")
        holdfastctl(cluster.nodes[2].endpoint, "snapshot", "export", "--etcd", saved)
        keys = keys_of(cluster.endpoints)
    with Cluster(3, node_class=etcd_class) as cluster:
        for node in cluster.nodes:
            restore_to_etcd(node, saved)
        cluster.start()
        assert keys_of(cluster.endpoints) == keys
        assert revision_of(cluster.endpoints) == revision + 2
        assert etcdctl(cluster.endpoints, "get", "key011", f"--rev={revision}").stdout == (
            b"key011\nvalue11\n")


@pytest.mark.tsan
def test_a_snapshot_has_what_was_acknowledged_before(tmp_path):
    """Includes unflushed writes. A member without a quorum can still save a snapshot."""
    saved = str(tmp_path / "db")
    with Cluster(3) as cluster:
        cluster.start()
        node = cluster.nodes[0]
        for i in range(3):
            etcdctl(node.endpoint, "put", "count", str(i))
            etcdctl(node.endpoint, "snapshot", "save", saved)
            info = json.loads(holdfastctl("", "snapshot", "status", saved, "-w", "json").stdout)
            assert info["revision"] == i + 2 and info["totalKey"] == 1
        for other in cluster.nodes[1:]:
            other.kill()
        etcdctl(node.endpoint, "snapshot", "save", saved)
        assert json.loads(
            holdfastctl("", "snapshot", "status", saved, "-w", "json").stdout)["revision"] == 4


class CuttingProxy:
    """A proxy that drops each of its first `cuts` connections after `cut_after` bytes from the server."""

    def __init__(self, to_port, cut_after, cuts):
        self.to_port = to_port
        self.cut_after = cut_after
        self.cuts = cuts
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.endpoint = "127.0.0.1:%d" % self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            client, _ = self.listener.accept()
            server = socket.create_connection(("127.0.0.1", self.to_port))
            threading.Thread(target=self.forward, args=(client, server, None), daemon=True).start()
            limit = self.cut_after if self.cuts > 0 else None
            self.cuts -= 1
            threading.Thread(target=self.forward, args=(server, client, limit), daemon=True).start()

    def forward(self, source, target, limit):
        passed = 0
        try:
            while limit is None or passed < limit:
                chunk = source.recv(1 << 16)
                if not chunk:
                    break
                target.sendall(chunk)
                passed += len(chunk)
        except OSError:
            pass
        for end in (source, target):
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)


def test_save_resumes_after_lost_connections(tmp_path):
    saved = tmp_path / "db"
    with Cluster(1) as cluster:
        cluster.start()
        with Client(cluster.endpoints) as client:
            for i in range(100):
                client.put(b"key%d" % i, os.urandom(100_000))
        proxy = CuttingProxy(cluster.nodes[0].client_port, cut_after=3_000_000, cuts=3)
        output = holdfastctl(proxy.endpoint, "snapshot", "save", str(saved)).stdout.decode()
        assert output == f"Snapshot saved at {saved}\nServer version 3.7.0\n"
        assert proxy.cuts == -2  # resumed each time: four connections for ten megabytes, and one to ask for the quota
        info = json.loads(holdfastctl("", "snapshot", "status", str(saved), "-w", "json").stdout)
        assert info["totalKey"] == 100 and info["revision"] == 101
        assert not os.path.exists(f"{saved}.part")
        refused = holdfastctl("127.0.0.1:1,127.0.0.1:2", "snapshot", "save", str(saved), check=False)
        assert b"not multiple" in refused.stderr


def test_a_snapshot_that_is_not_resumable_starts_over():
    """Its responses have no ID, from which the client concludes that they are a whole file."""
    is_resumable, resume_id, resume_offset = b"\xc0\x3e\x01", b"\xc9\x3e", b"\xd0\x3e"  # unknown to etcd's schema
    with Cluster(1) as cluster, Client(cluster.start().endpoints) as client:
        for i in range(200):
            client.put(b"key%d" % i, os.urandom(100_000))
        snapshot = client.channel.unary_stream("/etcdserverpb.Maintenance/Snapshot")
        responses = snapshot(is_resumable)
        first = next(r for r in responses if pb.SnapshotResponse.FromString(r).blob)
        responses.cancel()
        client.put(b"after", b"the cancellation")
        snapshot_id = first[-8:]  # the last field, since the offset is 0
        responses = snapshot(resume_id + snapshot_id + resume_offset + b"\x01")
        file = b"".join(pb.SnapshotResponse.FromString(r).blob for r in responses)
        assert hashlib.sha256(file[:-32]).digest() == file[-32:]


def test_a_snapshot_as_json(tmp_path):
    saved = tmp_path / "db"
    with Cluster(1) as cluster:
        cluster.start()
        etcdctl(cluster.endpoints, "put", "a", "b")
        url = cluster.nodes[0].client_url + "/v3/maintenance/snapshot"
        with urllib.request.urlopen(url, data=b"{}") as response:
            chunks = [json.loads(line)["result"] for line in response.read().splitlines()]
    saved.write_bytes(b"".join(base64.b64decode(chunk.get("blob", "")) for chunk in chunks))
    assert all(set(p) <= {"remaining_bytes", "blob", "version"} for p in chunks)
    info = json.loads(holdfastctl("", "snapshot", "status", str(saved), "-w", "json").stdout)
    assert info["totalKey"] == 1 and info["revision"] == 2


def test_an_etcd_data_directory_is_restored_with_its_revisions(etcd_snapshot):
    _, data, keys, revision = etcd_snapshot
    with Cluster(1) as cluster:
        restore(cluster.nodes[0], data, "--keep-revisions")
        cluster.start()
        assert keys_of(cluster.endpoints) == keys
        assert revision_of(cluster.endpoints) == revision
        old = etcdctl(cluster.endpoints, "get", "key007", f"--rev={revision - 3}").stdout
        assert old == b"key007\nvalue7\n"


def test_writes_that_are_only_in_the_etcd_wal_are_not_lost(tmp_path):
    """Kills etcd before it has written its database."""
    with Cluster(1, ["--backend-batch-interval=1h"], node_class=Etcd) as etcd:
        node = etcd.nodes[0]
        etcd.start()
        etcdctl(node.endpoint, "put", "a", "1")
        etcdctl(node.endpoint, "del", "a")
        node.kill()
        with Cluster(1) as cluster:
            result = restore(cluster.nodes[0], node.data_dir, check=False)
            assert b"2 writes are not in the database yet" in result.stderr
            node.start().wait_ready()
            keys_of(node.endpoint)  # etcd logs readiness before it handles signals
            node.signal(signal.SIGTERM)
            node.wait_exit()
            restore(cluster.nodes[0], node.data_dir, "--keep-revisions")
            cluster.start()
            assert revision_of(cluster.endpoints) == 3


def test_members_that_start_with_different_states_form_no_cluster(etcd_snapshot):
    """One member is restored from the snapshot, one with --keep-revisions, and one is empty. Any two of them
    could otherwise outvote the third, and lose its data."""
    path = etcd_snapshot[0]
    with Cluster(3) as cluster:
        restore(cluster.nodes[0], path)
        restore(cluster.nodes[1], path, "--keep-revisions")
        for node in cluster.nodes:
            node.start()
        for node in cluster.nodes:
            node.wait_for("restore the same one on each member with the same flags; for a backup, use the same --revision")
        for node in cluster.nodes:
            node.kill()
        for node in cluster.nodes[1:]:
            shutil.rmtree(node.data_dir)
            restore(node, path)
        cluster.start()
        assert keys_of(cluster.endpoints) == etcd_snapshot[2]


def test_damaged_and_unsuitable_files_are_refused(etcd_snapshot, tmp_path):
    path = etcd_snapshot[0]
    with open(path, "rb") as file:
        whole = file.read()
    flipped = bytearray(whole)
    flipped[len(whole) // 2] ^= 1
    cases = {
        "flipped": (bytes(flipped), "is damaged"),
        "cut": (whole[:len(whole) // 2], "it is truncated"),
        "unhashed": (whole[:-32], "for a copy, use --skip-hash-check"),
        "text": (b"not a database" * 1000, "not an etcd snapshot or database file"),
        "empty": (b"", "not an etcd snapshot or database file"),
    }
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        for name, (content, wanted) in cases.items():
            damaged = tmp_path / name
            damaged.write_bytes(content)
            result = restore(node, str(damaged), check=False)
            lines = result.stderr.decode().splitlines()
            assert result.returncode == 1 and len(lines) == 1 and wanted in lines[0], lines
            assert not os.path.exists(node.data_dir)
        restore(node, str(tmp_path / "unhashed"), "--skip-hash-check")
        again = restore(node, path, check=False)
        assert "not empty or could not be read" in again.stderr.decode()


def test_runs_as_etcdutl_through_a_symlink(etcd_snapshot, tmp_path):
    path, data, _, revision = etcd_snapshot
    etcdutl = tmp_path / "etcdutl"
    etcdutl.symlink_to(HOLDFASTCTL)

    def call(*arguments):
        result = run([str(etcdutl), *arguments], check=False)
        return result.returncode, result.stdout.decode(), result.stderr.decode()

    assert call("version")[1].startswith("etcdutl version: 3.7")
    assert call("snapshot", "status", path)[1].split(", ")[1] == str(revision)
    assert call("hashkv", path, "-w", "json")[1].endswith('"compactRevision":20}\n')
    code, output, _ = call("snapshot", "restore", path, "--data-dir", str(tmp_path / "new"),
                           "--bump-revision", "1000", "--mark-compacted")
    assert code == 0 and f"at revision {revision + 1000}\n" in output
    assert call("defrag", "--data-dir", str(tmp_path / "new"))[0] == 0
    assert call("migrate", "--data-dir", str(tmp_path / "new"), "--target-version", "3.6")[0] == 0
    assert "an etcd data directory" in call("defrag", "--data-dir", data)[2]


def test_status_matches_etcdctl(etcd_snapshot):
    path = etcd_snapshot[0]
    theirs = json.loads(etcdctl("", "snapshot", "status", path, "-w", "json").stdout)
    ours = json.loads(holdfastctl("", "snapshot", "status", path, "-w", "json").stdout)
    assert ours["hash"] == theirs["hash"] and ours["revision"] == theirs["revision"]
    assert ours["totalSize"] == theirs["totalSize"]
    assert ours["totalKey"] == len(etcd_snapshot[2])


def leases_of(endpoint):
    """Returns each lease's TTL and its keys, sorted because etcd returns them in any order."""
    found = {}
    for line in etcdctl(endpoint, "lease", "list").stdout.decode().splitlines()[1:]:
        reply = json.loads(etcdctl(endpoint, "lease", "timetolive", line, "--keys",
                                   "-w", "json").stdout)
        found[line] = (reply["granted-ttl"], sorted(reply.get("keys") or []))
    return found


def test_leases_are_preserved(tmp_path):
    """Leases move from etcd and back with their keys. Revoking one in between deletes its keys."""
    files = [str(tmp_path / name) for name in ("etcd.db", "holdfast.db")]
    long_key = "k" * 600
    with Cluster(1, node_class=Etcd) as etcd:
        endpoint = etcd.start().endpoints
        ids = [etcdctl(endpoint, "lease", "grant", ttl).stdout.decode().split()[1]
               for ttl in ("5000", "6000", "7000")]
        for key in ("a", "b", long_key, "free"):
            etcdctl(endpoint, "put", key, "v", f"--lease={ids[0]}")
        etcdctl(endpoint, "put", "free", "v")
        etcdctl(endpoint, "put", "b", "v", f"--lease={ids[1]}")
        leases = leases_of(endpoint)
        etcdctl(endpoint, "snapshot", "save", files[0])
    with Cluster(3) as cluster:
        for node in cluster.nodes:
            restore(node, files[0])
        cluster.start()
        assert leases_of(cluster.nodes[1].endpoint) == leases
        etcdctl(cluster.endpoints, "lease", "revoke", ids[0])
        left = json.loads(etcdctl(cluster.endpoints, "get", "", "--prefix", "-w", "json").stdout)
        assert [base64.b64decode(kv["key"]) for kv in left["kvs"]] == [b"b", b"free"]
        etcdctl(cluster.nodes[2].endpoint, "snapshot", "save", files[1])
    del leases[ids[0]]
    with Cluster(3, node_class=Etcd) as cluster:
        for node in cluster.nodes:
            restore_to_etcd(node, files[1])
        cluster.start()
        assert leases_of(cluster.endpoints) == leases
