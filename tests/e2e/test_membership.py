"""Adding and removing members, with Debian's etcdctl."""

import json
import shutil
import signal
import urllib.request

import pytest

from harness.cluster import (WAIT_S, Cluster, Node, etcdctl, free_ports, holdfastctl, leader_of, status,
                             wait_until)
from harness.faultfs import FaultFs
from harness.faults import FAST
from harness.membership import EXIT_FORCED_OUT, EXIT_REMOVED, EXIT_USAGE, get, members, put


def member_id(cluster, name):
    return f"{members(cluster)[name]['ID']:x}"


def new_node(cluster, name, *flags):
    """Returns a node that is neither started nor in cluster.nodes."""
    client_port, peer_port = free_ports(2)
    return Node(name, cluster.directory, client_port, peer_port, list(flags))


def added(cluster, name, *flags, check=True):
    """Runs `member add`, and returns a node configured with the settings that etcdctl prints."""
    node = new_node(cluster, name)
    out = etcdctl(cluster.endpoints, "member", "add", name, f"--peer-urls={node.peer_url}", *flags,
                  check=check)
    printed = dict(line.split("=", 1) for line in out.stdout.decode().splitlines() if "=" in line)
    node.flags = ["--initial-cluster", printed["ETCD_INITIAL_CLUSTER"].strip('"'),
                  "--initial-cluster-state", printed["ETCD_INITIAL_CLUSTER_STATE"].strip('"')]
    return node


def test_one_grows_to_three_and_shrinks():
    with Cluster(1) as c:
        c.start()
        for i in (2, 3):
            node = added(c, f"n{i}")
            put(c, "while", f"n{i} is not there yet")  # etcd would have no quorum here
            c.nodes.append(node.start())
            node.wait_ready()
            wait_until(lambda: len(members(c)) == i, "the member did not publish its name")
            assert get(node, "while") == f"n{i} is not there yet"
        assert not any(m.get("isLearner") for m in members(c).values())
        wait_until(lambda: "promoted a learner" in "".join(n.log for n in c.nodes) and
                   "".join(n.log for n in c.nodes).count("promoted a learner") == 2, "no promotion")
        # Two of three members continue without the first.
        first = c.nodes.pop(0)
        first.kill()
        put(c, "after", "the first is gone")
        gone = f"{members(c)['n1']['ID']:x}"
        etcdctl(c.endpoints, "member", "remove", gone)
        assert sorted(members(c)) == ["n2", "n3"]
        # The removed member cannot rejoin with its old data.
        assert first.start().wait_exit() == EXIT_REMOVED
        assert "permanently removed" in first.log
        assert first.start().wait_exit() == EXIT_REMOVED
        assert get(c.nodes[0], "after") == "the first is gone"


def test_a_member_responds_to_its_own_removal():
    with Cluster(3) as c:
        c.start()
        leader = leader_of(c)
        removed = next(n for n in c.nodes if n is not leader)
        gone = member_id(c, removed.name)
        out = etcdctl(removed.endpoint, "member", "remove", gone, "-w", "json").stdout
        c.nodes.remove(removed)
        left = {n.name for n in c.nodes}
        assert {m["name"] for m in json.loads(out)["members"]} == left == set(members(c))
        assert removed.wait_exit() == EXIT_REMOVED


def test_followers_respond_to_the_removal_of_the_leader():
    """The leader transfers leadership before it can respond to them."""
    with Cluster(3) as c:
        c.start()
        while len(c.nodes) > 1:
            leader = leader_of(c)
            gone = member_id(c, leader.name)
            c.nodes.remove(leader)
            for node in c.nodes:
                node.wait_ready()
            out = etcdctl(c.nodes[-1].endpoint, "member", "remove", gone, "-w", "json").stdout
            assert {m["name"] for m in json.loads(out)["members"]} == {n.name for n in c.nodes}
            assert leader.wait_exit() == EXIT_REMOVED


def test_a_joined_member_restarts_with_the_same_flags():
    with Cluster(1) as c:
        c.start()
        node = added(c, "n2")
        c.nodes.append(node.start())
        node.wait_ready()
        put(c, "k", "1")
        for stop in (node.kill, node.stop):
            stop()
            node.start().wait_ready()
            assert get(node, "k") == "1"


def test_join_needs_one_endpoint():
    with Cluster(3) as c:
        c.start()
        put(c, "k", "v")
        node = new_node(c, "n4", "--join", c.nodes[1].peer_url)
        c.nodes.append(node.start())
        node.wait_ready()
        assert get(node, "k") == "v"
        wait_until(lambda: sorted(members(c)) == ["n1", "n2", "n3", "n4"], "n4 is not a member")
        node.stop()
        node.start().wait_ready()
        assert len(members(c)) == 4


