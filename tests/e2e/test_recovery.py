"""Point-in-time recovery from the archive: of deleted keys, and of a cluster that lost all its members."""

import base64
import datetime
import json
import pathlib
import shutil

import pytest

from harness import layout
from harness.backup import BUMP, copy_archive, fill, restore_member, supersede, wait_archived
from harness.cluster import (HOLDFASTCTL, Cluster, Node, ctl, free_ports, holdfastctl, keys_of, revision_of,
                             run, wait_until)
from harness.metrics import metric


@pytest.mark.smoke
def test_a_cluster_that_lost_all_members_is_restored(archived, repository):
    fill(archived.nodes[0], "key", 20)
    holdfastctl(archived.endpoints, "del", "key007")
    holdfastctl(archived.endpoints, "put", "key008", "changed")
    keys, revision = keys_of(archived.endpoints), revision_of(archived.endpoints)
    wait_archived(archived)
    for node in archived.nodes:
        node.kill()
        shutil.rmtree(node.data_dir)
    for node in archived.nodes:
        output = restore_member(node, repository)
        assert f"Restored  revision {revision} of " in output
        assert f"The cluster starts at revision {revision + BUMP}\n" in output
        assert "restart clients" in output
        supersede(node, pathlib.Path(repository[7:]))
    archived.start()
    assert keys_of(archived.endpoints) == keys
    assert revision_of(archived.endpoints) == revision + BUMP

    # The cluster continues in the same repository, on a new timeline. The earlier history is still there.
    holdfastctl(archived.endpoints, "put", "key008", "changed again")
    wait_archived(archived)
    changes = json.loads(run([HOLDFASTCTL, "history", "key008", "--values", "--repository", repository,
                              "-w", "json"]).stdout)
    assert [base64.b64decode(c["value"]) for c in changes] == [
        b"text 8", b"changed", b"changed again"]
    assert [c["revision"] > BUMP for c in changes] == [False, False, True]
    output = ctl("restore", "--repository", repository, "--revision", str(revision - 2), "--prefix",
                 "key007", "--into", archived.endpoints)
    assert "Restored  1 of 1 keys\n" in output

    # A second restore does not reuse the revisions of the first.
    for name, flags, bump in [("again", [], 2 * BUMP), ("late", [f"--bump-revision={BUMP}"], BUMP)]:
        output = ctl("restore", "--repository", repository, "--revision", "9", *flags, "--data-dir",
                     f"{archived.directory}/{name}")
        assert f"The cluster starts at revision {9 + bump}\n" in output

    # A damaged file loses only its own entries.
    first = layout.segments(repository)[0]
    first.write_bytes(first.read_bytes()[:-1])
    out = run([HOLDFASTCTL, "history", "key008", "--repository", repository], check=False)
    assert first.name in out.stderr.decode() and b" put " in out.stdout and out.returncode == 1


@pytest.mark.tsan
def test_a_prefix_that_was_deleted_by_mistake_is_restored(archived, repository):
    endpoints = archived.endpoints
    fill(archived.nodes[0], "board/", 250)
    lease = json.loads(holdfastctl(endpoints, "lease", "grant", "600", "-w", "json").stdout)["ID"]
    holdfastctl(endpoints, "put", f"board/lock/{lease:x}", "mine", f"--lease={lease:x}")
    holdfastctl(endpoints, "put", "elsewhere", "before")
    holdfastctl(endpoints, "del", "board/", "--prefix")
    holdfastctl(endpoints, "put", "elsewhere", "after")
    holdfastctl(endpoints, "put", "board/005", "written since")
    revision = revision_of(endpoints)
    holdfastctl(endpoints, "compaction", str(revision))
    wait_archived(archived)
    output = run([HOLDFASTCTL, "diff", str(revision - 2), "latest", "board/00", "--repository",
                  repository]).stdout.decode()
    assert output == f"+ board/005\n1 added, 0 removed, 0 changed, from revision {revision - 2} to {revision}\n"
    now = datetime.datetime.now(datetime.timezone.utc).isoformat(timespec="milliseconds")
    assert "the archive ends before this time" in ctl("diff", str(revision), now, "--repository", repository)

    back = ["restore", "--repository", repository, "--revision", str(revision - 3), "--prefix",
            "board/", "--into", endpoints]
    output = ctl(*back, "--dry-run")
    assert "missing   board/000\n" in output and "changed   board/005\n" in output
    assert "Would put 249 of 251 keys\n" in output
    assert b"board/000" not in holdfastctl(endpoints, "get", "board/", "--prefix").stdout

    output = ctl(*back)
    assert "Restored  249 of 251 keys\n" in output
    assert "1 were locks" in output
    values = holdfastctl(endpoints, "get", "", "--prefix", "--print-value-only").stdout.decode()
    assert values.splitlines() == [f"text {i}" if i != 5 else "written since"
                                   for i in range(250)] + ["after"]
    assert "Restored  0 of 251 keys\n          249 already have the same value\n" in ctl(*back)


