#!/usr/bin/env -S PYTHONPATH=tests /usr/bin/python3 -B
"""tests/e2e/save_data.py NAME: saves a data directory written by this version as data/NAME.tar.xz, and an
encrypted one as data/NAME-encrypted.tar.xz.

test_old_data.py opens them with every later version. Run this before you change a format, and add the name
there.
"""

import os
import sys
import tarfile
import tempfile

from etcd3 import etcdrpc as pb

from harness.cluster import WAIT_S, Node, free_ports, holdfastctl
from harness.faults import flush
from harness.rpc import Client, Put, txn

DATA = os.path.join(os.path.dirname(os.path.abspath(__file__)), "data")
PEER_URL = "http://127.0.0.1:2380"  # unused: a single member dials no peers
KEY = "b5" * 32  # of the encrypted data directory
LEASE, LEASE_TTL_S = 0x7e57, 3_000_000_000


class SavedNode(Node):
    """A single-member cluster. The peer URL is stored in its data, so it must be the same on every
    machine."""

    def __init__(self, name, directory, *flags):
        super().__init__(name, directory, *free_ports(2), ["--initial-cluster", f"{name}={PEER_URL}", *flags])

    def command(self):
        command = super().command()
        command[command.index("--initial-advertise-peer-urls") + 1] = PEER_URL
        return command


def key_flags(directory):
    path = os.path.join(directory, "key")
    with open(path, "w", opener=lambda *given: os.open(*given, 0o600), encoding="ascii") as file:
        file.write(KEY + "\n")
    return ["--encryption-key", f"file:{path}"]


def fill_store(node):
    """Writes every kind of row: key history, repeated writes of one key, a long key, a lease and users."""
    with Client(node.endpoint) as client:
        for i in range(200):
            client.put(b"key/%03d" % i, b"value %d" % i)
        for i in range(0, 200, 2):
            client.put(b"key/%03d" % i, b"second %d" % i)
        for i in range(50):
            client.put(b"counter", b"%d" % i)
        client.put(b"long" + b"x" * 600, b"y" * 9000)
        client.send(txn(success=[Put(key=b"both/a", value=b"1"), Put(key=b"both/b", value=b"2")]))
        client.delete(b"key/010", range_end=b"key/020")
        pb.LeaseStub(client.channel).LeaseGrant(pb.LeaseGrantRequest(TTL=LEASE_TTL_S, ID=LEASE), timeout=WAIT_S)
        client.put(b"leased", b"1", lease=LEASE)
        client.compact(150)
    for command in ("user add root:secret", "user grant-role root root", "user add ann:pass", "role add reader",
                    "role grant-permission reader read key/ --prefix", "user grant-role ann reader"):
        holdfastctl(node.endpoint, *command.split())
    flush(node)


def fill_journal(node):
    with Client(node.endpoint) as client:
        for i in range(20):
            client.put(b"journal/%d" % i, b"value %d" % i)
        client.put(b"leased/late", b"1", lease=LEASE)


def pack(node, path):
    def is_needed(entry):
        """Skips `reserve`, which has no content and is recreated."""
        return None if entry.name.endswith(("/reserve", ".sock")) else entry
    with tarfile.open(path, "w:xz", preset=9) as archive:
        archive.add(node.data_dir, node.name, filter=is_needed)


def main(name):
    for suffix in "", "-encrypted":
        with tempfile.TemporaryDirectory() as directory:
            node = SavedNode("old", directory, *(key_flags(directory) if suffix else []))
            try:
                node.start().wait_ready()
                fill_store(node)
                node.stop()
                node.start().wait_ready()
                fill_journal(node)
            finally:
                node.kill()
            pack(node, os.path.join(DATA, f"{name}{suffix}.tar.xz"))


if __name__ == "__main__":
    main(*sys.argv[1:])
