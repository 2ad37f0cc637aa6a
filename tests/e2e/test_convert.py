"""`holdfastctl convert` and `apply` take over what 1.0.0-rc.1 stored (harness/rc1.py)."""

import itertools
import json
import os
import shutil
import signal
import subprocess

import pytest

from harness import etcdrpc as pb
from harness.backup import fill, restore_member, wait_archived
from harness.cluster import HOLDFASTCTL, Cluster, holdfastctl, run, wait_until
from harness.fake_s3 import Bucket, failure
from harness.rc1 import (CREDENTIALS, KEYS, bucket_of, incidents_in, standby, start, three_members, two_members,
                         url_of)
from harness.rpc import alarm
from harness.saved import HERE, SavedSite, key_flags, served, without
from harness.standby import accepts_writes, has_value
from harness.witness import wait_healthy

NOT_RESTORED = ("members", "alarms", "revision", "hash", "compacted", "history")  # a restore bumps the revision


@pytest.fixture
def site_of(monkeypatch):
    for name, value in CREDENTIALS.items():
        monkeypatch.setenv(name, value)
    return lambda name: SavedSite(f"rc1-{name}")


@pytest.fixture
def sync_stride():
    """tests/history tries every sync."""
    return 8


def files_in(directory):
    return {path.relative_to(directory): path.read_bytes() for path in directory.rglob("*") if path.is_file()}


def refusal(site, *words):
    done = site.ctl("convert", *words, check=False)
    assert done.returncode not in (0, -signal.SIGKILL), done.stdout
    return done.stderr.decode()


def directory_words(site, name):
    return [name, *(key_flags(site.path) if name == "n1" else [])]


def restored(site, url, *target):
    with Cluster(1) as cluster:
        restore_member(cluster.nodes[0], url, f"--keys={site.path}/recovery.key", *target)
        return without(served(cluster.start().nodes[0]), *NOT_RESTORED)


# ---- interruptions ----

class KillingBucket(Bucket):
    """Kills the converter once it has stored a new object whose name has the text `trigger`."""
    trigger = process = None
    has_killed = False

    def write(self, name, query, headers, body):
        if self.has_killed:
            return failure(503, "SlowDown")
        is_new = name not in self.objects
        response = super().write(name, query, headers, body)
        if self.trigger and is_new and self.trigger in name:
            self.has_killed = True
            self.process.kill()
        return response

    def interrupt(self, site, trigger, *words):
        with self.lock:
            self.trigger = trigger
            self.process = subprocess.Popen([HOLDFASTCTL, "convert", *words], cwd=site.path)
        assert self.process.wait() == -signal.SIGKILL, trigger
        with self.lock:
            self.trigger, self.has_killed = None, False


def is_killed_at(site, call, count, *words):
    """Runs the converter until it is about to make that system call for the `count`th time in one thread."""
    code = run(["env", "-C", site.path, "ASAN_OPTIONS=detect_leaks=0", "strace", "-fo", os.devnull, f"--trace={call}",
                f"--inject={call}:signal=KILL:when={count}", HOLDFASTCTL, "convert", *words], check=False)
    assert code.returncode in (0, -signal.SIGKILL), code.stderr
    return code.returncode != 0


def interrupt_directory(site, name, stride):
    """Kills the converter before renames and syncs. Each run repeats the last, unless that one had switched."""
    data_dir, words = site.path / name, directory_words(site, name)
    before = files_in(data_dir / "member")
    kills = 0
    for call, step in ("fsync", stride), ("fdatasync", stride), ("/^rename", 1):
        for count in itertools.count(1, step):
            is_killed = is_killed_at(site, call, count, *words)
            kills += is_killed
            if files_in(data_dir / "member") != before:
                site.ctl("convert", *words)
                assert sorted(os.listdir(data_dir)) == ["member", "member.rc1"]
                shutil.rmtree(data_dir / "member")
                (data_dir / "member.rc1").rename(data_dir / "member")
                assert files_in(data_dir / "member") == before
            if not is_killed:
                break
    assert kills > 4
    assert is_killed_at(site, "renameat2", 1, *words)  # leaves a complete copy for the caller's run


def interrupt_archive(site, bucket, old, new):
    for trigger in "probe/", "/rows-", "/log/", "/timelines/":
        bucket.interrupt(site, trigger, old, new, *KEYS)
        latest = site.ctl("backup", "status", f"--repository={new}", "--keys=recovery.key", "-w", "json", check=False)
        assert latest.returncode != 0 or trigger == "/timelines/", latest.stdout
    assert [name[-1] for name in bucket.find("/timelines/") if name.startswith("new/")] == ["2"]
    for trigger in "/timelines/", "holdfast-repository":
        bucket.interrupt(site, trigger, old, new, *KEYS)


# ---- a whole cluster ----

