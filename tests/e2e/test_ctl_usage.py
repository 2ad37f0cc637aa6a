"""What all of holdfastctl's own commands have in common: help, -w json, and errors that name a flag."""

import base64
import json
import pathlib
import re
import shlex
import stat
import subprocess
import sys

import pytest

from harness import layout
from harness.backup import BUMP, RECIPIENT, wait_archived
from harness.cluster import HOLDFASTCTL, Cluster, free_ports, holdfastctl, run, status, wait_until
from harness.faults import FAST
from harness.standby import has_value, standby_of

ROOT = pathlib.Path(__file__).resolve().parents[2]
ETCD = json.loads((ROOT / "tests/interop/compatibility/etcd.json").read_text())
NOWHERE = "unix:///nonexistent"
# These print a list, findings or a line per endpoint, and nothing if they fail before they have any.
SILENT_ON_FAILURE = {"blame", "doctor", "history", "standby lost", "standby status"}


def ctl(*words, check=True):
    return run([HOLDFASTCTL, *words], check=check)


def help_of(*words):
    """Returns {heading: lines}."""
    parts = re.split(r"^([A-Z][A-Z ]+):\n", ctl("help", *words).stdout.decode(), flags=re.M)
    return {heading: [line.strip() for line in text.splitlines() if line]
            for heading, text in zip(parts[1::2], parts[2::2])}


@pytest.fixture(scope="module")
def commands():
    """The command table, in its order."""
    return [line.split("  ")[0] for heading, lines in help_of().items() for line in lines
            if heading not in ("NAME", "USAGE", "EXAMPLES", "GLOBAL FLAGS")]


@pytest.fixture(scope="module")
def own(commands):
    return sorted(set(commands) - {*ETCD["etcdctl"], *ETCD["etcdutl"], "help", "options"} | {"migrate"})


def report(*words, code=0):
    result = ctl(*words, "-w", "json", check=False)
    assert result.returncode == code, result
    return json.loads(result.stdout)


# ---- help ----

def test_help_lists_every_command_under_a_task(commands):
    table = (ROOT / "tools/ctl/commands.c").read_text()
    assert len(set(commands)) == len(re.findall(r"^    &ctl_\w+_command,$", table, re.M))
    assert set(re.findall(r'\{ "([A-Z ]+)", &', table)) <= set(help_of())
    groups = [name.split()[0] for name in commands]
    runs = [group for i, group in enumerate(groups) if i == 0 or groups[i - 1] != group]
    assert len(runs) == len(set(runs)), "completion needs the commands of a group to be adjacent"


def test_a_command_lists_its_own_flags_and_points_to_the_global_ones():
    parts = help_of("apply")
    assert any(line.startswith("--dry-run") for line in parts["FLAGS"])
    assert len(parts["GLOBAL FLAGS"]) == 1 and "holdfastctl options" in parts["GLOBAL FLAGS"][0]
    assert b"--dial-timeout" in ctl("options").stdout


def test_the_examples_parse(commands):
    for name in ["", *commands]:
        for line in help_of(*name.split()).get("EXAMPLES", []):
            words = shlex.split(line.partition("holdfastctl ")[2])
            assert ctl("--help", *words).stdout.decode().startswith(f"NAME:\n  {name}"), line


def test_the_manual_page_has_every_command(commands):
    page = run([sys.executable, ROOT / "tools/make/manpage", HOLDFASTCTL, "1"]).stdout.decode().replace("\\-", "-")
    assert [name for name in commands if f'\n.SS "{name} ' not in page] == []


# ---- formats and arguments ----

def test_every_command_supports_json_and_refuses_other_formats(own):
    for name in own:
        assert help_of(*name.split())["OUTPUT FORMATS"] == ["simple, json"], name
        command = [HOLDFASTCTL, f"--endpoints={NOWHERE}", "--command-timeout=1ms", *name.split()]
        result = run(command, check=False, env={"ETCDCTL_WRITE_OUT": "json"})
        text = run(command, check=False)
        assert result.returncode == text.returncode > 0, result
        if result.stdout or not (name in SILENT_ON_FAILURE or result.returncode == 128):
            assert f"Error: {json.loads(result.stdout)['error']}\n" in result.stderr.decode(), result
        for wanted in ("fields", "table", "protobuf"):
            result = run([*command, "-w", wanted], check=False)
            assert (result.returncode, result.stdout) == (4, b"") and b"use -w simple" in result.stderr, result


