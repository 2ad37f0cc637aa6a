"""A full store in a cluster that has a member of the real 1.0.0-rc.2. NOSPACE is checked during apply, so both versions
must refuse the same entries until the upgrade is finished."""

import json
import os

import grpc
import pytest

from harness.cluster import HOLDFASTD, Cluster, holdfastctl, leader_of, status, wait_until
from harness.history import RC2, Version
from harness.metrics import metric
from harness.rpc import Client, Put, alarm, pb

NO_SPACE = "database space exceeded"


def fill(client):
    """Keeps several writes in flight, so that some are in the log when the alarm is raised."""
    for batch in range(200):
        calls = [client.kv.Put.future(Put(key=b"/jobs/%d-%d" % (batch, i), value=os.urandom(20_000)))
                 for i in range(16)]
        client_errors = [call.details() for call in calls if call.code() != grpc.StatusCode.OK]
        if client_errors:
            assert all(NO_SPACE in text for text in client_errors)
            return
    raise AssertionError("the store never filled")


def expect_agreement(cluster):
    def hashes():
        listed = json.loads(holdfastctl(cluster.endpoints, "endpoint", "hashkv", "-w", "json").stdout)
        return {(e["HashKV"]["header"]["revision"], e["HashKV"]["hash"]) for e in listed}
    wait_until(lambda: len(hashes()) == 1, "the members have diverged")
    assert [metric(node, "holdfast_state_differs") for node in cluster.nodes] == [0, 0, 0]
    assert not alarm(cluster.nodes[0], pb.AlarmRequest.GET, pb.CORRUPT)


@pytest.mark.parametrize("leader", [0, 1], ids=["old-leader", "new-leader"])
def test_both_versions_refuse_the_same_writes(leader):
    with Cluster(3, ["--quota-backend-bytes", str(16 << 20)], node_class=Version(RC2).node_class()) as cluster:
        old, new, _ = cluster.start().nodes
        holdfastctl(cluster.endpoints, "put", "compact_rev_key", "0")
        for node in cluster.nodes[1:]:
            node.stop()
            node.program = HOLDFASTD
            node.start().wait_ready()
        wanted = cluster.nodes[leader]
        if leader_of(cluster) is not wanted:
            holdfastctl(cluster.endpoints, "move-leader", f"{status(wanted)['header']['member_id']:x}")
        assert b"upgrade finish" in holdfastctl(new.endpoint, "quota", "set", "a/", "--keys=1", check=False).stderr

        with Client(new.endpoint) as client:
            fill(client)
        for node in cluster.nodes:
            wait_until(lambda node=node: metric(node, "holdfast_alarm_nospace") == 1)
            with Client(node.endpoint) as client:
                for key in b"compact_rev_key", b"/jobs/0-0", b"/other":
                    assert NO_SPACE in client.refused(Put(key=key))[1]
        expect_agreement(cluster)

        old.kill()  # the new version replays what the old one has applied
        old.program = HOLDFASTD
        old.start().wait_ready()
        wait_until(lambda: holdfastctl(cluster.endpoints, "upgrade", "finish", check=False).returncode == 0)
        wait_until(lambda: holdfastctl(old.endpoint, "put", "compact_rev_key", "1", check=False).returncode == 0)
        expect_agreement(cluster)
