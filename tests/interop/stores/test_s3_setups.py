"""Regions, roles, virtual hosts and KMS keys, against a server that verifies the signatures."""

import base64
import json
import os
import subprocess

import pytest

from harness import stores
from harness.cluster import HOLDFASTCTL, ctl, run


def policy(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Action": "s3:*", "Resource": "arn:aws:s3:::*"}, *statements]})


@pytest.fixture(scope="module")
def minio(tmp_path_factory):
    with pytest.MonkeyPatch.context() as environment:
        environment.setenv("MINIO_KMS_SECRET_KEY", "backup:" + base64.b64encode(bytes(32)).decode())
        environment.setenv("MINIO_DOMAIN", "s3.localhost")
        environment.setenv("MINIO_SITE_REGION", "far")
        with stores.MinIO(tmp_path_factory.mktemp("minio")) as store:
            store.mc("mb", "--region", "far", "store/backup")
            yield store


def test_the_region_is_followed_on_a_virtual_host(minio):
    url = minio.url("backup", "virtual").replace("127.0.0.1", "s3.localhost") + "&addressing=virtual"
    assert f"{url}&region=far" in ctl("backup", "init", "--repository", url)


def test_init_shares_a_role_and_its_source(minio, tmp_path, monkeypatch):
    keys = minio.user("source", policy()).read_text().replace("default", "source")
    role = "[default]\nrole_arn = arn:aws:iam::1:role/backup\nsource_profile = source\nregion = far\n"
    file = minio.file("role", role + keys + "[private]\naws_secret_access_key = private\n")
    with monkeypatch.context() as shell:
        shell.setenv("AWS_ENDPOINT_URL", minio.endpoint)
        ctl("init", "--out", tmp_path / "prod", "--member", "n1=10.0.0.1", "--backup", f"s3://backup/role?credentials={file}")
    assert "private" not in (tmp_path / "prod/n1/backup.credentials").read_text()
    status = run([HOLDFASTCTL, "--context", tmp_path / "prod/operator", "backup", "status"], check=False)
    assert b"contains no archive" in status.stderr


def test_a_policy_can_require_a_kms_key(minio):
    url = minio.url("backup", "kms", minio.user("kms", policy({
        "Effect": "Deny", "Action": "s3:PutObject", "Resource": "arn:aws:s3:::backup/kms/*",
        "Condition": {"StringNotEquals": {"s3:x-amz-server-side-encryption": "aws:kms"}}}))) + "&region=far"
    assert b"AccessDenied" in run([HOLDFASTCTL, "backup", "init", "--repository", url], check=False).stderr
    ctl("backup", "init", "--repository", url + "&kms-key=backup")


def test_the_contract_holds_with_a_kms_key(minio):
    subprocess.run([os.path.join(os.path.dirname(HOLDFASTCTL), "tests/unit/backup"), "--filter=repository/*"], check=True,
                   env={**os.environ, "HOLDFAST_REPOSITORY": minio.url("backup", "contract") + "&region=far&kms-key=backup"})
