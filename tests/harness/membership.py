"""What the tests of membership changes share."""

import json

from harness.cluster import etcdctl

EXIT_USAGE, EXIT_BLANK_DISK, EXIT_REMOVED = 2, 9, 12


def members(cluster):
    """{name or peer URL: member} of the whole list."""
    out = etcdctl(cluster.endpoints, "member", "list", "-w", "json").stdout
    return {m.get("name") or m["peerURLs"][0]: m for m in json.loads(out)["members"]}


def put(cluster, key, value):
    etcdctl(cluster.endpoints, "put", key, value)


def get(node, key):
    """By this node alone, linearizable."""
    return etcdctl(node.endpoint, "get", key, "--print-value-only").stdout.decode().strip()
