"""A data directory of an earlier version opens, with all that was in it.

data/store-format-2.tar.xz is of the last version before there was state beside the keys: a cluster of
one member, advertised at 127.0.0.1:2380. 200 keys were put, half of them again, a long one and a large
value, two were deleted, and 150 compacted; then it was stopped, started, given 20 keys and killed, so
that the journal has entries of that version too. keep_data.py has made the others.
"""

import os
import tarfile
import tempfile

import pytest

from harness.cluster import holdfastctl
from harness.rpc import Client
from keep_data import DATA, LEASE, KeptNode, key_flags


@pytest.fixture
def old(request):
    """A node, not started, with the data of this name."""
    with tempfile.TemporaryDirectory() as directory:
        with tarfile.open(os.path.join(DATA, f"{request.param}.tar.xz")) as archive:
            archive.extractall(directory)
        node = KeptNode("old", directory, *(key_flags(directory) if "encrypted" in request.param else []))
        yield node
        node.kill()


def expect_contents(client):
    assert client.revision() >= 323
    assert client.prefix(b"key/").count == 190
    assert client.get(b"key/010") is None, "deleted, with key/01*"
    assert client.get(b"key/100") == b"second 100"
    assert client.get(b"key/101") == b"value 101"
    assert client.get(b"key/100", revision=202) == b"value 100"
    assert client.get(b"long" + b"x" * 600) == b"y" * 9000
    assert client.prefix(b"journal/").count == 20


@pytest.mark.parametrize("old", ["store-format-2"], indirect=True)
def test_store_of_format_2(old):
    old.start().wait_for("the store has been brought to the newest format").wait_ready()
    with Client(old.endpoint) as client:
        expect_contents(client)
        client.put(b"new", b"1")
    # It is still at a feature level that the version before knows.
    allowed = holdfastctl(old.endpoint, "downgrade", "validate", "3.6").stdout
    assert allowed == b"Downgrade validate success, cluster version 3.7\n"
    # Until somebody finishes the upgrade.
    assert b"the old one can still come back" in holdfastctl(old.endpoint, "upgrade").stdout
    pending = holdfastctl(old.endpoint, "endpoint", "status")
    assert b", 3.6.0, " in pending.stdout and b"An upgrade is not finished" in pending.stderr
    refused = holdfastctl(old.endpoint, "lease", "grant", "100", check=False)
    assert b"not capable" in refused.stderr
    holdfastctl(old.endpoint, "upgrade", "finish")
    old.wait_for("the upgrade is finished")
    assert b"granted" in holdfastctl(old.endpoint, "lease", "grant", "100").stdout
    assert b"No upgrade is under way" in holdfastctl(old.endpoint, "upgrade").stdout
    finished = holdfastctl(old.endpoint, "endpoint", "status")
    assert b", 3.7.0, " in finished.stdout and finished.stderr == b""
    old.stop()
    old.start().wait_ready()
    assert "the store has been brought" not in old.log
    with Client(old.endpoint) as client:
        expect_contents(client)
        assert client.get(b"new") == b"1"


def expect_kept(client):
    """What keep_data.py has put there."""
    assert client.prefix(b"key/").count == 190
    assert client.get(b"key/010") is None
    assert client.get(b"key/100") == b"second 100"
    assert client.get(b"key/101") == b"value 101"
    assert client.get(b"key/100", revision=202) == b"value 100"
    assert [client.get(b"counter", revision=302 + i) for i in (0, 25, 49)] == [b"0", b"25", b"49"]
    assert client.get(b"long" + b"x" * 600) == b"y" * 9000
    assert client.range(b"both/a").kvs[0].mod_revision == client.range(b"both/b").kvs[0].mod_revision
    assert client.prefix(b"journal/").count == 20


@pytest.mark.parametrize("old", ["0.1", "0.1-encrypted", "1.0", "1.0-encrypted"], indirect=True)
def test_data_of_a_version(old):
    old.start().wait_ready()
    with Client(old.endpoint) as client:
        expect_kept(client)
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
