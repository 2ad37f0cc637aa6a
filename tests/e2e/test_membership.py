"""Members come and go, with the client that etcd's operators use."""

import json
import signal
import urllib.request

import pytest

from harness.cluster import (WAIT_S, Cluster, Node, etcdctl, free_ports, holdfastctl, leader_of, status,
                             wait_until)
from harness.faultfs import FaultFs
from harness.faults import FAST
from harness.membership import EXIT_REMOVED, EXIT_USAGE, get, members, put


def member_id(cluster, name):
    return f"{members(cluster)[name]['ID']:x}"


def new_node(cluster, name, *flags):
    """Not started, and not in the cluster's list of nodes."""
    client_port, peer_port = free_ports(2)
    return Node(name, cluster.directory, client_port, peer_port, list(flags))


def added(cluster, name, *flags, check=True):
    """The node that `member add` describes: started with what etcdctl prints."""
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
            put(c, "while", f"n{i} is not there yet")  # etcd would stand still
            c.nodes.append(node.start())
            node.wait_ready()
            wait_until(lambda: len(members(c)) == i, "it has no name")
            assert get(node, "while") == f"n{i} is not there yet"
        assert not any(m.get("isLearner") for m in members(c).values())
        wait_until(lambda: "promoted a learner" in "".join(n.log for n in c.nodes) and
                   "".join(n.log for n in c.nodes).count("promoted a learner") == 2, "no promotion")
        # Two of three go on without the first one.
        first = c.nodes.pop(0)
        first.kill()
        put(c, "after", "the first is gone")
        gone = f"{members(c)['n1']['ID']:x}"
        etcdctl(c.endpoints, "member", "remove", gone)
        assert sorted(members(c)) == ["n2", "n3"]
        # Its data cannot come back.
        assert first.start().wait_exit() == EXIT_REMOVED
        assert "permanently removed" in first.log
        assert first.start().wait_exit() == EXIT_REMOVED
        assert get(c.nodes[0], "after") == "the first is gone"


def test_a_member_answers_who_removes_it():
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


def test_followers_answer_who_removes_the_leader():
    """It hands over leadership before it can answer them."""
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


def test_who_joins_restarts_with_the_same_flags():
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
        wait_until(lambda: sorted(members(c)) == ["n1", "n2", "n3", "n4"], "n4 is no member")
        node.stop()
        node.start().wait_ready()
        assert len(members(c)) == 4


def test_who_cannot_join_is_told_why():
    with Cluster(1) as c:
        c.start()
        stranger = new_node(c, "n2", "--initial-cluster-state", "existing")
        stranger.flags += ["--initial-cluster",
                           f"n1={c.nodes[0].peer_url},n2={stranger.peer_url}"]
        assert stranger.start().wait_exit() == EXIT_USAGE
        assert "add it first: holdfastctl member add n2" in stranger.log
        lost = new_node(c, "n3", "--join", c.nodes[0].client_url)
        lost.start().wait_for("takes a peer URL, not a client URL")
        lost.stop()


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
                                   check=False).returncode == 0, "it is never in sync")
        assert not members(c)["n2"].get("isLearner")
        wait_until(lambda: not status(node).get("isLearner"), "it does not learn that it has a vote")
        again = etcdctl(c.endpoints, "member", "promote", f"{listed['ID']:x}", check=False)
        assert b"can only promote a learner member" in again.stderr


def test_a_learner_becomes_a_voter_by_itself():
    """`--auto-promote`: nobody has to find out when it has caught up."""
    with Cluster(1) as c:
        c.start()
        node = new_node(c, "n2")
        holdfastctl(c.endpoints, "member", "add", "n2", f"--peer-urls={node.peer_url}", "--learner",
                    "--auto-promote")
        assert not state_of(c.nodes[0])[node.peer_url].get("votes")
        node.flags = ["--join", c.nodes[0].peer_url]
        c.nodes.append(node.start())
        node.wait_ready()
        wait_until(lambda: state_of(c.nodes[0]).get("n2", {}).get("votes"), "it gets no vote")


@pytest.fixture(scope="module")
def trio():
    with Cluster(3) as made:
        made.start()
        wait_until(lambda: sorted(members(made)) == ["n1", "n2", "n3"], "they have no names")
        yield made


def test_what_would_lose_the_quorum_is_refused(trio):
    ids = {name: f"{m['ID']:x}" for name, m in members(trio).items()}
    trio.nodes[2].kill()
    alive = ",".join(n.endpoint for n in trio.nodes[:2])

    def refused():
        out = etcdctl(alive, "member", "remove", ids["n2"], check=False)
        return b"etcdserver: unhealthy cluster" in out.stderr
    wait_until(refused, "a living member may go while one is down")
    trio.nodes[2].start().wait_ready()


def test_errors_are_etcds(trio):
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
    """A call of holdfastpb.Operations through the JSON gateway."""
    request = urllib.request.Request(f"{node.client_url}/v3/holdfast/{path}",
                                     data=json.dumps(fields).encode())
    try:
        with urllib.request.urlopen(request, timeout=WAIT_S) as reply:
            return json.load(reply)
    except urllib.error.HTTPError as error:
        raise AssertionError(f"{path}: {error.read().decode()}") from None


