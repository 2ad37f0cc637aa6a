"""The first start on a data directory of 1.0.0-rc.2 converts its store, whatever state that release has left it in.
test_saved_sites.py and test_old_data.py have the ordinary cases."""

import json
import os
import pathlib
import shutil
import signal
import tarfile

import pytest

from harness.cluster import HOLDFASTCTL, Cluster, run, wait_until
from harness.faults import small_disk
from harness.metrics import metric
from harness.rpc import Client
from harness.saved import DATA, SavedNode, SavedSite, key_flags, served
from harness.store_conversion import CONVERTED, interrupt_conversion, run_traced, store_of
from save_sites import start, three_members

NO_SPACE, CORRUPT = 6, 7


@pytest.fixture
def site():
    """Three members, whose last entries are only in their journals."""
    with SavedSite("1.0-members") as opened:
        yield opened


def single_member(directory, name="1.0"):
    with tarfile.open(DATA / f"{name}.tar.xz") as archive:
        archive.extractall(directory)
    return SavedNode("old", str(directory), *(key_flags(directory) if "encrypted" in name else []))


def data_of(node):
    member = pathlib.Path(node.member_dir)
    files = [*member.glob("journal/*"), *member.glob("snap/*"), *member.glob("repair"), *member.glob("store.*")]
    return {path: path.read_bytes() for path in files if path.name != "db-lock"}


def damage(node):
    """Flips a bit in a value that is in use."""
    file = store_of(node) / "db"
    assert b"second 100" in file.read_bytes()
    file.write_bytes(file.read_bytes().replace(b"second 100", b"second 101"))


def percentages(node):
    return [line["percent"] for line in node.log_lines() if "percent" in line]


@pytest.mark.native("hides the system calls from strace")
@pytest.mark.parametrize("call", ["fdatasync", "fsync", "/^rename"])
def test_a_conversion_survives_kills(site, call):
    _, n2, n3 = three_members(site)
    before, old_file = data_of(n2), store_of(n2) / "db"
    resumed_at = []
    for count in range(1, 30):
        kills = f"--inject={call}:signal=KILL:when={count}", "--inject=listen:signal=KILL"
        assert run_traced(n2, *kills) == -signal.SIGKILL
        resumed_at += percentages(n2)[:1]
        if old_file.read_bytes() != before[old_file]:
            break
        assert before.items() <= data_of(n2).items()
    assert 1 < count < 29 and (call != "fdatasync" or max(resumed_at) > 0)
    start(n2, n3)  # n3 must get the last entries from n2's journal
    assert served(n2) == served(n3) == site.record
    assert sorted(os.listdir(store_of(n2))) == ["db", "db-lock"]
    assert "damaged" not in n2.log and metric(n2, "holdfast_store_format") == 10


@pytest.mark.native("hides the system calls from strace")
def test_sigterm_does_not_wait_for_the_conversion(site):
    n1, _, _ = three_members(site)
    assert interrupt_conversion(n1, "TERM") == -signal.SIGTERM
    assert percentages(n1) and CONVERTED not in n1.log


@pytest.mark.parametrize("name", ["store.old", "store.lost"])
def test_a_store_that_was_set_aside_is_converted_when_it_returns(site, name):
    _, n2, n3 = three_members(site)
    store_of(n2).rename(store_of(n2).with_name(name))
    start(n2, n3)
    assert CONVERTED in n2.log and served(n2) == site.record


def test_a_damaged_store_is_repaired_from_the_leader(site):
    n1, n2, n3 = three_members(site)
    damage(n1)
    start(n1, n2, n3)
    assert "the store is damaged" in n1.log and CONVERTED not in n1.log
    wait_until(lambda: not pathlib.Path(n1.member_dir, "repair").exists())
    assert served(n1) == site.record


def test_the_only_member_keeps_its_damaged_store(tmp_path):
    node = single_member(tmp_path)
    damage(node)
    before = data_of(node)
    assert node.start().wait_exit() == CORRUPT
    assert "the previous version still starts. Restore a backup" in node.log and data_of(node) == before


def test_a_full_disk_changes_nothing(site):
    n1, n2, n3 = three_members(site)
    with small_disk(128) as disk:
        n1.data_dir = shutil.move(n1.data_dir, disk)
        before, filler = data_of(n1), pathlib.Path(disk, "filler")
        filler.write_bytes(bytes(shutil.disk_usage(disk).free - (4 << 20)))
        assert n1.start().wait_exit() == NO_SPACE
        for text in "needs 9 MiB, but only", "enlarge the disk", "gets a copy from the leader":
            assert text in n1.log
        assert data_of(n1) == before
        filler.unlink()
        start(n1, n2, n3)
        assert served(n1) == site.record
        n1.kill()


def test_the_only_member_is_not_told_to_delete_its_data():
    with small_disk(128) as disk:
        node = single_member(disk)
        pathlib.Path(disk, "filler").write_bytes(bytes(shutil.disk_usage(disk).free - (4 << 20)))
        assert node.start().wait_exit() == NO_SPACE
        assert "enlarge the disk; see" in node.log


def test_offline_tools_read_an_old_store_and_leave_it_alone(tmp_path):
    old = single_member(tmp_path / "saved")
    before, file, temporary = data_of(old), store_of(old) / "db", tmp_path / "temporary"
    temporary.mkdir()
    assert old.record["state"] == "member"
    env = {"TMPDIR": str(temporary)}
    found = json.loads(run([HOLDFASTCTL, "snapshot", "status", file, "-w", "json"], env=env).stdout)
    with Cluster(1) as cluster:
        node, = cluster.nodes
        run([HOLDFASTCTL, "snapshot", "restore", file, "--skip-hash-check", "--keep-revisions", "--data-dir",
             node.data_dir], env=env)
        with Client(cluster.start().endpoints) as client:
            assert client.revision() == found["revision"] and client.prefix(b"key/").count == 190
            assert client.get(b"key/100", revision=202) == b"value 100"
            assert client.get(b"long" + b"x" * 600) == b"y" * 9000
    assert data_of(old) == before and not os.listdir(temporary)


def test_an_encrypted_or_damaged_copy_is_refused(tmp_path):
    encrypted, damaged = single_member(tmp_path / "a", "1.0-encrypted"), single_member(tmp_path / "b")
    damage(damaged)
    for node, text in (encrypted, b"is encrypted"), (damaged, b"is damaged"):
        assert text in run([HOLDFASTCTL, "snapshot", "status", store_of(node) / "db"], check=False).stderr
