"""Leases through Debian's etcdctl: attached keys, expiry, and survival across leader changes."""

import json

import pytest

from harness.cluster import Cluster, etcdctl, leader_of


def grant(endpoints, ttl):
    """Returns the lease ID in etcdctl's format."""
    return etcdctl(endpoints, "lease", "grant", str(ttl)).stdout.split()[1].decode()


def time_to_live(endpoints, lease):
    return json.loads(etcdctl(endpoints, "lease", "timetolive", lease, "--keys", "-w", "json").stdout)


def get(endpoints, key):
    return etcdctl(endpoints, "get", key, "--print-value-only").stdout.decode().strip()


def wait_gone(endpoints, key):
    """Polls until the key is deleted; only a watch would be notified of the expiry."""
    while get(endpoints, key):
        pass


def test_revoking_a_lease_deletes_its_keys(cluster, prefix):
    key = prefix.decode()
    lease = grant(cluster.endpoints, 600)
    etcdctl(cluster.endpoints, "put", f"--lease={lease}", key + "a", "1")
    etcdctl(cluster.endpoints, "put", f"--lease={lease}", key + "b", "2")
    etcdctl(cluster.endpoints, "put", f"--lease={lease}", key + "c", "3")
    etcdctl(cluster.endpoints, "put", key + "c", "4")  # detaches the key from the lease
    for node in cluster.nodes:
        seen = time_to_live(node.endpoint, lease)
        assert seen["granted-ttl"] == 600 and 0 < seen["ttl"] <= 600
        assert len(seen["keys"]) == 2
    etcdctl(cluster.endpoints, "lease", "revoke", lease)
    assert [get(cluster.endpoints, key + name) for name in "abc"] == ["", "", "4"]
    assert time_to_live(cluster.endpoints, lease)["ttl"] == -1


def test_any_member_can_renew_a_lease(cluster):
    lease = grant(cluster.endpoints, 300)
    for node in cluster.nodes:
        out = etcdctl(node.endpoint, "lease", "keep-alive", "--once", lease).stdout.decode()
        assert out == f"lease {lease} keepalived with TTL(300)\n"
        listed = etcdctl(node.endpoint, "lease", "list").stdout.decode().split()
        assert lease in listed
    etcdctl(cluster.endpoints, "lease", "revoke", lease)


@pytest.mark.parametrize("command, text", [
    (["put", "--lease=1234", "k", "v"], "etcdserver: requested lease not found"),
    (["lease", "revoke", "1234"], "etcdserver: requested lease not found"),
    (["lease", "keep-alive", "--once", "1234"], "etcdserver: requested lease not found"),
    (["lease", "grant", "9000000001"], "etcdserver: too large lease TTL"),
])
def test_invalid_requests_are_rejected(cluster, command, text):
    result = etcdctl(cluster.endpoints, *command, check=False)
    assert result.returncode != 0
    assert text in result.stderr.decode()


def put_for(endpoints, ttl, key):
    """Retries with a new lease, because on a slow machine the lease may expire before the put arrives."""
    while etcdctl(endpoints, "put", f"--lease={grant(endpoints, ttl)}", key, "1",
                  check=False).returncode != 0:
        pass


def test_leases_expire_on_time_and_survive_leader_changes():
    with Cluster(3) as cluster:
        cluster.start()
        long = grant(cluster.endpoints, 600)
        put_for(cluster.endpoints, 2, "short")
        etcdctl(cluster.endpoints, "put", f"--lease={long}", "long", "1")
        leader_of(cluster).kill()
        alive = ",".join(n.endpoint for n in cluster.nodes if n.process)
        wait_gone(alive, "short")
        assert get(alive, "long") == "1"
        assert 500 < time_to_live(alive, long)["ttl"] <= 601
        for node in cluster.nodes:
            node.kill()
        for node in cluster.nodes:
            node.start()
        for node in cluster.nodes:
            node.wait_ready()
        assert get(cluster.endpoints, "long") == "1"
        assert time_to_live(cluster.endpoints, long)["granted-ttl"] == 600