def test_a_prefix_restore_that_finds_nothing_fails(archived, repository):
    holdfastctl(archived.endpoints, "put", "board/1", "first")
    holdfastctl(archived.endpoints, "del", "board/1")
    wait_archived(archived)
    for flags, why in [(["--prefix=board/"], 'prefix "board/" at revision 3; check --prefix, and add a recovery target'),
                       (["--prefix=bord/", "--revision=2", "--dry-run"], 'no key has the prefix "bord/" at revision 2')]:
        result = run([HOLDFASTCTL, "restore", "--repository", repository, "--into", archived.endpoints, *flags],
                     check=False)
        assert result.returncode != 0 and why in result.stderr.decode() and b" of 0 keys" not in result.stdout
    assert 'no changes under the prefix "bord/"' in ctl("blame", "bord/", "--repository", repository)
    assert "no changes" not in ctl("blame", "board/", "--repository", repository)


def test_writes_during_a_prefix_restore_win(archived, repository, tmp_path):
    """The client writes while the command is reading the base backup."""
    endpoints = archived.endpoints
    fill(archived.nodes[0], "board/", 3)
    revision = revision_of(endpoints)
    holdfastctl(endpoints, "put", "board/000", "mistake")
    wait_archived(archived)
    client = f"{HOLDFASTCTL} --endpoints {endpoints}"
    writes = f"mkdir {tmp_path}/once && {client} put board/001 client && {client} del board/002"
    gated = f'exec:case "$*" in *rows-*) ({writes}) >/dev/null 2>&1;; esac; exec examples/backup/store {repository[7:]}'
    output = ctl("restore", "--repository", gated, "--revision", str(revision), "--prefix", "board/", "--into",
                 endpoints, "--overwrite")
    assert "Restored  1 of 3 keys" in output and "2 were modified concurrently" in output
    assert holdfastctl(endpoints, "get", "board/", "--prefix", "--print-value-only").stdout == b"text 0\nclient\n"


def test_the_last_deletion_is_not_looked_for_in_an_archive_that_lags(archived, repository, tmp_path):
    for words in ["put", "key", "obsolete"], ["del", "key"], ["put", "key", "current"]:
        holdfastctl(archived.endpoints, *words)
    wait_archived(archived)
    copy_archive(pathlib.Path(repository[7:]), tmp_path / "behind")
    holdfastctl(archived.endpoints, "del", "key")
    back = ["undo", "--since=5", "--until=0s ago", "--yes", "--prefix", "key", "--endpoints", archived.endpoints, "--repository"]
    assert "the last deletion may be missing" in ctl(*back, f"file://{tmp_path}/behind", check=False)
    ctl(*back, repository)
    assert holdfastctl(archived.endpoints, "get", "key", "--print-value-only").stdout == b"current\n"


def test_a_fork_serves_a_point_in_time(archived, repository):
    fill(archived.nodes[0], "key", 20)
    keys, revision = keys_of(archived.endpoints), revision_of(archived.endpoints)
    wait_archived(archived)  # a restore point needs an archive
    ctl("backup", "mark", "before", "--endpoints", archived.endpoints, "--repository", repository)
    holdfastctl(archived.endpoints, "del", "key", "--prefix")
    wait_archived(archived)
    for target in ["before", str(revision)]:
        fork = Node("fork", archived.directory, *free_ports(2),
                    ["--standby-of", repository, "--stop-at", target])
        fork.start().wait_ready()
        assert keys_of(fork.endpoint) == keys
        assert revision_of(fork.endpoint) == revision
        assert holdfastctl(fork.endpoint, "get", "key001", f"--rev={revision - 1}").stdout
        refused = holdfastctl(fork.endpoint, "del", "key001", check=False)
        assert b"this is a fork" in refused.stderr
        assert "a fenced cluster or a fork" in ctl("backup", "mark", "stale", "--endpoints", fork.endpoint,
                                                   "--repository", repository, check=False)
        fork.kill()
        shutil.rmtree(fork.data_dir)


def test_members_restored_to_different_entries_form_no_cluster(archived, repository):
    """The old cluster is still running. Its new entries change no key."""
    with Cluster(2, token="new") as new:
        for node in new.nodes:
            holdfastctl(archived.endpoints, "del", "nothing")
            wait_archived(archived)
            restore_member(node, repository)
            node.start()
        wait_until(lambda: "has formed" in node.log or "restore the same one" in node.log)
        assert "has formed" not in node.log


