"""The files of `holdfastctl init` and `apply --files-only`, and contexts. test_apply.py runs the clusters."""

import json
import pathlib
import shutil
import ssl
import time
from datetime import datetime

import pytest
import yaml

from harness.cluster import HOLDFASTCTL, Cluster, ctl, run
from harness.fake_s3 import Bucket

MEMBERS = ["--member", "n1=10.0.0.1,zone=a", "--member", "n2=db.example.com", "--member", "n3=fd00::3"]
DESCRIPTION = pathlib.Path("prod/cluster.yaml")
APPLY = ["apply", "prod", "--files-only", "--yes"]


@pytest.fixture
def repository(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / "it's #1").mkdir()
    return f"file://{tmp_path}/it's #1"


@pytest.fixture
def prod(repository):
    ctl("init", "--out", "prod", *MEMBERS, "--client", "app", "--backup", repository)
    return pathlib.Path("prod")


def edit(old, new):
    assert old in DESCRIPTION.read_text()
    DESCRIPTION.write_text(DESCRIPTION.read_text().replace(old, new))


def apply(*flags):
    """Returns the names that have got a new certificate."""
    changes = json.loads(run([HOLDFASTCTL, *APPLY, "-w", "json", *flags]).stdout)["changes"]
    return [line.split()[4].rstrip(",") for line in changes if line.startswith("Issue")]


def refusal(*arguments):
    result = run([HOLDFASTCTL, *arguments], check=False)
    assert result.returncode != 0
    return result.stderr.decode()


def contents():
    return {path: path.read_bytes() for path in pathlib.Path().rglob("*") if path.is_file()}


def settings(name):
    return yaml.safe_load(pathlib.Path(f"prod/{name}/holdfast.yaml").read_text())


def verify(cert, *flags, machine="n1"):
    """Returns what openssl says with that machine's trust."""
    result = run(["openssl", "verify", "-x509_strict", "-crl_check", f"-CAfile=prod/{machine}/ca.crt",
                  f"-CRLfile=prod/{machine}/revoked.crl", *flags, cert], check=False)
    return "OK" if result.returncode == 0 else result.stderr.decode()


def test_a_repeated_run_changes_nothing(prod, repository):
    pathlib.Path("it's #1/holdfast-repository").unlink()  # as if it were not mounted
    before = contents()
    assert apply() == [] and contents() == before
    assert settings("n1")["backup-repository"] == repository
    assert settings("n1")["initial-cluster"].endswith("n2=https://db.example.com:2380,n3=https://[fd00::3]:2380")


def test_a_retired_host_that_is_listed_again_is_not_kept_out(prod):
    line = next(line for line in DESCRIPTION.read_text().splitlines(keepends=True) if "db.example.com" in line)
    edit(line, "")
    apply("--revoke", "n2")
    edit("\nstandbys:\n", "\nstandbys:\n  s1: {host: db.example.com}\n")
    apply()
    added = [event for event in pathlib.Path("prod/operator/ledger").read_text().splitlines() if " added s1 " in event]
    assert int(settings("s1")["added-at"]) == datetime.fromisoformat(added[0].split()[0]).timestamp() * 1000
    assert "added-at" not in settings("n1")
    before = contents()
    assert apply() == [] and contents() == before


def test_secrets_are_private_and_machines_have_none_of_roots(prod):
    assert prod.stat().st_mode & 0o77 == 0
    for path in prod.glob("*/*"):
        assert path.suffix in (".crt", ".crl", ".yaml", "") or path.stat().st_mode & 0o27 == 0, path
    assert {path.name for path in prod.glob("n1/*")} == \
        {"holdfast.yaml", "ca.crt", "revoked.crl", "node.crt", "node.key", "backup.keys", "cluster.yaml", "ledger"}


def test_a_directory_that_exists_is_made_private(repository):
    prod = pathlib.Path("prod")
    prod.mkdir()
    prod.chmod(0o755)
    ctl("init", "--member", "n1=10.0.0.1", "--backup", "none", "--out", "prod")
    assert prod.stat().st_mode & 0o77 == 0


