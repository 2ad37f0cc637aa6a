"""A versioned bucket whose archive an intruder has overwritten or deleted, and the policies that keep its versions.
tests/interop/stores/test_ransomware.py has the same on MinIO."""

import json
import re
import shutil

import pytest

from harness import s3
from harness.backup import restore_member, wait_archived
from harness.cluster import Cluster, ctl, holdfastctl, wait_until
from harness.fake_s3 import VersionedBucket, failure
from harness.membership import get, put

ADVICE = "docs/recovery.md#recover-from-ransomware"


@pytest.fixture
def bucket(monkeypatch):
    for name, value in s3.KEYS.items():
        monkeypatch.setenv(name, value)
    with VersionedBucket() as started:
        assert "these credentials may delete files" in ctl("backup", "init", "--repository", started.url)
        yield started


@pytest.fixture
def cluster(bucket):
    with Cluster(1, ["--backup-repository", bucket.url]) as started:
        put(started.start(), "key", "real")
        wait_archived(started)
        wait_until(lambda: bucket.find("/manifest"), "no base backup")
        yield started


def wipe(cluster):
    node, = cluster.nodes
    node.kill()
    shutil.rmtree(node.data_dir)
    return node


def attack(bucket, *contents, part=""):
    """Gives each object these further versions, in which None is a delete marker. Returns the time before that."""
    with bucket.lock:
        before = bucket.now()
        for name in [name for name in bucket.versions if part in name]:
            for content in contents:
                bucket.change(name, content)
    return before


def test_a_restore_reads_the_versions_of_its_time(bucket, cluster):
    node = wipe(cluster)
    view = ["--repository-time", attack(bucket, b"ransom", None)]
    attack(bucket, *[b"more", None] * 1500, part="/timelines/")
    bucket.change("0000000000000001/00000001-0000000000000001-00000001/planted", b"another cluster")
    assert ADVICE in ctl("backup", "status", "--repository", bucket.url, check=False)
    bucket.requests.clear()
    for command in "status", "check", "verify", "drill":
        assert "cannot" not in ctl("backup", command, "--repository", bucket.url, *view)
    assert "--supersede-timeline" not in restore_member(node, bucket.url, *view)
    assert all(request.startswith("GET") for request in bucket.requests)
    node.flags = node.flags[:node.flags.index("--backup-repository")]
    assert get(node.start().wait_ready(), "key") == "real"


def test_keys_are_restored_without_the_objects_that_have_outlived_their_lock(bucket, cluster):
    before = attack(bucket, None)
    with bucket.lock:
        bucket.versions = {name: v for name, v in bucket.versions.items() if "/" in name and "/timelines/" not in name}
    holdfastctl(cluster.endpoints, "del", "key")
    holdfastctl(cluster.endpoints, "restore", "--prefix", "key", "--repository", bucket.url, "--repository-time", before)
    assert get(cluster.nodes[0], "key") == "real"


def test_nothing_that_writes_or_decides_takes_a_time(bucket, tmp_path):
    for command in "backup prune", "backup mark name", "backup init", "recover plan":
        assert "unknown flag" in ctl(*command.split(), "--repository", bucket.url, "--repository-time", "1h ago", check=False)
    assert "only a versioned S3 bucket" in ctl("backup", "status", "--repository", f"file://{tmp_path}",
                                               "--repository-time", "1h ago", check=False)


@pytest.mark.parametrize("expired", [(), ("/timelines/",), ("/timelines/", "/base/")])
def test_a_hidden_archive_is_not_empty(bucket, cluster, expired, tmp_path):
    node = wipe(cluster)
    attack(bucket, None)
    bucket.versions = {name: v for name, v in bucket.versions.items() if not any(part in name for part in expired)}
    assert ADVICE in ctl("init", "--member", "n1=10.0.0.1", "--backup", bucket.url, "--out", tmp_path / "prod", check=False)
    node.start().wait_for("--start-over=").stop()
    assert ADVICE in node.log
    node.flags = [*node.flags, re.search(r"--start-over=[\w:]+", node.log)[0]]
    put(cluster.start(), "key", "new")


def test_a_hidden_archive_is_not_restored_automatically(bucket, cluster):
    node = wipe(cluster)
    attack(bucket, None)
    node.flags = [*node.flags, "--if-empty=restore"]
    node.start().wait_for("not restoring, because the archive has been deleted or overwritten").wait_for(ADVICE)


def test_an_overwritten_archive_is_not_empty_under_any_cluster_id(bucket, cluster):
    node = wipe(cluster)
    attack(bucket, b"ransom")
    node.start().wait_for(ADVICE)
    with Cluster(1, ["--backup-repository", bucket.url], token="other") as other:
        other.nodes[0].start().wait_for(ADVICE)


def test_only_a_refusal_to_list_versions_lets_a_member_proceed(bucket, cluster):
    node = wipe(cluster)
    attack(bucket, None)
    bucket.versions_failure = failure(503, "SlowDown")
    node.start().wait_for("SlowDown")
    bucket.versions_failure = failure(403, "AccessDenied")
    node.wait_ready()


def test_pruning_hides_no_archive(bucket, cluster):
    put(cluster, "key", "later")
    holdfastctl(cluster.endpoints, "backup", "now")
    put(cluster, "key", "last")
    wait_archived(cluster)
    ctl("backup", "prune", "--repository", bucket.url, *"--force --window 1ms --days 0 --weeks 0 --months 0".split())
    assert any(v[-1][1] is None for name, v in bucket.versions.items() if "/base/" in name)
    with Cluster(1, ["--backup-repository", bucket.url], token="other") as other:
        other.start()


def test_on_aws_only_the_witness_may_overwrite_and_only_its_registration(tmp_path):
    ctl("backup", "init", "--repository", "s3://bucket/prod?region=eu-west-1", "--policies", tmp_path)

    def allowed(role, action):
        statements = json.loads((tmp_path / f"{role}.policy.json").read_text())["Statement"]
        return [resource.removeprefix("arn:aws:s3:::bucket/prod/") for s in statements for resource in s["Resource"]
                if s["Effect"] == "Allow" and f"s3:{action}" in s["Action"] and "Condition" not in s]
    assert [allowed(role, "PutObject") for role in ("members", "pruner", "recovery", "witness")] == [
        [], [], [], ["witness/clusters/*"]]
    assert not any(allowed(role, "DeleteObject") for role in ("members", "recovery", "witness"))
    assert "s3:if-none-match" in (tmp_path / "members.policy.json").read_text()
    rule, = json.loads((tmp_path / "lifecycle.json").read_text())["Rules"]
    assert rule["NoncurrentVersionExpiration"] == {"NoncurrentDays": 30} and "Days" not in rule["Expiration"]


@pytest.mark.parametrize("variable, value, arn", [
    ("AWS_REGION", "cn-north-1", "arn:aws-cn:"), ("AWS_REGION", "eusc-de-east-1", "arn:aws-eusc:"),
    ("AWS_ENDPOINT_URL", "https://minio:9000", "arn:aws:")])
def test_policies_follow_the_environment(variable, value, arn, tmp_path, monkeypatch):
    monkeypatch.setenv(variable, value)
    ctl("backup", "init", "--repository", "s3://bucket/prod?credentials=not-created-yet", "--policies", tmp_path)
    policy = (tmp_path / "members.policy.json").read_text()
    assert arn in policy and ("s3:if-none-match" in policy) == (variable == "AWS_REGION")
