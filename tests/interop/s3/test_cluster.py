"""Archives to versitygw and restores from it. Unlike the repository tests, this needs only the programs, so
`make test-musl` can run it."""

import json
import shutil
import socket
import subprocess

import pytest

from harness import s3
from harness.backup import restore_member, wait_archived
from harness.cluster import HOLDFASTCTL, Cluster, free_ports, holdfastctl, run, wait_until
from harness.membership import get, put
from harness.witness import site_lost, witness_add


@pytest.fixture
def url(tmp_path, monkeypatch):
    if not s3.PROGRAM.exists():
        if not shutil.which("go"):
            pytest.skip("needs Go to build versitygw")
        s3.build()
    for name, value in s3.KEYS.items():
        monkeypatch.setenv(name, value)
    port, = free_ports(1)

    def is_listening():
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    command = s3.command(tmp_path, f"127.0.0.1:{port}", "--iam-dir", tmp_path)
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as server:
        try:
            wait_until(is_listening, "the server is not listening")
            yield f"s3://bucket/cluster?endpoint=http://localhost:{port}"
        finally:
            server.terminate()


def test_a_cluster_is_restored_from_a_bucket(url):
    run([HOLDFASTCTL, "backup", "init", "--repository", url])
    with Cluster(1, ["--backup-repository", url]) as cluster:
        put(cluster.start(), "key", "value")
        wait_archived(cluster)
        cluster.nodes[0].stop()
    run([HOLDFASTCTL, "backup", "verify", "--repository", url])
    with Cluster(1) as cluster:
        restore_member(cluster.nodes[0], url)
        assert get(cluster.start().nodes[0], "key") == "value"


def account_create(endpoint, name, actions):
    """Creates an account, and a bucket of the same name in which it may do only `actions`."""
    key, secret = s3.KEYS.values()
    run([s3.PROGRAM, "admin", "--access", key, "--secret", secret, "--endpoint-url", endpoint,
         "create-user", "--access", name, "--secret", f"{name}-secret", "--role", "user"])
    policy = {"Statement": [{"Effect": "Allow", "Principal": {"AWS": [name]}, "Action": actions,
                             "Resource": [f"arn:aws:s3:::{name}", f"arn:aws:s3:::{name}/*"]}]}
    assert status_of(f"{key}:{secret}", "PUT", f"{endpoint}/{name}") == 200
    assert status_of(f"{key}:{secret}", "PUT", f"{endpoint}/{name}?policy=", "--data", json.dumps(policy)) < 300


def status_of(user, method, url, *flags):
    return int(run(["curl", "--silent", "--output", "/dev/null", "--write-out", "%{http_code}", "--request", method,
                    "--aws-sigv4", "aws:amz:us-east-1:s3", "--user", user,
                    "--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD", *flags, url]).stdout)


@pytest.mark.skipif(not shutil.which("curl"), reason="needs curl")
def test_a_witness_has_its_own_credentials_and_needs_no_deletes(url, tmp_path, monkeypatch):
    endpoint = url.partition("endpoint=")[2]
    actions = ["s3:PutObject", "s3:GetObject", "s3:ListBucket"]
    account_create(endpoint, "witness", actions)
    account_create(endpoint, "archive", [*actions, "s3:DeleteObject"])
    for account, method, bucket, status in (("archive", "DELETE", "archive", 204), ("witness", "DELETE", "witness", 403),
                                            ("archive", "PUT", "witness", 403), ("witness", "GET", "archive", 403)):
        body = ["--data", "x"] if method == "PUT" else []
        assert status_of(f"{account}:{account}-secret", method, f"{endpoint}/{bucket}/x", *body) == status
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "archive")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "archive-secret")
    file = tmp_path / "witness.credentials"
    file.write_text("[default]\naws_access_key_id = witness\naws_secret_access_key = witness-secret\n")
    archive = f"s3://archive/prod?endpoint={endpoint}"
    witness = f"s3://witness/prod?endpoint={endpoint}&credentials={file}"
    run([HOLDFASTCTL, "backup", "init", "--repository", archive])
    with Cluster(2, ["--backup-repository", archive, "--witness", witness]) as cluster:
        witness_add(cluster.start())
        lost, survivor = cluster.nodes
        with site_lost(lost):
            wait_until(lambda: holdfastctl(survivor.endpoint, "put", "key", "alone", check=False).returncode == 0,
                       "the surviving site accepts no writes")
        assert get(lost, "key") == "alone"
        wait_archived(cluster)
        holdfastctl(cluster.endpoints, "witness", "remove")
