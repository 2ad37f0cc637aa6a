"""doctor, top, survive and the console give the same, true answer. The rules have unit tests and scenarios."""

import json
import re
import signal

from harness.backup import wait_archived
from harness.cluster import Cluster, control, free_ports, holdfastctl, leader_of, status, wait_until
from harness.faults import FAST
from harness.http1 import fetch
from harness.rpc import alarm, pb
from harness.standby import standbys_of, wait_replicating

TOP = "top", "--interval=100ms"


def shows(endpoints, words, *patterns):
    """Waits until a command's output matches all patterns, and returns its result."""
    results = []

    def matches():
        results.append(holdfastctl(endpoints, *words, check=False))
        print(results[-1].stdout.decode())
        return all(re.search(pattern, results[-1].stdout.decode()) for pattern in patterns)
    wait_until(matches, f"{words[0]} did not show {patterns}")
    return results[-1]


def console_headline(node):
    body = fetch(node.client_port, "/v3/holdfast/member/stats", "POST", '{"assesses": true}')[2]
    return json.loads(body).get("assessment", {}).get("headline", {}).get("subject")


def test_a_member_that_is_cut_off_does_not_blame_the_others():
    with Cluster(3, FAST) as cluster:
        node = cluster.start().nodes[0]
        shows(node.endpoint, TOP, "^Healthy")
        holdfastctl(node.endpoint, "put", "key", "value")  # it now has the client URLs of the others
        node.stop()
        node.flags += ["--listen-peer-urls", f"http://127.0.0.1:{free_ports(1)[0]}"]
        node.start()
        for endpoints in cluster.endpoints, node.endpoint:
            found = shows(endpoints, ["doctor"], "n1 is running, but cut off from n2, n3", "2 of 3 voters are healthy")
            assert re.findall(rb"failed +quorum +(\w+)", found.stdout) == [b"n1"]
        shows(cluster.endpoints, TOP, "^Degraded: one more failure loses quorum. 2 of 3", r"n1 +- +voter +cut off")
        assert console_headline(node).startswith("Unknown")
        holdfastctl(cluster.endpoints, "put", "key", "passes over n1")


def test_doctor_before_the_cluster_has_formed():
    with Cluster(3, FAST) as cluster:
        cluster.nodes[0].start().wait_for("listening for peers")
        error = holdfastctl(cluster.endpoints, "doctor", "--command-timeout=1s", check=False).stderr.decode()
        assert "journalctl" in error and all(node.endpoint in error for node in cluster.nodes)


def test_silent_members_are_not_a_lost_quorum():
    with Cluster(3, FAST) as cluster:
        node, *others = cluster.start().nodes
        shows(node.endpoint, TOP, "^Healthy", r"\nn2 ", r"\nn3 ")
        for other in others:
            other.signal(signal.SIGSTOP)
        wait_until(lambda: not status(node).get("leader"))
        assert console_headline(node).startswith("Unknown")
        found = shows(node.endpoint, ["doctor"], "n2 cannot be reached from here", "Do not force a new cluster")
        assert b"is down" not in found.stdout


def test_two_members_on_one_host():
    with Cluster(3, FAST) as cluster:
        for node, host in zip(cluster.nodes, "aab"):
            node.flags += ["--host-id", host]
        cluster.start()
        assert shows(cluster.endpoints, ["survive"], "^3 of 3", "host a +UNAVAILABLE: 1 of 3").returncode == 1
        shows(cluster.endpoints, ["doctor"], "losing host a loses quorum: it runs n1, n2")
        wait_until(lambda: console_headline(cluster.nodes[2]) == "Degraded: losing host a loses quorum")


def test_a_member_that_refuses_clients():
    with Cluster(3, FAST) as cluster:
        leader = leader_of(cluster.start())
        node = next(n for n in cluster.nodes if n is not leader)
        alarm(leader, pb.AlarmRequest.ACTIVATE, pb.CORRUPT, status(node)["header"]["member_id"])
        assert shows(cluster.endpoints, ["survive"], "^2 of 3", f"{node.name} is running, but refuses clients",
                     f"\n{leader.name} +UNAVAILABLE").returncode == 1
        shows(cluster.endpoints, TOP, f"^Degraded: {node.name} refuses clients")