def state_of(node):
    """{name or peer URL: how the leader sees it}"""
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


def test_leadership_goes_where_it_is_to_be():
    with Cluster(3) as c:
        for i, n in enumerate(c.nodes):
            n.flags += ["--leader-priority", str(10 * i), "--zone", f"z{i}",
                        *FAST]
        c.start()
        wait_until(lambda: leader_of(c) is c.nodes[2], "it does not get the lead")
        assert [m["zone"] for _, m in sorted(state_of(c.nodes[0]).items())] == ["z0", "z1", "z2"]
        c.nodes[2].stop()
        wait_until(lambda: leader_of(c) is c.nodes[1], "nor does the next one")
        c.nodes[2].start().wait_ready()
        wait_until(lambda: leader_of(c) is c.nodes[2], "it does not get it back")
        own = state_of(c.nodes[0])["n3"]["id"]
        operate(c.nodes[0], "member/maintenance", id=own, is_on=True)
        wait_until(lambda: leader_of(c) is c.nodes[1], "it leads although it is worked on")
        operate(c.nodes[0], "member/maintenance", id=own, is_on=False)
        wait_until(lambda: leader_of(c) is c.nodes[2], "it does not get it back after that")


def test_a_spare_takes_a_lost_members_place():
    with Cluster(3, flags=["--replace-after", "4s"]) as c:  # a busy member may be silent for a second
        c.start()
        put(c, "k", "v")
        spare = new_node(c, "s1", "--spare", c.nodes[1].peer_url)
        spare.start().wait_for("waiting as a spare member")
        spare.signal(signal.SIGUSR1)  # it has no figures yet, and goes on
        lost = c.nodes.pop(0)
        lost.kill()
        c.nodes.append(spare)
        spare.wait_ready()
        wait_until(lambda: sorted(members(c)) == ["n2", "n3", "s1"], "n1 is still a member")
        assert get(spare, "k") == "v"
        # Who comes back waits, and is called in when the next one is lost.
        lost.flags += ["--join", c.nodes[0].peer_url, "--spare", f"{lost.peer_url},{c.nodes[0].peer_url}"]
        lost.start().wait_for("waiting as a spare member")
        c.nodes.append(lost)
        c.nodes.remove(spare)
        spare.kill()
        lost.wait_ready()
        wait_until(lambda: sorted(members(c)) == ["n1", "n2", "n3"], "s1 is still a member")
        assert get(lost, "k") == "v"


def test_old_members_do_not_depose_the_only_one():
    """They start after the survivor has found them gone, and elect a leader before it can."""
    with FaultFs() as disk, Cluster(3, directory=disk.mount) as c:
        c.start()
        put(c, "k", "v")
        survivor, others = c.nodes[0], c.nodes[1:]
        for n in c.nodes:
            n.stop()
        survivor.flags.append("--force-new-cluster")
        disk.tell(f"hold write {survivor.name}/journal/hard")
        survivor.start().wait_for("serving client traffic")
        disk.tell("await")
        for n in others:
            n.start()
        for n in others:
            n.wait_ready()
            wait_until(lambda n=n: "a member rejected our connection" in n.log
                       or n.log.count("connected to member") == 2, "they do not reach it")
        disk.tell("release")
        survivor.wait_for("this member is now the only member")
        assert '"role":"follower"' not in survivor.log, "it was deposed"
        c.nodes = [survivor]
        assert list(members(c)) == ["n1"]
        for n in others:
            assert n.wait_exit() == EXIT_REMOVED


def test_a_lost_quorum_is_given_up():
    with Cluster(3) as c:
        c.start()
        put(c, "k", "v")
        survivor, lost = c.nodes[0], c.nodes[1:]
        survivor.flags.append("--force-new-cluster")
        survivor.stop()
        assert survivor.start().wait_exit() == EXIT_USAGE
        assert "; stop it first, or start without the flag" in survivor.log
        for n in lost:
            n.kill()
        survivor.start().wait_ready()
        survivor.wait_for("this member is now the only member")
        c.nodes = [survivor]
        assert get(survivor, "k") == "v"
        assert list(members(c)) == ["n1"]
        assert lost[0].start().wait_exit() == EXIT_REMOVED
        # The survivor's word alone does not make a member set its data aside.
        lost[1].flags += ["--spare", survivor.peer_url]
        assert lost[1].start().wait_exit() == EXIT_REMOVED
        # The flag stays in the unit file, and does nothing any more.
        node = added(c, "n4")
        c.nodes.append(node.start())
        node.wait_ready()
        put(c, "k", "w")
        wait_until(lambda: all(m.get("votes") for m in state_of(survivor).values()), "n4 does not vote")
        survivor.stop()
        survivor.start().wait_ready()
        assert "ignoring --force-new-cluster" in survivor.log
        assert sorted(members(c)) == ["n1", "n4"] and get(survivor, "k") == "w"
