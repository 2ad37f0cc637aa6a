"""The server side of /console. tests/browser tests the page itself."""

import pathlib
import re

import pytest

from harness.cluster import Cluster, wait_until
from harness.faults import FAST
from harness.http1 import fetch, post

SOURCES = pathlib.Path(__file__).resolve().parent.parent.parent / "server/monitor/console"
PAGE_BYTES_MAX = 200_000


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3, FAST) as cluster:
        yield cluster.start()


@pytest.fixture(scope="module")
def node(cluster):
    return cluster.nodes[0]


def referenced(text):
    """Returns the paths that a file of the page loads."""
    return re.findall(r'(?:href|src)="(/console/[^"]+)"', text) + [
        f"/console/{name}" for name in re.findall(r'from "\./([^"]+)"', text)]


def test_the_page_is_self_contained_and_small(node):
    """Everything that the page loads exists, comes from this member, and matches the source directory."""
    pending, seen = ["/console", "/console/runbook.md"], {}
    while pending:
        path = pending.pop()
        if path in seen:
            continue
        status, headers, seen[path] = fetch(node.client_port, path)
        assert status == 200, path
        policy = headers["Content-Security-Policy"]
        assert "default-src 'none'; script-src 'self'; style-src 'self'" in policy
        assert "unsafe" not in policy and "frame-ancestors 'none'" in policy
        assert headers["X-Frame-Options"] == "DENY"
        assert headers["X-Content-Type-Options"] == "nosniff"
        pending += referenced(seen[path])
    names = {path.rpartition("/")[2] for path in seen} - {"console", "runbook.md"}
    assert names == {p.name for p in SOURCES.iterdir() if p.suffix in (".css", ".js", ".svg")}
    assert sum(len(text.encode()) for text in seen.values()) < PAGE_BYTES_MAX
    assert not re.search(r'(src|href)="(https?:)?//|innerHTML|insertAdjacent|document\.write',
                         "".join(seen[path] for path in seen if path.endswith((".js", "/console"))))


def test_the_console_can_be_disabled():
    with Cluster(1, [*FAST, "--console=off"]) as cluster:
        port = cluster.start().nodes[0].client_port
        assert fetch(port, "/console")[0] == 403
        assert fetch(port, "/console/main.js")[0] == 403
        assert fetch(port, "/health")[0] == 200


def test_any_member_reports_the_stats_of_all_members(cluster, node):
    def agree_on_the_leader():
        state = post(node, "/v3/holdfast/cluster/state", {})[1]
        leaders, latest = set(), set()
        for member in state["members"]:
            status, response = post(node, "/v3/holdfast/member/stats", {"id": member["id"]})
            stats = {f["name"]: int(f.get("value", 0)) for f in response["stats"]}
            assert status == 200 and response["id"] == member["id"]
            leaders |= {member["id"]} if stats["etcd_server_is_leader"] else set()
            latest.add(response["leader_changes"][-1]["leader"])
        return len(state["members"]) == 3 and leaders == latest == {state["leader"]}
    wait_until(agree_on_the_leader, "the members disagree on the leader")
    status, response = post(node, "/v3/holdfast/member/stats", {"id": "1"})
    assert status == 404 and response["message"] == "etcdserver: member not found"
