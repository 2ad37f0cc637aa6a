"""One suite for every object store that docs/backup.md#tested-stores lists."""

import base64
import functools
import json
import os
import random
import subprocess

import pytest

from harness import stores
from harness.backup import restore_member, wait_archived
from harness.certs import openssl
from harness.cluster import HOLDFASTCTL, Cluster, ctl, holdfastctl, wait_until
from harness.fake_cloud import Cloud
from harness.membership import get, put
from harness.standby import accepts_writes, standbys_of, wait_value
from harness.witness import site_lost, witness_add

STORES = {"minio": stores.MinIO, "minio-policies": stores.ProtectedMinIO, "seaweedfs": stores.SeaweedFS,
          "versitygw": stores.VersityGW, "azurite": stores.Azurite, "gcs": stores.FakeGCS,
          **{f"troubled-{scheme}": functools.partial(Cloud, scheme=scheme, trouble_one_in=17, token_s=5)
             for scheme in ("s3", "gs", "azblob")}}

KEEP_LEAST = "--window 1s --days 0 --weeks 0 --months 0".split()


@pytest.fixture(scope="module", params=STORES)
def store(request, tmp_path_factory):
    with STORES[request.param](tmp_path_factory.mktemp(request.param)) as started:
        started.bucket("backup")
        started.bucket("witness")
        yield started


def contract_check(url, difference=""):
    """Runs tests/unit/backup/repository/repository_test.c. One check of contract.c may be known to differ."""
    subprocess.run([os.path.join(os.path.dirname(HOLDFASTCTL), "tests/unit/backup"), "--filter=repository/*"],
                   env={**os.environ, "HOLDFAST_REPOSITORY": url, "HOLDFAST_DIFFERENCE": difference}, check=True)


def test_the_contract(store):
    """The archive's names do not depend on the one point in which SeaweedFS differs (backup/format/object_path.h)."""
    if type(store) is stores.ProtectedMinIO:  # the contract includes removals, which no node may make
        return contract_check(stores.MinIO.url(store, "backup", "contract"))
    contract_check(store.url("backup", "contract"), "slash" if type(store) is stores.SeaweedFS else "")


def test_a_user_can_test_the_store(store):
    assert "Holdfast can use this store" in ctl("backup", "test-repository", "--repository", store.url("backup", "user"))


def test_the_contract_holds_with_object_lock(tmp_path):
    """This server checks an object's lock before the condition. Unlike Amazon S3, it also treats a deleted object
    of a versioned bucket as existing."""
    with stores.VersityGW(tmp_path) as server:
        server.bucket("locked", locked=True)
        contract_check(server.url("locked", "contract") + "&lock=1", "reuse")


def test_init_shares_the_credentials(store, tmp_path):
    ctl("init", "--out", tmp_path / "prod", "--member", "n1=10.0.0.1", "--backup", store.url("backup", "init"))
    assert "credentials=/etc/holdfast/backup.credentials" in (tmp_path / "prod/n1/holdfast.yaml").read_text()
    assert "contains no archive" in ctl("--context", tmp_path / "prod/operator", "backup", "status", check=False)


def test_the_contract_holds_behind_the_proxy_for_minio(tmp_path):
    with stores.MinIO(tmp_path) as server, stores.Proxy(tmp_path / "proxy", server) as proxy:
        server.bucket("locked", locked=True)
        contract_check(proxy.url("locked", "contract") + "&lock=1")
        ctl("backup", "test-repository", "--repository", proxy.url("locked", "largest"))


