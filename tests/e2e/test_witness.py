"""Two members and a witness in a directory (docs/plan.md#two-sites-and-a-witness)."""

import shutil
import signal

import pytest

from harness.backup import restore_member, wait_archived
from harness.cluster import Cluster, Node, free_ports, holdfastctl, leader_of, wait_until
from harness.membership import members
from harness.metrics import metric
from harness.witness import wait_healthy, witness_add


def output(node, *words):
    result = holdfastctl(node.endpoint, *words, check=False)
    return result.stdout.decode() + result.stderr.decode()


def put(node, value):
    wait_until(lambda: holdfastctl(node.endpoint, "put", "key", value, check=False).returncode == 0,
               "the member accepts no writes")


def value_at(node):
    return holdfastctl(node.endpoint, "get", "key", "--print-value-only").stdout.decode().strip()


def pair_of(directory, *flags):
    directory.mkdir()
    return Cluster(2, flags=["--witness", f"file://{directory}", *flags])


@pytest.fixture
def pair(tmp_path):
    with pair_of(tmp_path / "witness") as cluster:
        witness_add(cluster.start())
        yield cluster


def test_either_member_continues_alone(pair):
    a, b = pair.nodes
    assert len(output(a, "member", "list").splitlines()) == 2
    assert "3 of 3 voters, counting the witness, are healthy" in output(a, "survive")
    holdfastctl(a.endpoint, "survive")
    put(a, "both")
    for lost, survivor in (a, b), (b, a):
        lost.kill()
        put(survivor, survivor.name)
        assert metric(survivor, "holdfast_witness_in_use") == 1
        assert "running on one site" in output(survivor, "witness", "status")
        assert holdfastctl(survivor.endpoint, "survive", check=False).returncode == 1
        lost.start().wait_ready()
        wait_healthy(lost)
        assert value_at(lost) == survivor.name


def test_a_member_that_missed_writes_is_refused_until_it_is_forced(pair):
    a, b = pair.nodes
    put(a, "both")
    b.kill()
    put(a, "alone")
    a.kill()
    b.start().wait_for("the witness refused its vote")
    b.kill()
    b.flags = [*b.flags, "--force-new-cluster"]
    b.start().wait_for("closed the previous cluster's witness")
    assert value_at(b) == "both"
    b.kill()
    a.start().wait_for("this cluster has a successor")
    assert metric(a, "etcd_server_has_leader") == 0


def test_a_lost_disk_is_replaced_along_with_the_witness(pair):
    a, b = pair.nodes
    b.kill()
    put(a, "alone")
    shutil.rmtree(b.data_dir)
    b.start().wait_ready()
    wait_healthy(a)
    a.kill()
    put(b, "replaced")


def test_a_site_heals_although_the_records_were_lost_with_its_disks(tmp_path):
    with Cluster(4, flags=["--witness", f"file://{tmp_path}"]) as cluster:
        witness_add(cluster.start())
        for node in cluster.nodes[2:]:
            node.kill()
            shutil.rmtree(node.data_dir)
        put(cluster.nodes[0], "alone")
        shutil.rmtree(tmp_path / "witness")
        for node in cluster.nodes[2:]:
            node.start()
        assert [value_at(node.wait_ready()) for node in cluster.nodes[2:]] == 2 * ["alone"]
        wait_healthy(cluster.nodes[0])


def test_a_site_that_runs_alone_keeps_its_leader(tmp_path):
    with Cluster(4, flags=["--witness", f"file://{tmp_path}"]) as cluster:
        witness_add(cluster.start())
        listed = members(cluster)
        for node in cluster.nodes[2:]:
            node.kill()
        put(cluster.nodes[0], "alone")
        leader, other = sorted(cluster.nodes[:2], key=lambda node: -metric(node, "etcd_server_is_leader"))
        assert "running alone" in output(leader, "move-leader", f"{listed[other.name]['ID']:x}")


def damage(directory):
    """Plants an unreadable record, which the leader does not repair."""
    first, = directory.glob("witness/*/" + 20 * "0")
    first.with_name(f"{99:020}").write_text("junk")


def test_doctor_probes_the_witness(pair, tmp_path):
    def findings():
        return holdfastctl(pair.nodes[0].endpoint, "doctor", check=False).stdout.decode()
    wait_until(lambda: "3 of 3 voters are healthy" in findings())
    damage(tmp_path / "witness")
    wait_until(lambda: findings().count("cannot use the witness") == 2)


def outlast_probe(node):
    """Waits until the result of the last probe is no longer reused."""
    lease = output(node, "lease", "grant", "2").split()[1]
    wait_until(lambda: lease not in output(node, "lease", "list"))


def test_status_probes_the_witness(pair, tmp_path):
    damage(tmp_path / "witness")
    outlast_probe(pair.nodes[0])
    assert output(pair.nodes[0], "witness", "status").count("UNUSABLE") == 2


def test_a_site_is_not_healthy_while_a_member_has_yet_to_catch_up(pair):
    holdfastctl(pair.endpoints, "member", "replace", "n2", "http://127.0.0.1:1")
    assert "Degraded" in output(pair.nodes[0], "witness", "status")


def test_a_damaged_witness_can_be_replaced(pair, tmp_path):
    leader = leader_of(pair)
    follower, = [n for n in pair.nodes if n is not leader]
    damage(tmp_path / "witness")
    follower.kill()
    leader.wait_for("cannot use the witness")
    follower.start().wait_ready()
    put(leader, "both")
    assert "UNUSABLE" in output(leader, "witness", "status")
    holdfastctl(pair.endpoints, "witness", "remove")
    witness_add(pair)
    follower.kill()
    put(leader, "alone")


