"""What start scripts and test frameworks read from a member: etcd's log messages, IDs and exit statuses."""

import os
import re
import signal

import pytest

from harness.backup import wait_archived
from harness.certs import Authority
from harness.cluster import Cluster, Etcd, Node, etcdctl, free_ports, holdfastctl, status, wait_until
from harness.faults import flush
from harness.membership import members, put
from harness.tls import MixedNode, server_flags

MESSAGES = ("published local member to cluster through raft", '"status":"SERVING"',
            "serving client traffic insecurely; this is strongly discouraged!")


def test_the_messages_of_etcd_appear_only_once_the_member_is_ready():
    with Cluster(2) as cluster:
        first, second = cluster.nodes
        first.start().wait_for("listening for clients")
        assert not any(text in first.log for text in (*MESSAGES, "serving client traffic"))
        second.start()
        assert all(text in first.wait_ready().log for text in MESSAGES)
        first.wait_for("established TCP streaming connection with remote peer")


def test_the_log_tells_which_port_was_assigned():
    with Cluster(1, ["--listen-client-urls", "http://127.0.0.1:0"]) as cluster:
        log = cluster.start().nodes[0].log
        etcdctl(re.search(r'serving client traffic insecurely.*"address":"(.*?)"', log)[1], "put", "a", "1")


def test_a_port_with_both_schemes_is_logged_for_each(tmp_path):
    with Cluster(1, server_flags(Authority(tmp_path)), node_class=MixedNode) as cluster:
        node, = cluster.start().nodes
        served = {(line["msg"].split()[3], line["address"]) for line in node.log_lines()
                  if line["msg"].startswith("serving client traffic")}
        assert served == {("insecurely;", node.endpoint), ("securely", node.endpoint)}


def ids_of(cluster):
    return (status(cluster.nodes[0])["header"]["cluster_id"],
            {name: member["ID"] for name, member in members(cluster).items()})


def test_the_same_flags_yield_the_same_ids_as_with_etcd():
    with Cluster(3, node_class=Etcd) as etcd:
        expected = ids_of(etcd.start())
    ports = [port for node in etcd.nodes for port in (node.client_port, node.peer_port)]
    with Cluster(3, ports=ports) as ours:
        assert ids_of(ours.start()) == expected


def test_members_may_have_long_names(repository):
    with Cluster(3) as cluster:
        first, second, added = cluster.nodes
        spare = Node("spare", cluster.directory, *free_ports(2), ["--spare", first.peer_url])
        for node in *cluster.nodes, spare:
            node.name = node.name.rjust(1024, "x")
        first.flags = second.flags = [
            "--initial-cluster", f"{first.name}={first.peer_url},{second.name}={second.peer_url}"]
        added.flags = ["--join", first.peer_url]
        for node in cluster.nodes:
            node.flags = [*node.flags, "--backup-repository", repository]
        put(cluster.start(), "key", "value")
        wait_archived(cluster)
        flush(first)
        first.stop()
        first.start().wait_ready()
        assert set(members(cluster)) == {first.name, second.name, added.name}
        cluster.nodes.append(spare.start())
        wait_until(lambda: spare.name.encode() in b"".join(
            holdfastctl(node.endpoint, "survive", check=False).stdout for node in (first, second, added)))


def test_the_effective_settings_are_logged():
    with Cluster(1, ["--max-request-bytes=0x10000", "--auth-token=simple,ttl=5m"]) as cluster:
        line = cluster.start().nodes[0].log_lines()[0]
        assert (line["msg"], line["max-request-bytes"]) == ("starting a Holdfast server", 65536)


@pytest.mark.parametrize("node_class", [Etcd, Node])
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_stopped_member_dies_of_the_signal(node_class, number):
    with Cluster(1, node_class=node_class) as cluster:
        put(cluster.start(), "key", "value")
        cluster.nodes[0].signal(number)
        assert cluster.nodes[0].wait_exit() == -number


@pytest.mark.skipif(os.geteuid() != 0, reason="needs a PID namespace")
def test_a_stopped_member_exits_with_0_as_pid_1():
    class Init(Node):
        def command(self):
            return ["unshare", "--pid", "--kill-child", *super().command()]

    with Cluster(1, node_class=Init) as cluster:
        node, = cluster.start().nodes
        with open(f"/proc/{node.process.pid}/task/{node.process.pid}/children") as children:
            os.kill(int(children.read()), signal.SIGTERM)
        assert node.wait_exit() == 0


@pytest.mark.parametrize("node_class", [Etcd, Node])
def test_a_removed_member_exits_with_0(node_class):
    with Cluster(3, node_class=node_class) as cluster:
        first, _, last = cluster.start().nodes
        number = f"{status(last)['header']['member_id']:x}"
        wait_until(lambda: etcdctl(first.endpoint, "member", "remove", number, check=False).returncode == 0)
        assert last.wait_exit() == 0
