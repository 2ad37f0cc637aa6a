"""The backup repository from the operator's point of view: keys, verification, restore points and pruning."""

import os
import pathlib
import re
import shutil
import subprocess
import tarfile

import pytest

from harness import layout
from harness.backup import Backup, add_base_backup, copy_archive, fill, wait_archived
from harness.cluster import (HOLDFASTCTL, STOPPED, Cluster, Node, free_ports, holdfastctl, revision_of, run, status,
                             wait_until)
from harness.faults import Rpc
from harness.metrics import metric


def test_init_fails_unless_the_recovery_key_is_typed_back(backup):
    code, output = backup.init(lambda key: key.lower())
    assert code == 1 and "the key does not match, so no key files were written" in output
    assert not backup.members.exists()
    assert backup.init()[0] == 0
    again = run([HOLDFASTCTL, "backup", "init", "--repository", backup.url, "--keys",
                 backup.members], check=False)
    assert b"already exists; to replace its keys" in again.stderr  # existing keys are never replaced


def test_init_marks_the_repository_even_without_keys(backup):
    for _ in range(2):
        out = run([HOLDFASTCTL, "backup", "init", "--repository", backup.url]).stdout
        assert b"No keys were generated" in out
        assert (backup.root / "holdfast-repository").is_file()


def test_only_the_recovery_key_decrypts_the_backup(saved, backup):
    for segment in backup.segments():
        assert b"app/name" not in segment.read_bytes()
        opened = run(["age", "-d", "-i", backup.recovery, segment]).stdout
        if b"a secret" in run(["zstd", "-d", "-c"], stdin=opened).stdout:
            break
    else:
        pytest.fail("no segment contains the change")
    assert "8 bytes  request " in backup.ctl("history", "app/name")
    assert "none of the given keys decrypts it" in backup.ctl("history", "app/name", check=False,
                                                           keys=backup.members)


def test_a_member_refuses_the_recovery_key(backup):
    backup.init()
    with Cluster(1, flags=["--backup-repository", backup.url, "--backup-keys",
                           str(backup.recovery)]) as cluster:
        node = cluster.nodes[0].start()
        assert node.wait_exit() == 2
        assert "members need only the file" in node.log


def test_verify_detects_tampering(saved, backup, tmp_path):
    assert "Recoverable to any point in time from " in backup.ctl("backup", "verify")
    assert len(layout.numbered(backup.root, "verifications")) == 1
    foreign = tmp_path / "foreign"
    foreign.mkdir()
    other = Backup(foreign)
    other.init()
    assert "not signed by this cluster" in backup.ctl("backup", "verify", keys=other.recovery,
                                                      check=False)
    segment = backup.segments()[0]
    content = bytearray(segment.read_bytes())
    content[-20] ^= 1
    segment.write_bytes(content)
    output = backup.ctl("backup", "verify", check=False)
    assert f"{segment.name}: the file is damaged" in output and "Error: problems found in the backup" in output


def test_the_sample_of_a_new_backup_tests_the_key(saved, backup, tmp_path):
    assert "Replayed  1 base" in backup.ctl("backup", "verify", "--days=7", "--replay")
    wrong = tmp_path / "wrong.key"
    wrong.touch(0o600)
    signer, other = re.sub("AGE-SECRET.*", "", backup.recovery.read_text()), run(["age-keygen"]).stdout.decode()
    for text in (signer, signer + other, backup.members.read_text() + other):
        wrong.write_text(text)
        assert "Error: problems found" in backup.ctl("backup", "verify", "--days=7", keys=wrong, check=False)
    assert len(layout.numbered(backup.root, "verifications")) == 1


def test_members_verify_without_decrypting(saved, backup):
    def verify(*flags, check=False):
        return backup.ctl("backup", "verify", *flags, keys=backup.members, check=check)
    output = verify(check=True)
    assert "cannot decrypt the contents" in output and "Recoverable" not in output
    assert "or omit --replay" in verify("--replay")
    for path in (backup.segments()[-1], layout.row_files(backup.root)[0]):
        content = path.read_bytes()
        path.write_bytes(content[:-1] + bytes([content[-1] ^ 1]))
        assert f"{path.name}: the file is damaged" in verify("--days=7")
        path.write_bytes(content)
    assert len(layout.numbered(backup.root, "verifications")) == 1


