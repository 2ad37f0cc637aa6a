"""Describes the benchmark machine (cores, kernel, file system), and reads process statistics from /proc."""

import contextlib
import os
import platform
import re
import subprocess
import threading
import time

IN_MEMORY = {"tmpfs", "ramfs", "devtmpfs"}


class Aborted(Exception):
    """The benchmark cannot run; the message gives the reason."""


def mount_of(path):
    """Returns (device, mount point, type) of the file system that contains a path."""
    path = os.path.realpath(path)
    best = ("", "", "")
    with open("/proc/mounts", encoding="utf-8", errors="replace") as mounts:
        for line in mounts:
            device, point, kind = line.split()[:3]
            point = point.encode().decode("unicode_escape")
            inside = path == point or path.startswith(point.rstrip("/") + "/")
            if inside and len(point) >= len(best[1]):
                best = (device, point, kind)
    return best


def check_disk(directory):
    """Returns the file system type. Rejects in-memory file systems, where fsync is free."""
    os.makedirs(directory, exist_ok=True)
    kind = mount_of(directory)[2]
    if kind in IN_MEMORY:
        raise Aborted(f"{directory} is on {kind}, where writes are not durable and fsync is free; "
                      "set DIR to a directory on a disk")
    return kind


def disk_written_bytes(directory):
    """Returns the bytes written to the directory's block device, or None if it has no single device. A
    process's own counter is charged a whole folio of the page cache for each page that it dirties."""
    device = os.stat(directory).st_dev
    try:
        with open(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat", encoding="utf-8") as stat:
            return int(stat.read().split()[6]) * 512
    except FileNotFoundError:
        return None


def pin(cores):
    """Pins this process and its future children to these cores."""
    try:
        os.sched_setaffinity(0, cores)
    except OSError as error:
        raise Aborted(f"cannot pin to cores {sorted(cores)}: {error}") from None


def processor():
    with open("/proc/cpuinfo", encoding="utf-8", errors="replace") as info:
        found = re.search(r"^model name\s*:\s*(.*)$", info.read(), re.MULTILINE)
    return found[1] if found else platform.machine()


def version_of(program, *arguments):
    """Returns the program's version line. For Holdfast, this is its own version, not the API's."""
    result = subprocess.run([program, *(arguments or ("--version",))], capture_output=True,
                            text=True, check=False)
    lines = (result.stdout or result.stderr).strip().splitlines()
    own = [line for line in lines if line.startswith("Holdfast")] or lines or ["?"]
    return own[0].replace("Version: ", "")


def commit():
    """Returns the current commit, with a + if the tree is dirty, or "" outside git."""
    result = subprocess.run(["git", "describe", "--always", "--dirty=+", "--exclude=*"],
                          capture_output=True, text=True, check=False)
    return result.stdout.strip()


def describe(directory, cores):
    device, _, kind = mount_of(directory)
    return {
        "processor": processor(),
        "cores": sorted(cores),
        "kernel": platform.release(),
        "file_system": kind,
        "device": device,
    }


def anonymous_bytes(pid):
    """Returns RssAnon, the process's resident memory that is not file-backed."""
    with open(f"/proc/{pid}/status", encoding="utf-8") as status:
        found = re.search(r"^RssAnon:\s*(\d+) kB$", status.read(), re.MULTILINE)
    return 1024 * int(found[1]) if found else 0


class Freezes(threading.Thread):
    """Measures the share of time for which the whole machine stood still, as a throttled virtual machine does.
    Nothing else delays a real-time thread by milliseconds. Without the privilege for one, `percent` is None."""

    PERIOD_S, LATE_S = 0.004, 0.002
    percent = None
    is_over = False

    def run(self):
        with contextlib.suppress(PermissionError):
            os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
            began = last = time.monotonic()
            frozen_s = 0
            while not self.is_over:
                time.sleep(self.PERIOD_S)
                before, last = last, time.monotonic()
                late_s = last - before - self.PERIOD_S
                frozen_s += late_s if late_s > self.LATE_S else 0
                self.percent = 100 * frozen_s / (last - began)

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.is_over = True
        self.join()


def load_average():
    """Returns the one-minute load average."""
    return os.getloadavg()[0]
