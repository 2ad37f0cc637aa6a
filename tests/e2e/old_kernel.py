"""Runs a program without the system calls that Linux 4.18 lacks:

    old_kernel.py PROGRAM ARGUMENTS...

statx is hidden too, because that kernel's statx does not report mount points.
"""

import errno
import os
import platform
import sys

from no_io_uring import forbid

SYS_FIRST_OF_LINUX_5 = 424  # the same on all architectures
SYS_STATX = {"x86_64": 332, "aarch64": 291}[platform.machine()]

if __name__ == "__main__":
    forbid([
        (0x20, 0, 0, 0),  # load the system call number
        (0x35, 1, 0, SYS_FIRST_OF_LINUX_5),
        (0x15, 0, 1, SYS_STATX),
        (0x06, 0, 0, 0x00050000 | errno.ENOSYS),
        (0x06, 0, 0, 0x7FFF0000),  # allow
    ])
    os.execv(sys.argv[1], sys.argv[1:])
