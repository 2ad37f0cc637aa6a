"""ext4 on an emulated network volume, which tests/clouddisk provides through a loop device. Needs root."""

import collections
import contextlib
import ctypes
import fcntl
import functools
import os
import pathlib
import subprocess
import tempfile

from harness.cluster import run, wait_until
from machine import Aborted

CLONE_NEWNS = 0x20000
LOOP_CONTROL, LOOP_CTL_ADD, LOOP_CTL_REMOVE = "/dev/loop-control", 0x4C80, 0x4C81
# Such a volume has no volatile cache, so an fsync sends it no flush.
QUEUE = {"write_cache": "write through", "max_sectors_kb": "256", "scheduler": "none", "read_ahead_kb": "128"}

Counts = collections.namedtuple("Counts", "operations written_bytes")


def is_available():
    return os.geteuid() == 0 and all(map(os.path.exists, ("/dev/fuse", LOOP_CONTROL)))


@functools.cache  # the programs of earlier disks would stay behind, with copies of the mounts
def make_mounts_private():
    """Otherwise any mount namespace that is created meanwhile would keep the disk busy, and its pages cached."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS) != 0:
        raise OSError(ctypes.get_errno(), "unshare")
    run(["mount", "--make-rprivate", "/"])


@contextlib.contextmanager
def loop_device(image):
    """Yields a new device, because the settings of its queue would outlast the attachment."""
    def is_removed():
        with contextlib.suppress(OSError):
            return fcntl.ioctl(control, LOOP_CTL_REMOVE, number) >= 0

    with open(LOOP_CONTROL, "rb") as control, contextlib.ExitStack() as stack:
        number = fcntl.ioctl(control, LOOP_CTL_ADD, -1)
        device = f"/dev/loop{number}"
        stack.callback(wait_until, is_removed, f"{device} is still in use")
        run(["losetup", "--direct-io=on", device, image])
        stack.callback(run, ["losetup", "--detach", device])
        for name, value in QUEUE.items():
            pathlib.Path(f"/sys/block/loop{number}/queue/{name}").write_text(value, encoding="ascii")
        yield device


class CloudDisk:
    """A context manager that mounts the disk at `path`. It is as fast as memory until limit() is called."""

    def __init__(self, build):
        self.program = os.path.join(build, "tests", "clouddisk", "clouddisk")

    def __enter__(self):
        make_mounts_private()
        with contextlib.ExitStack() as stack:
            image = stack.enter_context(tempfile.NamedTemporaryFile(prefix="holdfast-image-")).name
            self.path = stack.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-disk-"))
            # A real disk does not wait for a core, nor does Ctrl-C stop it.
            self.process = stack.enter_context(subprocess.Popen(
                ["nice", "-n", "-10", self.program, image], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                bufsize=0, start_new_session=True))
            self.counts()  # waits until the image is mounted
            self.device = stack.enter_context(loop_device(image))
            run(["mkfs.ext4", "-q", "-N", "8192", "-J", "size=64", "-E", "nodiscard,lazy_journal_init", self.device])
            self.mount()
            stack.callback(self.unmount)
            self.stack = stack.pop_all()
        return self

    def __exit__(self, *_):
        self.stack.close()

    def send(self, command):
        self.process.stdin.write(command)
        response = self.process.stdout.readline()
        if not response:
            raise Aborted(f"{self.program} exited")
        return Counts(*map(int, response.split()))

    def counts(self):
        return self.send(b"?")

    def limit(self):
        run(["sync", "--file-system", self.path])
        self.send(b"l")

    def mount(self):
        run(["mount", "-o", "noinit_itable", self.device, self.path])

    def unmount(self):
        self.send(b"u")
        # io_uring releases the files of a killed process asynchronously.
        wait_until(lambda: run(["umount", self.path], check=False).returncode == 0, f"{self.path} is still in use")
