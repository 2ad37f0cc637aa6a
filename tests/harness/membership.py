"""Helpers for the tests of membership changes."""

import json

from harness.cluster import etcdctl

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


def listed_urls(node):
    """The peer URLs in the --initial-cluster that a Cluster has given to the node."""
    return ",".join(member.partition("=")[2] for member in node.flags[1].split(","))