def expect_one_state(site, nodes):
    """The members had flushed different entries, and still agree on their state hashes."""
    wait_until(lambda: all(served(node) == site.record["served"] for node in nodes))
    flushed = {line["applied-index"] for node in nodes for line in node.log_lines() if line["msg"] == "recovered"}
    assert len(flushed) > 1
    for node in nodes:
        assert incidents_in(holdfastctl(node.endpoint, "undo", "-w", "json")) == site.record["incidents"]


def change(site, cluster):
    """Uses the old incident and the old user. Returns what the cluster then serves."""
    node = cluster.nodes[1]
    alarm(node, pb.AlarmRequest.DEACTIVATE, pb.NOSPACE, site.record["served"]["members"]["n2"][0])
    number = site.record["incidents"][-1][0]
    assert b"100 of 100" in holdfastctl(node.endpoint, "undo", str(number), "--yes").stdout
    fill(node, "after/", 3)
    wait_archived(cluster)
    return served(node)


def test_a_cluster_and_its_archive_are_converted_despite_interruptions(site_of, sync_stride):
    with site_of("cluster") as site, bucket_of(site, KillingBucket) as bucket:
        old, new = url_of(bucket, "old"), url_of(bucket, "new")
        old_objects = dict(bucket.objects)
        interrupt_directory(site, "n1", sync_stride)
        interrupt_archive(site, bucket, old, new)
        for name in ["n1", "n2", "n3", "s1"] * 2:
            site.ctl("convert", *directory_words(site, name))
        result = json.loads(site.ctl("convert", old, new, *KEYS, "-w", "json").stdout)
        assert (result["timelines"], result["skipped"]) == (2, 0)
        assert {name: content for name, content in bucket.objects.items() if name.startswith("old/")} == old_objects

        manifests = set(bucket.find("/manifest"))
        cluster = start(*three_members(site, new))
        follower = standby(site, new).start()
        expect_one_state(site, cluster.nodes)
        after = change(site, cluster)
        wait_until(lambda: has_value(follower.wait_ready(), "after/002", "text 2"))
        for node in *cluster.nodes, follower:
            node.stop()
            assert "state differs" not in node.log and not node.old_directories
        assert any("finishing the conversion" in node.log for node in cluster.nodes)

        for name in set(bucket.find("/manifest")) - manifests:  # so that the restores replay across the conversion
            bucket.remove(name)
        first = next(name for name in bucket.find("/00000001-") if name.startswith("new/")).split("/")[2]
        marks = {name: without(state, *NOT_RESTORED) for name, state in site.record["marks"].items()}
        assert restored(site, new, "--mark=first", f"--timeline={first}") == marks["first"]
        assert restored(site, new, "--mark=second") == marks["second"]
        assert restored(site, new) == without(after, *NOT_RESTORED)
        for timeline in [], [f"--timeline={first}"]:
            site.ctl("backup", "verify", "--replay", f"--repository={new}", "--keys=recovery.key", *timeline)


def test_a_directory_is_refused_and_left_alone(site_of):
    with site_of("cluster") as site:
        node = three_members(site, "file:///nowhere")[1].start()
        assert node.wait_exit() == 11 and "holdfastctl convert" in node.log
        store = site.path / "n3/member/snap/db"
        store.write_bytes(store.read_bytes().replace(b"second 100", b"second 1oo"))
        (site.path / "n2/member/repair").touch()
        (site.path / "other.key").touch(0o600)
        (site.path / "other.key").write_text("a4" * 32)
        before = files_in(site.path)
        assert "pass the member's --encryption-key" in refusal(site, "n1")
        assert "encrypted with a different key" in refusal(site, "n1", "--encryption-key=file:other.key")
        assert "stopped during a repair" in refusal(site, "n2")
        assert "its store is damaged" in refusal(site, "n3")
        assert "no identity file" in refusal(site, "bucket")
        assert files_in(site.path) == before


# ---- repositories ----

def test_an_archive_is_refused_before_anything_is_written(site_of):
    with site_of("cluster") as site, bucket_of(site) as bucket:
        old, new = url_of(bucket, "old"), url_of(bucket, "new")
        (site.path / "another").mkdir()
        site.ctl("backup", "init", f"--repository={HERE}/another", "--keys=other.keys", "--recovery-key=other.key")
        status = site.ctl("backup", "status", f"--repository={old}", "--keys=recovery.key", check=False)
        assert b"holdfastctl convert" in status.stderr
        assert "signed or encrypted" in refusal(site, old, new)
        assert "signed or encrypted" in refusal(site, old, new, KEYS[0])
        assert "pass the recovery key" in refusal(site, old, new, KEYS[1])
        assert "not the key file" in refusal(site, old, new, KEYS[0], "--backup-keys=other.keys")
        assert "an archive of 1.0.0-rc.1 too" in refusal(site, old, old, *KEYS)
        assert "the order of the two URLs" in refusal(site, new, old, *KEYS)
        assert not [request for request in bucket.requests if request.startswith("PUT")]


