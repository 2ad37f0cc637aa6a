"""A node without --backup-keys writes nothing to an encrypted archive, and says so."""

import shutil

from harness.backup import records, supersede, wait_archived
from harness.cluster import Cluster, control, holdfastctl, leader_of, status, wait_until
from harness.metrics import metric
from harness.standby import ALLOW, has_value, standby_of, state

REFUSAL = "the archive is encrypted, but this node has no --backup-keys"


def drop_keys(node):
    """Stops the node, and returns the flags that it no longer has."""
    node.stop()
    at = node.flags.index("--backup-keys")
    keys, node.flags = node.flags[at:at + 2], node.flags[:at] + node.flags[at + 2:]
    return keys


def plaintext(root, pattern="*/0*/*/**/*"):
    """Returns the segments, base backups and heartbeats that are not encrypted."""
    def is_plain(path):
        try:
            return path.is_file() and not path.read_bytes().startswith(b"age-encryption")
        except FileNotFoundError:  # a heartbeat that was replaced
            return False
    return [path for path in root.glob(pattern) if not path.name.startswith(".") and is_plain(path)]


def doctor(endpoints):
    return holdfastctl(endpoints, "doctor", check=False).stdout.decode()


def test_a_member_serves_but_archives_only_once_it_has_its_keys_again(saved, backup):
    node = saved.nodes[0]
    keys = drop_keys(node)
    node.start().wait_for(REFUSAL).wait_ready()
    holdfastctl(node.endpoint, "put", "password", "secret")
    wait_until(lambda: "the leader has no --backup-keys" in doctor(node.endpoint), "doctor does not say why")
    wait_until(lambda: metric(node, "holdfast_archive_failures_total") > 0)
    node.stop()
    assert not plaintext(backup.root)
    node.flags += keys
    node.start().wait_ready()
    wait_archived(saved)
    assert "6 bytes" in backup.ctl("history", "password") and len(records(backup.root)) == 1
    backup.ctl("backup", "verify")


def test_a_restored_cluster_waits_for_its_keys_or_an_empty_repository(saved, backup, tmp_path):
    node = saved.nodes[0]
    drop_keys(node)
    shutil.rmtree(node.data_dir)
    backup.ctl("restore", "--data-dir", node.data_dir, "--name", node.name, "--initial-advertise-peer-urls",
               node.peer_url, "--initial-cluster", f"{node.name}={node.peer_url}")
    supersede(node, backup.root).start().wait_for(REFUSAL).stop()
    assert not plaintext(backup.root) and len(records(backup.root)) == 1

    (empty := tmp_path / "empty").mkdir()
    holdfastctl(node.endpoint, "backup", "init", "--repository", f"file://{empty}")
    node.flags[node.flags.index(backup.url)] = f"file://{empty}"
    node.start().wait_ready().wait_for("base backup complete")
    assert plaintext(empty)


def test_keys_are_turned_on_by_a_rolling_restart(backup):
    backup.init()
    with Cluster(3, flags=["--backup-repository", backup.url]) as cluster:
        def lead(node):
            target = f"{status(node)['header']['member_id']:x}"
            wait_until(lambda: holdfastctl(cluster.endpoints, "move-leader", target, check=False).returncode == 0)

        wait_archived(cluster.start())
        keyless = leader_of(cluster)
        keyed = next(node for node in cluster.nodes if node is not keyless)
        keyed.stop()
        keyed.flags = [*keyed.flags, "--backup-keys", str(backup.members)]
        keyed.start().wait_ready()
        holdfastctl(keyed.endpoint, "put", "key", "value")  # only a member that is replicating can take over
        wait_until(lambda: "has no --backup-keys, but other members do" in doctor(cluster.endpoints))
        lead(keyed)
        keyed.wait_for("base backup complete")
        lead(keyless)
        holdfastctl(cluster.endpoints, "put", "password", "secret")
        keyless.wait_for(REFUSAL).wait_for("transferring leadership to a member that can reach")
        wait_until(lambda: leader_of(cluster) is keyed, "the member with keys does not lead")
        wait_archived(cluster)
        assert len(records(backup.root)) == 2 and not plaintext(backup.root, "*/00000002-*/*/**/*")
        assert "Passed    revision 3" in backup.ctl("backup", "drill")


def test_a_standby_from_before_the_keys_were_turned_on_takes_a_new_copy(backup):
    backup.init()
    with Cluster(1, flags=["--backup-repository", backup.url]) as cluster:
        member, standby = cluster.start().nodes[0], standby_of(cluster, backup.url, "standby")
        try:
            standby.start().wait_ready().stop()
            holdfastctl(member.endpoint, "put", "key", "missed")
            wait_archived(cluster)
            member.stop()
            member.flags += ["--backup-keys", str(backup.members)]
            member.start().wait_for("base backup complete")
            standby.flags += ["--backup-keys", str(backup.all_keys()), ALLOW]
            standby.start().wait_for("restarting with a new copy").wait_for("ready to serve client requests")
            wait_until(lambda: has_value(standby, "key", "missed"), "the standby does not follow")
        finally:
            standby.kill()


def test_a_standby_without_the_keys_is_not_ready_for_promotion(backup):
    backup.init()
    with Cluster(1, flags=["--backup-repository", backup.url]) as cluster:
        member, standby = cluster.start().nodes[0], standby_of(cluster, backup.url, "standby")
        try:
            standby.flags += ["--standby-check-interval=1s"]
            standby.start().wait_ready()
            wait_until(lambda: "is ready for promotion" in state(standby), "the standby is not ready")
            member.stop()
            member.flags += ["--backup-keys", str(backup.members)]
            member.start()
            wait_until(lambda: "cannot be promoted: its --backup-keys" in state(standby), "it is still ready")
        finally:
            standby.kill()


def test_an_old_member_says_why_it_is_not_a_standby(site):
    member, standby = site.cluster.nodes[0], site.standby
    refused = holdfastctl(member.endpoint, "standby", "promote", check=False)
    assert refused.returncode == 1 and b"not a standby" in refused.stderr
    assert "pending" not in state(member)
    holdfastctl(standby.start().wait_ready().endpoint, "standby", "switch", "--from", member.endpoint)
    assert "without --standby-of" in state(member)

    drop_keys(member)
    member.flags += ["--standby-of", site.url]
    member.start().wait_for("cannot check the archive for a promotion")
    wait_until(lambda: "demotion is pending" in (text := state(member)) and "--backup-keys" in text)
    member.stop()
    assert not plaintext(site.root)
    member.flags += ["--backup-keys", str(site.keys), ALLOW]
    member.start().wait_for("restarting as a standby")


def test_a_password_for_a_standby_is_pointed_to_the_control_socket(site):
    site.enable_auth()
    site.standby.start()
    wait_until(site.demands_a_user, "the standby has no users")
    login = ["--user", "root:secret", "--command-timeout=1s"]  # the command retries until then
    wait_until(lambda: b"control socket" in holdfastctl(site.standby.endpoint, *login, "standby", "status",
                                                        check=False).stderr)
    control(site.standby, "standby", "status")
