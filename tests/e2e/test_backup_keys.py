"""`backup rotate-keys`: whichever files the nodes have, the backup and the standbys keep working."""

import shutil
import subprocess

import pytest

from harness import layout
from harness.backup import RECIPIENT, Backup, issue_recovery_key, wait_archived
from harness.cluster import HOLDFASTCTL, Cluster, Node, free_ports, holdfastctl, run, wait_until
from harness.standby import ALLOW, has_value, state


class Keys:
    """The operator's copies of the key files."""

    def __init__(self, backup):
        self.members, self.old = backup.members, backup.recovery
        self.standby, self.new = (self.members.with_name(name) for name in ("standby.keys", "new.key"))
        self.command = ["rotate-keys", "--keys", self.members, "--standby-keys", self.standby]
        assert backup.init(flags=["--standby-keys", self.standby])[0] == 0

    def begin(self, **options):
        return issue_recovery_key([*self.command, "--recovery-key", self.old], self.new, **options)[0]

    def finish(self, *flags, recovery=None):
        """Returns the error, or "" on success."""
        return error_of(*self.command, "--finish", "--recovery-key", recovery or self.new, *flags)

    def texts(self):
        return self.members.read_text(), self.standby.read_text()


def error_of(*words):
    out = run([HOLDFASTCTL, "backup", *words], check=False)
    assert (out.returncode == 0) == (out.stderr == b""), out
    return out.stderr.decode()


def lines(path, prefix):
    return [line for line in path.read_text().splitlines() if line.startswith(prefix)]


@pytest.fixture
def keys(backup):
    return Keys(backup)


class Deployment:
    """One member and some standbys, each with its own copy of a key file."""

    def __init__(self, cluster, backup, keys):
        self.cluster, self.backup, self.keys = cluster, backup, keys
        self.member, self.standbys = cluster.nodes[0], []
        self.member.flags += ["--backup-keys", str(self.copy_for(self.member))]
        self.deploy(self.member)
        self.put("first")

    def copy_for(self, node):
        return self.keys.members.with_name(f"{node.name}.copy")

    def deploy(self, node):
        shutil.copy(self.keys.members if node is self.member else self.keys.standby, self.copy_for(node))
        node.kill()
        return node.start().wait_ready()

    def add_standby(self, name, member_url=None):
        url = self.backup.url
        node = Node(name, self.cluster.directory, *free_ports(2), [
            "--standby-of", member_url or url, "--backup-repository", url, ALLOW])
        node.flags += ["--backup-keys", str(self.copy_for(node)), "--initial-cluster", f"{name}={node.peer_url}"]
        self.standbys.append(node)
        return self.deploy(node)

    def put(self, value, *followers):
        holdfastctl(self.member.endpoint, "put", "key", value)
        wait_archived(self.cluster)
        for node in followers:
            wait_until(lambda n=node: has_value(n, "key", value), f"{node.name} does not follow")


@pytest.fixture
def deployment(backup, keys):
    with Cluster(1, flags=["--backup-repository", backup.url]) as cluster:
        deployment = Deployment(cluster, backup, keys)
        wait_until(lambda: layout.manifests(backup.root), "no base backup")
        yield deployment
        for node in deployment.standbys:
            node.kill()


def test_standbys_follow_at_every_step_and_can_be_promoted(deployment, backup, keys):
    member = deployment.member
    reading, streaming = deployment.add_standby("reading"), deployment.add_standby("streaming", member.peer_url)
    both = ["--endpoints", f"{reading.endpoint},{streaming.endpoint}"]
    assert keys.begin() == 0
    deployment.deploy(reading)
    before = keys.texts()
    assert f"{streaming.endpoint} does not have the new key" in keys.finish(*both)
    assert "must list the standbys" in keys.finish("--endpoints", member.endpoint)
    assert keys.texts() == before
    deployment.put("second", reading, streaming)

    deployment.deploy(streaming)
    assert keys.finish(*both) == ""
    deployment.deploy(member)
    deployment.put("third", reading, streaming)
    wait_until(lambda: "replicating from the member" in state(streaming), "the standby does not stream")

    backup.ctl("backup", "verify", keys=keys.new)
    assert backup.ctl("history", "key", keys=keys.new).count(" put ") == 3
    assert "none of the given keys decrypts it" in backup.ctl("history", "key", keys=keys.old, check=False)

    holdfastctl(reading.endpoint, "standby", "promote", "--force")  # with the file of the first step
    assert has_value(reading, "key", "third")
    holdfastctl(reading.endpoint, "put", "key", "fourth")
    wait_until(lambda: has_value(streaming, "key", "fourth"), "the other standby missed the promotion")


