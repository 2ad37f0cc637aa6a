"""A member whose file system is frozen, as by a volume snapshot, keeps its event loop running (I10)."""

import contextlib
import os
import urllib.request

import pytest

from harness.cluster import WAIT_S, Cluster, leader_of, run
from harness.file_systems import mounted, run_or_skip
from harness.rpc import DEADLINE_S, Client, pb


@contextlib.contextmanager
def frozen(root):
    run_or_skip(["fsfreeze", "--freeze", root], "/")
    try:
        yield
    finally:
        run(["fsfreeze", "--unfreeze", root])


@pytest.mark.parametrize("engine", ["auto", "epoll"])
def test_a_leader_with_a_frozen_file_system_keeps_responding(engine):
    with mounted("ext4") as root, Cluster(3, [f"--io-engine={engine}"]) as cluster:
        node, other = cluster.nodes[:2]
        node.data_dir = os.path.join(root, "data")
        node.flags += ["--log-outputs", f"{root}/log,stderr"]
        cluster.start()
        with Client(node.endpoint) as client, Client(other.endpoint) as elsewhere:
            leases = pb.LeaseStub(client.channel)
            lease = leases.LeaseGrant(pb.LeaseGrantRequest(TTL=3600), timeout=DEADLINE_S).ID
            client.put(b"key", b"before", lease=lease)

            def move_leader(source, target):
                status = target.maintenance.Status(pb.StatusRequest(), timeout=DEADLINE_S)
                if status.leader != status.header.member_id:
                    source.maintenance.MoveLeader(pb.MoveLeaderRequest(targetID=status.header.member_id),
                                                  timeout=DEADLINE_S)

            with Client(leader_of(cluster).endpoint) as leader:
                move_leader(leader, client)
            assert client.get(b"key") == b"before"
            with frozen(root):
                assert client.range(b"key", serializable=True).kvs[0].value == b"before"
                client.put(b"key", b"frozen")
                followed = node.log.count('"role":"follower"')
                move_leader(client, elsewhere)
                node.wait_for('"role":"follower"', count=followed + 1)
                with urllib.request.urlopen(node.client_url + "/livez", timeout=WAIT_S) as response:
                    assert response.status == 200
                renewals = leases.LeaseKeepAlive(iter([pb.LeaseKeepAliveRequest(ID=lease)]), timeout=DEADLINE_S)
                assert next(renewals).TTL == 3600
                assert elsewhere.get(b"key") == b"frozen"
            client.put(b"key", b"after")
        node.stop()
        with open(f"{root}/log", encoding="utf-8") as log:
            assert log.read() == node.log