def test_help_and_completion_ignore_the_format():
    for words in (["help"], ["restore", "--help"], ["options"], ["completion", "bash"], ["version"]):
        assert run([HOLDFASTCTL, *words], env={"ETCDCTL_WRITE_OUT": "json"}).stdout == ctl(*words).stdout


def test_a_stray_word_does_not_run_a_command():
    for name in ("standby promote", "witness remove", "unfence"):
        result = holdfastctl(NOWHERE, "--command-timeout=1ms", *name.split(), "status", check=False)
        assert (result.returncode, result.stderr.decode()) == (128, f"Error: {name} takes no arguments\n")


def test_reports_of_a_cluster():
    with Cluster(3, FAST) as cluster:
        at = f"--endpoints={cluster.start().endpoints}"
        wait_until(lambda: ctl(at, "survive", check=False).returncode == 0)
        survive = report(at, "survive")
        assert (survive["voters"], survive["quorum"], survive["tolerates_any_member"]) == (3, 2, True)
        assert {tuple(f["members"]): f["is_available"] for f in survive["failures"]} == {
            ("n1",): True, ("n2",): True, ("n3",): True, ("n1", "n2"): False, ("n1", "n3"): False, ("n2", "n3"): False,
            ("n1", "n2", "n3"): False}  # their host
        ctl(at, "put", "key", "value")
        top = report(at, "top", "--interval=100ms")
        assert "/etcdserverpb.KV/Put" in [method["method"] for method in top["methods"]]
        assert [m["id"] for m in top["members"]] == [m["id"] for m in survive["members"]]
        assert top["voters"] == 3 and not top["has_archive"] and top["members"][0]["memory_bytes"] > 0
        assert not report(at, "upgrade")["is_in_progress"] and not report(at, "upgrade", "finish")["was_in_progress"]
        assert not report(at, "witness", "status", code=1)["is_wanted"]
        assert "nobody" in report(at, "maintenance", "nobody", code=128)["error"]
        for node in cluster.nodes:
            node.stop()
        plan = report("recover", "plan", cluster.nodes[0].data_dir)
        assert plan["action"] == "force-new-cluster" and plan["directories"][0]["name"] == "n1"
        assert report("recover", "plan", *(node.data_dir for node in cluster.nodes))["action"] == "start"


def test_the_report_of_a_witness(backup):
    with Cluster(2, [*FAST, f"--witness={backup.url}"]) as cluster:
        at = f"--endpoints={cluster.start().endpoints}"
        assert json.loads(ctl(at, "witness", "add", "-w", "json", check=False).stdout)["is_wanted"]
        wait_until(lambda: json.loads(ctl(at, "witness", "status", "-w", "json", check=False).stdout).get("is_healthy"))
        assert [member["name"] for member in report(at, "witness", "status")["members"]] == ["n1", "n2"]


def test_maintenance_without_a_mode_changes_nothing():
    with Cluster(1, FAST) as cluster:
        at = f"--endpoints={cluster.start().endpoints}"
        assert ctl(at, "maintenance", "n1").stdout == b"n1 is not in maintenance\n"
        assert not report(at, "survive", code=1)["members"][0]["is_in_maintenance"]
        for mode in ("on", "off"):
            ctl(at, "maintenance", "n1", mode)
            assert report(at, "maintenance", "n1")["is_in_maintenance"] == (mode == "on")


def test_reports_of_a_backup(saved, backup):
    source = ("--repository", backup.url, "--keys", backup.recovery)
    ctl(f"--endpoints={saved.endpoints}", "backup", "mark", "kept", "--repository", backup.url, "--keys",
        backup.all_keys())
    assert report("backup", "status", *source)["last_verification"] is None
    assert report("backup", "check", *source)["problems"] == []
    assert report("backup", "verify", "--replay", *source)["base_backups_replayed"] == 1
    assert report("backup", "drill", *source)["revision"] == 2
    assert report("backup", "prune", "--dry-run", *source)["base_backups_kept"] == 1
    found = report("backup", "status", *source)
    assert found["recoverable_from"] <= found["latest_restore_point"] and found["recovery_ms"] > 0
    assert [point["name"] for point in found["restore_points"]] == ["kept"]
    for rows in layout.row_files(backup.root):
        rows.unlink()
    for command in ("status", "check"):
        damaged = report("backup", command, *source, code=1)
        assert "the file is missing" in damaged["problems"][0] and damaged["latest_restore_point"] is None
        assert damaged["error"].startswith("problems found in the backup")