def test_scheduled_pruning_needs_a_key_that_decrypts(saved, backup):
    assert "Skipped   these keys cannot decrypt" in backup.ctl("backup", "prune", "--if-permitted", keys=backup.members)
    assert not list(backup.root.glob("*/*/pruned"))
    backup.ctl("backup", "prune", "--window=720h")
    assert "Kept      everything since" in backup.ctl("backup", "prune", "--if-permitted")
    assert "previous window of 720h" in backup.ctl("backup", "prune", "--window=336h", check=False)


def test_diff_accepts_restore_points(saved, backup):
    for name in ("before", "after"):
        holdfastctl(saved.endpoints, "put", name, "x")
        backup.ctl("backup", "mark", name, "--endpoints", saved.endpoints, keys=backup.members)
    for end in ("after", "latest"):
        assert backup.ctl("diff", "before", end).startswith("+ after\n1 added")
    for start in ("after", "4"):
        assert "earlier recovery target first" in backup.ctl("diff", start, "before", check=False)
    assert "no restore point other" in backup.ctl("diff", "other", "latest", check=False)


def test_a_standby_has_its_own_key(backup, tmp_path):
    keys = tmp_path / "standby.keys"
    assert backup.init(flags=["--standby-keys", keys])[0] == 0
    assert backup.recovery.read_text().split()[-1] not in keys.read_text()
    assert "AGE-SECRET-KEY" not in backup.members.read_text()
    flags = ["--backup-repository", backup.url, "--backup-keys"]
    with Cluster(1, flags=[*flags, str(backup.members)]) as first:
        holdfastctl(first.start().endpoints, "put", "app/name", "a secret")
        with Cluster(1, token="standby", flags=[*flags, str(keys), "--standby-of", backup.url,
                                                "--standby-allow-no-auth"]) as second:
            holdfastctl(second.start().endpoints, "standby", "switch", "--from", first.endpoints)
            assert b"a secret" in holdfastctl(second.endpoints, "get", "app/name").stdout
            holdfastctl(second.endpoints, "put", "app/name", "another one")
            wait_archived(second)
    assert "Passed    revision 3" in backup.ctl("backup", "drill")  # with the recovery key


def test_check_detects_missing_files(saved, backup):
    assert "Nothing is missing from " in backup.ctl("backup", "check")
    assert "must be between 1 and 365" in backup.ctl("backup", "verify", "--days", "0", check=False)
    assert "Latest restore point: " in backup.ctl("backup", "status")
    layout.row_files(backup.root)[0].unlink()
    assert "Nothing can be restored" in backup.ctl("backup", "status", check=False)
    assert "-000000: the file is missing" in backup.ctl("backup", "check", check=False)


def test_members_report_the_age_of_the_last_verification(saved, backup):
    node = saved.nodes[0]
    assert metric(node, "holdfast_archive_verification_age_seconds") > 0  # counted from the start of the timeline
    layout.new_path(layout.timeline_of(backup.segments()[0]) / "verifications", 1000).touch()  # in 1970
    node.stop()
    node.start().wait_ready()
    wait_until(lambda: metric(node, "holdfast_archive_verification_age_seconds") > 50 * 365 * 86400)
    backup.ctl("backup", "drill")
    node.stop()
    node.start().wait_ready()
    wait_until(lambda: 0 < metric(node, "holdfast_archive_verification_age_seconds") < 86400)


def test_a_failed_drill_stands_until_a_drill_passes(saved, backup):
    node = saved.nodes[0]

    def doctor():
        node.stop()  # a new leader reads the record at once
        node.start().wait_ready()
        wait_until(lambda: metric(node, "holdfast_archive_verification_age_seconds") > 0)
        return holdfastctl(node.endpoint, "doctor", check=False).stdout.decode()

    assert "none of the given keys" in backup.ctl("backup", "drill", keys=backup.members, check=False)
    assert not list(backup.root.glob("*/damage"))
    path = layout.row_files(backup.root)[0]
    content = path.read_bytes()
    path.write_bytes(content[:-1] + bytes([content[-1] ^ 1]))
    assert "Unresolved: the latest state failed" in backup.ctl("backup", "drill", check=False)
    assert "Unresolved: the latest state failed" in backup.ctl("backup", "check")
    output = backup.ctl("backup", "status", check=False)
    assert "Error: problems found" in output and "recoverable" not in output
    assert "a verification has failed" in doctor()
    holdfastctl(node.endpoint, "backup", "now")
    assert "the latest state failed" not in backup.ctl("backup", "drill")
    assert "some earlier points in time may be lost" in doctor()
    path.write_bytes(content)
    assert "Unresolved" not in backup.ctl("backup", "verify")
    assert "recoverable to any point" in backup.ctl("backup", "status")
    node.stop()
    for manifest in layout.manifests(backup.root):
        manifest.write_bytes(manifest.read_bytes()[:100])
    assert "Unresolved: the latest state failed" in backup.ctl("backup", "drill", check=False)