def test_a_failed_join_reports_the_reason():
    with Cluster(1) as c:
        c.start()
        unlisted = new_node(c, "n2", "--initial-cluster-state", "existing")
        unlisted.flags += ["--initial-cluster",
                           f"n1={c.nodes[0].peer_url},n2={unlisted.peer_url}"]
        assert unlisted.start().wait_exit() == EXIT_USAGE
        assert f"--join {c.nodes[0].peer_url}, or add it first: holdfastctl member add n2" in unlisted.log
        lost = new_node(c, "n3", "--join", c.nodes[0].client_url)
        lost.start().wait_for("takes a peer URL, not a client URL")
        lost.stop()


def test_a_node_that_once_started_without_join_is_reported():
    with Cluster(1) as c:
        first = c.start().nodes[0]
        node = new_node(c, "n2")
        c.nodes.append(node)
        node.flags = ["--initial-cluster", f"n2={node.peer_url}"]
        node.start().wait_ready().stop()
        node.flags = ["--join", first.peer_url]
        node.start().wait_for("--join is ignored, and this member serves as a cluster of its own")
        split = holdfastctl(c.endpoints, "doctor", check=False)
        assert split.returncode == 1 and b"endpoints 1 and 2 belong to different clusters" in split.stdout

        node.stop()
        shutil.move(node.data_dir, node.data_dir + ".aside")
        node.start().wait_ready().stop()
        node.start().wait_ready().wait_for("ignoring --join")
        assert "--join is ignored" not in node.log.rpartition("joining the cluster")[2]
        assert b"different clusters" not in holdfastctl(c.endpoints, "doctor", check=False).stdout


def test_a_replacement_with_a_mistyped_url_waits_until_it_is_corrected():
    with Cluster(3) as c:
        first, _, old = c.start().nodes
        typo = "http://127.0.0.2:1"
        holdfastctl(first.endpoint, "member", "replace", "n3", typo)
        wait_until(lambda: typo in holdfastctl(first.endpoint, "member", "list").stdout.decode())
        learner = f"{int(state_of(first)[typo]['id']):x}"
        node = new_node(c, "n4", "--join", first.peer_url)
        again = holdfastctl(first.endpoint, "member", "replace", "n3", node.peer_url, check=False)
        assert f"`holdfastctl member remove {learner}`" in again.stderr.decode()
        c.nodes.append(node.start())
        node.wait_for(f"the replacement of n3 is expected at {typo}, but this node is at {node.peer_url}")
        assert f"member update {learner} " in node.log and len(state_of(first)) == 4
        holdfastctl(first.endpoint, "member", "update", learner, "--peer-urls", node.peer_url)
        assert old.wait_exit() == EXIT_REMOVED
        c.nodes.remove(old)
        node.wait_ready()
        wait_until(lambda: sorted(members(c)) == ["n1", "n2", "n4"], "n4 has not replaced n3")


def test_learners_and_their_promotion():
    with Cluster(1) as c:
        c.start()
        node = added(c, "n2", "--learner")
        listed = members(c)[node.peer_url]
        assert listed["isLearner"]
        early = etcdctl(c.endpoints, "member", "promote", f"{listed['ID']:x}", check=False)
        assert b"can only promote a learner member which is in sync with leader" in early.stderr
        second = etcdctl(c.endpoints, "member", "add", "n3", "--learner",
                         "--peer-urls=http://127.0.0.1:1", check=False)
        assert b"too many learner members in cluster" in second.stderr
        c.nodes.append(node.start())
        node.wait_ready()
        assert status(node)["isLearner"]
        wait_until(lambda: etcdctl(c.nodes[0].endpoint, "member", "promote", f"{listed['ID']:x}",
                                   check=False).returncode == 0, "the learner did not catch up")
        assert not members(c)["n2"].get("isLearner")
        wait_until(lambda: not status(node).get("isLearner"), "the learner did not see its promotion")
        again = etcdctl(c.endpoints, "member", "promote", f"{listed['ID']:x}", check=False)
        assert b"can only promote a learner member" in again.stderr


def test_a_learner_is_promoted_automatically():
    """With `--auto-promote`, the operator does not have to find out when it has caught up."""
    with Cluster(1) as c:
        c.start()
        node = new_node(c, "n2")
        holdfastctl(c.endpoints, "member", "add", "n2", f"--peer-urls={node.peer_url}", "--learner",
                    "--auto-promote")
        assert not state_of(c.nodes[0])[node.peer_url].get("votes")
        node.flags = ["--join", c.nodes[0].peer_url]
        c.nodes.append(node.start())
        node.wait_ready()
        wait_until(lambda: state_of(c.nodes[0]).get("n2", {}).get("votes"), "the learner was not promoted")