def test_certificates_are_strictly_valid_for_five_years(prod):
    edit("clients:", "load-balancers: [etcd.example.com]\nclients:")
    assert apply() == ["n1", "n2", "n3"]
    later = f"-attime={int(time.time()) + (5 * 365 - 1) * 86400}"
    assert verify("prod/n3/node.crt", later, "-purpose=sslserver", "-verify_hostname=etcd.example.com") == "OK"
    assert verify("prod/n3/node.crt", "-purpose=sslclient", "-verify_ip=fd00::3") == "OK"
    assert verify("prod/app/client.crt", later, "-purpose=sslclient") == "OK"
    assert "Next Update: Dec 31 23:59:59 9999" in run(["openssl", "crl", "-text", "-in", "prod/n1/revoked.crl"]).stdout.decode()


@pytest.mark.native("faketime")
@pytest.mark.parametrize("days, renewed", [(900, []), (920, ["n1", "n2", "n3", "app", "root"])])
def test_certificates_are_renewed_after_half_their_life(prod, days, renewed):
    said = run(["faketime", f"+{days} days", HOLDFASTCTL, *APPLY], env={"ASAN_OPTIONS": "verify_asan_link_order=0"})
    assert [line.split()[5].rstrip(",") for line in said.stdout.decode().splitlines() if "half" in line] == renewed


def test_a_new_machine_gets_the_settings_files_and_revocations(prod):
    first = shutil.copy("prod/operator/root.crt", "first.crt")
    assert apply("--renew", "root") == ["root"] and verify(first) == "OK"
    assert apply("--revoke", "root") == ["root"]
    (prod / "files").mkdir()
    (prod / "files/key").write_bytes(b"\0\xff")
    edit("standbys:\n", "standbys:\n  s1: {host: 10.1.0.1, cors: [a, '/a, b'], quota-backend-bytes: ''}\n")
    edit("settings:\n", "settings:\n  encryption-key: credential:key\n")
    assert apply() == ["s1"]
    assert "revoked" in verify(first, machine="s1") and verify("prod/operator/root.crt", machine="s1") == "OK"
    assert settings("s1")["encryption-key"] == "credential:key" and (prod / "s1/key").read_bytes() == b"\0\xff"
    assert settings("s1")["cors"] == ["a", "/a, b"] and "quota-backend-bytes" not in settings("s1")
    assert "AGE-SECRET" in (prod / "n1/backup.keys").read_text()
    assert settings("n1")["other-region-client-urls"] == "https://10.1.0.1:2379"
    context = yaml.safe_load((prod / "app/context.yaml").read_text())
    assert "10.1.0.1" not in context["endpoints"], "the regions may not reach each other"


def test_what_is_deleted_is_revoked(prod):
    app, n1 = shutil.copy("prod/app/client.crt", "."), shutil.copy("prod/n1/node.crt", ".")
    edit("  - app\n", "")
    edit("10.0.0.1", "10.0.0.4")
    assert "--remove app" in refusal(*APPLY) and verify(app) == "OK"
    assert "--revoke n1" in ctl(*APPLY, "--remove", "app") and not (prod / "app").exists()
    assert "revoked" in verify(app) and verify(n1) == "OK", "it may still be a member"
    assert apply("--revoke", "n1") == [] and "revoked" in verify(n1) and verify("prod/n1/node.crt") == "OK"


def test_a_rotation_of_the_ca_keeps_revocations(prod):
    leaked = shutil.copy("prod/app/client.crt", "leaked.crt")
    apply("--revoke", "app")
    old = shutil.copy("prod/app/client.crt", "old.crt")
    assert apply("--rotate", "ca") == ["app", "root"] and apply("--rotate", "ca") == []
    run(["openssl", "verify", "-x509_strict", "-CAfile=prod/n1/ca.crt", old, "prod/app/client.crt"])
    assert apply("--finish", "ca") == ["n1", "n2", "n3"] and apply("--finish", "ca") == []
    assert "unable to get local issuer" in verify(old) and verify("prod/app/client.crt") == "OK"
    serial = run(["openssl", "x509", "-in", leaked, "-noout", "-serial"]).stdout.split(b"=")[1]
    assert serial in run(["openssl", "crl", "-text", "-in", "prod/n1/revoked.crl"]).stdout, "it precedes the withdrawal"


