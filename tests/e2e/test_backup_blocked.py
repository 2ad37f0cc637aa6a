"""A base backup that the repository blocks must not keep the store from reclaiming space."""

import os
import shutil

import pytest

from harness import layout
from harness.backup import wait_archived
from harness.cluster import Cluster, holdfastctl, status, wait_until
from harness.metrics import metric

MIB = 1 << 20
QUOTA_MIB = 64
ABANDONED = "holdfast_archive_bases_abandoned_total"


def put(node, key):
    """Writes 1 MiB and returns the revision."""
    holdfastctl(node.endpoint, "put", key, stdin=os.urandom(MIB // 2).hex().encode())
    return str(status(node)["header"]["revision"])


@pytest.fixture
def blocked(backup):
    """Yields a leader that cannot store the first of a base backup's two files, and the blocking file."""
    assert backup.init()[0] == 0
    flags = ["--backup-repository", backup.url, "--backup-keys", str(backup.members),
             "--quota-backend-bytes", str(QUOTA_MIB * MIB)]
    with Cluster(1, flags=flags) as cluster:
        cluster.start()
        node = cluster.nodes[0]
        for i in range(24):  # each is stored in half its size
            put(node, f"k{i}")
        wait_archived(cluster)
        node.kill()
        shutil.rmtree(*backup.root.glob("*/*/base"))
        blocker = backup.root / ".unfinished"
        shutil.rmtree(blocker)
        blocker.touch()
        node.start().wait_ready()
        wait_until(lambda: '"what":"a base backup"' in node.log, "no upload failed")
        yield node, blocker


def test_writes_continue_and_the_base_backup_is_retried(blocked, backup):
    node, blocker = blocked
    for _ in range(QUOTA_MIB + 16):
        holdfastctl(node.endpoint, "compact", put(node, "hot"))
    assert metric(node, ABANDONED) > 0
    blocker.unlink()
    wait_until(lambda: layout.manifests(backup.root), "no base backup")


def test_a_physical_compaction_completes(blocked):
    node, _ = blocked
    put(node, "hot")
    holdfastctl(node.endpoint, "compact", put(node, "hot"), "--physical")
    assert metric(node, ABANDONED) == 1
