"""Stores that have been in use: loaded in random order, a quarter overwritten, and compacted. They are cached."""

import collections
import hashlib
import pathlib
import random
import shutil
import time

import load
from harness.cluster import WAIT_S, run
from harness.protobuf import bytes_field
from harness.rpc import Compaction

PREFIX = "/services/sessions/eu-central-1/"  # with eight digits, a key has 40 bytes
TXN_PUTS_MAX, TXN_BYTES_MAX, TXNS_IN_FLIGHT = 128, 50_000, 4
RETAINED_ENTRIES = 6000  # more than either system keeps for its followers
CACHE_S = 12 * 3600  # a member would begin its run with the daily base backup if its data were much older
ETCD_LOADING_FLAGS = ["--unsafe-no-fsync", "--compaction-batch-limit=20000", "--snapshot-count=100", "--max-wals=1"]


def key(number):
    return f"{PREFIX}{number:08}".encode()


def put_all(client, numbers, value_bytes, prng):
    """Writes incompressible values in transactions, which is many times faster than `holdfast-bench load`."""
    txn = client.channel.unary_unary("/etcdserverpb.KV/Txn")
    template = bytes_field(2, bytes_field(2, bytes_field(1, key(0)) + bytes_field(2, bytes(value_bytes))))
    before_key, before_value = template[:-value_bytes].split(key(0))
    batch = min(TXN_PUTS_MAX, TXN_BYTES_MAX // len(template))
    calls = collections.deque()
    for first in range(0, len(numbers), batch):
        puts = (before_key + key(n) + before_value + prng.randbytes(value_bytes) for n in numbers[first:first + batch])
        calls.append(txn.future(b"".join(puts), timeout=WAIT_S))
        if len(calls) == TXNS_IN_FLIGHT:
            calls.popleft().result()
    for call in calls:
        call.result()


def compact_fully(client):
    client.send(Compaction(revision=client.revision(), physical=True), load.UNTIL_DONE_S)


def build(session, cluster, workload):
    node = cluster.add()
    node.flags += ETCD_LOADING_FLAGS if cluster.is_etcd else []
    prng = random.Random(1)
    with cluster.client(cluster.bootstrap()) as client:
        for count in workload.keys, workload.keys // 4:
            put_all(client, prng.sample(range(workload.keys), count), workload.value_bytes, prng)
        compact_fully(client)
    # Pushes the large transactions out of the retained log.
    session.check_setup(session.bench(cluster).run(
        node.endpoint, (), "put-one", ["--total", RETAINED_ENTRIES, "--warm-up", 0]))
    node.stop()


def data_set(session, system, workload):
    """Returns the directory of a stopped cluster of one, which the very same server binary has written."""
    cache = pathlib.Path(session.options.dir, "data-sets")
    name = f"{system.name}-{workload.keys}-{workload.value_bytes}"
    path = cache / f"{name}-{hashlib.sha256(pathlib.Path(system.program).read_bytes()).hexdigest()[:12]}"
    if not path.exists() or time.time() - path.stat().st_mtime > CACHE_S:
        session.log(f"building {path}")
        cache.mkdir(exist_ok=True)
        for stale in cache.glob(f"{name}-*"):
            shutil.rmtree(stale)
        with session.deployed(system) as cluster:
            build(session, cluster, workload)
            cluster.directory.rename(path)
    return path


def install(path, cluster, disk=None):
    """Gives an empty cluster a copy of the data set, and returns its member."""
    run(["cp", "-a", path / "settings", path / "archive", cluster.directory])
    node = cluster.add(disk=disk)
    run(["cp", "-a", "--sparse=never", path / node.name, node.data_dir])
    run(["sync", "--file-system", cluster.directory])
    return node
