"""A bucket whose conditional writes are not atomic (docs/backup.md#faulty-repositories)."""

import pathlib
import re
import shutil

import pytest

from harness.backup import wait_archived
from harness.cluster import HOLDFASTCTL, Cluster, ctl, holdfastctl, run, wait_until
from harness.fake_s3 import Bucket
from harness.metrics import metric
from harness.standby import standbys_of, wait_replicating
from harness.witness import wait_healthy, witness_add

FAULT = "probe/faulty"
INIT = ["init", "--out", "prod", "--member", "n1=10.0.0.1", "--member", "n2=10.0.0.2"]
APPLY = ["apply", "prod", "--files-only", "--yes"]


@pytest.fixture
def bucket(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "id")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "secret")
    with Bucket() as bucket:
        yield bucket


def errors_of(*words, status):
    result = run([HOLDFASTCTL, *words], check=False)
    assert result.returncode == status, result.stderr
    return result.stderr.decode()


def wait_finding(endpoints, pattern):
    wait_until(lambda: re.search(pattern, holdfastctl(endpoints, "doctor", check=False).stdout.decode()),
               f"doctor did not report {pattern}")


def restart(cluster):
    for node in cluster.nodes:
        node.kill()
    return cluster.start()


def test_init_accepts_it_only_for_backups(bucket):
    bucket.is_racy = True
    assert "cannot add a witness" in errors_of(*INIT, "--backup", "none", "--witness", bucket.url, status=1)
    assert "cannot add a standby" in errors_of(*INIT, "--backup", bucket.url, "--standby", "s1=10.0.1.1", status=1)
    assert re.search("Warning: .* conditional", errors_of(*INIT, "--backup", bucket.url, status=0))
    description = pathlib.Path("prod/cluster.yaml")
    description.write_text(description.read_text().replace("settings:", "settings:\n  backup-lease: true"))
    bucket.is_racy = False
    assert "cannot add backup-lease" in errors_of(*APPLY, status=1)
    bucket.remove(FAULT)
    errors_of(*APPLY, status=0)


def test_a_condition_that_is_evaluated_after_the_body_needs_a_lock(bucket):
    bucket.store_s = 0.05
    assert "cannot add a witness" in errors_of(*INIT, "--backup", "none", "--witness", bucket.url, status=1)


def test_slow_credentials_do_not_keep_the_writes_from_overlapping(bucket, tmp_path):
    """The delay is the fault: it outlasts the time for which the first write awaits the second's result."""
    bucket.is_racy = True
    keys = '{"Version": 1, "AccessKeyId": "a", "SecretAccessKey": "b"}'
    (tmp_path / "process").write_text(f"sleep 2.5; echo '{keys}'")
    (tmp_path / "profile").write_text(f"[default]\ncredential_process = /bin/sh {tmp_path}/process\n")
    assert "only for backups" in ctl("backup", "init", "--repository", f"{bucket.url}&credentials={tmp_path}/profile")


def test_apply_still_manages_a_cluster_that_relies_on_it(bucket):
    errors_of(*INIT, "--backup", bucket.url, "--standby", "s1=10.0.1.1", status=0)
    bucket.is_racy = True
    assert "conditional" in errors_of("backup", "init", "--repository", bucket.url, status=0)
    errors_of(*APPLY, status=0)


def test_a_witness_is_retired_until_the_fault_is_cleared(bucket):
    with Cluster(2, ["--witness", bucket.url]) as cluster:
        witness_add(cluster.start())
        bucket.is_racy = True
        restart(cluster)
        wait_until(lambda: re.search(b"has not added the witness yet: .* conditional",
                                     holdfastctl(cluster.endpoints, "witness", "status", check=False).stdout))
        bucket.is_racy = False
        wait_finding(restart(cluster).endpoints, "failed +repositories .* conditional writes")
        bucket.remove(FAULT)
        wait_healthy(cluster.nodes[0])


def test_it_takes_backups_but_no_new_standby(bucket):
    bucket.is_racy = True
    with Cluster(1, ["--backup-repository", bucket.url]) as cluster, \
            standbys_of(cluster.peer_urls, bucket.url) as group:
        wait_archived(cluster.start())
        wait_finding(cluster.endpoints, "warning +repositories .* conditional writes")
        group.nodes[0].start().wait_for("cannot add a standby")
        bucket.remove(FAULT)
        wait_replicating(group)
        wait_finding(restart(cluster).endpoints, "failed +repositories .* the standbys rely on")


def test_a_member_that_starts_as_a_standby_returns_after_losing_its_disk(bucket):
    bucket.is_racy = True
    with Cluster(3, ["--backup-repository", bucket.url]) as cluster:
        wait_archived(cluster.start())
        wait_until(lambda: bucket.find(FAULT))
        node = cluster.nodes[0]
        node.kill()
        shutil.rmtree(node.data_dir)
        node.flags += ["--standby-of", bucket.url]
        node.start().wait_for("rejoining it")


def test_only_a_new_cluster_is_refused_the_lease(bucket):
    bucket.is_racy = True
    flags = ["--backup-repository", bucket.url, "--backup-lease"]
    with Cluster(1, flags) as cluster, Cluster(1, flags, token="other") as new:
        [node] = cluster.start().nodes
        wait_until(lambda: metric(node, "holdfast_archive_fence_faulty") == 1)
        wait_finding(restart(cluster).endpoints, "failed +repositories .* backup-lease relies on")
        holdfastctl(node.endpoint, "put", "key", "value")
        new.nodes[0].start().wait_for("cannot use --backup-lease")


def test_the_contract_reports_the_fault_without_recording_it(bucket):
    bucket.is_racy = True
    result = run([HOLDFASTCTL, "backup", "test-repository", "--repository", bucket.url], check=False)
    assert result.returncode == 1 and re.search(r"failed +overlap .*\n +both succeeded", result.stdout.decode())
    assert not bucket.find(FAULT)
