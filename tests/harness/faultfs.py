"""Mounts tests/faultfs, a file system that injects disk faults. Nodes run on it unmodified.

    with FaultFs() as disk, Cluster(3, FAST, directory=disk.mount) as cluster:
        disk.send("fail read n1/member/snap/db EIO 3s")
"""

import os
import shutil
import subprocess
import tempfile

import pytest

from harness.cluster import BUILD

PROGRAM = os.path.join(BUILD, "tests", "faultfs", "faultfs")


def why_unavailable():
    """Returns the reason why FUSE cannot be mounted here, or None if it can."""
    try:
        os.close(os.open("/dev/fuse", os.O_RDWR))
    except OSError as error:
        return f"needs FUSE: /dev/fuse: {error.strerror}"
    if os.geteuid() != 0 and not shutil.which("fusermount3"):
        return "needs FUSE: fusermount3 is not installed"
    return None


class FaultFs:
    def __init__(self, directory=None, only_fsync=False, hide_open=False):
        """tests/faultfs/main.c describes the options."""
        reason = why_unavailable()
        if reason:
            pytest.skip(reason)
        self.directory = tempfile.mkdtemp(prefix="holdfast-faultfs-", dir=directory)
        self.backing = os.path.join(self.directory, "backing")
        self.mount = os.path.join(self.directory, "mount")
        os.mkdir(self.backing)
        os.mkdir(self.mount)
        options = ["--only-fsync"] * only_fsync + ["--hide-open"] * hide_open
        self.process = subprocess.Popen([PROGRAM, self.backing, self.mount, *options], stdout=subprocess.PIPE)
        assert self.process.stdout.readline() == b"mounted\n", "faultfs cannot mount"

    def send(self, *commands):
        """Sends commands to faultfs, which are in effect on return. See tests/faultfs/rules.h."""
        for command in commands:
            fd = os.open(os.path.join(self.mount, ".faults"), os.O_WRONLY)
            try:
                os.write(fd, command.encode() + b"\n")
            finally:
                os.close(fd)

    def rules(self):
        """Reads them in one call, because the text grows with the counters."""
        with open(os.path.join(self.mount, ".faults"), "rb", buffering=0) as rules:
            return rules.read(1 << 16).decode().splitlines(keepends=True)

    def met(self):
        """Returns the number of calls that each rule has matched."""
        return [int(rule.rpartition("met=")[2]) for rule in self.rules()]

    def have_rules_expired(self):
        return all(rule.startswith("expired") for rule in self.rules())

    def close(self, kept_as=None):
        """Unmounts and deletes the files, or moves them to `kept_as`."""
        self.send("clear")
        self.process.terminate()
        self.process.wait()
        self.process.stdout.close()
        if kept_as:
            os.rename(self.backing, kept_as)
        shutil.rmtree(self.directory)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()