def test_a_rotation_of_the_backup_keys_drops_none(prod):
    def lines(name, prefix):
        return {line for line in (prod / name).read_text().splitlines() if line.startswith(prefix)}

    secret, public = lines("operator/recovery.key", "AGE"), lines("n1/backup.keys", "age1")
    apply("--rotate", "backup-keys")
    apply("--rotate", "backup-keys")
    assert len(lines("operator/recovery.key", "AGE") - secret) == 1 and lines("n1/backup.keys", "age1") == public
    offline = (prod / "operator/recovery.key").rename("offline.key")
    assert "lacks its new key" in refusal(*APPLY, "--finish", "backup-keys")
    offline.rename(prod / "operator/recovery.key")
    apply("--finish", "backup-keys")
    assert secret < lines("operator/recovery.key", "AGE") and not lines("n1/backup.keys", "age1") & public


@pytest.mark.parametrize("old, new, message", [
    ("10.0.0.1", "'10.0.0.1:2380'", "cluster.yaml:6: invalid host"),
    ("10.0.0.1", "-oProxyCommand=x", "invalid host"),
    ("10.0.0.1", "db.example.com", "same host"),
    ("n1:", "../n1:", "invalid name"),
    ("n1:", "root:", "reserved"),
    ("n1:", "n2:", "appears twice"),
    ("  - app\n", "  - n1\n", "in use"),
    ("host: 10.0.0.1, ", "", "needs a host"),
    ("  n1:", "n1:", "YAML"),
    ("zone: a", "force-new-cluster: true", "override.yaml"),
    ("settings:", "settings:\n  start-over: 1:1", "override.yaml"),
    ("settings:", "settings:\n  Force-New-Cluster: true", "not a flag"),
    ("settings:", "settings:\n  client-crl-file: ''", "is generated"),
    ("settings:", "settings:\n  encrytion-key: x", "did you mean encryption-key"),
    ("settings:", "settings:\n  election-timeout: soon", "not a non-negative integer"),
    ("settings:", "settings:\n  replace-after: 600", "did you mean 600s?"),
    ("settings:", "settings:\n  listen-metrics-urls: http://10.0.0.1:2381", "is the address of n1"),
    ("  - app\n", "  - app: {prefixes: 'a/,b/', access: read}\n", "as a list"),
    ("80%", "80", "did you mean 80% of the disk"),
    ("zone: a", "audit-log: off", "n1: unsafe settings: audit-log"),
    ("settings:", "audit-log: syslog\nsettings:", "under settings"),
    ("it''s #1", "absent", "backup-repository"),
])
def test_a_mistake_changes_nothing(prod, old, new, message):
    edit(old, new)
    before = contents()
    assert message in refusal(*APPLY) and contents() == before


@pytest.mark.parametrize("flags", ["--revoke app", "--rotate ca,backup-keys --dry-run"])
def test_a_plan_that_is_not_confirmed_changes_nothing(prod, flags):
    before = contents()
    run([HOLDFASTCTL, "apply", "prod", "--files-only", *flags.split()], check=False)
    assert contents() == before


def test_only_a_confirmed_plan_marks_a_new_repository(prod):
    new = pathlib.Path("new")
    new.mkdir()
    edit("it''s #1", "new")
    before = contents(), new.stat().st_mtime_ns
    assert "Record the changes" in ctl(*APPLY, "--dry-run")
    assert (contents(), new.stat().st_mtime_ns) == before
    refusal("apply", "prod", "--files-only")
    assert contents() == before[0]
    apply()
    assert (new / "holdfast-repository").exists()


def test_no_key_file_is_named_like_the_choice_of_plaintext(repository):
    assert "omit it" in refusal("backup", "init", "--repository", repository, "--keys", "none", "--recovery-key", "r")
    assert not contents()


def test_an_edit_is_reverted_and_the_description_is_never_rewritten(prod):
    first = DESCRIPTION.read_text()
    for text, retention in (f"generation: 1\n{first}".replace("24h", "1h"), "1h"), (first, "24h"):
        DESCRIPTION.write_text(text)
        apply()
        assert settings("n1")["auto-compaction-retention"] == retention and DESCRIPTION.read_text() == text


def test_git_gets_no_secret(prod):
    (prod / ".gitignore").write_text("!/README.md\n")
    for name in "README.md", "aws.credentials":
        (prod / name).write_text("text")
    apply()
    run(["sh", "-ec", "git init -q; git add prod"])
    assert run(["git", "ls-files"]).stdout.split() == [b"prod/.gitignore", b"prod/README.md", b"prod/cluster.yaml"]


def test_a_certificate_that_another_copy_has_is_not_issued_again(prod):
    shutil.rmtree(prod / "app")
    (prod / "operator/root.key").unlink()
    assert apply() == [] and apply("--renew", "root,app") == ["app", "root"]


