"""The rehearsal's machines: those of the manual's tests, each with a cloud volume and a power switch."""

import contextlib
import os
import pathlib
import time
import sys

from cloud_disk import CloudDisk
from harness.cluster import BUILD, wait_until
from harness.deployed_minio import PROXY, start_minio, start_proxy
from harness.deployment import Deployment
from harness.pages import steps_of

# The addresses in the guides.
MEMBERS = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
STANDBYS = ["10.1.0.1", "10.1.0.2", "10.1.0.3"]
REPLACEMENT = "10.0.0.4"
VOLUME = "/var/lib/holdfast"
RECOVERY_S = 900
# EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH, as in xfstests: whatever has not reached the device is lost.
DROP_CACHED_WRITES = (f"""{sys.executable} -Sc 'import fcntl, os, struct
fcntl.ioctl(os.open("{VOLUME}", os.O_RDONLY), 0x8004587d, struct.pack("I", 2))'""")


def fill_in(text):
    return text.replace("https://minio:9443", PROXY).replace("holdfastctl apply prod", "yes | holdfastctl apply prod")


def is_released(device):
    with contextlib.suppress(OSError):
        os.close(os.open(device, os.O_RDONLY | os.O_EXCL))
        return True
    return False


class World(Deployment):
    """`members` are the hosts of the primary region, and `standbys` those of the other."""

    timeout_s = 3600

    def __init__(self, build, directory):
        super().__init__(build)
        self.directory = directory
        self.members, self.standbys = list(MEMBERS), list(STANDBYS)
        self.epoch_ns = time.monotonic_ns()
        self.environment = ""  # a prefix of every script

    def __enter__(self):
        with contextlib.ExitStack() as stack:
            self.transcript = stack.enter_context((self.directory / "transcript").open("w", buffering=1))
            self.disks = {host: stack.enter_context(CloudDisk(BUILD)) for host in (*MEMBERS, *STANDBYS, REPLACEMENT)}
            for disk in self.disks.values():  # only its machine may have it mounted
                disk.unmount()
                stack.callback(disk.mount)
            super().__enter__()
            stack.callback(self.world.communicate)
            self.root = pathlib.Path(f"/proc/{self.world.pid}/root")
            stack.callback(self.call, f"cd /srv/machines; for f in */lib/log; do cp $f {self.directory}/${{f%%/*}}.log; done")
            for host in self.disks:
                self.mount(host)
            start_minio(self, self.directory / "minio")
            start_proxy(self, self.directory / "requests")
            self.stack = stack.pop_all()
        return self

    def __exit__(self, *_):
        self.stack.close()

    def now_s(self):
        return (time.monotonic_ns() - self.epoch_ns) / 1e9

    def call(self, script):
        print(f"[{self.now_s():.1f}] $ {script.strip()}", file=self.transcript)
        code, output = super().call(self.environment + script)
        self.transcript.write(output + (f"exit status {code}\n" if code else ""))
        return code, output

    def steps(self, section, edit=str):
        return steps_of(section, lambda text: edit(fill_in(text)))

    def follow(self, section, edit=str):
        for step in self.steps(section, edit):
            self.take(step)

    # ---- the machines ----

    def mount(self, host):
        self.sh(f"ssh {host} 'mkdir -p {VOLUME}; mount -o noinit_itable {self.disks[host].device} {VOLUME}'")

    def limit_disks(self):
        for disk in self.disks.values():
            disk.send(b"l")

    def process_of(self, host):
        """Returns the service's directory in /proc."""
        return self.root / "proc" / (self.root / f"srv/machines/{host}/lib/pid").read_text().strip()

    def cut_power(self, *hosts):
        """The links go first and together, so that nobody hears of the disk errors or of the closed sockets."""
        self.sh("ip -batch - <<END\n" + "".join(f"link set {host} nomaster\n" for host in hosts) + "END")
        for host in hosts:
            self.sh(f"ssh {host} bash -e <<'END'\n{DROP_CACHED_WRITES}\nsystemctl kill --signal=KILL holdfast\nEND")
        for host in hosts:  # io_uring releases the files of a killed process asynchronously
            wait_until(lambda: self.call(f"ssh {host} umount {VOLUME}")[0] == 0, f"the volume of {host} is still in use")
            wait_until(lambda: is_released(self.disks[host].device), f"the file system of {host} is still alive")
            self.sh(f"touch /srv/machines/{host}/dead")

    def replace_disk(self, host):
        """The power must be off."""
        self.sh(f"mkfs.ext4 -qF -N 8192 -J size=64 -E nodiscard,lazy_journal_init {self.disks[host].device}")

    def power_on(self, host):
        self.sh(f"rm /srv/machines/{host}/dead; ip link set {host} master switch")
        self.mount(host)

    def boot(self, *hosts):
        for host in hosts:
            self.power_on(host)
        self.on(hosts, "systemctl start --no-block holdfast")

    # ---- the cluster ----

    def endpoints(self):
        return ",".join(f"https://{host}:2379" for host in self.members)

    def leader(self):
        rows = [line.split(", ") for line in self.sh(f"holdfastctl --endpoints {self.endpoints()} endpoint status").splitlines()]
        [leader] = [host for host, row in zip(self.members, rows, strict=True) if "true" in row]
        return leader

    def follower(self):
        leader = self.leader()
        return next(host for host in self.members if host != leader)

    def wait_healthy(self):
        def is_healthy():
            time.sleep(1)
            return ("3 of 3 voters are healthy" in self.call("holdfastctl survive")[1] and
                    self.call("holdfastctl standby status")[1].count("\ncaught up with this member") == 3)
        wait_until(is_healthy, "the cluster has not returned to three voters and three standbys", RECOVERY_S)
