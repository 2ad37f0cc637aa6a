"""The tests of `holdfastctl convert`, on what the real 1.0.0-rc.1 has just written, and those that run that version."""

import contextlib
import os
import shutil

import pytest

from e2e.test_convert import *  # noqa: F403
from e2e.test_convert import NOT_RESTORED, refusal
from harness import etcdrpc as pb
from harness.backup import fill, restore_member, wait_archived
from harness.cluster import BUILD, HOLDFASTCTL, WAIT_S, Cluster, run, wait_until
from harness.deployment import Deployment, as_tested, is_supported
from harness.pages import steps_of
from harness.rc1 import (CREDENTIALS, HEARTBEAT, OLD, SITES, as_old, delete_many, is_witness_healthy, old_ctl, start,
                         two_members)
from harness.rpc import Client, Put, send_all
from harness.saved import HERE, SavedSite, served, without
from harness.standby import ALLOW, accepts_writes, has_value

MEMORY_KIB_MAX = 320 << 10


@pytest.fixture
def site_of(monkeypatch):
    for name, value in CREDENTIALS.items():
        monkeypatch.setenv(name, value)

    @contextlib.contextmanager
    def write(name):
        with SavedSite() as site:
            SITES[name](site)
            yield site

    return write


@pytest.fixture
def sync_stride():
    return 1


def go_back(site, node):
    shutil.rmtree(node.member_dir)
    (site.path / node.name / "member.rc1").rename(node.member_dir)


def test_rc1_starts_again_without_its_closed_witness(site_of):
    with site_of("witness") as site:
        (site.path / "new").mkdir()
        n1, n2 = as_old(*two_members(site, "witness"))
        site.ctl("convert", n1.name)
        site.ctl("convert", f"{HERE}/witness", f"{HERE}/new")
        go_back(site, n1)
        n1.start().wait_for("written by a newer version")  # instead of winning the vote, as it would have
        assert not accepts_writes_soon(n1)
        n2.start().wait_ready()
        assert served(n1.wait_ready()) == site.record["served"]
        for verb in "remove", "add":
            OLD.ctl("witness", verb, f"--endpoints={n1.endpoint}", check=verb == "remove")
        wait_until(lambda: is_witness_healthy(n1))
        n1.kill()
        wait_until(lambda: accepts_writes(n2.endpoint))


def accepts_writes_soon(node):
    return OLD.ctl("put", "key", "value", f"--endpoints={node.endpoint}", "--command-timeout=5s",
                   check=False).returncode == 0


def archived_member(site, repository, name="n1"):
    (site.path / repository).mkdir(exist_ok=True)
    return site.group([name], f"--backup-repository={HERE}/{repository}", HEARTBEAT)[0]


def test_a_running_cluster_is_refused_and_a_later_attempt_succeeds():
    with SavedSite() as site:
        (site.path / "new").mkdir()
        words = [f"{HERE}/old", f"{HERE}/new"]
        cluster = start(*as_old(node := archived_member(site, "old")))
        wait_until(lambda: list(site.path.glob("old/*/*/heartbeats/*")))
        assert "heartbeat advances" in refusal(site, *words)
        assert "in use by another process" in refusal(site, node.name)
        for attempt in "first/", "second/":
            fill(node, attempt, 3)
            wait_archived(cluster)
            before = served(node)
            node.stop()
            site.ctl("convert", node.name)
            site.ctl("convert", *words)
            if attempt == "first/":
                go_back(site, node)
                node.start().wait_ready()
        assert served(archived_member(site, "new").start().wait_ready()) == before
        with Cluster(1) as other:
            restore_member(other.nodes[0], f"file://{site.path}/new")
            assert without(served(other.start().nodes[0]), *NOT_RESTORED) == without(before, *NOT_RESTORED)


@pytest.mark.parametrize("has_flushed", [False, True])
def test_a_lagging_and_a_blank_member_catch_up(has_flushed):
    """They get the converted entries from the start of the log or, after a flush, a snapshot."""
    with SavedSite() as site:
        names = ["n1", "n2", "n3", "n4", "n5"]
        old = start(*as_old(*site.group(names))).nodes
        old[3].kill()
        wait_until(lambda: accepts_writes(old[0].endpoint))
        delete_many(old[0], "board/")
        before = served(old[0])
        for node in *old[:3], old[4]:
            (node.stop if has_flushed else node.kill)()
        shutil.rmtree(old[4].data_dir)
        for name in names[:4]:
            site.ctl("convert", name)
        nodes = start(*site.group(names)).nodes
        assert without(served(nodes[3]), "members") == without(before, "members")
        fill(nodes[4], "after/", 20)
        wait_until(lambda: all(served(node) == served(nodes[0]) for node in nodes))
        for node in nodes:
            node.stop()
            assert "state differs" not in node.log


