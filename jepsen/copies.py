"""What is kept outside the cluster: its archive, and a second region that follows it. Neither may lack or
add anything when the trial is over. Then the first region is lost, and the second one takes over."""

import json
import os
import re

from harness.cluster import HOLDFASTCTL, run, wait_until
from lab import HELD_S, Host

ARCHIVED = "base backup complete"


class Copies:
    def __init__(self, directory):
        folder = os.path.join(directory, "archive")
        os.mkdir(folder)
        self.url = f"file://{folder}"
        self.flags = ["--backup-repository", self.url]
        self.standbys = []

    def follow(self, lab):
        """Standbys on hosts of their own."""
        lab.copies = self
        wait_until(lambda: any(ARCHIVED in n.log for n in lab.nodes), "there is no archive")
        self.standbys = [Host(lab, number, directory=lab.directory) for number in lab.standby_hosts]
        group = ",".join(f"{s.name}={s.peer_url}" for s in self.standbys)
        members = ",".join(n.peer_url for n in lab.nodes)
        for standby in self.standbys:  # the first one knows the archive alone
            source = self.url if standby is self.standbys[0] else members
            standby.flags += ["--standby-of", source, "--initial-cluster", group]
            standby.start()

    @staticmethod
    def socket(standby):
        """It needs no password."""
        return f"unix://{os.path.join(standby.data_dir, 'control.sock')}"

    def standbys_judge(self, lab, revision, hashes):
        for standby in self.standbys:
            def found():
                return lab.hash_of(self.socket(standby), revision)  # None: it is not there yet
            wait_until(found, f"the standby {standby.name} does not follow", HELD_S)
            if found() not in hashes.values():
                yield f"the standby {standby.name} differs: {found()} at revision {revision}"

    def judge(self, lab, revision, hashes):
        """What is wrong with them, at this revision of the cluster."""
        yield from self.standbys_judge(lab, revision, hashes)
        restored, said = self.drill()
        if restored < revision:
            yield f"the archive does not restore revision {revision}: {said}"
        yield from self.take_over(lab)

    # ---- the first region is lost ----

    @staticmethod
    def lasting(lab, endpoints):
        """{key: value} of what no lease ends."""
        out = lab.ctl(endpoints, "get", "", "--prefix", "-w", "json", timeout_s=HELD_S)
        found = json.loads(out).get("kvs", []) if out else []
        return {kv["key"]: kv.get("value") for kv in found if not kv.get("lease")}

    def take_over(self, lab):
        """Nobody writes any more, so the second region has all that the first one had."""
        before = self.lasting(lab, lab.endpoints)
        for n in lab.nodes:
            n.kill()
        if lab.ctl(self.socket(self.standbys[0]), "standby", "promote", "--force",
                   timeout_s=HELD_S) is None:
            yield "the standbys cannot be promoted"
            return
        for standby in self.standbys:
            wait_until(lambda s=standby: lab.ctl(s.endpoint, "put", "jepsen/last", ""),
                       f"{standby.name} takes no writes after the promotion", HELD_S)
            after = self.lasting(lab, standby.endpoint)
            if not before or after != before:
                yield (f"{standby.name} has {len(after)} keys after the promotion, the region before "
                       f"had {len(before)}")

    def drill(self):
        """The newest revision that it restores, in a scratch directory; 0: none, and why."""
        done = run([HOLDFASTCTL, "backup", "drill", "--repository", self.url], check=False,
                   timeout_s=10 * HELD_S)
        said = (done.stdout + done.stderr).decode()
        works = re.search(r"Passed +revision (\d+)", said)
        return int(works[1]) if works else 0, said
