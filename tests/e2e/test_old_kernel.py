"""The programs work with only the system calls of Linux 4.18, as in RHEL 8."""

import json
import os
import subprocess
import sys

import pytest

from harness.cluster import BUILD, HOLDFASTCTL, Cluster, Node, run
from harness.membership import EXIT_USAGE

OLD_KERNEL = [sys.executable, "-B", os.path.join(os.path.dirname(__file__), "old_kernel.py")]


class OldNode(Node):
    def command(self):
        return [*OLD_KERNEL, *super().command()]


def test_a_cluster_and_its_tools_work(tmp_path):
    def ctl(*arguments):
        return run([*OLD_KERNEL, HOLDFASTCTL, f"--endpoints={node.endpoint}", *arguments]).stdout

    with Cluster(node_class=OldNode) as cluster:
        node = cluster.start().nodes[0]
        assert "falling back to epoll" in node.log
        loaded = json.loads(run([*OLD_KERNEL, os.path.join(BUILD, "holdfast-bench"), "load", "--json=-",
                                 f"--endpoints={cluster.endpoints}", "--keys=100"]).stdout)
        assert (loaded["operations"], loaded["errors"]) == (100, {})
        ctl("put", "key", "value")
        node.kill()
        node.start().wait_ready()
        assert ctl("get", "key", "--print-value-only") == b"value\n"
        ctl("defrag")
        ctl("snapshot", "save", tmp_path / "saved.db")
        ctl("snapshot", "restore", tmp_path / "saved.db", "--data-dir", tmp_path / "restored")


def test_a_bind_mount_is_recognized_as_a_mount_point(tmp_path):
    if subprocess.run(["unshare", "-rm", "true"]).returncode != 0:
        pytest.skip("needs a mount namespace")

    class Mounted(OldNode):
        def command(self):
            script = 'mkdir -p "$0" && mount --bind "$0" "$0" && exec "$@"'
            return ["unshare", "-rm", "sh", "-c", script, self.member_dir, *super().command()]

    flags = ["--if-empty=restore", "--backup-repository", f"file://{tmp_path}"]
    with Cluster(1, flags, node_class=Mounted) as cluster:
        node, = cluster.nodes
        assert node.start().wait_exit() == EXIT_USAGE and "mount or link its parent" in node.log
