"""The files of `holdfastctl init`, and contexts. test_guides.py runs the clusters."""

import json
import pathlib
import shutil

import pytest
import yaml

from harness.cluster import HOLDFASTCTL, Cluster, ctl, run

MEMBERS = ["--member", "n1=10.0.0.1,zone=a", "--member", "n2=db.example.com", "--member", "n3=fd00::3"]


@pytest.fixture
def repository(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / "it's #1").mkdir()
    return f"file://{tmp_path}/it's #1"


@pytest.fixture
def prod(repository):
    init(*MEMBERS, "--backup", repository)
    return pathlib.Path("prod")


def init(*flags):
    """Returns the names of the directories that have changed."""
    result = json.loads(run([HOLDFASTCTL, "init", "--out", "prod", "-w", "json", *flags]).stdout)
    return [pathlib.Path(each["path"]).name for each in result["directories"] if each["has_changed"]]


def refusal(*arguments):
    result = run([HOLDFASTCTL, *arguments], check=False)
    assert result.returncode != 0
    return result.stderr.decode()


def contents():
    return {path: path.read_bytes() for path in pathlib.Path().rglob("*") if path.is_file()}


def settings(name):
    return yaml.safe_load(pathlib.Path(f"prod/{name}/holdfast.yaml").read_text())


def test_a_repeated_run_changes_nothing(prod, repository):
    pathlib.Path("it's #1/holdfast-repository").unlink()  # as if it were not mounted
    before = contents()
    assert init(*MEMBERS, "--backup", repository) == [] and contents() == before
    assert settings("n1")["backup-repository"] == repository
    assert settings("n1")["initial-cluster"].endswith("n2=https://db.example.com:2380,n3=https://[fd00::3]:2380")


def test_secrets_are_private(prod):
    assert prod.stat().st_mode & 0o77 == 0
    for path in prod.glob("*/*"):
        assert path.suffix in (".crt", ".yaml") or path.stat().st_mode & 0o27 == 0, path
    assert {path.name for path in prod.glob("n1/*")} == \
        {"holdfast.yaml", "ca.crt", "node.crt", "node.key", "backup.keys", "root.password"}


def test_additions_keep_edits_and_keys(prod):
    file = prod / "n1/holdfast.yaml"
    file.write_text(file.read_text().replace("24h", "1h") + "# mine\nlog-outputs:\n- stderr")
    before = {path: text for path, text in contents().items() if path.suffix in (".key", ".crt")}
    assert init("--client", "app") == ["app", "n1"]
    assert init("--standby", "s1=10.1.0.1") == ["app", "n1", "n2", "n3", "s1"]
    assert before.items() <= contents().items() and "# mine\n" in file.read_text()
    assert (settings("n1")["auto-compaction-retention"], settings("n1")["log-outputs"]) == ("1h", ["stderr"])
    assert init("--renew", "n2") == ["n2"]
    shutil.rmtree(prod / "s1")
    init()
    assert "standby-of" not in settings("n1") and "AGE-SECRET" not in (prod / "n1/backup.keys").read_text()


def test_every_machine_can_move(prod):
    before = settings("n1")
    for name in ("n1", "n2", "n3"):
        shutil.rmtree(prod / name)
    init("--member", "n1=10.2.0.1")
    assert settings("n1")["backup-repository"] == before["backup-repository"]


@pytest.mark.parametrize("flags, message", [
    ("--member n4=10.0.0.4:2380", "without a scheme or port"),
    ("--member n4=10.0.0.4,n5=10.0.0.5", "repeat the flag"),
    ("--member ../n4=10.0.0.4", "invalid value"),
    ("--member root=10.0.0.4", "reserved"),
    ("--member n1=10.0.0.4", "in use"),
    ("--client n1", "in use"),
    ("--standby s1=10.0.0.1", "same host"),
    ("--renew n9", "no machine or client"),
    ("--member n4=10.0.0.4 --backup file:///no/such/directory", "--backup"),
])
def test_a_mistake_changes_nothing(prod, flags, message):
    before = contents()
    assert message in refusal("init", "--out", "prod", *flags.split()) and contents() == before


def test_a_backup_must_be_declined_and_can_be_added(repository):
    assert "--backup is required" in refusal("init", "--out", "prod", *MEMBERS)
    init(*MEMBERS, "--backup", "none")
    assert "need --backup" in refusal("init", "--out", "prod", "--standby", "s1=10.1.0.1")
    init("--backup", repository)
    assert settings("n2")["backup-keys"]


def test_a_missing_ca_is_not_replaced(prod):
    shutil.rmtree(prod / "operator")
    assert "would not trust a new CA" in refusal("init", "--out", "prod", "--client", "app")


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