def test_the_report_of_a_diff_hides_secrets(saved, backup):
    def keys(*flags):
        found = report("diff", "2", "latest", "--repository", backup.url, "--keys", backup.recovery, *flags)["keys"]
        return [{name: base64.b64decode(value) if name in ("key", "before", "after") else value
                 for name, value in key.items()} for key in found]
    secret = b'{"apiVersion":"v1","kind":"Secret","metadata":{"name":"b"},"data":{"a":"Yg=="}}'
    holdfastctl(saved.endpoints, "put", "/registry/secrets/a/b", secret)
    holdfastctl(saved.endpoints, "put", "app/name", "new")
    wait_archived(saved)
    added, changed = {"key": b"/registry/secrets/a/b", "change": "added"}, {"key": b"app/name", "change": "changed"}
    assert keys() == [added, changed]
    assert keys("--values") == [{**added, "value_hidden": True}, {**changed, "before": b"a secret", "after": b"new"}]
    assert keys("--values", "--show-secrets")[0] == {**added, "after": secret}


def test_the_report_of_an_audit_log(tmp_path):
    log = tmp_path / "audit.log"
    with Cluster(1, [*FAST, f"--audit-log={log}"]) as cluster:
        holdfastctl(cluster.start().endpoints, "role", "add", "app")
        cluster.nodes[0].stop()
    lines = log.read_text().count("\n")
    log.write_text(log.read_text() + '{"n":')
    verified = report("audit", "verify", log)
    assert verified["lines"] == lines and [warning["line"] for warning in verified["warnings"]] == [lines + 1]


# ---- the results of actions ----

def test_the_results_of_a_restore(saved, backup, tmp_path):
    source = ("--repository", backup.url, "--keys", backup.recovery)
    mark = report(f"--endpoints={saved.endpoints}", "backup", "mark", "kept", "--repository", backup.url, "--keys",
                  backup.all_keys())
    assert (mark["name"], mark["revision"]) == ("kept", 2)
    holdfastctl(saved.endpoints, "del", "app/name")
    into = ("restore", *source, "--mark=kept", "--prefix=app/", "--into", saved.endpoints)
    dry = run([HOLDFASTCTL, *into, "--dry-run"], env={"ETCDCTL_WRITE_OUT": "json"})
    assert dry.stderr == ctl(*into, "--dry-run").stdout and b"missing   app/name" in dry.stderr
    done = report(*into)
    assert json.loads(dry.stdout) == {**done, "is_dry_run": True} and not done["is_dry_run"]
    assert (done["revision"], done["keys"], done["keys_restored"]) == (2, 1, 1)
    assert (done["archive_cluster_id"], done["timeline"]) == (mark["cluster_id"], mark["timeline"])
    again = report(*into)
    assert (again["keys_restored"], again["keys_same"]) == (0, 1)

    directory = ("restore", *source, "--mark=kept", "--data-dir", tmp_path / "restored")
    planned, created = report(*directory, "--dry-run"), report(*directory)
    assert planned["member_id"] == created["member_id"] and created["data_dir"] == str(tmp_path / "restored")
    assert (created["revision"], created["supersede_timeline"]) == (2, 1) and created["start_revision"] > BUMP
    assert "error" in report(*directory, code=1)


def test_the_results_of_a_snapshot_and_a_migration(tmp_path):
    file = tmp_path / "snapshot.db"
    with Cluster(1, FAST) as old, Cluster(1, FAST) as new:
        at, node = f"--endpoints={old.start().endpoints}", new.nodes[0]
        assert report(at, "snapshot", "export", file)["size_bytes"] == file.stat().st_size
        assert ctl(at, "snapshot", "save", file, "-w", "json").stdout.startswith(b"Snapshot saved"), "as in etcdctl"
        restored = report("snapshot", "restore", file, "--keep-revisions", "--name", node.name, "--data-dir",
                          node.data_dir, "--initial-cluster", f"{node.name}={node.peer_url}",
                          "--initial-advertise-peer-urls", node.peer_url, "--initial-cluster-token", "test")
        assert int(restored["member_id"], 16) == status(new.start().nodes[0])["header"]["member_id"]
        ctl(at, "put", "key", "value")
        migrated = report(f"--endpoints={new.endpoints}", "migrate", "--from", old.endpoints, "--take-over")
        assert migrated["has_cut_over"] and migrated["revision"] == 2 and "pause_ms" in migrated