def test_a_damaged_header_is_not_taken_for_a_wrong_key(saved, backup):
    path = layout.row_files(backup.root)[0]
    content = bytearray(path.read_bytes())
    content[60] ^= 2
    path.write_bytes(content)
    assert "Unresolved: the latest state failed" in backup.ctl("backup", "drill", check=False)


def test_only_a_drill_of_the_latest_state_counts_as_a_verification(saved, backup):
    backup.ctl("backup", "drill", f"--revision={revision_of(saved.endpoints)}")
    assert not list(backup.root.glob("*/*/verifications"))
    backup.ctl("backup", "drill")
    assert list(backup.root.glob("*/*/verifications"))


def test_a_member_does_not_start_empty_after_an_interrupted_restore(saved, backup):
    node = Node("default", saved.directory, *free_ports(2), [])
    node.flags += ["--initial-cluster", f"default={node.peer_url}"]
    restore = ["restore", "--data-dir", node.data_dir, "--initial-cluster", f"default={node.peer_url}",
               "--initial-advertise-peer-urls", node.peer_url]
    assert run([HOLDFASTCTL, *restore, "--repository", "exec:false"], check=False).returncode == 1
    assert node.start().wait_exit() == 4
    os.rmdir(f"{node.member_dir}.restoring")
    killed = run(["sh", "-c", 'RESTORE=$$ exec "$@"', "sh", HOLDFASTCTL, *restore,
                  "--repository", "exec:kill -9 $RESTORE; :"], check=False)
    assert killed.returncode == -9
    assert "Error" in backup.ctl(*restore, "--revision=99", check=False)
    for _ in range(2):
        assert node.start().wait_exit() == 4 and "Run the same `holdfastctl restore`" in node.log
    backup.ctl(*restore)
    assert os.listdir(node.data_dir) == ["member"]
    node.start().wait_ready()
    assert b"a secret" in holdfastctl(node.endpoint, "get", "app/name").stdout
    node.stop()


def test_a_base_backup_is_restorable_without_the_log_after_it(saved, backup, tmp_path):
    holdfastctl(saved.endpoints, "put", "later", "value")
    wait_archived(saved)
    backup.segments()[0].unlink()  # as pruning does when the restore point is at the base backup
    restore = ["restore", "--data-dir", tmp_path / "restored", "--revision"]
    assert "the file is missing" in backup.ctl(*restore, "2", check=False)
    assert "Restored  revision 1\n" in backup.ctl(*restore, "1")
    for command in ("verify", "check", "status"):
        output = backup.ctl("backup", command, check=False)
        assert "the log is missing entries" in output and "Error: problems found" in output


def test_a_restore_point_is_created_only_once_it_is_archived(saved, backup, tmp_path):
    copy_archive(backup.root, stale := tmp_path / "stale")
    holdfastctl(saved.endpoints, "put", "later", "value")
    mark = ["backup", "mark", "m", "--endpoints", saved.endpoints]
    backup.ctl(*mark)
    saved.nodes[0].kill()
    assert "Passed    revision 3" in backup.ctl("backup", "drill", "--mark", "m")
    saved.nodes[0].start().wait_ready()
    refused = run([HOLDFASTCTL, *mark, "--repository", f"file://{stale}", "--keys", backup.members,
                   "--archive-timeout", "300ms"], check=False)
    assert refused.returncode == 1 and b"no restore point was created" in refused.stderr
    assert not list(stale.glob("*/*/restore-points/*"))