@pytest.mark.parametrize("flags, message", [
    ("--member n4=10.0.0.4:2380 --backup none", "without a scheme or port"),
    ("--member n4=10.0.0.4,n5=10.0.0.5 --backup none", "repeat the flag"),
    ("--member n4=10.0.0.4", "--backup is required"),
    ("--member n4=10.0.0.4 --standby s1=10.1.0.1 --backup none", "need backup-repository"),
    ("--member n4=10.0.0.4 --backup file:///no/such/directory", "backup-repository"),
])
def test_init_writes_nothing_after_a_mistake(repository, flags, message):
    assert message in refusal("init", "--out", "prod", *flags.split()) and not contents()


def test_credentials_are_shared_and_tested_when_they_change(repository):
    good = "[default]\naws_access_key_id = a\naws_secret_access_key = b\n"
    pathlib.Path("aws").write_text(good)
    with Bucket() as bucket:
        ctl("init", "--out", "prod", *MEMBERS, "--backup", f"{bucket.url}&credentials=aws")
        assert settings("n1")["backup-repository"] == (
            f"{bucket.url}&credentials=/etc/holdfast/backup.credentials&region=us-east-1&profile=default")
        assert pathlib.Path("prod/n1/backup.credentials").read_text() == good
        pathlib.Path("prod/files/backup.credentials").write_text(good.replace("secret_access", "secret_acess"))
        assert "new options or credentials" in refusal(*APPLY)
    pathlib.Path("prod/files/backup.credentials").write_text(good)
    assert apply() == [], "the bucket is not needed otherwise"


def test_credentials_and_keys_may_have_a_bom_and_crlf(repository):
    pathlib.Path("aws").write_text("\ufeff[default]\r\naws_access_key_id = a\r\naws_secret_access_key = b\r\n")
    with Bucket() as bucket:
        ctl("init", "--out", "prod", *MEMBERS, "--backup", f"{bucket.url}&credentials=aws")
    for name in "recovery.key", "members.keys", "ledger":
        file = pathlib.Path("prod/operator", name)
        file.write_text(file.read_text(), "utf-8-sig", newline="\r\n")
    assert "includes the previous key" in ctl(*APPLY, "--rotate", "backup-keys")


OPS = "[ops]\naws_access_key_id = a\naws_secret_access_key = b\n"


@pytest.fixture
def shell(repository, monkeypatch):
    """A bucket with a private CA that only this shell can find. Yields the options that reach it."""
    run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=s3",
         "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", "s3.key", "-out", "s3.crt"])
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain("s3.crt", "s3.key")
    bucket = Bucket()
    bucket.socket = tls.wrap_socket(bucket.socket, server_side=True)
    endpoint = f"https://127.0.0.1:{bucket.server_port}"
    pathlib.Path(".aws").mkdir()
    pathlib.Path(".aws/config").write_text(f"[profile ops]\nendpoint_url = {endpoint}\nca_bundle = s3.crt\n")
    pathlib.Path(".aws/credentials").write_text(OPS.replace("ops", "private") + OPS)
    monkeypatch.delenv("AWS_CA_BUNDLE", raising=False)
    monkeypatch.setenv("AWS_PROFILE", "ops")
    monkeypatch.setenv("AWS_REGION", "far")
    with bucket:
        yield f"endpoint={endpoint}&region=far"


def test_init_records_what_its_test_took_from_the_shell(shell, monkeypatch):
    ctl("init", "--out", "prod", *MEMBERS, "--backup", "s3://bucket/a?credentials=.aws/credentials")
    url = settings("n1")["backup-repository"]
    assert url == f"s3://bucket/a?credentials=/etc/holdfast/backup.credentials&{shell}&profile=ops&ca=/etc/holdfast/backup.ca"
    assert url in DESCRIPTION.read_text() and pathlib.Path("prod/n1/backup.credentials").read_text() == OPS
    shutil.rmtree(".aws")
    pathlib.Path("s3.crt").unlink()
    monkeypatch.setenv("AWS_PROFILE", "another")
    assert "the URL is" not in ctl("backup", "init", "--repository", url.replace("/etc/holdfast", "prod/n1"))
    assert "contains no archive" in refusal("--context", "prod/operator", "backup", "status")
    assert "Nothing to change" in ctl(*APPLY)