def test_the_results_of_a_switchover_and_a_promotion(repository):
    with Cluster(1, ["--backup-repository", repository]) as old:
        holdfastctl(old.start().endpoints, "put", "key", "value")
        wait_archived(old)
        assert report(f"--endpoints={old.endpoints}", "unfence") == {"is_fenced": False}
        first, second = standby_of(old, repository, "first"), standby_of(old, repository, "second")
        try:
            first.start().wait_ready()
            switched = report(f"--endpoints={first.endpoint}", "standby", "switch", "--from", old.endpoints)
            assert switched["start_revision"] == 2 and switched["has_timeline_record"] and "pause_ms" in switched
            assert int(switched["cluster_id"], 16) == status(first)["header"]["cluster_id"]
            holdfastctl(first.endpoint, "put", "key", "newer")
            second.start().wait_ready()
            wait_until(lambda: has_value(second, "key", "newer"), "the write was not replicated")
            first.kill()
            promoted = report(f"--endpoints={second.endpoint}", "standby", "promote", "--force")
            assert (promoted["revision"], promoted["start_revision"]) == (3, 3 + BUMP)
            assert not promoted["is_old_cluster_stopped"], "nothing has confirmed it"
        finally:
            first.kill()
            second.kill()


def test_the_results_of_actions_on_members():
    with Cluster(3, FAST) as cluster:
        at = f"--endpoints={cluster.start().endpoints}"
        wait_until(lambda: ctl(at, "survive", check=False).returncode == 0)
        failed = ctl(at, "rolling-restart", "echo from a child; false {name}", "-w", "json", check=False)
        assert json.loads(failed.stdout)["restarted"] == [] and b"\nfrom a child\n" in failed.stderr
        assert report(at, "witness", "remove") == {"is_wanted": False}
        replaced = report(at, "member", "replace", "n3", "http://127.0.0.1:1")
        assert replaced["replaces"]["name"] == "n3" and len(replaced["member_id"]) == 16
        assert replaced["join"] in [node.peer_url for node in cluster.nodes[:2]]


def test_the_results_of_actions_on_keys_have_no_secrets(backup, tmp_path):
    certs = report("certs", tmp_path / "certs", "n1=127.0.0.1", "root")
    assert [pathlib.Path(c["key_file"]).name for c in certs["certificates"]] == ["n1.key", "root.key"]
    assert pathlib.Path(certs["ca_cert_file"]).exists()
    init, key = ("backup", "init", "--repository", backup.url, "--keys", backup.members), tmp_path / "new.key"
    unconfirmed = ctl(*init, "-w", "json", check=False)
    assert b"AGE-SECRET-KEY" in unconfirmed.stderr and b"AGE-SECRET-KEY" not in unconfirmed.stdout
    assert b"Locked    " in unconfirmed.stderr and "error" in json.loads(unconfirmed.stdout)
    created = report(*init, "--recovery-key", key)
    assert created["recovery_key_file"] == str(key) and created["signer"] in key.read_text()
    rotate = ("backup", "rotate-keys", "--keys", backup.members, "--recovery-key", key, "--recipient", RECIPIENT)
    assert not report(*rotate)["is_finished"] and report(*rotate, "--finish", "--no-standbys")["is_finished"]


def test_certs_keeps_what_it_replaces_and_announces_a_new_ca(tmp_path):
    cert = tmp_path / "ben.crt"
    assert ctl("certs", tmp_path, "ben").stdout.startswith(b"Created a new CA")
    first, ca_key = cert.read_text(), (tmp_path / "ca.key").read_text()
    serial = run(["openssl", "x509", "-in", cert, "-noout", "-serial"]).stdout.decode().strip().split("=")[1]
    renewed = ctl("certs", tmp_path, "ben").stdout.decode()
    assert f"kept as {cert}.{serial}." in renewed and "new CA" not in renewed
    assert pathlib.Path(f"{cert}.{serial}").read_text() == first != cert.read_text()
    result = report("certs", tmp_path, "ben")
    assert not result["is_ca_created"] and pathlib.Path(result["certificates"][0]["previous_cert_file"]).exists()

    assert b"reserved for the CA" in ctl("certs", tmp_path, "ca", check=False).stderr
    assert (tmp_path / "ca.key").read_text() == ca_key
    current = cert.read_text()
    (tmp_path / "ca.key").unlink()
    assert b"ca.key is missing" in ctl("certs", tmp_path, "ben", check=False).stderr
    assert cert.read_text() == current and len(list(tmp_path.glob("ben.crt*"))) == 3


