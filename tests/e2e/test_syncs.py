"""Syncs, on the paths that production uses. The simulator and the crash images have their own I/O, and on the FUSE
of test_disk_faults.py the journal uses fdatasync instead of RWF_DSYNC."""

import os
import pathlib
import re

import pytest

from harness.backup import fill, issue_recovery_key, restore_member, wait_archived
from harness.cluster import HOLDFASTCTL, Cluster, ctl, holdfastctl, keys_of, run
from harness.faultfs import FaultFs
from harness.faults import Rpc, flush
from harness.file_systems import cut_power, device_flushes, mounted

pytestmark = pytest.mark.smoke

EXIT_NO_ENGINE = 10


@pytest.fixture
def ext4():
    with mounted("ext4") as root:
        yield root


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    """A running member with some keys, and the URL of its archive."""
    url = f"file://{tmp_path_factory.mktemp('repository')}"
    with Cluster(1, ["--backup-repository", url]) as cluster:
        fill(cluster.start().nodes[0], "key", 10)
        wait_archived(cluster)
        yield cluster.nodes[0], url


@pytest.mark.parametrize("engine", ["io_uring", "epoll"])
def test_every_put_flushes_the_device(ext4, engine):
    """The journal bypasses the page cache, so only the device can tell whether a write was synced."""
    with Cluster(1, [f"--io-engine={engine}"], directory=ext4) as cluster:
        node = cluster.nodes[0].start()
        if not node.serves_or_exits():
            assert node.wait_exit() == EXIT_NO_ENGINE, node.log
            pytest.skip(f"needs {engine}")
        assert '"sync-method":"RWF_DSYNC"' in node.log
        with Rpc(node) as rpc:
            for i in range(50):
                before = device_flushes(ext4)
                rpc.put(b"key", b"value")
                assert device_flushes(ext4) > before, f"put {i} was acknowledged without a flush"


def test_a_restored_member_survives_power_cuts(ext4, source):
    original, url = source
    with Cluster(1, directory=ext4) as cluster:
        node, = cluster.nodes
        restore_member(node, url)
        cut_power(ext4)
        assert keys_of(cluster.start().endpoints) == keys_of(original.endpoint)
        fill(node, "in the store", 10)
        flush(node)
        fill(node, "in the journal", 10)
        keys = keys_of(node.endpoint)
        node.kill()
        cut_power(ext4)
        assert keys_of(cluster.start().endpoints) == keys


def test_a_repository_survives_a_power_cut(ext4):
    """The restore point is written last, so that nothing but its own syncs can make it durable."""
    url = f"file://{ext4}/repository"
    os.mkdir(f"{ext4}/repository")
    with Cluster(1, ["--backup-repository", url]) as cluster:
        fill(cluster.start().nodes[0], "key", 10)
        wait_archived(cluster)
    ctl("backup", "mark", "last", "--revision=11", "--repository", url)
    cut_power(ext4)
    assert "Passed    revision 11" in ctl("backup", "drill", "--mark=last", "--repository", url)


def test_a_saved_snapshot_survives_a_power_cut(ext4, source):
    holdfastctl(source[0].endpoint, "snapshot", "save", f"{ext4}/saved")
    cut_power(ext4)
    ctl("snapshot", "status", f"{ext4}/saved")


def test_generated_and_rotated_keys_survive_power_cuts(ext4, repository, tmp_path):
    def files():
        return {path: path.read_bytes() for path in pathlib.Path(ext4).rglob("*") if path.is_file()}

    ctl("init", f"--out={ext4}/out", "--member=n1=10.0.0.1", f"--backup={repository}")
    generated = files()
    cut_power(ext4)
    assert files() == generated
    keys = f"{ext4}/out/operator"
    code, output = issue_recovery_key(["rotate-keys", f"--keys={keys}/members.keys", f"--standby-keys={keys}/standby.keys",
                                       f"--recovery-key={keys}/recovery.key"], tmp_path / "new.key")
    rotated = files()
    assert code == 0 and rotated != generated, output
    cut_power(ext4)
    assert files() == rotated


PROBE = "backup init --repository=file://{disk}"
KEYS = "backup init --repository={empty} --keys={disk}/members --recovery-key={disk}/safe/recovery"
RESTORE = "restore --repository={archive} --data-dir={disk}/data"
# A command, and a pattern for a file or directory that it must sync.
SYNCS = {
    "object": (PROBE, ".unfinished/*"),
    "object-ancestors": (PROBE, "."),
    "member-keys": (KEYS, "members"),
    "member-keys-name": (KEYS, "."),
    "recovery-key": (KEYS, "safe/recovery"),
    "recovery-key-name": (KEYS, "safe"),
    "certificate": ("certs {disk}/certs root", "certs/root.crt"),
    "journal-segment": (RESTORE, "data/*/journal/new.seg"),
    "store-name": (RESTORE, "data/*/snap"),
}


@pytest.mark.parametrize("name", SYNCS)
def test_a_command_makes_a_sync_and_fails_with_it(source, repository, name):
    """On ext4, a later sync would hide the absence of some of these from a power cut."""
    command, pattern = SYNCS[name]
    with FaultFs() as disk:
        os.mkdir(f"{disk.mount}/safe")
        disk.send(f"fail sync {pattern} EIO")
        words = [word.format(disk=disk.mount, archive=source[1], empty=repository) for word in command.split()]
        done = run([HOLDFASTCTL, *words], check=False)
        assert disk.met() != [0], f"{pattern} was not synced: {done.stderr}"
        assert done.returncode > 0 and re.search(b"Input/output error|cannot be read or written", done.stderr)
