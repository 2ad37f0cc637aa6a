"""A start outlasts the failure of a key command, of DNS or of the repository, instead of exiting with a
code after which systemd does not restart it."""

import os
import pathlib
import re
import subprocess

import pytest

from harness import layout
from harness.backup import wait_archived
from harness.cluster import Cluster, Node, free_ports, wait_until
from harness.membership import put
from harness.standby import gate, has_value

KEY = 32 * "a5"


@pytest.mark.parametrize("command", ["cat {}", "cat {} | cat"])
def test_a_key_command_is_retried_and_the_wait_can_be_stopped(tmp_path, command):
    key = tmp_path / "key"
    with Cluster(1, ["--encryption-key", f"command:{command.format(key)}"]) as cluster:
        node, = cluster.nodes
        node.start().wait_for("waiting for the encryption key").stop()
        node.start().wait_for("waiting for the encryption key")
        key.write_text(KEY)
        node.wait_ready().stop()


@pytest.mark.skipif(subprocess.run(["unshare", "--mount", "true"], capture_output=True).returncode != 0,
                    reason="a private resolver needs root and, in a container, permission to mount")
def test_a_listen_address_is_resolved_again(tmp_path):
    hosts, nsswitch = tmp_path / "hosts", tmp_path / "nsswitch.conf"
    hosts.write_text("127.0.0.1 localhost\n")
    nsswitch.write_text("hosts: files\n")

    class Isolated(Node):
        def command(self):
            return ["unshare", "--mount", "sh", "-c",
                    f'mount --bind {hosts} /etc/hosts && mount --bind {nsswitch} /etc/nsswitch.conf && exec "$@"',
                    "sh", *super().command()]

    with Cluster(1, node_class=Isolated) as cluster:
        node, = cluster.nodes
        node.flags += ["--listen-peer-urls", f"http://member.test:{node.peer_port}"]
        node.start().wait_for("waiting for DNS")
        hosts.write_text("127.0.0.1 localhost member.test\n")
        node.wait_ready()


@pytest.mark.parametrize("stop, message", [("", "nothing to follow yet"),
                                           ("latest", "waiting for the backup repository")])
def test_a_copy_outlasts_an_outage_during_the_download(backup, tmp_path, stop, message):
    with Cluster(1, ["--backup-repository", backup.url]) as cluster:
        put(cluster.start(), "key", "real")
        wait_archived(cluster)
        wait_until(lambda: layout.manifests(backup.root), "no base backup")
        node = Node("copy", cluster.directory, *free_ports(2),
                    ["--standby-of", backup.url, f"--stop-at={stop}", "--encryption-key", f"command:echo {KEY}"])
        cluster.nodes.append(node)
        outage = gate(node, backup.url, calls="get*/base/*/rows-*", action="exit 75")
        outage.touch()
        node.start().wait_for(message)
        outage.unlink()
        node.wait_ready()
        wait_until(lambda: has_value(node, "key", "real"))
        assert os.path.exists(f"{node.member_dir}/keys")


def test_the_unit_waits_for_the_volume_of_the_default_data_directory():
    unit = pathlib.Path("deploy/systemd/holdfast.service").read_text()
    data_dir = re.search(r"^data-dir: (\S+)", pathlib.Path("deploy/holdfast.yaml").read_text(), re.M).group(1)
    assert f"\nRequiresMountsFor={data_dir}\n" in unit.split("[Service]")[0]
