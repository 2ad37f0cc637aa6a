"""Encryption at rest: what a stolen disk reveals, and key rotation."""

import os
import secrets
import shutil

import pytest

from harness.cluster import HOLDFASTCTL, Cluster, etcdctl, run, wait_until
from harness.rpc import Client

SECRET = b"nobody-else-may-read-this-value"


def key_file(tmp_path, *keys):
    path = tmp_path / "key"
    path.write_text("".join(f"{key}\n" for key in keys))
    path.chmod(0o600)
    return f"file:{path}"


def fill(cluster):
    """Writes enough to flush, so that the store and its log have rows too."""
    with Client(cluster.nodes[0].endpoint) as client:
        for i in range(60):
            client.put(f"key{i % 20}".encode(), SECRET * 1000)
        client.put(b"too small to be compressed", SECRET)
    etcdctl(cluster.endpoints, "defrag")


def is_on_disk(node, text):
    for directory, _, names in os.walk(node.data_dir):
        for name in names:
            path = os.path.join(directory, name)
            if os.path.isfile(path):
                with open(path, "rb") as file:
                    if text in file.read():
                        return True
    return False


def get(node):
    got = etcdctl(node.endpoint, "get", "key3", "--print-value-only")
    return got.stdout.strip()


def test_a_stolen_disk_reveals_no_values(tmp_path):
    key = key_file(tmp_path, secrets.token_hex(32))
    with Cluster(size=3) as cluster:
        for node in cluster.nodes[1:]:
            node.flags += ["--encryption-key", key]
        cluster.start()
        fill(cluster)
        for node in cluster.nodes:
            node.kill()
        assert [is_on_disk(node, SECRET) for node in cluster.nodes] == [True, False, False]
        for node in cluster.nodes:
            node.start()
        for node in cluster.nodes:
            node.wait_ready()
            assert get(node) == SECRET * 1000


def refusal(node):
    assert node.start().wait_exit() == 2
    return node.log


def test_the_key_can_be_rotated(tmp_path):
    old, new = secrets.token_hex(32), secrets.token_hex(32)
    with Cluster(size=1) as cluster:
        node = cluster.nodes[0]
        plain = list(node.flags)
        node.flags = [*plain, "--encryption-key", key_file(tmp_path, old)]
        cluster.start()
        fill(cluster)
        for keys in ([new, old], [new]):
            node.stop()
            key_file(tmp_path, *keys)
            node.start().wait_ready()
            assert get(node) == SECRET * 1000
            etcdctl(node.endpoint, "put", "a", "b")
        node.stop()
        key_file(tmp_path, old)
        assert "it is encrypted with a different key" in refusal(node)
        node.flags = plain
        assert "is encrypted; start with --encryption-key" in refusal(node)
        node.flags = [*plain, "--encryption-key", f"command:echo {new}"]
        node.start().wait_ready()
        assert get(node) == SECRET * 1000
        node.stop()


def test_the_key_can_be_a_systemd_credential(tmp_path, monkeypatch):
    path = key_file(tmp_path, secrets.token_hex(32)).removeprefix("file:")
    os.chmod(path, 0o440)  # as systemd does
    with Cluster(size=1) as cluster:
        node = cluster.nodes[0]
        node.flags += ["--encryption-key", "credential:" + os.path.basename(path)]
        assert "the service has no credentials" in refusal(node)
        monkeypatch.setenv("CREDENTIALS_DIRECTORY", os.path.dirname(path))
        cluster.start()
        assert "chmod" not in node.log
        fill(cluster)
        node.stop()
        assert not is_on_disk(node, SECRET)


def test_a_directory_without_its_key_file_is_left_untouched(tmp_path):
    key = key_file(tmp_path, secrets.token_hex(32))
    with Cluster(size=3) as cluster:
        node, other = cluster.nodes[:2]
        plain = node.flags
        node.flags = other.flags = [*plain, "--encryption-key", key]
        cluster.start()
        etcdctl(cluster.endpoints, "put", "key3", SECRET.decode())
        node.stop()
        file = os.path.join(node.member_dir, "keys")
        os.rename(file, file + ".saved")
        for node.flags in (plain, other.flags):
            assert node.start().wait_exit() == 4
            assert "missing or belongs to another directory" in node.log
        shutil.copy(os.path.join(other.member_dir, "keys"), file)
        assert node.start().wait_exit() == 4
        os.rename(file + ".saved", file)
        node.start().wait_ready()
        assert get(node) == SECRET
        assert "damaged" not in node.log


def test_a_plain_directory_is_not_encrypted_in_place(tmp_path):
    with Cluster(size=1) as cluster:
        node = cluster.start().nodes[0]
        node.stop()
        node.flags += ["--encryption-key", key_file(tmp_path, secrets.token_hex(32))]
        assert "is not encrypted; start without --encryption-key" in refusal(node)
        key_file(tmp_path, "short")
        assert "a key must be a line of 64 hexadecimal digits" in refusal(node)


@pytest.mark.tsan
def test_a_member_far_behind_gets_an_encrypted_snapshot(tmp_path):
    key = key_file(tmp_path, secrets.token_hex(32))
    flags = ["--snapshot-count", "10", "--snapshot-catchup-entries", "10", "--encryption-key", key]
    with Cluster(size=3, flags=flags) as cluster:
        cluster.start()
        *others, late = cluster.nodes
        late.kill()
        with Client(others[0].endpoint) as client:
            for i in range(300):
                client.put(f"key{i % 20}".encode(), SECRET * 1000)
        for node in others:  # or they could serve the third member from their in-memory log
            etcdctl(node.endpoint, "defrag")
            node.stop()
        for node in cluster.nodes:
            node.start()
        late.wait_for("installed a snapshot")
        wait_until(lambda: get(late) == SECRET * 1000)
        late.kill()
        assert not is_on_disk(late, SECRET)
        late.start().wait_ready()
        assert get(late) == SECRET * 1000


def test_tools_read_and_create_encrypted_directories(tmp_path):
    key = ["--encryption-key", key_file(tmp_path, secrets.token_hex(32))]
    saved = str(tmp_path / "saved")
    with Cluster(size=1, flags=key) as cluster:
        node = cluster.start().nodes[0]
        etcdctl(node.endpoint, "put", "key3", SECRET.decode())
        etcdctl(node.endpoint, "snapshot", "save", saved)
        node.kill()
        assert b"--encryption-key" in run([HOLDFASTCTL, "recover", "plan", node.data_dir],
                                          check=False).stdout
        assert b"which is a quorum" in run([HOLDFASTCTL, "recover", "plan", node.data_dir, *key]).stdout
        node.data_dir += "-restored"
        run([HOLDFASTCTL, "snapshot", "restore", saved, "--data-dir", node.data_dir, *key,
             "--name", node.name, "--initial-cluster", f"{node.name}={node.peer_url}",
             "--initial-cluster-token", "test", "--initial-advertise-peer-urls", node.peer_url])
        assert not is_on_disk(node, SECRET)
        node.start().wait_ready()
        assert get(node) == SECRET
        node.stop()
