"""Runs a program with io_uring blocked by seccomp, as container runtimes do by default:

    no_io_uring.py PROGRAM ARGUMENTS...
"""

import ctypes
import errno
import os
import struct
import sys

PR_SET_NO_NEW_PRIVS = 38
PR_SET_SECCOMP = 22
SECCOMP_MODE_FILTER = 2
SYS_IO_URING_SETUP = 425  # the same on all architectures

FILTER = [
    (0x20, 0, 0, 0),  # load the system call number
    (0x15, 0, 1, SYS_IO_URING_SETUP),
    (0x06, 0, 0, 0x00050000 | errno.EPERM),
    (0x06, 0, 0, 0x7FFF0000),  # allow
]


class Program(ctypes.Structure):
    _fields_ = [("length", ctypes.c_ushort), ("filter", ctypes.c_char_p)]


def forbid(lines):
    libc = ctypes.CDLL(None, use_errno=True)
    program = Program(len(lines), b"".join(struct.pack("HBBI", *line) for line in lines))
    for call in [(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0),
                 (PR_SET_SECCOMP, SECCOMP_MODE_FILTER, ctypes.byref(program), 0, 0)]:
        if libc.prctl(*call) != 0:
            sys.exit(f"prctl: {os.strerror(ctypes.get_errno())}")


if __name__ == "__main__":
    forbid(FILTER)
    os.execv(sys.argv[1], sys.argv[1:])
