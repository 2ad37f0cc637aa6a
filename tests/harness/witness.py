"""Clusters in two sites, with a witness in a directory (docs/plan.md#two-sites-and-a-witness)."""

import contextlib
import tempfile

from harness.cluster import Cluster, Node, holdfastctl, wait_until


def wait_healthy(node):
    """Waits until either site may fail."""
    wait_until(lambda: holdfastctl(node.endpoint, "witness", "status", check=False).returncode == 0,
               "the witness did not become healthy")


def witness_add(cluster):
    holdfastctl(cluster.endpoints, "witness", "add", check=False)
    wait_healthy(cluster.nodes[0])


@contextlib.contextmanager
def two_sites(node_class=Node):
    """Starts a cluster with one member in each site."""
    with tempfile.TemporaryDirectory() as directory, \
            Cluster(2, flags=["--witness", f"file://{directory}"], node_class=node_class) as cluster:
        witness_add(cluster.start())
        yield cluster


@contextlib.contextmanager
def site_lost(node):
    """Kills a site's member. Afterwards it returns, and the cluster tolerates a failure again."""
    node.kill()
    yield
    wait_healthy(node.start().wait_ready())