def test_a_new_timeline_without_a_base_backup(archived, repository):
    """Its log continues that of its parent, even across a restore."""
    root = pathlib.Path(repository[7:])
    holdfastctl(archived.endpoints, "put", "key", "before")
    wait_archived(archived)
    for node in archived.nodes:
        node.kill()
        shutil.rmtree(node.data_dir)
    for node in archived.nodes:
        restore_member(supersede(node, root), repository)
    archived.start()
    wait_until(lambda: len(layout.manifests(root)) == 2, "no base backup")
    holdfastctl(archived.endpoints, "put", "key", "after")
    wait_archived(archived)
    revision = json.loads(holdfastctl(archived.endpoints, "get", "key", "-w", "json").stdout)["header"]["revision"]

    def window():
        return json.loads(holdfastctl("", "backup", "status", "--repository", repository, "-w", "json").stdout)

    report = window()
    assert report["recoverable_from"] < report["oldest_base_backup"]
    for node in archived.nodes:
        node.kill()
    layout.manifests(root)[-1].unlink()
    assert window()["recoverable_from"] == report["recoverable_from"]
    ctl("backup", "prune", "--repository", repository, "--window=0s", "--force")
    ctl("backup", "verify", "--repository", repository, "--replay")
    restored = ctl("restore", "--repository", repository, "--data-dir", str(root.with_name("new")))
    assert f"Restored  revision {revision} " in restored and "has missed its heartbeats" in restored


def test_the_log_is_retained_until_it_is_archived(tmp_path):
    """While the repository is unreachable, the log retains entries that it would otherwise drop."""
    away = tmp_path / "away"
    repository = f"exec:test ! -e {away} || exit 44; exec examples/backup/store {tmp_path}"
    flags = ["--backup-repository", repository, "--snapshot-count=10",
             "--snapshot-catchup-entries=10"]
    with Cluster(1, flags=flags) as cluster:
        node = cluster.start().nodes[0]
        wait_archived(cluster)
        away.touch()
        for part in "abc":
            fill(node, part, 100)
            holdfastctl(node.endpoint, "snapshot", "save", str(away))  # a flush trims the log
        node.wait_for("backup repository operation failed; retrying")
        node.kill()  # discard the in-memory log
        node.start().wait_ready()
        away.unlink()
        wait_archived(cluster)
        assert metric(node, "holdfast_archive_gaps_total") == 0
        assert ctl("blame", "", "--repository", repository).count("put ") == 300


def test_a_drill_passes_and_detects_damage(archived, repository, monkeypatch):
    monkeypatch.setenv("ETCD_BACKUP_KEYS", "/another/server's")
    holdfastctl(archived.endpoints, "put", "key", "value")
    wait_archived(archived)
    assert "Passed    revision 2 of " in ctl("backup", "drill", "--repository", repository)
    manifest = layout.row_files(repository)[0]
    manifest.write_bytes(manifest.read_bytes()[:-1])
    output = ctl("backup", "drill", "--repository", repository, check=False)
    assert manifest.name in output and "damaged" in output


def test_two_repositories(tmp_path):
    """An unreachable repository does not hold up the other, and catches up later."""
    roots = [tmp_path / "here", tmp_path / "there"]
    flags = []
    for root in roots:
        root.mkdir()
        flags += ["--backup-repository", f"file://{root}"]
    with Cluster(1, flags=flags) as cluster:
        node = cluster.start().nodes[0]
        node.wait_for("base backup complete", count=2)
        node.stop()
        roots[1].rename(tmp_path / "away")
        node.start().wait_ready()
        holdfastctl(cluster.endpoints, "put", "key", "value")
        wait_until(lambda: " put " in ctl("history", "key", "--repository", flags[1], check=False),
                   "the reachable repository was held up")
        assert metric(node, "holdfast_archive_behind_seconds") > 0
        (tmp_path / "away").rename(roots[1])
        wait_archived(cluster)
        assert " put " in ctl("history", "key", "--repository", flags[3])


def test_repositories_are_reordered_and_removed(tmp_path):
    """Each keeps the timelines of its former position, and restores still find the newest write."""
    urls = []
    for name in ["here", "there"]:
        (tmp_path / name).mkdir()
        urls.append(f"file://{tmp_path / name}")
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        flags = list(node.flags)
        for step, order in enumerate([urls[:1], urls, urls[::-1], urls[:1]]):
            node.flags = flags + [word for url in order for word in ["--backup-repository", url]]
            node.start().wait_ready()
            holdfastctl(cluster.endpoints, "put", f"key{step}", "value")
            for url in order:
                command = [HOLDFASTCTL, "backup", "drill", "--repository", url]
                wanted = f"revision {step + 2}".encode()
                wait_until(lambda c=command, w=wanted: w in run(c, check=False).stdout,
                           f"{url} lacks the write of step {step}")
            node.stop()
