#!/usr/bin/env -S PYTHONPATH=tests build/venv/bin/python -B
"""tests/e2e/save_data.py NAME: saves in `data` what this version writes, and every later 1.x must read.

    NAME.tar.xz, NAME-encrypted.tar.xz   a data directory, and its archive with the keys
    NAME-SITE.tar.xz                     each of the sites in save_sites.py
    NAME.frames                          peer messages of a running cluster
    NAME.schema                          the protobuf descriptors

A file that exists is never replaced. The keys in these files are generated for them, and protect nothing.

The files named 1.0 are those of 1.0.0-rc.2. For each later release, add the name to RELEASES in harness/saved.py and to
unit/rpc/peer/golden_test.c. To add a new kind of site to an earlier release, run that release's programs:

    HOLDFAST_BUILD=$(tools/make/old-build dc837811) tests/e2e/save_data.py 1.0
"""

import contextlib
import functools
import glob
import pathlib
import select
import socket
import socketserver
import struct
import sys
import tarfile
import tempfile
import threading
import types

from harness import layout
from harness.backup import Backup, wait_archived
from harness.cluster import Cluster, Node, free_ports, holdfastctl, leader_of, run, wait_until
from harness.saved import COMPRESSIBLE, DATA, SavedNode, fill_journal, fill_store, key_flags
from save_sites import SITES, save_site


def pack(node, path):
    def is_needed(entry):
        """Skips `reserve`, which has no content and is recreated."""
        return None if entry.name.endswith(("/reserve", ".sock")) else entry
    with tarfile.open(path, "w:xz", preset=9) as archive:
        archive.add(node.directory, ".", filter=is_needed)


def save_directory(path, is_encrypted):
    with tempfile.TemporaryDirectory() as directory:
        backup = Backup(pathlib.Path(directory))
        node = SavedNode("old", directory, *(key_flags(directory) if is_encrypted else []))
        try:
            fill_store(node.start().wait_ready())
            node.stop()
            node.flags += ["--backup-repository", backup.url]  # the store goes into the base backup, the rest into the log
            if is_encrypted:
                assert backup.init()[0] == 0
                node.flags += ["--backup-keys", backup.members]
            cluster = types.SimpleNamespace(nodes=[node.start().wait_ready()])
            wait_until(lambda: layout.manifests(backup.root))
            fill_journal(node)
            wait_archived(cluster)
        finally:
            node.kill()
        pack(node, path)


class TappedNode(Node):
    """Its peers reach it through a relay, which records each direction of each connection."""
    streams = []

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.inner_port, = free_ports(1)
        relay = socketserver.ThreadingTCPServer((self.address, self.peer_port), self.relay)
        threading.Thread(target=relay.serve_forever, daemon=True).start()

    def command(self):
        command = super().command()
        command[command.index("--listen-peer-urls") + 1] = f"http://{self.address}:{self.inner_port}"
        return command

    def relay(self, outer, *_):
        with contextlib.suppress(OSError), socket.create_connection((self.address, self.inner_port)) as inner:
            streams = {inner: bytearray(), outer: bytearray()}
            self.streams += streams.values()
            while data := (source := select.select(streams, [], [])[0][0]).recv(1 << 16):
                streams[source] += data
                (outer if source is inner else inner).sendall(data)


def save_frames(path):
    with Cluster(3, node_class=TappedNode) as cluster:
        leader = leader_of(cluster.start())
        follower = next(node for node in cluster.nodes if node is not leader)
        lease = holdfastctl(follower.endpoint, "lease", "grant", "600").stdout.split()[1]
        for words in ("put", "key", "value"), ("get", "key"), ("lease", "keep-alive", "--once", lease):
            holdfastctl(follower.endpoint, *words)
        cluster.nodes.append(TappedNode("n4", cluster.directory, *free_ports(2), ["--join", follower.peer_url]))
        cluster.nodes[-1].start().wait_ready()
        holdfastctl(follower.endpoint, "put", "compressed", COMPRESSIBLE)
        leader.stop()
    frames = {}  # one of each kind and size
    for stream in TappedNode.streams:
        at = stream.find(b"HFPF")
        while 0 <= at <= len(stream) - 32:
            size = 32 + sum(struct.unpack_from("<II", stream, at + 8))
            if size > 32 and at + size <= len(stream):
                frames[bytes(stream[at + 32:at + 37]), size] = stream[at:at + size]
            at += size
    pathlib.Path(path).write_bytes(b"".join(frames.values()))


def save_schema(path):
    run(["protoc", "-Iproto", "-o", path, *sorted(glob.glob("proto/*.proto"))])


def main(name):
    savers = {".tar.xz": functools.partial(save_directory, is_encrypted=False),
              "-encrypted.tar.xz": functools.partial(save_directory, is_encrypted=True),
              **{f"-{site}.tar.xz": functools.partial(save_site, site) for site in SITES},
              ".frames": save_frames, ".schema": save_schema}
    for suffix, save in savers.items():
        if not (path := DATA / (name + suffix)).exists():
            save(path)
            print(f"{path}: {path.stat().st_size} bytes")


if __name__ == "__main__":
    main(*sys.argv[1:])
