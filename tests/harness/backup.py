"""Backup repositories: creating one, waiting for the archiver, and restoring from it."""

import contextlib
import shutil
import subprocess
import time

from harness import layout
from harness.cluster import HOLDFASTCTL, ctl, holdfastctl, leader_of, run, status, wait_until
from harness.faults import Rpc
from harness.metrics import metric

BUMP = 1_000_000_000
RECIPIENT = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"


def issue_recovery_key(words, path, confirm=lambda key: key):
    """Runs a `backup` command that prints a recovery key, and stores the key at `path`."""
    with subprocess.Popen([HOLDFASTCTL, "backup", *words], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True) as process:
        lines = [process.stdout.readline()]
        while not lines[-1].startswith("Store these"):
            assert lines[-1], lines
            lines.append(process.stdout.readline())
        key = lines[-2 - int(lines[-1].split()[2]):-2]
        path.touch(0o600)
        path.write_text("".join(key))
        output, _ = process.communicate(confirm(key[-1]))
    return process.returncode, output


class Backup:
    """A repository directory, and the keys that `backup init` generates for it."""

    def __init__(self, directory):
        self.root = directory / "repository"
        self.root.mkdir()
        self.url = f"file://{self.root}"
        self.members = directory / "members.keys"
        self.recovery = directory / "recovery.key"
        self.recovery.touch(0o600)

    def init(self, confirm=lambda key: key, flags=()):
        """Runs `backup init`, and types `confirm(key)` when it prompts for the recovery key."""
        return issue_recovery_key(["init", "--repository", self.url, "--keys", self.members, *flags],
                                  self.recovery, confirm)

    def ctl(self, *words, keys=None, check=True):
        out = run([HOLDFASTCTL, *words, "--repository", self.url, "--keys", keys or self.recovery],
                  check=check)
        return out.stdout.decode() + out.stderr.decode()

    def all_keys(self):
        both = self.root.parent / "all.keys"
        both.touch(0o600)
        both.write_text(self.recovery.read_text() + self.members.read_text())
        return both

    def segments(self):
        return layout.segments(self.root)


def wait_archived(cluster):
    """Waits until the archive has every change made before this call."""
    leader = leader_of(cluster)
    started = time.monotonic()

    def has_all():
        passed_s = time.monotonic() - started
        return metric(leader, "holdfast_archive_behind_seconds") <= passed_s
    wait_until(has_all, "the archive did not catch up")


def restore_member(node, repository, *target, check=True):
    """Restores the data directory for a member of a new cluster."""
    return ctl("restore", "--repository", repository, *target, "--name", node.name, "--data-dir",
               node.data_dir, "--initial-advertise-peer-urls", node.peer_url, "--initial-cluster",
               node.flags[1], "--initial-cluster-token", node.flags[3], check=check)


def records(root):
    """Returns the timeline records, with the current one last."""
    return sorted(root.glob("*/timelines/9*"), key=lambda path: (path.parent, layout.number_of(path)))


def record_of(timeline):
    return timeline.with_name("timelines") / layout.record_name(int(timeline.name[:8]))


def next_record(root):
    current = records(root)[-1]
    return current.with_name(layout.record_name(layout.number_of(current) + 1))


def supersede(node, root):
    """Lets the node's restored or forced cluster supersede the current timeline without waiting."""
    node.flags = [flag for flag in node.flags if not flag.startswith("--supersede-timeline")]
    node.flags.append(f"--supersede-timeline={layout.number_of(records(root)[-1])}")
    return node


def copy_archive(source, target, *ignored):
    """Copies files of a repository whose leader may be replacing its heartbeat, or probing it."""
    def copy(*paths):
        with contextlib.suppress(FileNotFoundError):
            shutil.copy2(*paths)
    return shutil.copytree(source, target, dirs_exist_ok=True, copy_function=copy,
                           ignore=shutil.ignore_patterns(".*", "probe", *ignored))


def fill(node, prefix, count):
    with Rpc(node) as rpc:
        for i in range(count):
            rpc.put(f"{prefix}{i:03}".encode(), f"text {i}".encode())


def obstruct_log(timeline, node):
    """Plants a directory at every name that the next segment can have."""
    for index in range(1, status(node)["raftIndex"] + 10):
        try:
            layout.new_segment(timeline, index).mkdir()
        except FileExistsError:
            pass


def add_base_backup(cluster, url):
    """Makes the leader upload a base backup, by hiding the existing ones while the cluster restarts."""
    wait_archived(cluster)
    for node in cluster.nodes:
        node.stop()
    hidden = [path.rename(path.with_name("hidden")) for path in layout.manifests(url)]
    cluster.start()
    wait_until(lambda: layout.manifests(url), "no base backup")
    wait_archived(cluster)
    for path in hidden:
        path.rename(path.with_name("manifest"))
