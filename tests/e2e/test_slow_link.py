"""Members behind links of 10 Mbit/s and 100 ms: large entries take their time, and nobody calls an election."""

import contextlib

from cluster import Cluster, Node, free_ports, leader_of, status
from faults import SlowLink, Writers, verify_all

BYTES_PER_S = 10_000_000 // 8
DELAY_S = 0.1  # in each direction
WRITERS, VALUE_BYTES = 6, 1_000_000  # what waits for a link takes several election time-outs


class FarNode(Node):
    """Others reach it by a slow link."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.listen_port = free_ports(1)[0]

    def command(self):
        near = f"http://127.0.0.1:{self.listen_port}"
        words = super().command()
        words[words.index("--listen-peer-urls") + 1] = near
        return words


def test_large_entries_on_slow_links_cost_no_election():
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
