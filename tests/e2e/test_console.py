"""The server side of /console. tests/browser tests the page itself."""

import datetime
import json
import pathlib
import re

import pytest

from harness.backup import Backup, add_base_backup, wait_archived
from harness.cluster import Cluster, holdfastctl, wait_until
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


@pytest.mark.parametrize("page", ["backup.md", "failover.md", "recovery.md", "undo.md"])
def test_the_linked_pages_of_the_manual_are_served(node, page):
    assert fetch(node.client_port, f"/console/{page}")[2] == (SOURCES.parents[2] / "docs" / page).read_text()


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


def fresh_inventory(node):
    """Restarts the member, which would otherwise report its last listing for a while."""
    def read():
        return post(node, "/v3/holdfast/member/stats", {"lists_backups": True})[1]["inventory"]
    node.stop()
    node.start().wait_ready()
    wait_until(lambda: "unix_ms" in read(), "the repository was not listed")
    inventory = read()
    assert not inventory.get("is_listing")
    return inventory


def test_the_inventory_has_the_recovery_window_and_the_restore_points(tmp_path):
    """The members' keys cannot decrypt the archive, and do not need to."""
    backup = Backup(tmp_path)
    assert backup.init()[0] == 0
    keys = f"--keys={backup.all_keys()}"
    with Cluster(1, [*FAST, f"--backup-repository={backup.url}", f"--backup-keys={backup.members}"]) as cluster:
        node = cluster.start().nodes[0]
        holdfastctl(node.endpoint, "put", "key", "value")
        wait_archived(cluster)
        holdfastctl(node.endpoint, "backup", "mark", "old", "--repository", backup.url, keys)
        for _ in range(4):
            add_base_backup(cluster, backup.url)
            holdfastctl(node.endpoint, "put", "key", "value")
            wait_archived(cluster)
        inventory = fresh_inventory(node)
        assert len(inventory["bases"]) == 5 and inventory["since_ms"] == inventory["bases"][-1]["unix_ms"]
        assert [(point["name"], point["is_authentic"]) for point in inventory["restore_points"]] == [("old", True)]
        assert "error" not in inventory

        # The restore point keeps an old base backup and some of its log, which do not extend the window.
        backup.ctl("backup", "prune", "--window=1s", "--days=0", "--weeks=0", "--months=0", "--force")
        inventory = fresh_inventory(node)
        times = [int(base["unix_ms"]) for base in inventory["bases"]]
        assert int(inventory["since_ms"]) in times[:-1]
        status = json.loads(holdfastctl(node.endpoint, "backup", "status", "--repository", backup.url, keys, "-w", "json").stdout)
        since = datetime.datetime.fromisoformat(status["recoverable_from"])
        assert int(inventory["since_ms"]) == round(since.timestamp() * 1000)

        point, = backup.root.glob("*/*/restore-points/old")
        point.unlink()
        point.write_text("damaged")
        inventory = fresh_inventory(node)
        assert "restore-points/old" in inventory["error"] and len(inventory["bases"]) == len(times)


def test_standbys_and_the_inventory_require_the_root_role():
    with Cluster(1, [*FAST, "--bcrypt-cost=4"]) as cluster:
        node = cluster.start().nodes[0]
        for command in "user add root:secret", "user grant-role root root", "user add ann:secret", "auth enable":
            holdfastctl(node.endpoint, *command.split())
        for name, expected in ("root", 200), ("ann", 403):
            token = post(node, "/v3/auth/authenticate", {"name": name, "password": "secret"})[1]["token"]
            for field in "lists_standbys", "lists_backups":
                assert fetch(node.client_port, "/v3/holdfast/member/stats", "POST", json.dumps({field: True}),
                             {"Authorization": token})[0] == expected


def test_only_root_learns_the_repository(tmp_path):
    url = f"file://{tmp_path}"
    with Cluster(1, [*FAST, "--bcrypt-cost=4", f"--backup-repository={url}"]) as cluster:
        node = cluster.start().nodes[0]
        for command in "user add root:secret", "user grant-role root root", "user add ann:secret", "auth enable":
            holdfastctl(node.endpoint, *command.split())
        for name, expected in ("root", url), ("ann", None):
            token = post(node, "/v3/auth/authenticate", {"name": name, "password": "secret"})[1]["token"]
            body = fetch(node.client_port, "/v3/holdfast/member/stats", "POST", "{}", {"Authorization": token})[2]
            assert json.loads(body)["backup"].get("repository") == expected
