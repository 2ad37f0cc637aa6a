"""Helpers for the tests of membership changes."""

import json

from harness.cluster import etcdctl, holdfastctl, wait_until

EXIT_REMOVED, EXIT_USAGE, EXIT_FORCED_OUT = 0, 2, 12


def members(cluster):
    """Returns the member list as {name or peer URL: member}."""
    out = etcdctl(cluster.endpoints, "member", "list", "-w", "json").stdout
    return {m.get("name") or m["peerURLs"][0]: m for m in json.loads(out)["members"]}


def put(cluster, key, value):
    etcdctl(cluster.endpoints, "put", key, value)


def get(node, key):
    """Reads the key linearizably through this node."""
    return etcdctl(node.endpoint, "get", key, "--print-value-only").stdout.decode().strip()


def wait_acknowledged(cluster):
    """Waits until all members have acknowledged the leader's whole log. A healthy member may still be a batch behind."""
    def is_acknowledged():
        done = holdfastctl(cluster.endpoints, "survive", "-w", "json", check=False)
        return done.returncode == 0 and not any(m.get("entries_behind") for m in json.loads(done.stdout)["members"])
    wait_until(is_acknowledged, "a member is still behind")


def listed_urls(node):
    """The peer URLs in the --initial-cluster that a Cluster has given to the node."""
    return ",".join(member.partition("=")[2] for member in node.flags[1].split(","))
