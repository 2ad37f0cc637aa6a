"""Leadership transfer, on shutdown and on request."""

import pytest

from harness.cluster import Cluster, etcdctl, holdfastctl, leader_of, status
from harness.rpc import Client


@pytest.fixture(scope="module")
def trio():
    with Cluster(3) as cluster:
        yield cluster.start()


def member_id(node):
    return status(node)["header"]["member_id"]


def test_move_leader(trio):
    leader = leader_of(trio)
    for target in [n for n in trio.nodes if n is not leader]:
        before = leader_of(trio)
        old, new = format(member_id(before), "x"), format(member_id(target), "x")
        ctl = etcdctl if before is leader else holdfastctl
        output = ctl(trio.endpoints, "move-leader", new).stdout.decode()
        assert output == f"Leadership transferred from {old} to {new}\n"
        assert leader_of(trio) is target
    Client(leader.endpoint).put(b"moved", b"1")


def test_move_leader_refuses_as_etcd_does(trio):
    leader = leader_of(trio)
    other = next(n for n in trio.nodes if n is not leader)

    def refused(node, target):
        result = etcdctl(node.endpoint, "move-leader", target, check=False)
        assert result.returncode != 0
        return result.stderr.decode()
    assert b"no leader endpoint given" in holdfastctl(
        other.endpoint, "move-leader", "1234", check=False).stderr
    assert b"bad leader transferee" in holdfastctl(
        trio.endpoints, "move-leader", "1234", check=False).stderr
    assert b"invalid syntax" in holdfastctl(
        trio.endpoints, "move-leader", "x", check=False).stderr
    # This etcdctl locates the leader itself before it sends the request.
    assert "no leader endpoint given" in refused(other, format(member_id(leader), "x"))
    assert "bad leader transferee" in refused(leader, "1234")
    assert leader_of(trio) is leader
    etcdctl(leader.endpoint, "move-leader", format(member_id(leader), "x"))
    assert leader_of(trio) is leader


@pytest.mark.smoke
def test_sigterm_transfers_leadership():
    """Another member is leader before the old leader's port closes, so there is no failure to detect and no
    election timeout to wait for."""
    with Cluster(3) as trio:
        trio.start()
        leader = leader_of(trio)
        rest = [n for n in trio.nodes if n is not leader]
        Client(leader.endpoint).put(b"k", b"1")
        leader.stop()
        assert "transferring leadership before shutting down" in leader.log
        new = leader_of(trio)
        new.wait_for('"role":"leader"')
        output = new.log[:new.log.index('"role":"leader"')]
        assert "process has died" not in output
        assert Client(rest[0].endpoint).put(b"k", b"2").header.revision == 3
        leader.start().wait_ready()
        assert Client(leader.endpoint).get(b"k") == b"2"
