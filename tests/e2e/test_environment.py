"""A member with few threads."""

import os
import shutil

import pytest

from harness.cluster import Cluster, Node
from harness.metrics import metric
from harness.rpc import Client, Put, send_all


class FewThreadsNode(Node):
    """Runs as a user of its own, since the limit counts all of a user's threads and exempts root."""
    THREADS = 10

    def command(self):
        user = str(1_000_000 + self.client_port)
        os.chmod(self.directory, 0o777)
        program, *flags = super().command()
        return ["setpriv", "--reuid", user, "--regid", user, "--clear-groups", "prlimit", f"--nproc={self.THREADS}",
                shutil.copy(program, self.directory), *flags]


@pytest.mark.native("has threads of its own")
@pytest.mark.skipif(os.geteuid() != 0, reason="needs root to become another user")
@pytest.mark.parametrize("engine", ["auto", "epoll"])
def test_a_member_works_with_one_thread_for_each_pool(engine):
    with Cluster(1, ["--io-engine", engine], node_class=FewThreadsNode) as cluster:
        node = cluster.start().nodes[0]
        with Client(node.endpoint) as client:
            send_all(client.kv.Put, [Put(key=b"k%d" % i, value=bytes(40000)) for i in range(1000)])
            client.compact(client.revision(), physical=True)
            assert len(client.keys(b"k")) == 1000
        assert metric(node, "holdfast_loop_threads_refused_total") > 0
        node.stop()
        assert node.log.count("cannot start another thread") == 1
