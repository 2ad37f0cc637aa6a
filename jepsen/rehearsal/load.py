"""The clients. etcd's Go client runs four of Jepsen's workloads as the user `app`, and records their histories.
holdfast-bench reads and overwrites the first half of the keys, and the second half must never change."""

import hashlib
import subprocess

from clients import LOAD_GO
from harness.cluster import WAIT_S
from rehearsal import past

WORKERS = 3
CALL_TIMEOUT_MS = 5000
KEEPALIVE = "10s"  # without it, a client never notices that its member has lost power
PACES_MS = {"set": 100, "watch": 200, "lock": 500, "session": 100}
PAGE_KEYS = 10_000


class Load:
    """Its processes end with the world, at the latest."""

    def __init__(self, world, options):
        self.world, self.options = world, options
        self.clients = {name: self.spawn(
            f"{LOAD_GO} -cert prod/app/client.crt -key prod/app/client.key -keepalive {KEEPALIVE} {name} "
            f"{world.endpoints()} {WORKERS} {CALL_TIMEOUT_MS} {pace_ms} 1 {world.epoch_ns} {self.history(name)} "
            "prod/app/ca.crt 0") for name, pace_ms in PACES_MS.items()}
        self.bench_start()

    def spawn(self, command):
        return subprocess.Popen(self.world.command(command), stdin=subprocess.PIPE, stdout=self.world.transcript, bufsize=0)

    def history(self, name):
        return self.world.directory / f"{name}.edn"

    def bench_start(self):
        command = past.bench(self.world, f"mixed --rate {self.options.rate} --seconds 86400 --connections 6 "
                                         f"--keys {self.options.keys // 2} --key-prefix {past.DATA}")
        self.bench = self.spawn(f"echo $$ >bench.pid; exec {command}")

    def bench_stop(self):
        self.world.sh("kill -INT $(<bench.pid)")
        self.bench.communicate(timeout=WAIT_S)

    def follow_the_members(self):
        """What the guides mean by pointing clients at the new endpoints."""
        for client in self.clients.values():
            client.stdin.write(f"{self.world.endpoints()}\n".encode())
        self.bench_stop()
        self.bench_start()

    def assert_running(self):
        for name, process in (*self.clients.items(), ("bench", self.bench)):
            assert process.poll() is None, f"the client {name} exited with {process.returncode}"

    def finish(self, *names):
        """Waits for the final reads."""
        for name in names:
            client = self.clients.pop(name)
            client.communicate(timeout=self.world.timeout_s)
            assert client.returncode == 0, f"the client {name} exited with {client.returncode}"


def digest(world, keys):
    """Reads all keys with etcd's own etcdctl. Returns their number, and a hash of what must not change."""
    count, total = 0, hashlib.sha256()
    for first in range(0, keys, PAGE_KEYS):
        end = min(first + PAGE_KEYS, keys)
        for begin, until, flags in (first, min(end, keys // 2), "--keys-only"), (max(first, keys // 2), end, ""):
            if begin < until:
                lines, checksum = world.sh(f"""ETCDCTL_API=3 etcdctl --endpoints {world.endpoints()} {past.CONTEXT} \
                    get --hex {flags} {past.DATA}{begin:08} {past.DATA}{until:08} >page
                    wc -l <page; sha256sum <page""").splitlines()
                count += int(lines) // 2
                total.update(checksum.encode())
    return count, total.hexdigest()