@pytest.mark.parametrize("fault", ["expiry", "copy"])
def test_survive_fails_until_a_spoiled_witness_is_replaced(pair, tmp_path, fault):
    a, b = pair.nodes
    if fault == "expiry":
        shutil.rmtree(tmp_path / "witness" / "witness")
    else:
        for node in pair.nodes:
            node.process.send_signal(signal.SIGSTOP)
        for node in pair.nodes:
            node.kill()
        original = shutil.copytree(a.data_dir, tmp_path / "original", ignore=shutil.ignore_patterns("*.sock"))
        for _ in range(3):  # more terms than the original will need for its election
            a.start().wait_for("won the witness's vote").kill()
        shutil.rmtree(a.data_dir)
        shutil.move(original, a.data_dir)
        pair.start()
    outlast_probe(a)
    wait_until(lambda: holdfastctl(a.endpoint, "survive", check=False).returncode == 0)
    a.kill()
    put(b, "alone")


def test_the_leader_replaces_a_witness_whose_next_record_is_obstructed(pair, tmp_path):
    for node in pair.nodes:
        node.kill()
    records, = [d for d in (tmp_path / "witness" / "witness").iterdir() if d.name != "clusters"]
    newest = max(int(f.name) for f in records.iterdir() if f.name.isdigit())
    (records / f"{newest + 1:020}").mkdir()
    leader = leader_of(pair.start())
    leader.wait_for("removed an unusable witness")
    follower, = [n for n in pair.nodes if n is not leader]
    wait_healthy(follower)
    leader.kill()
    put(follower, "alone")


def test_a_restored_cluster_closes_the_witness_and_adds_another(tmp_path):
    (tmp_path / "backup").mkdir()
    repository = f"file://{tmp_path}/backup"
    with pair_of(tmp_path / "witness", "--backup-repository", repository,
                 "--backup-heartbeat-timeout=2s") as cluster:
        witness_add(cluster.start())
        put(cluster.nodes[0], "archived")
        wait_archived(cluster)
        for n in cluster.nodes:
            n.kill()
        for n in cluster.nodes:
            shutil.rmtree(n.data_dir)
            restore_member(n, repository)
        wait_healthy(cluster.start().nodes[0])
        assert any("closed the previous cluster's witness" in n.log for n in cluster.nodes)
        assert len(list((tmp_path / "witness" / "witness").glob("*/" + 20 * "0"))) == 2


@pytest.mark.parametrize("has_repository", [False, True])
def test_a_clone_leaves_the_witness_of_the_original_alone(tmp_path, has_repository):
    for name in "backup", "own":
        (tmp_path / name).mkdir()
    repository = f"file://{tmp_path}/backup"
    flags = ["--witness", f"file://{tmp_path}/witness"]
    if has_repository:
        flags += ["--backup-repository", f"file://{tmp_path}/own"]
        holdfastctl("", "backup", "init", "--repository", flags[-1])
    with pair_of(tmp_path / "witness", "--backup-repository", repository) as cluster, Cluster(1, flags) as clone:
        witness_add(cluster.start())
        put(cluster.nodes[0], "archived")
        wait_archived(cluster)
        restore_member(clone.nodes[0], repository)
        clone.start().nodes[0].wait_for("leaves the original's witness alone")
        cluster.nodes[1].kill()
        put(cluster.nodes[0], "alone")


def test_a_member_that_a_spare_replaced_returns_as_a_spare(tmp_path):
    with pair_of(tmp_path / "witness", "--replace-after=2s") as cluster:
        witness_add(cluster.start())
        a, b = cluster.nodes
        flags = [*a.flags[4:], "--spare", a.peer_url]
        b.kill()
        cluster.nodes.append(Node("n3", cluster.directory, *free_ports(2), flags).start())
        a.wait_for("promoted a learner")
        b.flags = [*b.flags[:4], *flags]
        b.start().wait_for("waiting as a spare")


@pytest.mark.parametrize("loses_disk", [False, True])
def test_the_only_survivor_is_not_replaced_until_the_other_site_is_back(pair, loses_disk):
    a, b = pair.nodes
    b.kill()
    put(a, "alone")
    new = Node("n3", pair.directory, *free_ports(2), [*a.flags[4:], "--join", a.peer_url])
    holdfastctl(a.endpoint, "member", "replace", a.name, new.peer_url)
    pair.nodes.append(new.start())
    a.wait_for("cannot promote a learner yet")
    put(a, "still serving")
    if loses_disk:
        shutil.rmtree(b.data_dir)
    b.start()
    a.wait_exit()
    put(new, "replaced")


def test_a_replacement_that_has_to_wait_does_not_hold_up_that_of_the_lost_site(pair):
    a, b = pair.nodes
    b.kill()
    put(a, "alone")
    waits, heals = (Node(name, pair.directory, *free_ports(2), [*a.flags[4:], "--join", a.peer_url])
                    for name in ("n3", "n4"))

    def waiting_one_sorts_first():
        for old, new in (a, waits), (b, heals):
            holdfastctl(a.endpoint, "member", "replace", old.name, new.peer_url)
        ids = [members(pair)[new.peer_url]["ID"] for new in (waits, heals)]
        for member_id in ids if ids[0] > ids[1] else ():
            holdfastctl(a.endpoint, "member", "remove", f"{member_id:x}")
        return ids[0] < ids[1]
    wait_until(waiting_one_sorts_first)
    pair.nodes.append(waits.start())
    a.wait_for("cannot promote a learner yet")
    pair.nodes.append(heals.start())
    a.wait_exit()
    put(heals, "replaced")


def test_an_odd_number_of_voters_is_refused():
    with Cluster(1) as cluster:
        assert "an even number of voting members" in output(cluster.start().nodes[0], "witness", "add")
