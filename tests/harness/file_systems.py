"""Mounts scratch file systems, and skips the test where that is impossible."""

import contextlib
import fcntl
import os
import pathlib
import shutil
import struct
import subprocess
import tempfile

import pytest

from harness.cluster import run, wait_until
from harness.faultfs import FaultFs

IMAGE_BYTES = 4 << 30  # sparse
MKFS = {"ext4": ["-m", "10", "-E", "lazy_itable_init=1,lazy_journal_init=1"], "xfs": [], "btrfs": []}
LAYERS = "lowerdir=lower,upperdir=upper,workdir=work"
# Commands that run in a scratch directory. The mount point is appended.
MOUNTS = {
    **{name: ["mount", "-o", "loop", "image"] for name in MKFS},
    "tmpfs": ["mount", "-t", "tmpfs", "-o", "size=0", "tmpfs"],
    "ramfs": ["mount", "-t", "ramfs", "ramfs"],
    "overlayfs": ["mount", "-t", "overlay", "-o", LAYERS, "overlay"],
    "fuse-overlayfs": ["fuse-overlayfs", "-o", LAYERS],
    "mergerfs": ["mergerfs", "-o", "minfreespace=1M,cache.files=partial", "upper"],
}
NAMES = [*MOUNTS, "faultfs"]
EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH = 0x8004587D, 2
STAT_FLUSHES = 15  # a field of a block device's statistics, since Linux 5.5


def run_or_skip(command, directory):
    if not shutil.which(command[0]):
        pytest.skip(f"needs {command[0]}")
    result = subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        pytest.skip(f"{command[0]} is not possible here: {result.stderr.strip()}")


@contextlib.contextmanager
def mounted(name):
    """Yields the root of an empty file system, which is one of NAMES."""
    if name == "faultfs":
        with FaultFs(only_fsync=True) as disk:
            yield disk.mount
        return
    if os.geteuid() != 0:
        pytest.skip("mounting needs root")
    with tempfile.TemporaryDirectory(prefix="holdfast-mount-") as scratch:
        for part in "lower", "upper", "work", "mount":
            os.mkdir(os.path.join(scratch, part))
        if name in MKFS:
            with open(os.path.join(scratch, "image"), "wb") as image:
                image.truncate(IMAGE_BYTES)
            run_or_skip([f"mkfs.{name}", "-q", *MKFS[name], "image"], scratch)
        root = os.path.join(scratch, "mount")
        run_or_skip([*MOUNTS[name], root], scratch)
        try:
            yield root
        finally:
            subprocess.run(["umount", "--lazy", root], check=True)


def device_flushes(root):
    """Returns how often the device that is mounted at `root` has flushed its write cache."""
    number = os.stat(root).st_dev
    stat = pathlib.Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}/stat")
    fields = stat.read_text().split() if stat.exists() else []
    if len(fields) <= STAT_FLUSHES:
        pytest.skip(f"needs the flush counter in {stat}")
    return int(fields[STAT_FLUSHES])


def cut_power(root):
    """Makes an idle mounted("ext4") lose its unsynced data and names, and mounts it again. Writes that reached the
    device survive even without a flush. ext4 commits all names together, so any later sync hides a directory's
    missing one."""
    fd = os.open(root, os.O_RDONLY)
    try:
        fcntl.ioctl(fd, EXT4_IOC_SHUTDOWN, struct.pack("I", EXT4_GOING_FLAGS_NOLOGFLUSH))
    finally:
        os.close(fd)
    # io_uring releases the files of a killed process asynchronously.
    wait_until(lambda: run(["umount", root], check=False).returncode == 0, f"{root} is still in use")
    # A mount namespace that another test has created meanwhile keeps the dead file system on the old image.
    scratch = os.path.dirname(root)
    for command in ["cp", "--sparse=always", "image", "copy"], ["mv", "copy", "image"], [*MOUNTS["ext4"], root]:
        subprocess.run(command, cwd=scratch, check=True)