def test_segments_are_used_in_place_of_a_damaged_bundle(saved, backup):
    """As if the machine that bundled the segments had crashed, and the bundle was then damaged."""
    holdfastctl(saved.endpoints, "put", "later", "value")
    wait_archived(saved)
    *bundled, last = backup.segments()
    layout.write_bundle(bundled, last).write_bytes(b"damaged")
    assert "Passed    revision 3" in backup.ctl("backup", "drill")
    assert "problems found in the backup: 1" in backup.ctl("backup", "verify", check=False)


def test_the_log_before_a_damaged_segment_is_restorable(saved, backup):
    """One of the segments in a bundle is damaged."""
    for value in ("1", "2", "3"):
        holdfastctl(saved.endpoints, "put", "later", value)
        wait_archived(saved)
    *bundled, last = backup.segments()
    bundle = layout.write_bundle(bundled, last)
    with tarfile.open(bundle) as tar:
        damaged = tar.getmembers()[-1].offset_data + 300
    for segment in bundled:
        segment.unlink()
    assert "Passed    revision 5" in backup.ctl("backup", "drill")
    backup.ctl("backup", "verify", keys=backup.members)
    intact = bundle.read_bytes()
    at = len(intact.rstrip(b"\0")) - 1  # in the ciphertext of the last segment
    bundle.write_bytes(intact[:at] + bytes([intact[at] ^ 1]) + intact[at + 1:])
    assert f"{bundle.name}: the file is damaged" in backup.ctl("backup", "verify", keys=backup.members, check=False)
    content = bytearray(intact)
    content[damaged] ^= 1
    bundle.write_bytes(content)
    output = backup.ctl("backup", "drill", check=False)
    assert f"{bundle.name}: " in output
    revision = re.search(r"can be restored: --revision (\d+)", output).group(1)
    assert int(revision) > 2  # includes the bundle's intact segments
    assert f"Passed    revision {revision}" in backup.ctl("backup", "drill", "--revision", revision)


def lasting_files(backup):
    return sorted(path for path in backup.root.rglob("*") if not {"heartbeats", "probe", ".unfinished"} & {*path.parts})


def test_restore_points_and_pruning(saved, backup):
    run([HOLDFASTCTL, "--endpoints", saved.endpoints, "backup", "mark", "deploy-7", "--repository",
         backup.url, "--keys", backup.members])
    assert "Named     restore point deploy-7: revision 2, created " in backup.ctl("backup", "status")
    assert "Target    revision 2\n" in backup.ctl("backup", "drill", "--mark", "deploy-7")
    assert "there is no restore point deploy-8" in backup.ctl("backup", "drill", "--mark", "deploy-8",
                                                     check=False)
    assert "choose another name" in backup.ctl("backup", "mark", "deploy-7", "--revision", "2",
                                               check=False)
    assert "add --force" in backup.ctl("backup", "prune", "--window", "24h", check=False)
    before = lasting_files(backup)
    output = backup.ctl("backup", "prune", "--window", "1s", "--days", "0", "--weeks", "0", "--months",
                        "0", "--force")
    assert "Removed    0 files, 0 B; 0 base backups, 1 kept" in output  # the newest is always kept
    note, = layout.numbered(backup.root, "window")
    assert note.read_text() == "1000 0 0 0\n"
    pruned, = layout.numbered(backup.root, "pruned")
    assert lasting_files(backup) == sorted([*before, *note.parents[:3], note, *pruned.parents[:3], pruned])


def test_a_later_base_backup_is_verified_against_the_log(saved, backup):
    add_base_backup(saved, backup.url)
    files = layout.manifests(backup.root) + layout.row_files(backup.root)
    assert len(files) >= 4 and all(b"a secret" not in path.read_bytes() for path in files)
    assert "Replayed  2 base backups; 1 matched the replay of the previous one" in backup.ctl(
        "backup", "verify", "--replay")
    assert "a server responded after" in backup.ctl("backup", "drill")
    backup.ctl("backup", "verify")
    assert "a server responded after" in backup.ctl("backup", "status")


