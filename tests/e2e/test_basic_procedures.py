"""The basic procedures in unusual environments: on each file system that can be mounted here, and under tight
resource limits."""

import os

import pytest

from harness import file_systems
from harness.cluster import HOLDFASTCTL, WAIT_S, Cluster, Node, holdfastctl, run, status, wait_until
from harness.faults import FAST, Rpc, flush
from harness.metrics import metric, skip_if_sanitized
from harness.rpc import pb

MIB = 1 << 20
HONOUR_DSYNC = ("ext4", "xfs", "btrfs", "tmpfs")
LACK_HOLES = ("ramfs", "faultfs")
LIMITS = {
    "descriptors": ["--nofile=128"],
    "address space": [f"--as={4096 * MIB}"],
    "data": [f"--data={512 * MIB}"],
    "locked memory": ["--memlock=0"],
    "stack": [f"--stack={MIB // 2}"],
    "file size": [f"--fsize={256 * MIB}"],
    "signals and priority": ["--sigpending=0", "--msgqueue=0", "--nice=0", "--rtprio=0"],
}


def expect_values(node, values):
    with Rpc(node) as rpc:
        assert {key: rpc.get(key).kvs[0].value for key in values} == values


def run_procedures(node, prefix=(), has_holes=True):
    """Writes, restarts, defragments, and restores a snapshot. `prefix` runs holdfastctl."""
    values = {}
    with Rpc(node.start().wait_ready()) as rpc:
        for i in range(48):
            values[b"key%d" % (i % 2)] = value = os.urandom(MIB // 2)
            revision = rpc.put(b"key%d" % (i % 2), value).header.revision
    node.kill()
    expect_values(node.start().wait_ready(), values)

    flush(node)
    assert status(node)["dbSize"] > 24 * MIB
    with Rpc(node) as rpc:
        rpc.kv.Compact(pb.CompactionRequest(revision=revision, physical=True), timeout=WAIT_S)
    flush(node)
    assert status(node)["dbSize"] < 4 * MIB
    if has_holes:  # FUSE caches attributes
        wait_until(lambda: os.stat(f"{node.member_dir}/snap/db").st_blocks * 512 < 16 * MIB)
    else:
        node.wait_for("cannot return free pages")

    snapshot = os.path.join(node.directory, "snapshot")
    run([*prefix, HOLDFASTCTL, f"--endpoints={node.endpoint}", "snapshot", "save", snapshot])
    node.stop()
    node.data_dir += "-restored"
    run([*prefix, HOLDFASTCTL, "snapshot", "restore", snapshot, "--data-dir", node.data_dir, "--name", node.name,
         "--initial-cluster", f"{node.name}={node.peer_url}", "--initial-advertise-peer-urls", node.peer_url])
    expect_values(node.start().wait_ready(), values)
    holdfastctl(node.endpoint, "put", "after", "the restore")
    assert holdfastctl(node.endpoint, "alarm", "list").stdout == b""
    assert "nearly full" not in node.log


@pytest.mark.parametrize("name", file_systems.NAMES)
def test_on_a_file_system(name):
    with file_systems.mounted(name) as root, Cluster(1, FAST, directory=root) as cluster:
        node, = cluster.nodes
        run_procedures(node, has_holes=name not in LACK_HOLES)
        node.wait_for('"sync-method":"%s"' % ("RWF_DSYNC" if name in HONOUR_DSYNC else "fdatasync"))


@pytest.mark.native("needs more than these limits")
@pytest.mark.parametrize("name", LIMITS)
def test_under_a_limit(name):
    if name in ("address space", "data"):
        skip_if_sanitized()
    prefix = ["prlimit", *LIMITS[name]]
    if os.geteuid() == 0:  # exempt from the limit on locked memory
        prefix += ["setpriv", "--bounding-set=-ipc_lock"]

    class Limited(Node):
        def command(self):
            return [*prefix, *super().command()]

    with Cluster(1, FAST, node_class=Limited) as cluster:
        run_procedures(cluster.nodes[0], prefix)


@pytest.mark.parametrize("is_real_root", [True, False])
def test_the_reserved_blocks_of_ext4_are_free_only_for_root(is_real_root):
    """kubeadm and k3s run their store as root. The root of a user namespace cannot use the reserve."""
    prefix = [] if is_real_root else ["setpriv", "--reuid=1000", "--regid=1000", "--clear-groups",
                                      "unshare", "--map-root-user"]

    class AsUser(Node):
        def command(self):
            return [*prefix, *super().command()]

    with file_systems.mounted("ext4") as root, Cluster(1, FAST, directory=root, node_class=AsUser) as cluster:
        node, = cluster.nodes
        os.chmod(os.path.dirname(root), 0o755)
        os.chmod(root, 0o777)
        file_systems.run_or_skip([*prefix, node.program, "--version"], root)
        disk = os.statvfs(root)
        with open(os.path.join(root, "filler"), "wb") as filler:
            os.posix_fallocate(filler.fileno(), 0, disk.f_bavail * disk.f_frsize - 80 * MIB)
        node.start().wait_ready()
        wait_until(lambda: metric(node, "holdfast_disk_free_bytes") > 0)
        assert (metric(node, "holdfast_disk_free_bytes") > 256 * MIB) == is_real_root
