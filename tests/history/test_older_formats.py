"""Data from before 1.0.0-rc.1 reaches this version by the steps in CHANGELOG.md#earlier-versions.

It comes from the real programs of a commit, or from the tarballs that the tests of a commit had saved.
"""

import io
import pathlib
import signal
import tarfile
import types

import pytest

from harness.backup import fill, wait_archived
from harness.cluster import HOLDFASTD, STOPPED, ctl, holdfastctl, run, shut_down, wait_until
from harness.history import RC1, Version
from harness.rpc import Client
from harness.saved import (ALL_KEYS, LEASE, PEER_URL, SavedNode, fill_journal, fill_keys, fill_tables, key_flags,
                           served, without)

# A commit that writes each format of the store (docs/internals/formats.md).
STORE_1, STORE_2, STORE_3, STORE_4 = "fbd2c055", "1fc7bc50", "079cebcb", "c4bc7ba2"
STORE_6, STORE_7 = "141747e4", "3b0b766c"
IDENTITY = ["--name=old", f"--initial-cluster=old={PEER_URL}", f"--initial-advertise-peer-urls={PEER_URL}"]
PAST_REVISION = 202  # of fill_keys, which has overwritten or deleted many keys since


@pytest.fixture
def node_of(tmp_path):
    """Returns a member of a commit, or of this version, that is not started yet."""
    nodes = []

    def make(commit, *flags, directory="old"):
        (tmp_path / directory).mkdir(exist_ok=True)
        node_class = Version(commit).node_class(SavedNode) if commit else SavedNode
        nodes.append(node_class("old", str(tmp_path / directory), *flags))
        return nodes[-1]

    yield make
    shut_down(*(node for node in nodes if node.program == HOLDFASTD))
    for node in nodes:
        node.kill()


def stop(node):
    node.signal(signal.SIGTERM)
    assert node.wait_exit() in (0, STOPPED)  # the oldest versions exit with 0


def keys_of(node):
    """Returns the keys, and those of an earlier revision. Every version serves this much."""
    with Client(node.endpoint) as client:
        return [list(client.range(**ALL_KEYS, revision=revision).kvs) for revision in (0, PAST_REVISION)]


def write(node, has_tables=True):
    """Leaves keys in the store, and others only in the journal. Returns them."""
    fill_keys(node.start().wait_ready())
    if has_tables:
        fill_tables(node)
    stop(node)
    fill(node.start().wait_ready(), "unflushed/", 20)
    if has_tables:
        fill_journal(node)
    written = keys_of(node)
    node.kill()
    return written


def unpack(commit, name, directory):
    """Returns the flags that the saved data directory needs."""
    saved = run(["git", "show", f"{commit}:tests/e2e/data/{name}.tar.xz"]).stdout
    with tarfile.open(fileobj=io.BytesIO(saved)) as archive:
        archive.extractall(directory)
    return key_flags(directory) if "encrypted" in name else []


def expect_saved_data(node, has_tables):
    """Checks what the script of that time wrote."""
    with Client(node.endpoint) as client:
        assert (client.prefix(b"key/").count, client.prefix(b"journal/").count) == (190, 20)
        assert client.get(b"key/100") == b"second 100"
        assert client.get(b"key/100", revision=PAST_REVISION) == b"value 100"
        assert client.get(b"long" + b"x" * 600) == b"y" * 9000
    if has_tables:
        expect_tables(node)


def expect_tables(node):
    assert served(node)["leases"][f"{LEASE:x}"][1] == ["leased", "leased/late"]
    holdfastctl(node.endpoint, "auth", "enable")
    assert holdfastctl(node.endpoint, "--user=ann:pass", "get", "key/101").stdout == b"key/101\nvalue 101\n"
    refused = holdfastctl(node.endpoint, "--user=ann:pass", "put", "key/101", "x", check=False)
    assert b"permission denied" in refused.stderr
    holdfastctl(node.endpoint, "--user=root:secret", "put", "key/101", "x")


def archive(node, commit, repository):
    """Writes an archive with a restore point. Returns the keys at that point, and at the end."""
    url = f"file://{repository}"
    repository.mkdir()
    node.flags.append(f"--backup-repository={url}")
    fill_keys(node.start().wait_ready())
    fill_tables(node)
    Version(commit).ctl("backup", "mark", "point", f"--repository={url}", f"--endpoints={node.endpoint}")
    marked = keys_of(node)
    fill_journal(node)
    wait_archived(types.SimpleNamespace(nodes=[node]))
    latest = keys_of(node)
    stop(node)
    return marked[0], latest[0]


def current_keys(node):
    with Client(node.endpoint) as client:
        return list(client.range(**ALL_KEYS).kvs)


def expect_refusal(node):
    """This version must not take the directory for empty or damaged."""
    def files():
        return {path: path.read_bytes() for path in pathlib.Path(node.data_dir).rglob("*") if path.is_file()}
    before = files()
    assert not node.start().serves_or_exits()
    assert node.wait_exit() == 11 and "was written by an older version" in node.log
    assert files() == before