def test_a_promoted_standby_keeps_encrypting_the_backup(saved, backup, tmp_path):
    node = Node("standby", saved.directory, *free_ports(2), ["--backup-repository", backup.url,
                "--standby-of", backup.url, "--backup-keys", str(backup.recovery), "--standby-allow-no-auth"])
    node.flags += ["--initial-cluster", f"standby={node.peer_url}"]
    assert node.start().wait_exit() == 2 and "cat recovery.key members.keys" in node.log
    both = tmp_path / "both.keys"
    both.touch(0o600)
    both.write_text(backup.recovery.read_text() + backup.members.read_text())
    node.flags[5] = str(both)
    node.start().wait_ready()
    saved.nodes[0].kill()
    holdfastctl(node.endpoint, "standby", "promote", "--force")
    holdfastctl(node.endpoint, "put", "app/name", "a secret, too")
    node.wait_for("base backup complete")
    wait_until(lambda: metric(node, "holdfast_archive_behind_seconds") == 0, "the archive did not catch up")
    assert "Passed    revision 1000000003" in backup.ctl("backup", "drill")
    assert all(b"a secret" not in path.read_bytes() for path in backup.root.rglob("*.seg"))
    node.stop()


def test_an_interrupted_drill_stops_its_server(saved, backup, tmp_path):
    """The drill is interrupted before the server responds, which this fake server never does."""
    (tmp_path / "long" / ("x" * 120)).mkdir(parents=True)
    scratch = {**os.environ, "TMPDIR": str(tmp_path / "long" / ("x" * 120))}
    drill = ["backup", "drill", "--repository", backup.url, "--keys", backup.recovery]
    run([HOLDFASTCTL, *drill], env=scratch)
    shutil.copy(HOLDFASTCTL, tmp_path / "holdfastctl")
    server = tmp_path / "holdfastd"
    server.write_text(f"#!/bin/sh\necho $@ >{tmp_path}/flags\n"
                      f"echo $$ >{tmp_path}/new && mv {tmp_path}/new {tmp_path}/pid\nexec sleep 600\n")
    server.chmod(0o755)
    with subprocess.Popen([tmp_path / "holdfastctl", *drill], env=scratch, stderr=subprocess.PIPE) as drilling:
        wait_until((tmp_path / "pid").exists, "no server was started")
        drilling.terminate()
        assert b"interrupted" in drilling.communicate()[1]
    assert drilling.returncode == 5
    listeners = [flag for flag in (tmp_path / "flags").read_text().split() if "--listen-" in flag]
    assert len(listeners) == 2 and all("=unix://" in flag for flag in listeners)
    assert not pathlib.Path("/proc", (tmp_path / "pid").read_text().strip()).exists()
    assert not list((tmp_path / "long").glob("*/*"))


def test_services_are_restored_in_dependency_order(saved, backup, tmp_path):
    done = tmp_path / "done"
    services = tmp_path / "services"
    services.write_text(f"# two\napp after database: echo app >>{done}; echo\n"
                        f"database: echo database >>{done}; echo\n")
    mark = ["backup", "mark", "together", "--endpoints", saved.endpoints, "--services", services]
    assert "\nmark together\n" in backup.ctl(*mark, keys=backup.members)
    assert "choose another name" in backup.ctl(*mark, check=False)  # and nothing is replaced
    holdfastctl(saved.endpoints, "del", "app/name")
    restore = ["restore", "--prefix", "app/", "--into", saved.endpoints, "--services", services]
    assert "--services needs --mark" in backup.ctl(*restore, check=False)
    output = backup.ctl(*restore, "--mark", "together")
    assert output.index("Restored  1 of 1 keys") < output.index("restore together")
    assert done.read_text().split() == ["database", "app"] * 2

    services.write_text("app after nothing: false\n")
    assert "app has an unknown or circular dependency" in backup.ctl(*mark, check=False)
    services.write_text("app: echo no room >&2; exit 3;\n")
    mark[2] = "alone"
    assert "app failed with status 3: no room" in backup.ctl(*mark, check=False)
    assert "alone" not in backup.ctl("backup", "status")


def test_restore_honors_dry_run_and_rejects_an_ambiguous_name(saved, backup, tmp_path):
    target = ["restore", "--data-dir", tmp_path / "new"]
    output = backup.ctl(*target, "--dry-run")
    assert "Estimate  about 1 s" in output
    assert "Would create " in output and not list(tmp_path.glob("new*"))
    backup.ctl("backup", "mark", "default", "--revision", "1", keys=backup.members)
    assert "add --mark default" in backup.ctl(*target, "--name", "default", check=False)
    assert "Restored  revision 2" in backup.ctl(*target, "--name", "default", "--time", "latest")
    into = ["restore", "--prefix", "app/", "--into", saved.endpoints, "--name"]
    output = backup.ctl(*into, "default", check=False)
    assert "Target    revision 1\n" in output and 'no key has the prefix "app/" at revision 1;' in output
    assert "there is no restore point other" in backup.ctl(*into, "other", check=False)