def test_whoever_kept_the_old_keys_fails_loudly(deployment, backup, keys, tmp_path):
    missed = deployment.add_standby("missed", deployment.member.peer_url)
    assert keys.begin() == 0 and keys.finish("--no-standbys") == ""
    deployment.deploy(deployment.member)
    deployment.put("second")
    restore = backup.ctl("restore", "--data-dir", tmp_path / "restored", keys=keys.old, check=False)
    assert "none of the given keys decrypts it" in restore
    assert [path.name for path in tmp_path.glob("restored/*")] == ["member.restoring"], "no data, and no empty start"
    wait_until(lambda: "none of the given keys decrypts it" in state(missed), "the standby reports nothing")
    with subprocess.Popen([HOLDFASTCTL, "--endpoints", missed.endpoint, "standby", "promote", "--force"],
                          stdout=subprocess.PIPE, text=True) as promotion:
        waiting = next((line for line in promotion.stdout if line.startswith("Still waiting")), "")
        promotion.kill()
    assert "none of the given keys decrypts it" in waiting and "--without-archive" not in waiting
    deployment.deploy(missed)
    deployment.put("third", missed)


def test_a_signing_key_is_replaced_only_with_the_repository(deployment, backup, tmp_path):
    init = ["init", "--repository", backup.url, "--keys", tmp_path / "other.keys", "--recipient", RECIPIENT]
    assert "use `backup rotate-keys`" in error_of(*init)
    assert error_of(*init, "--another-cluster") == ""

    (tmp_path / "moved").mkdir()
    moved = Backup(tmp_path / "moved")
    deployment.backup, deployment.keys = moved, Keys(moved)
    member = deployment.member
    member.flags[member.flags.index(backup.url)] = moved.url
    member.flags[-1] = str(deployment.copy_for(member))
    deployment.deploy(member)
    wait_until(lambda: layout.manifests(moved.root), "no base backup")
    deployment.put("second", deployment.add_standby("standby"))
    moved.ctl("backup", "verify")


def test_each_step_can_be_interrupted_or_repeated(keys):
    initial = keys.texts()
    assert keys.begin(confirm=lambda key: "") == 1 and keys.texts() == initial
    assert "has no new key" in keys.finish("--no-standbys")
    keys.standby.chmod(0o640)
    assert keys.begin() == 0
    begun = keys.texts()
    assert begun[0] == initial[0] and keys.standby.stat().st_mode & 0o777 == 0o640
    assert keys.begin() == 0 and keys.texts() == begun  # standbys may already have that file

    assert keys.finish("--no-standbys") == ""
    finished = keys.texts()
    assert lines(keys.members, "age1") == lines(keys.standby, "age1")
    assert not any(recipient in initial[0] for recipient in lines(keys.members, "age1"))
    keys.standby.write_text(begun[1])  # as after a crash between the two files
    assert keys.finish("--no-standbys") == "" and keys.texts() == finished
    assert "nothing was changed" in keys.finish("--no-standbys") and keys.texts() == finished


def test_finish_refuses_whatever_would_lock_out_a_reader(keys, tmp_path):
    assert keys.begin() == 0
    before = keys.texts()
    assert "list all standbys" in keys.finish()
    assert "cannot be checked" in keys.finish("--endpoints", f"unix://{tmp_path}/down", "--command-timeout=100ms")
    assert "you passed the old key" in keys.finish("--no-standbys", recovery=keys.old)
    assert "none of the given files has its secret key" in error_of(
        "rotate-keys", "--finish", "--no-standbys", "--keys", keys.members, "--recovery-key", keys.new)
    keys.new.write_text(keys.new.read_text().replace(lines(keys.old, "AGE-")[0], ""))
    assert "none of the given files has its secret key" in keys.finish("--no-standbys")
    keys.new.write_text(lines(keys.new, "AGE-")[0])
    assert "lacks the signer" in keys.finish("--no-standbys")
    assert keys.texts() == before


def test_a_lost_key_is_retired_by_name(keys):
    retire = ["--retire", lines(keys.members, "age1")[0]]
    assert issue_recovery_key([*keys.command, *retire], keys.new)[0] == 0
    assert keys.finish("--no-standbys", *retire) == ""
    assert lines(keys.members, "age1")[0] == run(["age-keygen", "-y", keys.new]).stdout.decode().strip()

    own = ["--retire", lines(keys.members, "age1")[0], "--recipient", RECIPIENT]
    assert error_of(*keys.command, *own) == error_of(*keys.command, *own, "--finish", "--no-standbys") == ""
    assert lines(keys.members, "age1")[0] == RECIPIENT and len(lines(keys.standby, "AGE-")) == 3
