"""A member's metrics and memory use."""

import re
import urllib.request

import pytest

from harness.cluster import IS_SANITIZED, WAIT_S

MB = 1 << 20


def skip_if_sanitized():
    """Ends a test that is about to measure or limit memory. Call it as late as possible, so that the sanitizers
    still see the test's workload."""
    if IS_SANITIZED:
        pytest.skip("measures or limits memory, which ASan inflates")


def anon_bytes(node):
    """Returns the resident size without mapped files, whose pages the kernel can reclaim."""
    with open(f"/proc/{node.process.pid}/status", encoding="ascii") as status:
        return next(int(line.split()[1]) * 1024 for line in status if line.startswith("RssAnon"))


def metric(node, name):
    with urllib.request.urlopen(node.client_url + "/metrics", timeout=WAIT_S) as page:
        return float(re.search(rf"^{name} (\S+)$", page.read().decode(), re.M).group(1))


def watches(node):
    return metric(node, "etcd_debugging_mvcc_watcher_total")
