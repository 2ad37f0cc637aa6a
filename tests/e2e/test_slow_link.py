"""Members behind links of 10 Mbit/s and 100 ms: large entries are slow, but cause no election."""

import contextlib

from harness.cluster import Cluster, leader_of, status
from harness.faults import FarNode, SlowLink, Writers, verify_all

BYTES_PER_S = 10_000_000 // 8
DELAY_S = 0.1  # in each direction
WRITERS, VALUE_BYTES = 6, 1_000_000  # a link's backlog takes several election timeouts to send


def test_large_entries_on_slow_links_cause_no_election():
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(Cluster(3, node_class=FarNode))
        for n in cluster.nodes:
            link = SlowLink(n.peer_port, n.listen_port, BYTES_PER_S, DELAY_S)
            stack.callback(link.close)
        cluster.start()
        leader = leader_of(cluster)
        term = status(leader)["raftTerm"]
        writers = stack.enter_context(
            Writers(cluster.nodes, count=WRITERS, value_bytes=VALUE_BYTES, timeout_ms=60_000))
        writers.run()
        writers.wait(16)
        writers.stop()
        assert status(leader)["raftTerm"] == term, "a leader was deposed by its own load"
        verify_all(cluster, writers)