def test_an_alert_holds_back_pruning(backup):
    assert backup.init()[0] == 0
    with Cluster(1, flags=["--backup-repository", backup.url, "--backup-keys", str(backup.members)]) as cluster:
        node = cluster.start().nodes[0]
        fill(node, "board/", 60)  # the first keys of a cluster count as long-lived at once
        holdfastctl(cluster.endpoints, "del", "board/", "--prefix")
        node.wait_for("holdfastctl undo 1").stop()
        node.start().wait_ready()  # a new leader scans the repository immediately
        wait_until(lambda: metric(node, "holdfast_archive_seen_timestamp_seconds") > 0)
        wait_archived(cluster)
        assert "includes an open incident" in backup.ctl("backup", "prune", "--window=1s", "--force")


def test_large_values_are_restored_from_before_a_gap(saved, backup):
    with Rpc(saved.nodes[0]) as rpc:
        rpc.put(b"large/a", b"a" * (500 << 10))
        rpc.put(b"large/b", b"b" * (1400 << 10))
    revision = status(saved.nodes[0])["header"]["revision"]
    for words in (["del", "large/", "--prefix"], ["put", "lost", "1"], ["put", "last", "1"]):
        holdfastctl(saved.endpoints, *words)
        wait_archived(saved)
    backup.segments()[-2].unlink()
    output = backup.ctl("restore", "--revision", str(revision), "--prefix", "large/", "--into",
                        saved.endpoints)
    assert "Restored  2 of 2 keys" in output
    output = backup.ctl("undo", "--endpoints", saved.endpoints, "--prefix=l", f"--since={revision}", "--by=x", check=False)
    assert "Error" in output and "Selected" not in output, "undo has read past the gap"


def test_foreign_and_unsigned_restore_points_are_rejected(saved, backup):
    with Cluster(1) as other:
        output = backup.ctl("backup", "mark", "wrong", "--endpoints", other.start().endpoints, check=False)
    assert "Error: the archive belongs to cluster " in output
    backup.ctl("backup", "mark", "signed", "--revision", "2", keys=backup.members)
    backup.ctl("backup", "mark", "unsigned", "--revision", "2")
    signed, = backup.root.glob("*/*/restore-points/signed")
    shutil.copy(signed, signed.with_name("copied"))
    for name in ("signed", "unsigned", "copied"):
        output = backup.ctl("restore", "--mark", name, "--prefix", "app/", "--into", saved.endpoints,
                            check=name == "signed")
        assert ("is not signed by this cluster" in output) == (name != "signed")
        assert ("need a signed restore point" in output) == (name != "signed") != ("Restored" in output)


def fork_at(saved, backup, target):
    return Node("fork", saved.directory, *free_ports(2),
                ["--standby-of", backup.url, "--backup-keys", str(backup.recovery), "--stop-at", target])


def test_a_restore_point_includes_changes_of_users(saved, backup):
    for words in ["user add root:secret", "user grant-role root root", "auth enable"]:
        holdfastctl(saved.endpoints, *words.split())
    backup.ctl("backup", "mark", "m", "--endpoints", saved.endpoints, "--user", "root:secret",
               keys=backup.members)
    wait_until(lambda: "Passed" in backup.ctl("backup", "drill", "--mark", "m", check=False))
    fork = fork_at(saved, backup, "m")
    try:
        read = holdfastctl(fork.start().wait_ready().endpoint, "get", "app/name", check=False)
        assert b"user name is empty" in read.stderr
    finally:
        fork.kill()


def test_a_fork_refuses_an_unsigned_restore_point(saved, backup):
    backup.ctl("backup", "mark", "unsigned", "--revision", "2")
    fork = fork_at(saved, backup, "unsigned").start()
    try:
        assert fork.process.wait(60) != 0
    finally:
        fork.kill()
    assert "restore point unsigned is not signed by this cluster" in fork.log


