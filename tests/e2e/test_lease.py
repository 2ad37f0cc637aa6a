"""Leases through Debian's etcdctl: what hangs on them, how long they last, and that a new leader keeps
what the one before has promised."""

import json

import pytest

from harness.cluster import Cluster, etcdctl, leader_of


def grant(endpoints, ttl):
    """The id, as etcdctl wants it."""
    return etcdctl(endpoints, "lease", "grant", str(ttl)).stdout.split()[1].decode()


def time_to_live(endpoints, lease):
    return json.loads(etcdctl(endpoints, "lease", "timetolive", lease, "--keys", "-w", "json").stdout)


def get(endpoints, key):
    return etcdctl(endpoints, "get", key, "--print-value-only").stdout.decode().strip()


def wait_gone(endpoints, key):
    """Polls: when a lease is over nobody says so but a watch."""
    while get(endpoints, key):
        pass


def test_keys_go_with_their_lease(cluster, prefix):
    key = prefix.decode()
    lease = grant(cluster.endpoints, 600)
    etcdctl(cluster.endpoints, "put", f"--lease={lease}", key + "a", "1")
    etcdctl(cluster.endpoints, "put", f"--lease={lease}", key + "b", "2")
    etcdctl(cluster.endpoints, "put", f"--lease={lease}", key + "c", "3")
    etcdctl(cluster.endpoints, "put", key + "c", "4")  # it does not hang on it any more
    for node in cluster.nodes:
        seen = time_to_live(node.endpoint, lease)
        assert seen["granted-ttl"] == 600 and 0 < seen["ttl"] <= 600
        assert len(seen["keys"]) == 2
    etcdctl(cluster.endpoints, "lease", "revoke", lease)
    assert [get(cluster.endpoints, key + name) for name in "abc"] == ["", "", "4"]
    assert time_to_live(cluster.endpoints, lease)["ttl"] == -1


def test_any_member_keeps_it_alive(cluster):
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
def test_refusals(cluster, command, text):
    result = etcdctl(cluster.endpoints, *command, check=False)
    assert result.returncode != 0
    assert text in result.stderr.decode()


def put_for(endpoints, ttl, key):
    """On a slow machine the lease may be over before the put comes: then with another one."""
    while etcdctl(endpoints, "put", f"--lease={grant(endpoints, ttl)}", key, "1",
                  check=False).returncode != 0:
        pass


def test_it_ends_by_itself_and_not_with_its_leader():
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