def test_certs_refuses_half_of_a_ca(tmp_path):
    ours, other = tmp_path / "ours", tmp_path / "other"
    ctl("certs", ours, "ben")
    ctl("certs", other, "ben")
    (ours / "ca.crt").unlink()
    before = {path: path.read_text() for path in ours.iterdir()}
    assert b"ca.key exists without" in ctl("certs", ours, "ben", check=False).stderr
    (other / "ca.crt").rename(ours / "ca.crt")
    assert b"is not the key of" in ctl("certs", ours, "ben", check=False).stderr
    assert before == {path: path.read_text() for path in ours.iterdir() if path.name != "ca.crt"}


def test_a_result_that_cannot_be_written_fails_the_action(tmp_path):
    with open("/dev/full", "w") as full:
        assert subprocess.run([HOLDFASTCTL, "certs", tmp_path / "certs", "root", "-w", "json"], stdout=full,
                              stderr=subprocess.DEVNULL).returncode == 6


# ---- errors ----

def test_an_error_about_backup_keys_names_the_flag(saved, backup, tmp_path):
    other = tmp_path / "other.keys"
    ctl("backup", "init", "--repository", backup.url, "--another-cluster", "--keys", other, "--recovery-key",
        tmp_path / "other.key")
    for keys in ([], ["--allow-unverified"], ["--keys", backup.members], ["--keys", other]):
        for command in (["backup", "verify", "--replay"], ["backup", "drill"], ["history", "app/name"]):
            result = ctl(*command, "--repository", backup.url, *keys, check=False)
            assert result.returncode == 1 and b"--keys" in result.stderr, result
            assert b"nothing can be restored from it\n" not in result.stderr


def test_an_error_about_tls_or_authentication_names_the_flag(tmp_path):
    certs = tmp_path / "certs"
    ctl("certs", certs, "n1=127.0.0.1")
    secure = f"https://127.0.0.1:{free_ports(1)[0]}"
    with Cluster(1, FAST) as cluster:
        node = cluster.nodes[0]
        node.flags += [f"--listen-client-urls=http://{node.endpoint},{secure}", f"--cert-file={certs}/n1.crt",
                       f"--key-file={certs}/n1.key", f"--trusted-ca-file={certs}/ca.crt", "--client-cert-auth"]
        cluster.start()

        def names(flag, endpoint, *flags):
            return flag in holdfastctl(endpoint, "--command-timeout=500ms", *flags, "get", "a", check=False).stderr
        wait_until(lambda: names(b"pass https:// endpoints and --cacert", secure.removeprefix("https://")))
        wait_until(lambda: names(b"as --cacert", secure))
        wait_until(lambda: names(b"pass --cert and --key", secure, f"--cacert={certs}/ca.crt"))
        for words in (["user", "add", "root:secret"], ["user", "grant-role", "root", "root"], ["auth", "enable"]):
            holdfastctl(node.endpoint, *words)
        wait_until(lambda: names(b"pass --user", node.endpoint))


# ---- backup init ----

def test_a_repeated_backup_init_does_not_mark_an_empty_mount_point(backup, tmp_path):
    files = {"--keys": "members", "--standby-keys": "standbys", "--recovery-key": "recovery"}
    words = [f"{flag}={tmp_path / name}" for flag, name in files.items()]
    for name in files.values():
        (tmp_path / name).touch()
        assert b"already exists" in ctl("backup", "init", "--repository", backup.url, *words, check=False).stderr
        assert not list(backup.root.iterdir())
        (tmp_path / name).unlink()


def test_backup_init_runs_unattended(backup, tmp_path):
    init = ("backup", "init", "--repository", backup.url, "--keys")
    key = tmp_path / "new.key"
    assert b"pass --recovery-key FILE" in ctl(*init, backup.members, check=False).stderr
    # An existing file may be the only copy of another backup's key.
    backup.recovery.write_text("precious")
    assert ctl(*init, backup.members, "--recovery-key", backup.recovery, check=False).returncode != 0
    assert backup.recovery.read_text() == "precious" and not backup.members.exists()
    assert ctl(*init, tmp_path / "absent/keys", "--recovery-key", key, check=False).returncode != 0
    assert not key.exists()

    result = ctl(*init, backup.members, "--recovery-key", key)
    assert b"AGE-SECRET-KEY" not in result.stdout + result.stderr
    assert stat.S_IMODE(key.stat().st_mode) == 0o600
    with Cluster(1, ["--backup-repository", backup.url, "--backup-keys", str(backup.members)]) as cluster:
        holdfastctl(cluster.start().endpoints, "put", "app/name", "a secret")
        wait_archived(cluster)
        assert "a secret" in backup.ctl("history", "app/name", "--values", keys=key)
