"""The witness of a cluster with two sites: an S3 server on its own host."""

import os
import pathlib
import subprocess

from harness import s3
from harness.cluster import wait_until

PORT = 7070
# What a member logs about the witness's decisions (server/witness/witness.c).
DECISIONS = {"votes": "won the witness's vote", "refusals": "the witness refused its vote"}


class Witness:
    def __init__(self, testbed):
        """Starts the S3 server. All nodes that the testbed creates from now on get its URL."""
        self.testbed = testbed
        self.writes = 0  # acknowledged by one site while the other was down (nemesis/sites.py)
        address = f"10.0.0.{testbed.witness_host}:{PORT}"
        self.process = subprocess.Popen(
            [*testbed.network.at(testbed.witness_host),
             *s3.command(pathlib.Path(testbed.directory, "s3"), address)], stdout=subprocess.DEVNULL)
        os.environ.update(s3.KEYS)
        testbed.flags = [*testbed.flags, "--witness", f"s3://bucket/cluster?endpoint=http://{address}"]

    def add(self):
        wait_until(lambda: self.testbed.ctl(self.testbed.endpoints, "witness", "add"), "no witness was added")

    def wait_healthy(self):
        """Waits until either site may be lost."""
        wait_until(lambda: self.testbed.ctl(self.testbed.endpoints, "witness", "status"),
                   "the witness is not healthy")

    def counts(self):
        """Returns how often the cluster has relied on the witness."""
        logs = "".join(path.read_text(encoding="utf-8")
                       for path in pathlib.Path(self.testbed.directory).glob("n*.log"))
        return {**{name: logs.count(text) for name, text in DECISIONS.items()}, "writes": self.writes}

    def close(self):
        self.process.kill()
        self.process.wait()