def test_secrets_of_the_shell_are_named_but_not_copied(shell):
    result = run([HOLDFASTCTL, "init", "--out", "prod", *MEMBERS, "--backup", "s3://bucket/a"])
    assert "your AWS profile ops, which the machines will not have" in result.stderr.decode()
    assert settings("n1")["backup-repository"] == f"s3://bucket/a?{shell}&ca=/etc/holdfast/backup.ca"
    assert [path.name for path in pathlib.Path("prod/files").iterdir()] == ["backup.ca"]
    assert f"s3://bucket/b?{shell}&ca=s3.crt" in ctl("backup", "init", "--repository", "s3://bucket/b")


def test_apply_completes_a_url_that_is_added_later(shell):
    ctl("init", "--out", "prod", *MEMBERS, "--backup", "none")
    edit("settings:", 'settings:\n  # s3://bucket/a is new\n  backup-repository: "s3://bucket/a"')
    before = contents()
    assert "Set backup-repository to" in ctl(*APPLY, "--dry-run") and contents() == before
    apply()
    url = f"s3://bucket/a?{shell}&ca=/etc/holdfast/backup.ca"
    assert DESCRIPTION.read_bytes() == before[DESCRIPTION]
    assert settings("n1")["backup-repository"] == url
    assert pathlib.Path("prod/n1/backup.ca").read_text() == pathlib.Path("s3.crt").read_text()
    assert "Nothing to change" in ctl(*APPLY)


def test_the_pruners_credentials_stay_with_the_operator(repository):
    pathlib.Path("aws").write_text("[default]\naws_access_key_id = member\naws_secret_access_key = b\n")
    with Bucket() as bucket:
        assert "IAM policies" in ctl("init", "--out", "prod", *MEMBERS, "--backup", f"{bucket.url}&credentials=aws")
    assert json.loads(pathlib.Path("prod/operator/members.policy.json").read_text())["Statement"]
    pruner = pathlib.Path("prod/operator/pruner.credentials")
    pruner.write_text("[default]\naws_access_key_id = mighty\naws_secret_access_key=a-long-secret\n")
    apply()
    assert "credentials=pruner.credentials" in pathlib.Path("prod/operator/context.yaml").read_text()
    assert [path for path, text in contents().items() if b"mighty" in text] == [pruner]
    pathlib.Path("prod/files/backup.credentials").write_text(pruner.read_text().replace("key=", "key = "))
    assert "has the pruner's credentials" in refusal(*APPLY)


def test_a_backup_can_be_added(repository):
    ctl("init", "--out", "prod", *MEMBERS, "--backup", "none")
    edit("settings:", f'settings:\n  backup-repository: "{repository}"')
    apply()
    assert settings("n2")["backup-keys"] and pathlib.Path("prod/operator/recovery.key").exists()


@pytest.mark.parametrize("left", ["cluster.yaml", "operator", "n1", "app"])
def test_part_of_a_directory_is_not_taken_for_a_new_cluster(prod, left):
    for path in prod.iterdir():
        if path.name != left:
            run(["rm", "-r", path])
    before = contents()
    assert "holdfastctl pull" in refusal("init", "--out", "prod", *MEMBERS, "--backup", "none")
    assert "holdfastctl pull" in refusal(*APPLY) and contents() == before


def test_what_overrides_a_context(prod, monkeypatch):
    with Cluster(1) as cluster:
        endpoint = cluster.start().nodes[0].endpoint
        pathlib.Path(".config").mkdir()
        pathlib.Path(".config/holdfast").symlink_to(prod.resolve() / "operator")
        ctl("--endpoints", endpoint, "put", "a", "b")  # without that context's TLS files

        pathlib.Path("context.yaml").write_text(f"endpoints: {endpoint}\n")
        assert ctl("--context", ".", "get", "a") == "a\nb\n"
        pathlib.Path("context.yaml").write_text("endpoints: 127.0.0.1:1\n")
        monkeypatch.setenv("ETCDCTL_ENDPOINTS", endpoint)
        assert ctl("--context", ".", "get", "a") == "a\nb\n"

    pathlib.Path("context.yaml").write_text("endpoint: a:1\n")
    assert 'line 1: unknown key "endpoint"' in refusal("--context", ".", "get", "a")
    assert "prod is not a context" in refusal("--context", "prod", "get", "a")
    ctl("--context", "prod", "version")