def test_backup_and_restore(store):
    url = store.url("backup", "restore")
    noise = random.Random(1).randbytes
    assert "Warning" not in ctl("backup", "init", "--repository", url)
    with Cluster(3, ["--backup-repository", url]) as cluster:
        cluster.start()
        for i in range(20):  # enough for several files in a base backup
            holdfastctl(cluster.endpoints, "put", f"large/{i}", stdin=noise(500_000).hex().encode())
        holdfastctl(cluster.endpoints, "backup", "now")
        put(cluster, "key", "value")
        wait_archived(cluster)
        expected = holdfastctl(cluster.endpoints, "get", "", "--from-key").stdout
    pruner = store.url("backup", "restore", "pruner") if type(store) is stores.ProtectedMinIO else url
    for words in ("verify", "--replay"), ("prune", "--force", *KEEP_LEAST), ("drill",):
        assert "cannot" not in ctl("backup", *words, "--repository", pruner)
    assert "cannot" not in ctl("backup", "verify", "--days", "7", "--repository", url)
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
        holdfastctl(standbys.endpoints, "standby", "promote", "--force")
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
    assert "Error: cannot " in ctl("backup", "status", "--repository", store.url("missing", "prod"), check=False)


def test_seaweedfs_4_09_takes_backups_but_is_refused_as_a_witness(tmp_path):
    with stores.SeaweedFS(tmp_path, "4.09") as server:
        server.bucket("bucket")
        url = server.url("bucket", "prod")
        with stores.Proxy(tmp_path / "proxy", server) as proxy:
            assert "only for backups" in ctl("backup", "init", "--repository", proxy.url("bucket", "proxied"))
        assert "cannot add a witness" in ctl(
            "init", "--out", tmp_path / "prod", "--member=a=10.0.0.1,zone=a", "--member=b=10.0.0.2,zone=b",
            "--backup=none", "--witness", server.url("bucket", "refused"), check=False)
        ctl("backup", "init", "--repository", url)
        with Cluster(2, ["--backup-repository", url, "--witness", server.url("bucket", "witness")]) as cluster:
            refused = holdfastctl(cluster.start().endpoints, "witness", "add", check=False)
            assert refused.returncode != 0 and b"conditional" in refused.stdout + refused.stderr
            put(cluster, "key", "value")
            wait_archived(cluster)
        ctl("backup", "drill", "--repository", url)


def test_azure_needs_no_right_to_delete_but_reports_a_missing_one(tmp_path):
    with stores.Azurite(tmp_path) as server:
        server.bucket("backup")
        ctl("backup", "init", "--repository", server.url("backup", "prod", "rwl"))
        assert "AuthorizationPermissionMismatch" in ctl(
            "backup", "init", "--repository", server.url("backup", "prod", "rl"), check=False)


@pytest.mark.parametrize("source", ["workload identity", "managed identity"])
def test_azure_accepts_an_identity_and_its_token_is_renewed(source, tmp_path, monkeypatch):
    expiries = [1, 2**33]

    def issue(request, form):
        assert form.get("client_assertion") == "a.b.c" or request.headers["Metadata"] == "true"
        claims = {"aud": form.get("scope", "https://storage.azure.com/").removesuffix(".default"), "iat": 0, "nbf": 0,
                  "iss": "https://sts.windows.net/tenant/", "exp": expiries.pop(0) if expiries[1:] else expiries[0]}
        return ".".join(base64.urlsafe_b64encode(json.dumps(part).encode()).decode().rstrip("=")
                        for part in ({"alg": "RS256", "typ": "JWT"}, claims, "signature"))

    key, certificate = tmp_path / "key.pem", tmp_path / "certificate.pem"
    openssl("req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=azurite", "-keyout", key, "-out", certificate,
            "-addext", "subjectAltName=IP:127.0.0.1")
    with stores.Azurite(tmp_path, "--oauth", "basic", "--cert", certificate, "--key", key) as server, \
            stores.TokenService(issue) as tokens:
        server.bucket("backup")
        variables = {"AZURE_POD_IDENTITY_AUTHORITY_HOST": tokens.url} if source == "managed identity" else {
            "AZURE_AUTHORITY_HOST": tokens.url, "AZURE_TENANT_ID": "tenant", "AZURE_CLIENT_ID": "client",
            "AZURE_FEDERATED_TOKEN_FILE": server.file("token", "a.b.c")}
        for name, value in {**variables, "SSL_CERT_FILE": certificate}.items():
            monkeypatch.setenv(name, str(value))
        ctl("backup", "init", "--repository", f"azblob://backup/prod?endpoint={server.endpoint}")
