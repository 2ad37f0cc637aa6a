"""Disaster recovery: the cluster's archive, and standbys in a second region. At the end of a trial both must
match the cluster exactly. The primary region is then destroyed, and the standbys are promoted."""

import json
import os
import re

from harness.cluster import run, wait_until
from testbed import TIMEOUT_S, Host

ARCHIVED = "base backup complete"


class DisasterRecovery:
    def __init__(self, directory):
        archive = os.path.join(directory, "archive")
        os.mkdir(archive)
        self.url = f"file://{archive}"
        self.flags = ["--backup-repository", self.url]
        self.standbys = []

    def start_standbys(self, testbed):
        """Starts the standbys, each on its own host."""
        testbed.recovery = self
        wait_until(lambda: any(ARCHIVED in n.log for n in testbed.nodes), "no base backup was archived")
        self.standbys = [Host(testbed, number, directory=testbed.directory)
                         for number in testbed.standby_hosts]
        group = ",".join(f"{s.name}={s.peer_url}" for s in self.standbys)
        members = ",".join(n.peer_url for n in testbed.nodes)
        for standby in self.standbys:  # the first one replicates from the archive only
            source = self.url if standby is self.standbys[0] else members
            standby.flags += ["--standby-of", source, "--initial-cluster", group]
            standby.program = testbed.kind.next_program or standby.program  # they are upgraded first
            standby.start()

    @staticmethod
    def socket(standby):
        """Returns the URL of the standby's control socket, which needs no password."""
        return f"unix://{os.path.join(standby.data_dir, 'member', 'control.sock')}"

    def check_standbys(self, testbed, revision, hashes):
        for standby in self.standbys:
            def found():
                return testbed.hash_of(self.socket(standby), revision)  # None: not caught up yet
            wait_until(found, f"standby {standby.name} did not catch up", TIMEOUT_S)
            if found() not in hashes.values():
                yield f"standby {standby.name} has diverged: hash {found()} at revision {revision}"

    def check(self, testbed, revision, hashes):
        """Checks the standbys and the archive at this revision, then fails over. Yields the failures."""
        yield from self.check_standbys(testbed, revision, hashes)
        restored, output = self.drill()
        if restored < revision:
            yield f"the archive does not restore revision {revision}: {output}"
        yield from self.fail_over(testbed)

    # ---- failover ----

    @staticmethod
    def unleased_keys(testbed, endpoints):
        """Returns {key: value} for the keys that are not attached to a lease."""
        out = testbed.ctl(endpoints, "get", "", "--prefix", "-w", "json", timeout_s=TIMEOUT_S)
        found = json.loads(out).get("kvs", []) if out else []
        return {kv["key"]: kv.get("value") for kv in found if not kv.get("lease")}

    def fail_over(self, testbed):
        """Kills the cluster and promotes the standbys. Writes have stopped, so no key may be lost."""
        before = self.unleased_keys(testbed, testbed.endpoints)
        for n in testbed.nodes:
            n.kill()
        if testbed.ctl(self.socket(self.standbys[0]), "standby", "promote", "--force",
                       timeout_s=TIMEOUT_S) is None:
            yield "could not promote the standbys"
            return
        for standby in self.standbys:
            wait_until(lambda s=standby: testbed.ctl(s.endpoint, "put", "jepsen/last", ""),
                       f"{standby.name} accepts no writes after promotion", TIMEOUT_S)
            after = self.unleased_keys(testbed, standby.endpoint)
            if not before or after != before:
                yield (f"{standby.name} has {len(after)} keys after promotion, but the primary cluster "
                       f"had {len(before)}")

    def drill(self):
        """Runs a restore drill. Returns the restored revision (0 on failure) and the drill's output."""
        ctl = os.path.join(os.path.dirname(self.standbys[0].program), "holdfastctl")
        done = run([ctl, "backup", "drill", "--repository", self.url], check=False,
                   timeout_s=10 * TIMEOUT_S)
        output = (done.stdout + done.stderr).decode()
        passed = re.search(r"Passed +revision (\d+)", output)
        return int(passed[1]) if passed else 0, output
