"""Mounts scratch file systems, and skips the test where that is impossible."""

import contextlib
import os
import shutil
import subprocess
import tempfile

import pytest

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