# ---- store formats 1 to 6 and archive format 1, by way of a snapshot ----

def through_a_snapshot(node_of, commit, *flags):
    """Returns a member of this version, after checking that it serves what that commit did."""
    expect_refusal(node_of(None, *flags))
    old = node_of(commit, *flags).start().wait_ready()
    snapshot = pathlib.Path(old.directory, "snapshot.db")
    Version(commit).ctl("snapshot", "save", snapshot, f"--endpoints={old.endpoint}")
    before = served(old)
    stop(old)
    new = node_of(None, *flags, directory="new")
    ctl("snapshot", "restore", snapshot, "--keep-revisions", f"--data-dir={new.data_dir}", *IDENTITY, *flags)
    assert without(served(new.start().wait_ready()), "cluster", "members") == without(before, "cluster", "members")
    return new


@pytest.mark.parametrize("writer, reader", [(STORE_1, STORE_3), (STORE_2, STORE_3), (STORE_3, STORE_3),
                                            (STORE_4, STORE_4), (STORE_6, STORE_7)])
def test_a_directory_moves_through_a_snapshot(node_of, writer, reader):
    has_tables = writer not in (STORE_1, STORE_2)
    written = write(node_of(writer), has_tables)
    new = through_a_snapshot(node_of, reader)
    assert keys_of(new) == written
    if has_tables:
        expect_tables(new)


@pytest.mark.parametrize("commit, name", [
    *((STORE_3, name) for name in ("store-format-2", "0.1", "0.1-encrypted", "1.0", "1.0-encrypted")),
    *((STORE_7, name) for name in ("0.9", "0.9-encrypted")),  # written by fbcece55, in store format 5
])
def test_a_saved_directory_moves_through_a_snapshot(node_of, tmp_path, commit, name):
    flags = unpack(commit, name, tmp_path / "old")
    expect_saved_data(through_a_snapshot(node_of, commit, *flags), has_tables=name != "store-format-2")


def test_the_reader_of_format_3_says_that_format_4_is_newer(node_of):
    node_of(STORE_4).start().wait_ready().kill()
    node_of(STORE_3).start().wait_for("format is newer")


@pytest.mark.parametrize("is_marked", [True, False])
def test_one_point_of_an_archive_moves_through_a_snapshot(node_of, tmp_path, is_marked):
    marked, latest = archive(node_of(STORE_3, directory="lost"), STORE_3, tmp_path / "repository")
    Version(STORE_3).ctl("restore", f"--repository=file://{tmp_path}/repository", *["--mark=point"] * is_marked,
                         f"--data-dir={node_of(STORE_3).data_dir}", *IDENTITY)
    assert current_keys(through_a_snapshot(node_of, STORE_3)) == (marked if is_marked else latest)


# ---- store format 7 and archive format 2, by way of 1.0.0-rc.1 ----

def finish_under_rc1(node):
    """Returns what it serves."""
    rc1 = Version(RC1)
    rc1.ctl("upgrade", "finish", f"--endpoints={node.start().wait_ready().endpoint}")
    wait_until(lambda: b"No upgrade is in progress" in rc1.ctl("upgrade", f"--endpoints={node.endpoint}").stdout)
    before = served(node)
    stop(node)
    return before


def through_rc1(node_of, *flags):
    """Returns a member of this version, after checking that it serves what 1.0.0-rc.1 did."""
    expect_refusal(node_of(None, *flags))
    before = finish_under_rc1(old := node_of(RC1, *flags))
    ctl("convert", old.data_dir, *flags)
    new = node_of(None, *flags).start().wait_ready()
    assert served(new) == before
    return new


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_a_directory_is_converted(node_of, tmp_path, is_encrypted):
    flags = key_flags(tmp_path) if is_encrypted else []
    written = write(node_of(STORE_7, *flags))
    new = through_rc1(node_of, *flags)
    assert keys_of(new) == written
    expect_tables(new)


def test_compressed_values_of_format_6_need_a_snapshot_even_after_rc1(node_of):
    written = write(node_of(STORE_6))
    finish_under_rc1(old := node_of(RC1))
    assert "records from long before" in ctl("convert", old.data_dir, check=False)
    assert keys_of(through_a_snapshot(node_of, RC1)) == written


def test_an_archive_is_converted(node_of, tmp_path):
    old_url, new_url = f"file://{tmp_path}/repository", f"file://{tmp_path}/converted"
    marked, latest = archive(node_of(STORE_7), STORE_7, tmp_path / "repository")
    finish_under_rc1(node_of(RC1, f"--backup-repository={old_url}", "--backup-heartbeat-timeout=2s"))
    (tmp_path / "converted").mkdir()
    ctl("convert", old_url, new_url)
    for name, target, expected in ("marked", ["--mark=point"], marked), ("latest", [], latest):
        new = node_of(None, directory=name)
        ctl("restore", f"--repository={new_url}", *target, f"--data-dir={new.data_dir}", *IDENTITY)
        assert current_keys(new.start().wait_ready()) == expected