def test_a_standby_from_healthy_to_retired(tmp_path):
    url = f"file://{tmp_path}"
    with Cluster(3, [*FAST, f"--backup-repository={url}"]) as cluster:
        wait_archived(cluster.start())
        with standbys_of(",".join(n.peer_url for n in cluster.nodes), url) as group:
            wait_replicating(group.start())
            standby, = group.nodes
            address, expected = f"127.0.0.1:{standby.peer_port}", f"--standby-endpoints={standby.endpoint}"
            shows(standby.endpoint, TOP, "^Healthy", "Latest restore point", f"Standby {address} follows a member")
            wait_until(lambda: control(standby, *TOP).stdout.startswith(b"Healthy"))
            shows(cluster.endpoints, ["doctor", expected], "ok +standbys +1 standby is replicating")
            assert console_headline(standby) == "Standby: read-only"

            standby.kill()
            for node in cluster.nodes[:2]:  # the last one still remembers
                node.stop()
                node.start().wait_ready()
            shows(cluster.endpoints, ["doctor"], f"warning +standbys +standby {address} was last seen")
            wait_until(lambda: console_headline(cluster.nodes[0]) == "Degraded: a standby needs attention")

            assert b"no member knows" in holdfastctl(cluster.endpoints, "standby", "forget", "typo:1", check=False).stderr
            holdfastctl(cluster.nodes[0].endpoint, "standby", "forget", address)
            shows(cluster.endpoints, TOP, "^Healthy")
            shows(cluster.endpoints, ["doctor", expected], f"standby {standby.endpoint} did not respond")


def test_a_standby_that_cannot_write_to_the_repository_is_not_ready(tmp_path):
    url = f"file://{tmp_path}"
    blocker = tmp_path / "probe"
    blocker.touch()  # permissions would not stop root
    with Cluster(1, [*FAST, f"--backup-repository={url}"]) as cluster:
        wait_archived(cluster.start())
        with standbys_of(cluster.nodes[0].peer_url, url) as group:
            standby, = group.nodes
            standby.flags.append("--standby-check-interval=1s")
            wait_replicating(group.start())
            shows(cluster.endpoints, ["doctor"], "warning +standbys .* cannot be promoted: it cannot write",
                  "the region +no ", "a member +no ", "all disks +no .*the repository is on a disk of n1")
            shows(standby.endpoint, ["standby", "status"], "cannot write to its repository .*/probe/")
            assert "\nholdfast_standby_ready 0" in fetch(standby.client_port, "/metrics")[2]

            blocker.unlink()
            found = shows(cluster.endpoints, ["doctor", "-w", "json"], '"disaster":"region","recovers":"yes"')
            assert all(json.loads(found.stdout)["recovery"][2][key] > 0 for key in ("loss_ms", "time_ms"))
            assert "\nholdfast_standby_ready 1" in fetch(standby.client_port, "/metrics")[2]
            assert [path.name for path in blocker.iterdir()] == ["write"]


def test_only_root_sees_zones_and_may_forget_a_standby():
    with Cluster(3, [*FAST, "--bcrypt-cost=4", "--zone=hidden-zone"]) as cluster:
        node = cluster.start().nodes[0]
        for command in "user add root:secret", "user grant-role root root", "user add ann:secret", "auth enable":
            holdfastctl(node.endpoint, *command.split())

        def post(path, headers, **request):
            return fetch(node.client_port, path, "POST", json.dumps(request), headers)
        for name in "root", "ann":
            token = {"Authorization": json.loads(post("/v3/auth/authenticate", {}, name=name, password="secret")[2])["token"]}
            for field in "gathers", "assesses":
                code, _, body = post("/v3/holdfast/member/stats", token, **{field: True})
                assert code == 200 and ("hidden-zone" in str(body)) == (name == "root")
            assert post("/v3/holdfast/member/stats", token, forgets_standby="s:1")[0] == (200 if name == "root" else 403)


def test_the_root_path_redirects_to_the_console():
    with Cluster(1, FAST) as cluster:
        assert fetch(cluster.start().nodes[0].client_port, "/")[0] == 302
