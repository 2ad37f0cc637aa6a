"""A witness whose store lets two conditional writes succeed (docs/runbook.md#holdfastsplitbrain)."""

import contextlib
import re
import shutil
import signal
import threading
import types

from harness.backup import supersede, wait_archived
from harness.cluster import Cluster, Node, control, ctl, free_ports, holdfastctl, wait_until
from harness.fake_s3 import Bucket, success
from harness.faults import SlowLink
from harness.metrics import metric
from harness.standby import unreachable
from harness.witness import wait_healthy, witness_add

STOPPED = "two members have led in the same term"


class RacyBucket(Bucket):
    """Passes any probe. Once armed, it acknowledges the next record of the witness without storing it, so that
    a second writer finds that name free too."""
    is_armed = False

    def write(self, name, query, headers, body):
        if self.is_armed and re.search(r"witness/\w+/\d{20}$", name):
            self.is_armed = False
            return success()
        return super().write(name, query, headers, body)


class Cable(threading.Event):
    """A wire for SlowLink that carries data only while it is set."""

    def take(self, _):
        self.wait()
        return 0


class ProxiedNode(Node):
    """Its peers reach it through a proxy at its peer URL."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.listen_port, = free_ports(1)

    def command(self):
        return [*super().command(), "--listen-peer-urls", f"http://127.0.0.1:{self.listen_port}"]


@contextlib.contextmanager
def connected(cluster):
    cable = Cable()
    cable.set()
    with contextlib.ExitStack() as stack:
        for node in cluster.nodes:
            link = stack.enter_context(contextlib.closing(SlowLink(node.peer_port, node.listen_port, 1, 0)))
            link.there = link.back = cable
        yield cable


def keys_at(node):
    return control(node, "get", "", "--prefix", "--keys-only", "--consistency", "s").stdout.decode().split()


def put(node, key):
    wait_until(lambda: holdfastctl(node.endpoint, "put", key, "value", check=False).returncode == 0,
               f"{node.name} accepts no writes")


def assert_stopped(cluster):
    for node in cluster.nodes:
        node.wait_for(STOPPED).wait_for("this member is waiting")
        assert "HoldfastSplitBrain" in node.log
        assert (metric(node, "holdfast_split_brain"), metric(node, "etcd_server_has_leader")) == (1, 0)
        assert holdfastctl(node.endpoint, "put", "k", "v", "--command-timeout=1s", check=False).returncode
        assert "site/both" in keys_at(node)
        wait_until(lambda: node.record["split_brain"])
    findings = holdfastctl(cluster.endpoints, "doctor", check=False)
    assert findings.returncode == 1
    assert "writes have stopped at n1, n2" in findings.stdout.decode()


def test_both_sites_stop_and_the_operator_chooses_one(tmp_path, monkeypatch):
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "id")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "secret")
    archive = tmp_path / "archive"
    archive.mkdir()
    with RacyBucket() as bucket, \
            Cluster(2, ["--witness", bucket.url, "--backup-repository", f"file://{archive}"],
                    node_class=ProxiedNode) as cluster, \
            connected(cluster) as cable:
        kept, lost = cluster.nodes
        witness_add(cluster.start())
        put(kept, "site/both")
        wait_archived(cluster)

        with unreachable(archive):  # or the site that is second to use it would be fenced at once
            bucket.is_armed = True
            cable.clear()
            for node in cluster.nodes:
                node.wait_for("won the witness's vote")
            put(kept, "site/kept")
            kept.signal(signal.SIGSTOP)
            for _ in range(10):
                put(lost, "site/lost")
        wait_archived(types.SimpleNamespace(nodes=[lost]))  # the archive is now ahead of the chosen site
        kept.signal(signal.SIGCONT)
        cable.set()
        assert_stopped(cluster)

        cable.clear()
        for node in cluster.nodes:
            node.kill()
            node.start()
        assert_stopped(cluster)
        for node in cluster.nodes:
            node.stop()
        cable.set()
        assert "HoldfastSplitBrain" in ctl("recover", "plan", kept.data_dir, lost.data_dir, check=False)

        copy = Node(lost.name, tmp_path, *free_ports(2), ["--force-new-cluster"])
        shutil.copytree(lost.data_dir, copy.data_dir, ignore=shutil.ignore_patterns("*.sock"))
        try:
            copy.start().wait_for("this member is now the only member")
            assert keys_at(copy) == ["site/both", "site/lost"]
        finally:
            copy.kill()

        usual = kept.flags
        supersede(kept, archive).flags.append("--force-new-cluster")
        put(kept.start(), "site/new")
        kept.stop()
        kept.flags = usual
        kept.start().wait_ready()
        assert not kept.record["split_brain"]

        assert lost.start().wait_exit() == 12
        assert lost.record["split_brain"]
        shutil.rmtree(lost.data_dir)
        lost.flags = ["--join", kept.peer_url, *lost.flags[4:]]
        wait_healthy(lost.start().wait_ready())
        assert keys_at(lost) == ["site/both", "site/kept", "site/new"]