class BeatingBucket(Bucket):
    """A new heartbeat appears after each listing of the whole old repository."""

    def page(self, query):
        response = super().page(query)
        if query.get("prefix") == "old/":
            newest = [name for name in self.names if "/heartbeats/" in name][-1]
            self.write(f"{newest[:-20]}{int(newest[-20:]) + 1:020}", {}, {}, self.objects[newest])
        return response


def test_an_archive_is_refused_while_its_heartbeat_advances(site_of):
    with site_of("cluster") as site, bucket_of(site, BeatingBucket) as bucket:
        assert "heartbeat advances" in refusal(site, url_of(bucket, "old"), url_of(bucket, "new"), *KEYS)
        assert not bucket.find("new/")


def test_a_damaged_file_is_left_out_only_on_request(site_of):
    with site_of("cluster") as site, bucket_of(site) as bucket:
        old, new = url_of(bucket, "old"), url_of(bucket, "new")
        name = bucket.find("/log/")[0]  # of the first timeline
        bucket.objects[name] = bucket.objects[name][:-1]
        error = refusal(site, old, new, *KEYS)
        assert name.removeprefix("old/") in error and "--skip-damaged" in error
        assert not [name for name in bucket.find("/timelines/") if name.startswith("new/")]
        assert json.loads(site.ctl("convert", old, new, *KEYS, "--skip-damaged", "-w", "json").stdout)["skipped"] == 1
        assert restored(site, new) == without(site.record["served"], *NOT_RESTORED)


def test_a_witness_moves_with_its_vote_and_only_once(site_of):
    with site_of("witness") as site:
        words = [f"{HERE}/witness", f"{HERE}/new"]
        for name in "new", "another":
            (site.path / name).mkdir()
        before = files_in(site.path / "witness")

        def records(name):
            return sorted(path.name for path in (site.path / name).glob("witness/*/0*"))

        unclosed = records("witness")
        for count in itertools.count(1):
            is_killed = is_killed_at(site, "fsync", count, *words)
            assert not records("new") or records("witness") != unclosed, "both could vote"
            assert records("new") in ([], unclosed[-1:], [unclosed[0], unclosed[-1]]), "it could forget its vote"
            if not is_killed:
                break
        assert len(records("witness")) == len(unclosed) + 1
        assert before.items() <= files_in(site.path / "witness").items()
        assert "must not exist twice" in refusal(site, words[0], f"{HERE}/another")
        assert not files_in(site.path / "another")

        n1, n2 = two_members(site, "new")
        for node in n1, n2:
            site.ctl("convert", node.name)
        assert served(n1.start().wait_ready()) == site.record["served"]  # alone, and so with the witness's vote
        wait_healthy(n2.start().wait_ready())
        n1.kill()
        wait_until(lambda: accepts_writes(n2.endpoint))


# ---- the operator's directory ----

def test_apply_adopts_the_directory_of_init(site_of):
    with site_of("operator") as site:
        prod = site.path / "prod"
        before = files_in(prod)
        assert b"host: standby.example.com" in site.ctl("apply", "prod", "--dry-run").stdout
        assert files_in(prod) == before
        assert b"Adopted" in site.ctl("apply", "prod").stdout
        assert before.items() <= files_in(prod).items()
        site.ctl("apply", "prod", "--files-only", "--yes")
        assert b"Nothing to change" in site.ctl("apply", "prod", "--files-only").stdout

        after = files_in(prod)
        for path in before:  # a certificate is renewed once it is past half its life
            if path.suffix == ".keys" or path.name in ("ca.crt", "ca.key", "recovery.key"):
                assert after[path] == before[path], path
        for name in "n1", "n2", "s1":
            old, new = (files[prod.relative_to(prod) / name / "holdfast.yaml"].decode() for files in (before, after))
            lost = {line for line in old.splitlines() if line[:1].isalpha()} - set(new.splitlines())
            assert {line.partition(":")[0] for line in lost} <= {"initial-root-password-file", "log-outputs"}
            assert ("log-outputs: ['stderr', '/var/log/holdfast.log']" in new) == (name == "n2")

        site.ctl("apply", "prod", "--files-only", "--yes", "--revoke=app", "--renew=n1")
        for path in (prod / "app").glob("client.crt.*"):
            serial = path.suffix[1:]
            assert serial.encode() in run(["openssl", "crl", "-in", prod / "n1/revoked.crl", "-noout", "-text"]).stdout
        for path in "app/client.crt", "n1/node.crt":
            run(["openssl", "verify", "-no_check_time", "-CAfile", prod / "operator/ca.crt", "-crl_check",
                 "-CRLfile", prod / "n1/revoked.crl", prod / path])
        assert b"Nothing to change" in site.ctl("apply", "prod", "--files-only").stdout

        (prod / "operator/ledger").unlink()
        assert b"holdfastctl pull" in site.ctl("apply", "prod", "--files-only", check=False).stderr