@pytest.mark.parametrize("is_fork", [True, False])
def test_a_slow_repository_does_not_delay_stopping_the_initial_copy(tmp_path, is_fork):
    script, called = tmp_path / "store", tmp_path / "called"
    script.write_text(f"touch {called}; while echo waiting >&2; do sleep 0.1; done")
    url = f"exec:sh {script}"
    more = ["--stop-at", "latest"] if is_fork else ["--backup-repository", url]
    node = Node("copy", str(tmp_path), *free_ports(2), ["--standby-of", url, *more]).start()
    try:
        wait_until(called.exists)
        node.process.terminate()
        assert node.process.wait(60) == STOPPED
    finally:
        node.kill()


def test_a_forged_backup_is_not_accepted(saved, backup, tmp_path):
    """The forger knows the public key to which the backup is encrypted, and signs with another key."""
    def keys_file(name, *lines):
        (path := tmp_path / name).touch(0o600)
        path.write_text("".join(line + "\n" for line in lines))
        return path

    def line_of(path, prefix):
        return next(line for line in path.read_text().splitlines() if line.startswith(prefix))

    (tmp_path / "forger").mkdir()
    forged = Backup(tmp_path / "forger")
    forged.init()
    forger_keys = keys_file("forger.keys", line_of(backup.members, "age1"), line_of(forged.members, "HOLDFAST"))
    with Cluster(1, flags=["--backup-repository", forged.url, "--backup-keys", str(forger_keys)]) as other:
        holdfastctl(other.start().endpoints, "put", "app/name", "forged")
        wait_archived(other)
    no_signer = keys_file("no-signer.key", line_of(backup.recovery, "AGE-SECRET-KEY"))
    restore = ["restore", "--data-dir", tmp_path / "restored"]
    for words in (["backup", "verify"], ["backup", "drill"], ["backup", "prune"], ["history", "a"], restore):
        for keys, why in ((["--keys", backup.recovery], b"not signed by this cluster"),
                          (["--keys", backup.recovery, "--allow-unverified"], b"not signed by this cluster"),
                          (["--keys", no_signer], b"the key file has no signer"),
                          ([], b"the backup is signed")):
            out = run([HOLDFASTCTL, *words, "--repository", forged.url, *keys], check=False)
            assert out.returncode == 1 and why in out.stderr, (words, keys, out)
    assert os.listdir(tmp_path / "restored") == ["member.restoring"]
    output = backup.ctl("backup", "verify", "--allow-unverified", keys=no_signer)
    assert "Warning: signatures are not checked" in output and "(not authenticated)" in output
    assert "authenticated" not in backup.ctl("backup", "verify")


def test_an_unsigned_backup_is_never_reported_as_authentic(backup):
    backup.init()
    with Cluster(1, flags=["--backup-repository", backup.url]) as cluster:
        holdfastctl(cluster.start().endpoints, "put", "a", "b")
        wait_archived(cluster)
        cluster.nodes[0].wait_for("neither encrypted nor signed")
    out = run([HOLDFASTCTL, "backup", "verify", "--repository", backup.url])
    assert b"signatures are not checked" in out.stderr and b"(not authenticated)" in out.stdout
    # as if the signatures had been stripped
    assert "not signed by this cluster" in backup.ctl("backup", "verify", check=False)


def test_no_file_is_accessible_to_other_users(backup, tmp_path):
    before = os.umask(0)
    try:
        backup.init(flags=["--standby-keys", tmp_path / "standby.keys"])
        with Cluster(1, flags=["--backup-repository", backup.url, "--backup-keys", str(backup.members),
                               "--audit-log", str(tmp_path / "audit")]) as cluster:
            holdfastctl(cluster.start().endpoints, "put", "a", "b")
            wait_archived(cluster)
            holdfastctl(cluster.endpoints, "snapshot", "save", tmp_path / "snapshot")
            holdfastctl(cluster.endpoints, "snapshot", "restore", tmp_path / "snapshot", "--data-dir", tmp_path / "a")
            backup.ctl("backup", "verify")
            backup.ctl("restore", "--data-dir", tmp_path / "b")
            cluster.nodes[0].stop()
            data_dir = pathlib.Path(cluster.nodes[0].data_dir)
            paths = {*tmp_path.rglob("*"), data_dir, *data_dir.rglob("*")} - {backup.root}
            assert [p for p in paths if p.stat().st_mode & 0o007 and not p.is_socket()] == []
    finally:
        os.umask(before)