@pytest.fixture(scope="module")
def trio():
    with Cluster(3) as cluster:
        cluster.start()
        wait_until(lambda: sorted(members(cluster)) == ["n1", "n2", "n3"], "the members did not publish their names")
        yield cluster


def test_a_removal_that_would_lose_quorum_is_refused(trio):
    ids = {name: f"{m['ID']:x}" for name, m in members(trio).items()}
    trio.nodes[2].kill()
    alive = ",".join(n.endpoint for n in trio.nodes[:2])

    def refused():
        out = etcdctl(alive, "member", "remove", ids["n2"], check=False)
        return b"etcdserver: unhealthy cluster" in out.stderr
    wait_until(refused, "removing a live member was allowed while another is down")
    trio.nodes[2].start().wait_ready()


def test_errors_match_etcd(trio):
    def error_of(*arguments):
        return etcdctl(trio.nodes[1].endpoint, "member", *arguments, check=False).stderr.decode()
    own = trio.nodes[0].peer_url
    assert "etcdserver: Peer URLs already exists" in error_of("add", "x", f"--peer-urls={own}")
    assert "etcdserver: member not found" in error_of("remove", "123")
    assert "etcdserver: member not found" in error_of("update", "123", "--peer-urls=http://a:1")
    assert "etcdserver: member not found" in error_of("promote", "123")


def test_peer_urls_change(trio):
    node = trio.nodes[2]
    urls = f"{node.peer_url},http://localhost:{node.peer_port}"
    etcdctl(trio.endpoints, "member", "update", member_id(trio, "n3"), f"--peer-urls={urls}")
    assert sorted(members(trio)["n3"]["peerURLs"]) == sorted(urls.split(","))


def operate(node, path, **fields):
    """Calls holdfastpb.Operations through the JSON gateway."""
    request = urllib.request.Request(f"{node.client_url}/v3/holdfast/{path}",
                                     data=json.dumps(fields).encode())
    try:
        with urllib.request.urlopen(request, timeout=WAIT_S) as reply:
            return json.load(reply)
    except urllib.error.HTTPError as error:
        raise AssertionError(f"{path}: {error.read().decode()}") from None


def state_of(node):
    """Returns the leader's view of the members, keyed by name or peer URL."""
    return {m.get("name") or m["peer_urls"][0]: m
            for m in operate(node, "cluster/state")["members"]}


def test_a_dead_member_is_replaced_in_one_step():
    with Cluster(3) as c:
        c.start()
        put(c, "k", "v")
        dead = c.nodes.pop(0)
        dead.kill()
        old = next(m["ID"] for n, m in members(c).items() if n == "n1")
        node = new_node(c, "n4")
        reply = operate(c.nodes[0], "member/replace", id=str(old), peer_urls=[node.peer_url])
        assert len(reply["members"]) == 4
        urls = ",".join(f"{n.name}={n.peer_url}" for n in [*c.nodes, node])
        node.flags = ["--initial-cluster", urls, "--initial-cluster-state", "existing"]
        c.nodes.append(node.start())
        node.wait_ready()
        wait_until(lambda: sorted(members(c)) == ["n2", "n3", "n4"], "n1 is still a member")
        assert get(node, "k") == "v"
        assert all(m.get("votes") for m in state_of(node).values())
        assert dead.start().wait_exit() == EXIT_REMOVED


def test_leadership_follows_priority_and_maintenance():
    with Cluster(3) as c:
        for i, n in enumerate(c.nodes):
            n.flags += ["--leader-priority", str(10 * i), "--zone", f"z{i}",
                        *FAST]
        c.start()
        wait_until(lambda: leader_of(c) is c.nodes[2], "n3 did not become leader")
        assert [m["zone"] for _, m in sorted(state_of(c.nodes[0]).items())] == ["z0", "z1", "z2"]
        c.nodes[2].stop()
        wait_until(lambda: leader_of(c) is c.nodes[1], "n2 did not succeed n3")
        c.nodes[2].start().wait_ready()
        wait_until(lambda: leader_of(c) is c.nodes[2], "n3 did not regain leadership")
        own = state_of(c.nodes[0])["n3"]["id"]
        operate(c.nodes[0], "member/maintenance", id=own, is_on=True)
        wait_until(lambda: leader_of(c) is c.nodes[1], "n3 is still leader during maintenance")
        operate(c.nodes[0], "member/maintenance", id=own, is_on=False)
        wait_until(lambda: leader_of(c) is c.nodes[2], "n3 did not regain leadership after maintenance")


