"""A member reads its store into the page cache after a start."""

import os

from harness.cluster import Cluster
from harness.faults import Rpc
from harness.metrics import MB, metric


def test_a_store_is_prewarmed_only_if_it_fits_in_memory():
    value = os.urandom(MB)
    with Cluster(1) as cluster:
        node = cluster.start().nodes[0]
        with Rpc(node) as rpc:
            for i in range(16):
                rpc.put(b"k/%d" % i, value)
        node.stop()
        node.start().wait_ready().wait_for("prewarmed the store")
        assert metric(node, "holdfast_prewarm_bytes_total") >= 16 * MB
        assert metric(node, "holdfast_prewarm_skipped") == 0
        node.stop()

        node.flags = [*node.flags, f"--sizing-memory-bytes={20 * MB}"]
        node.start().wait_ready().wait_for("too large to prewarm")
        assert metric(node, "holdfast_prewarm_bytes_total") == 0
        assert metric(node, "holdfast_prewarm_skipped") == 1