def test_the_lost_writes_of_a_demoted_member_are_kept():
    def regions(repository):
        url = f"{HERE}/{repository}"
        (site.path / repository).mkdir(exist_ok=True)
        return [site.group([name], f"--backup-repository={url}", f"--standby-of={url}", ALLOW, HEARTBEAT)[0]
                for name in ("west", "east")]

    with SavedSite() as site:
        cluster = start(*as_old(first := archived_member(site, "old", "west")))
        fill(first.wait_for("base backup complete"), "kept/", 3)
        wait_archived(cluster)
        first.kill()
        first.flags[2] += "/unreachable"
        fill(first.start().wait_ready(), "lost/", 3)
        first.kill()
        west, east = as_old(*regions("old"))
        OLD.ctl(f"--endpoints=unix://{east.start().wait_ready().member_dir}/control.sock", "standby", "promote")
        east.wait_for("base backup complete")
        west.start().wait_for("restarting as a standby")
        fill(east, "followed/", 1)
        wait_until(lambda: has_value(west.wait_ready(), "followed/000", "text 0"))
        for node in west, east:
            node.stop()
        west, east = regions("new")
        for words in [west.name], [east.name], [f"{HERE}/old", f"{HERE}/new"]:
            site.ctl("convert", *words)
        lost = site.ctl("standby", "lost", f"--repository={HERE}/new", check=False).stdout
        assert [b"lost/%03d" % i in lost for i in range(3)] == [True] * 3 and b"kept/" not in lost
        fill(east.start().wait_ready(), "after/", 1)
        west.start().wait_ready()
        wait_until(lambda: has_value(west, "after/000", "text 0"))
        site.ctl("backup", "verify", "--replay", f"--repository={HERE}/new")


def convert_in_little_memory(site, *words):
    """Limits the heap and the other private memory. The pages of mapped files do not count."""
    run(["env", "-C", site.path, "prlimit", f"--data={MEMORY_KIB_MAX << 10}", HOLDFASTCTL, "convert", *words])


def digest(node):
    with Client(node.endpoint) as client:
        leases = pb.LeaseStub(client.channel).LeaseLeases(pb.LeaseLeasesRequest(), timeout=WAIT_S).leases
        return client.maintenance.HashKV(pb.HashKVRequest(), timeout=WAIT_S).hash, len(leases)


def test_more_data_than_memory():
    """The base backup has dozens of files, its tables span several chunks, and the journal has several segments."""
    with SavedSite() as site:
        (site.path / "new").mkdir()
        cluster = start(*as_old(node := archived_member(site, "old")))
        with Client(node.endpoint) as client:
            grants = [pb.LeaseGrantRequest(TTL=1 << 30) for _ in range(500)]
            assert all(send_all(pb.LeaseStub(client.channel).LeaseGrant, grants) == 500 for _ in range(10))
            for first in range(0, 3600, 100):
                if first == 3000:
                    old_ctl(site, "backup", "now", f"--endpoints={node.endpoint}")
                puts = [Put(key=b"%d" % i, value=os.urandom(100_000)) for i in range(first, first + 100)]
                assert send_all(client.kv.Put, puts) == 100
        wait_archived(cluster)
        before = digest(node)
        node.kill()
        convert_in_little_memory(site, node.name)
        convert_in_little_memory(site, f"{HERE}/old", f"{HERE}/new")
        assert digest(archived_member(site, "new").start().wait_ready()) == before
        site.ctl("backup", "verify", "--replay", f"--repository={HERE}/new")


def test_the_guide(tmp_path):
    if not is_supported():
        pytest.skip("needs network namespaces")

    def install(directory):
        for program in "holdfastd", "holdfastctl":  # in place, since the machines have mounted these files
            shutil.copyfile(f"{directory}/{program}", tmp_path / program)
            (tmp_path / program).chmod(0o755)

    install(OLD.directory)
    with Deployment(str(tmp_path)) as machines:
        machines.sh("""holdfastctl init --out prod --client app --backup file:///srv/backup/prod \
                --member n1=10.0.0.1,zone=a --member n2=10.0.0.2,zone=b --member n3=10.0.0.3,zone=c
            cp -a prod/operator before
            install -d -o "$(stat -c %u /srv/backup)" /srv/backup/prod2
            for i in 1 2 3; do
                tar -cC prod/n$i . | ssh 10.0.0.$i 'tar -xC /etc/holdfast; chown -R root:holdfast /etc/holdfast'
                ssh 10.0.0.$i systemctl start --no-block holdfast
            done
            until holdfastctl --context before put greeting hello; do sleep 0.1; done
            holdfastctl --context before backup now""")
        stop, *rest = steps_of("../CHANGELOG.md#upgrading-from-100-rc1", as_tested)
        machines.take(stop)
        install(BUILD)
        for step in rest:
            machines.take(step)
        machines.sh("holdfastctl --context before get greeting --print-value-only", "hello")
        machines.sh("holdfastctl --context prod/operator backup verify --replay")
        machines.sh("holdfastctl apply --yes prod --renew all --revoke app")
        machines.sh("holdfastctl --context before get greeting --print-value-only", "hello")