def test_a_spare_replaces_a_lost_member():
    with Cluster(3, flags=["--replace-after", "4s"]) as c:  # a busy member may be silent for a second
        c.start()
        put(c, "k", "v")
        spare = new_node(c, "s1", "--spare", c.nodes[1].peer_url)
        spare.start().wait_for("waiting as a spare member")
        spare.signal(signal.SIGUSR1)  # it has no metrics yet, and must survive the signal
        lost = c.nodes.pop(0)
        lost.kill()
        c.nodes.append(spare)
        spare.wait_ready()
        wait_until(lambda: sorted(members(c)) == ["n2", "n3", "s1"], "n1 is still a member")
        assert get(spare, "k") == "v"
        # The returning member waits as a spare, and joins when the next member is lost.
        lost.flags += ["--join", c.nodes[0].peer_url, "--spare", f"{lost.peer_url},{c.nodes[0].peer_url}"]
        lost.start().wait_for("waiting as a spare member")
        c.nodes.append(lost)
        c.nodes.remove(spare)
        spare.kill()
        lost.wait_ready()
        wait_until(lambda: sorted(members(c)) == ["n1", "n2", "n3"], "s1 is still a member")
        assert get(lost, "k") == "v"


def test_old_members_do_not_depose_a_forced_survivor():
    """The old members start after the survivor has found them unreachable, and elect a leader first."""
    with FaultFs() as disk, Cluster(3, directory=disk.mount) as c:
        c.start()
        put(c, "k", "v")
        survivor, others = c.nodes[0], c.nodes[1:]
        for n in c.nodes:
            n.stop()
        survivor.flags.append("--force-new-cluster")
        disk.send(f"hold write {survivor.name}/member/journal/hard")
        survivor.start().wait_for("listening for clients")
        disk.send("await")
        for n in others:
            n.start()
        for n in others:
            n.wait_ready()
            wait_until(lambda n=n: "a member rejected our connection" in n.log
                       or n.log.count("connected to member") == 2, "the old members did not contact the survivor")
        disk.send("release")
        survivor.wait_for("this member is now the only member")
        assert '"role":"follower"' not in survivor.log, "the survivor was deposed"
        c.nodes = [survivor]
        assert list(members(c)) == ["n1"]
        for n in others:
            assert n.wait_exit() == EXIT_FORCED_OUT


def test_force_new_cluster_applies_again_after_a_start_without_it():
    with Cluster(1) as c:
        survivor = c.start().nodes[0]
        for name in ("n2", "n3"):
            lost = added(c, name)
            c.nodes.append(lost.start())
            lost.wait_ready()
            put(c, "k", name)
            wait_until(lambda: all(m.get("votes") for m in state_of(survivor).values()), f"{name} does not vote")
            c.nodes.pop().kill()
            survivor.stop()
            survivor.flags.append("--force-new-cluster")
            survivor.start().wait_for("recovered")
            assert "ignoring --force-new-cluster" not in survivor.log
            survivor.wait_ready().wait_for("this member is now the only member")
            assert list(members(c)) == ["n1"] and get(survivor, "k") == name
            survivor.stop()
            survivor.flags.pop()
            survivor.start().wait_ready()


def test_force_new_cluster_recovers_from_a_lost_quorum():
    with Cluster(3) as c:
        c.start()
        put(c, "k", "v")
        survivor, lost = c.nodes[0], c.nodes[1:]
        survivor.flags.append("--force-new-cluster")
        survivor.stop()
        assert survivor.start().wait_exit() == EXIT_USAGE
        assert "; stop it first, even if it has lost its data, or start without the flag" in survivor.log
        for n in lost:
            n.kill()
        survivor.start().wait_ready()
        survivor.wait_for("this member is now the only member")
        c.nodes = [survivor]
        assert get(survivor, "k") == "v"
        assert list(members(c)) == ["n1"]
        assert b"has been compacted" in holdfastctl(survivor.endpoint, "get", "k", "--rev=2", check=False).stderr
        assert lost[0].start().wait_exit() == EXIT_FORCED_OUT
        # A member does not set its data aside based only on the survivor's claim.
        lost[1].flags += ["--spare", survivor.peer_url]
        assert lost[1].start().wait_exit() == EXIT_FORCED_OUT
        # The flag stays in the unit file, and has no further effect.
        node = added(c, "n4")
        node.flags.append("--force-new-cluster")
        c.nodes.append(node.start())
        node.wait_ready()
        put(c, "k", "w")
        wait_until(lambda: all(m.get("votes") for m in state_of(survivor).values()), "n4 does not vote")
        node.stop()
        node.start().wait_ready()
        survivor.stop()
        survivor.start().wait_ready()
        assert "ignoring --force-new-cluster" in survivor.log
        assert sorted(members(c)) == ["n1", "n4"] and get(survivor, "k") == "w"
