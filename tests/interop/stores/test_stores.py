"""One suite for every object store that docs/object-stores.md lists as tested."""

import os
import random
import subprocess

import pytest

from harness import stores
from harness.backup import restore_member, wait_archived
from harness.cluster import HOLDFASTCTL, Cluster, ctl, holdfastctl, wait_until
from harness.membership import get, put
from harness.standby import accepts_writes, standbys_of, wait_value
from harness.witness import site_lost, witness_add

STORES = {"minio": stores.MinIO, "seaweedfs": stores.SeaweedFS, "versitygw": stores.VersityGW,
          "azurite": stores.Azurite, "gcs": stores.FakeGCS}


@pytest.fixture(scope="module", params=STORES)
def store(request, tmp_path_factory):
    with STORES[request.param](tmp_path_factory.mktemp(request.param)) as started:
        started.bucket("backup")
        started.bucket("witness")
        yield started


def contract_check(url, pattern="*"):
    """Runs tests/unit/backup/repository/repository_test.c."""
    subprocess.run([os.path.join(os.path.dirname(HOLDFASTCTL), "tests/unit/backup"), f"--filter=repository/{pattern}"],
                   env={**os.environ, "HOLDFAST_REPOSITORY": url}, check=True)


def test_the_contract(store):
    contract_check(store.url("backup", "contract"))


def test_the_contract_holds_with_object_lock(tmp_path):
    """This server checks an object's lock before the condition. Unlike Amazon S3, it also treats a deleted object
    of a versioned bucket as existing."""
    with stores.VersityGW(tmp_path) as server:
        server.bucket("locked", locked=True)
        contract_check(server.url("locked", "contract") + "&lock=1", "!(removal_is_idempotent_and_frees_the_name)")


def test_backup_and_restore(store):
    url = store.url("backup", "restore")
    noise = random.Random(1).randbytes
    assert b"Warning" not in ctl("backup", "init", "--repository", url).stdout
    with Cluster(3, ["--backup-repository", url]) as cluster:
        cluster.start()
        for i in range(20):  # enough for an upload in parts
            holdfastctl(cluster.endpoints, "put", f"large/{i}", stdin=noise(500_000).hex().encode())
        holdfastctl(cluster.endpoints, "backup", "now")
        put(cluster, "key", "value")
        wait_archived(cluster)
        expected = holdfastctl(cluster.endpoints, "get", "", "--from-key").stdout
    for words in ("verify", "--replay"), ("prune",), ("drill",):
        ctl("backup", *words, "--repository", url)
    with Cluster(1) as cluster:
        restore_member(cluster.nodes[0], url)
        assert holdfastctl(cluster.start().endpoints, "get", "", "--from-key").stdout == expected


def test_failover(store):
    url = store.url("backup", "failover")
    ctl("backup", "init", "--repository", url)
    with Cluster(1, ["--backup-repository", url]) as primary, standbys_of(url, url) as standbys:
        put(primary.start(), "key", "before")
        wait_value(standbys.start(), "before")
        old, = primary.nodes
        old.kill()
        holdfastctl(standbys.endpoints, "standby", "promote")
        wait_until(lambda: accepts_writes(standbys.endpoints), "the new cluster does not accept writes")
        assert get(standbys.nodes[0], "key") == "before"
        old.start().wait_for("this cluster is fenced")
        assert not accepts_writes(old.endpoint)


def test_the_witness(store):
    url = store.url("backup", "two-sites")
    ctl("backup", "init", "--repository", url)
    with Cluster(2, ["--backup-repository", url, "--witness", store.url("witness", "two-sites")]) as cluster:
        witness_add(cluster.start())
        for lost, survivor in cluster.nodes, cluster.nodes[::-1]:
            with site_lost(lost):
                wait_until(lambda: holdfastctl(survivor.endpoint, "put", "key", survivor.name, check=False)
                           .returncode == 0, "the surviving site accepts no writes")
            assert get(lost, "key") == survivor.name
        wait_archived(cluster)
        holdfastctl(cluster.endpoints, "witness", "remove")


def test_a_missing_bucket_is_not_an_empty_one(store):
    result = ctl("backup", "status", "--repository", store.url("missing", "prod"), check=False)
    assert result.returncode != 0 and b"cannot " in result.stderr, result.stderr


def test_seaweedfs_4_09_takes_backups_but_is_refused_as_a_witness(tmp_path):
    with stores.SeaweedFS(tmp_path, "4.09") as server:
        server.bucket("bucket")
        url = server.url("bucket", "prod")
        ctl("backup", "init", "--repository", url)
        with Cluster(2, ["--backup-repository", url, "--witness", server.url("bucket", "witness")]) as cluster:
            refused = holdfastctl(cluster.start().endpoints, "witness", "add", check=False)
            assert refused.returncode != 0 and b"conditional" in refused.stdout + refused.stderr
            put(cluster, "key", "value")
            wait_archived(cluster)
        ctl("backup", "drill", "--repository", url)
