"""What save_data.py has saved can still be read, with all its contents. Older data is refused as such."""

import os
import pathlib
import shutil
import tarfile
import tempfile
import types

import pytest
from google.protobuf.descriptor_pb2 import FileDescriptorSet

from harness import layout
from harness.backup import restore_member, wait_archived
from harness.cluster import HOLDFASTCTL, Cluster, holdfastctl, run
from harness.rpc import Client
from harness.saved import COMPRESSIBLE, DATA, LEASE, RELEASES, SavedNode, key_flags
from save_data import save_schema

SAVED = [name + suffix for name in RELEASES for suffix in ("", "-encrypted")]
OLDER = "was written by an older version"


@pytest.fixture
def old(request):
    """A node, not yet started, with the named data directory."""
    with tempfile.TemporaryDirectory() as directory:
        with tarfile.open(os.path.join(DATA, f"{request.param}.tar.xz")) as archive:
            archive.extractall(directory)
        node = SavedNode("old", directory, *(key_flags(directory) if "encrypted" in request.param else []))
        yield node
        node.kill()


def expect_saved_data(client):
    """Checks what save_data.py wrote."""
    assert client.prefix(b"key/").count == 190
    assert client.get(b"key/010") is None
    assert client.get(b"key/100") == b"second 100"
    assert client.get(b"key/101") == b"value 101"
    assert client.get(b"long" + b"x" * 600) == b"y" * 9000
    assert client.range(b"both/a").kvs[0].mod_revision == client.range(b"both/b").kvs[0].mod_revision
    assert client.prefix(b"journal/").count == 20


@pytest.mark.parametrize("old", SAVED, indirect=True)
def test_data_of_an_earlier_version_is_readable(old):
    old.start().wait_ready()
    with Client(old.endpoint) as client:
        expect_saved_data(client)
        assert client.get(b"key/100", revision=202) == b"value 100"
        assert [client.get(b"counter", revision=302 + i) for i in (0, 25, 49)] == [b"0", b"25", b"49"]
    lease = holdfastctl(old.endpoint, "lease", "timetolive", f"{LEASE:x}", "--keys").stdout
    assert b"leased" in lease and b"leased/late" in lease
    holdfastctl(old.endpoint, "auth", "enable")
    assert holdfastctl(old.endpoint, "--user=ann:pass", "get", "key/101").stdout == b"key/101\nvalue 101\n"
    refused = holdfastctl(old.endpoint, "--user=ann:pass", "put", "key/101", "x", check=False)
    assert b"permission denied" in refused.stderr
    holdfastctl(old.endpoint, "--user=root:secret", "put", "key/101", "x")
    old.stop()
    old.start().wait_ready()
    assert holdfastctl(old.endpoint, "--user=ann:pass", "get", "key/101").stdout == b"key/101\nx\n"


@pytest.mark.parametrize("old", SAVED, indirect=True)
def test_an_archive_of_an_earlier_version_is_continued_and_restored(old):
    url = f"file://{old.directory}/repository"
    is_encrypted = "--encryption-key" in old.flags
    old.flags += ["--backup-repository", url, *[f"--backup-keys={old.directory}/members.keys"] * is_encrypted]
    listing = holdfastctl(old.start().wait_ready().endpoint, "undo").stdout.decode()
    number = next(line.split()[0] for line in listing.splitlines() if 'deleted under "board/"' in line)
    assert b"Restored  100 of 100" in holdfastctl(old.endpoint, "undo", number, "--yes").stdout
    wait_archived(types.SimpleNamespace(nodes=[old]))
    old.stop()
    for base in layout.bases(url)[1:]:
        shutil.rmtree(base)  # which this version has added, since the saved one is old
    with Cluster(1) as cluster:
        restore_member(cluster.nodes[0], url, *[f"--keys={old.directory}/recovery.key"] * is_encrypted)
        with Client(cluster.start().endpoints) as client:
            expect_saved_data(client)
            assert client.get(b"compressed") == COMPRESSIBLE and client.prefix(b"board/").count == 100


def definitions(path):
    """Returns the fields, enum values and methods in a file of descriptors."""
    def of_scope(name, messages, enums):
        yield from ((name, enum.name, value.name, value.number) for enum in enums for value in enum.value)
        for m in messages:
            yield from ((name, m.name, f.name, f.number, f.label, f.type, f.type_name) for f in m.field)
            yield from of_scope(f"{name}.{m.name}", m.nested_type, m.enum_type)

    found = set()
    for file in FileDescriptorSet.FromString(pathlib.Path(path).read_bytes()).file:
        found.update(of_scope(file.package, file.message_type, file.enum_type))
        found.update((file.package, s.name, m.name, m.input_type, m.output_type) for s in file.service for m in s.method)
    return found


@pytest.mark.parametrize("release", RELEASES)
def test_the_schema_has_only_grown(tmp_path, release):
    save_schema(tmp_path / "schema")
    assert not definitions(f"{DATA}/{release}.schema") - definitions(tmp_path / "schema")


def files_in(directory):
    return {path: path.read_bytes() for path in pathlib.Path(directory).rglob("*") if path.is_file()}


@pytest.mark.parametrize("old", ["unreleased"], indirect=True)
def test_an_older_data_directory_is_refused_and_left_alone(old):
    before = files_in(old.data_dir)
    old.start().wait_for(OLDER)
    assert old.wait_exit() == 11 and "holdfastctl convert" in old.log
    assert files_in(old.data_dir) == before


@pytest.mark.parametrize("old", ["unreleased"], indirect=True)
def test_an_older_archive_is_refused_and_left_alone(old):
    root = f"{old.directory}/repository"
    before = files_in(root)
    shutil.rmtree(old.data_dir)
    restore = ["restore", "--data-dir", f"{old.directory}/restored"]  # a failed one keeps its member from starting
    for command in ["backup", "status"], ["backup", "verify"], ["backup", "prune"], restore:
        done = run([HOLDFASTCTL, *command, "--repository", f"file://{root}"], check=False)
        output = (done.stdout + done.stderr).decode()
        assert done.returncode != 0 and OLDER in output and "damaged" not in output and "repair" not in output
    old.flags += ["--backup-repository", f"file://{root}"]
    old.start().wait_for(OLDER)  # instead of bootstrapping
    assert files_in(root) == before
