"""A member's metrics and memory use."""

import re
import urllib.request

from harness.cluster import WAIT_S

MB = 1 << 20


def anon_bytes(node):
    """Returns the resident size without mapped files, whose pages the kernel can reclaim."""
    with open(f"/proc/{node.process.pid}/status", encoding="ascii") as status:
        return next(int(line.split()[1]) * 1024 for line in status if line.startswith("RssAnon"))


def metric(node, name):
    with urllib.request.urlopen(node.client_url + "/metrics", timeout=WAIT_S) as page:
        return float(re.search(rf"^{name} (\S+)$", page.read().decode(), re.M).group(1))


def watches(node):
    return metric(node, "etcd_debugging_mvcc_watcher_total")
