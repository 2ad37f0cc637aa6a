"""Runs a command as a container runtime would: from an image's root file system, in new namespaces.

start() executes this file as a script. The script sets up the mounts, drops privileges and then replaces
itself with the command, which is therefore PID 1 and a direct child of the test.
"""

import concurrent.futures
import ctypes
import dataclasses
import errno
import json
import os
import signal
import socket
import struct
import subprocess
import sys
import warnings  # noqa: F401 (os.execvpe imports it, which is too late after chroot)

LIBC = ctypes.CDLL(None, use_errno=True)
CLONE_NEWNS, CLONE_NEWUTS, CLONE_NEWPID = 0x20000, 0x4000000, 0x20000000
MS_RDONLY, MS_REMOUNT, MS_BIND = 1, 32, 4096
PR_SET_SECCOMP, PR_CAPBSET_DROP, PR_SET_NO_NEW_PRIVS = 22, 24, 38
# What containerd grants by default, with the kernel's numbers.
CAPABILITIES = {"CHOWN": 0, "DAC_OVERRIDE": 1, "FOWNER": 3, "FSETID": 4, "KILL": 5, "SETGID": 6, "SETUID": 7,
                "SETPCAP": 8, "NET_BIND_SERVICE": 10, "NET_RAW": 13, "SYS_CHROOT": 18, "MKNOD": 27,
                "AUDIT_WRITE": 29, "SETFCAP": 31}
SYS_IO_URING_SETUP = 425  # on every architecture


@dataclasses.dataclass
class Process:
    command: list
    env: dict
    root: str
    network: str  # the path of a network namespace
    hostname: str
    mounts: list = ()  # (source, destination, is read-only)
    directory: str = "/"
    user: int = 0
    group: int = 0
    groups: list = ()
    capabilities: list = tuple(CAPABILITIES)
    is_read_only: bool = False
    may_escalate: bool = True
    has_seccomp: bool = False
    beside: int = 0  # the PID of a running container to join, as `kubectl exec` does


def call(function, *arguments):
    if getattr(LIBC, function)(*[a.encode() if isinstance(a, str) else a for a in arguments]) != 0:
        raise OSError(ctypes.get_errno(), f"{function}{arguments}: {os.strerror(ctypes.get_errno())}")


def enter(namespace):
    """Moves this thread, and the threads and processes that it starts later, to the namespace at this path."""
    with open(namespace, "rb") as file:
        call("setns", file.fileno(), 0)


def within(namespace, function):
    """Returns what the function returns in a namespace. It runs in a thread that ends with it."""
    with concurrent.futures.ThreadPoolExecutor(1, initializer=enter, initargs=(namespace,)) as thread:
        return thread.submit(function).result()


def start(process, **streams):
    """Returns the Popen of a Process."""
    def spawn():
        if process.beside:
            enter(f"/proc/{process.beside}/ns/pid")
        else:
            call("unshare", CLONE_NEWPID)
        return subprocess.Popen([sys.executable, "-IS", __file__, json.dumps(vars(process))],
                                stdin=subprocess.DEVNULL, **streams)
    return within(process.network, spawn)


def run(process, timeout_s):
    """Returns the exit status and the output of a Process, which is killed after the timeout."""
    with start(process, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as child:
        try:
            output, _ = child.communicate(timeout=timeout_s)
        except subprocess.TimeoutExpired:
            child.kill()
            output, _ = child.communicate()
    return child.returncode, output


def bind(source, target, is_read_only):
    if not os.path.exists(target):
        os.makedirs(target if os.path.isdir(source) else os.path.dirname(target), exist_ok=True)
        if not os.path.isdir(source):
            os.mknod(target)
    call("mount", source, target, None, MS_BIND, None)
    if is_read_only:
        call("mount", None, target, None, MS_REMOUNT | MS_BIND | MS_RDONLY, None)


def build_root(process):
    call("unshare", CLONE_NEWNS | CLONE_NEWUTS)
    socket.sethostname(process.hostname)
    root = process.root
    bind(root, root, False)
    os.makedirs(f"{root}/proc", exist_ok=True)
    call("mount", "proc", f"{root}/proc", "proc", 0, None)
    bind("/sys", f"{root}/sys", True)
    for device in ("null", "zero", "random", "urandom"):
        bind(f"/dev/{device}", f"{root}/dev/{device}", False)
    for source, destination, is_read_only in sorted(process.mounts, key=lambda mount: mount[1]):
        bind(source, root + destination, is_read_only)
    os.makedirs(root + process.directory, exist_ok=True)
    if process.is_read_only:
        call("mount", None, root, None, MS_REMOUNT | MS_BIND | MS_RDONLY, None)


def deny_io_uring():
    """The one rule of containerd's default seccomp profile that affects Holdfast."""
    load_number, jump_if_equal, finish, fail, allow = 0x20, 0x15, 0x06, 0x50000, 0x7fff0000
    rules = [(load_number, 0, 0, 0), (jump_if_equal, 0, 1, SYS_IO_URING_SETUP),
             (finish, 0, 0, fail | errno.EPERM), (finish, 0, 0, allow)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *rule) for rule in rules))
    call("prctl", PR_SET_SECCOMP, 2, struct.pack("HP", len(rules), ctypes.addressof(code)), 0, 0)


def drop_privileges(process):
    if process.has_seccomp:
        deny_io_uring()
    if not process.may_escalate:
        call("prctl", PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
    for number in set(range(64)) - {CAPABILITIES[name] for name in process.capabilities}:
        LIBC.prctl(PR_CAPBSET_DROP, number, 0, 0, 0)  # fails for numbers that the kernel does not have
    os.setgroups(process.groups)
    os.setgid(process.group)
    os.setuid(process.user)


def main():
    process = Process(**json.loads(sys.argv[1]))
    if process.beside:
        enter(f"/proc/{process.beside}/ns/uts")
        os.chroot(f"/proc/{process.beside}/root")
    else:
        build_root(process)
        os.chroot(process.root)
    os.chdir(process.directory)
    drop_privileges(process)
    for number in (signal.SIGPIPE, signal.SIGXFSZ):  # Python ignores them, and the command would inherit that
        signal.signal(number, signal.SIG_DFL)
    os.execvpe(process.command[0], process.command, process.env)


if __name__ == "__main__":
    main()
