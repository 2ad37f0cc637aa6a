"""Machines with a fresh Debian 12 and systemd as PID 1, at 10.0.0.1, 10.0.0.2 and so on.

Each is a systemd-nspawn container with an overlay on a shared debootstrap root. Their networks and mounts are
in separate namespaces, invisible to the host. All of them share the directory /srv/backup.
"""

import contextlib
import os
import pathlib
import shutil
import signal
import subprocess

from harness.cluster import BUILD, WAIT_S, run, wait_until

ROOT = pathlib.Path(BUILD, "machine")
# What a server has before Holdfast is installed.
PACKAGES = "systemd,systemd-sysv,dbus,sudo,openssh-server,openssl"
NSPAWN_REBOOT = 133


def make_root():
    """Builds the root once, which takes a few minutes. root can SSH from each machine to the others."""
    if ROOT.exists():
        return
    new = ROOT.with_suffix(".new")
    shutil.rmtree(new, ignore_errors=True)
    run(["unshare", "--mount", "debootstrap", "--variant=minbase", f"--include={PACKAGES}", "bookworm", new],
        timeout_s=1800)
    run(["chroot", new, "sh", "-ec", """
        ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519
        cp /root/.ssh/id_ed25519.pub /root/.ssh/authorized_keys
        echo 'StrictHostKeyChecking accept-new' >/root/.ssh/config
        echo '127.0.0.1 localhost n1 n2 n3' >/etc/hosts
        rm /etc/hostname
        : >/etc/machine-id"""])
    new.rename(ROOT)


class Machine:
    def __init__(self, directory, number):
        self.name = f"n{number}"
        self.address = f"10.0.0.{number}"
        self.directory = directory / self.name
        self.network = f"holdfast-{os.getpid()}-{self.name}"
        self.groups = run(["findmnt", "-nfo", "TARGET", "-t", "cgroup2"]).stdout.decode().strip()
        self.group = pathlib.Path(self.groups, self.network)
        self.nspawn = None
        for name in ("upper", "work", "root"):
            (self.directory / name).mkdir(parents=True)

    def boot(self):
        """nspawn does not filter system calls here: only the units do, as on a real machine."""
        self.group.mkdir()
        self.nspawn = subprocess.Popen(
            ["nsenter", f"--net=/run/netns/{self.network}", "unshare", "--mount", "sh", "-ec", f"""
                echo $$ >{self.group}/cgroup.procs
                mount --bind {self.groups} /sys/fs/cgroup
                mount -t tmpfs tmpfs /run
                mount -t overlay -o lowerdir={ROOT},upperdir=upper,workdir=work overlay root
                SYSTEMD_SECCOMP=0 exec systemd-nspawn --boot --directory=root --machine={self.name} \
                    --register=no --keep-unit --link-journal=no --console=read-only \
                    --bind={self.directory.parent}/backup:/srv/backup >console 2>&1"""],
            cwd=self.directory, stdin=subprocess.DEVNULL)
        wait_until(self.has_booted, f"{self.name} does not boot")

    def has_booted(self):
        assert self.nspawn.poll() is None, (self.directory / "console").read_text()
        return self.init() and self.succeeds("systemctl is-active ssh")

    def init(self):
        """Returns the host PID of the container's init, or None."""
        processes = self.group / "payload/init.scope/cgroup.procs"
        for pid in processes.read_text().split() if processes.exists() else []:
            with contextlib.suppress(OSError):
                if f"NSpid:\t{pid}\t1\n" in pathlib.Path(f"/proc/{pid}/status").read_text():
                    return int(pid)
        return None

    def cut_power(self):
        if self.init():
            os.kill(self.init(), signal.SIGKILL)
        if self.nspawn:
            self.nspawn.wait(WAIT_S)
        for group, _, _ in os.walk(self.group, topdown=False):
            os.rmdir(group)

    def reboot(self):
        self.succeeds("systemctl reboot")
        assert self.nspawn.wait(WAIT_S) == NSPAWN_REBOOT
        self.cut_power()
        self.boot()

    def call(self, script, check, online=False, **options):
        return run(["nsenter", f"--target={self.init()}", "--mount", "--uts", "--ipc", "--pid",
                    *([] if online else ["--net"]), "env", "-i", "-C", "/root", "HOME=/root",
                    "PATH=/usr/local/bin:/usr/sbin:/usr/bin", "bash", "-ec", script], check=check, **options)

    def sh(self, script, online=False):
        """Runs a script as root in /root. `online` uses the host's network, for apt."""
        return self.call(script, True, online).stdout.decode().strip()

    def succeeds(self, script):
        return self.call(script, False).returncode == 0

    def path(self, path):
        """Returns the host path of a file on this machine."""
        return pathlib.Path(f"/proc/{self.init()}/root{path}")


@contextlib.contextmanager
def network_namespace(name):
    run(["ip", "netns", "add", name])
    try:
        yield lambda command: run(["ip", "-n", name, *command.split()])
    finally:
        run(["ip", "netns", "delete", name])


@contextlib.contextmanager
def booted(directory, count=3):
    """Machines on one switch."""
    make_root()
    (directory / "backup").mkdir()
    with contextlib.ExitStack() as stack:
        stack.callback(shutil.rmtree, directory)
        switch = stack.enter_context(network_namespace(f"holdfast-{os.getpid()}"))
        switch("link add switch up type bridge")
        machines = [Machine(directory, number) for number in range(1, count + 1)]
        for machine in machines:
            ip = stack.enter_context(network_namespace(machine.network))
            switch(f"link add {machine.name} up master switch type veth peer eth0 netns {machine.network}")
            for command in (f"address add {machine.address}/24 dev eth0", "link set eth0 up", "link set lo up"):
                ip(command)
            stack.callback(machine.cut_power)
            machine.boot()
        yield machines
