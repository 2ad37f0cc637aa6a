"""The workloads: who makes the calls, who judges their history, and what would not show there."""

import collections
import json
import os
import subprocess

from harness.cluster import BUILD

LOAD = os.path.join(BUILD, "jepsen", "load")
LOAD_GO = os.path.join(BUILD, "jepsen", "load-go")  # built where there is Go
CHECK = os.path.join(BUILD, "holdfast-check")
PORCUPINE = os.path.join(BUILD, "jepsen", "porcupine")  # built where there is Go
WORKERS = 5
CALL_TIMEOUT_MS = 2000

Workload = collections.namedtuple("Workload", "model unseen")  # the model is holdfast-check's
WORKLOADS = {
    "register": Workload("register", "a wrong answer that a call of the same time explains"),
    "append": Workload("txn", "serializable reads, which promise less"),
    "bank": Workload("txn", "the order of transfers between accounts that nobody counted in between"),
    "set": Workload("set", "an element of unknown outcome that is lost before anybody reads it"),
    "queue": Workload("queue", "the order of elements that were added at the same time"),
    "unique": Workload("unique", "numbers of calls that got no answer"),
    "watch": Workload("watch", "how late an event comes"),
    "lock": Workload("lock", "work that is not tied to the lock's key"),
    "election": Workload("lock", "work that is not tied to the leader's key"),
    "lease": Workload("lease", "an end that is early by less than a call takes"),
    "permission": Workload("permission", "what a call may do while the permission changes"),
}
PORCUPINE_KNOWS = {"register", "txn"}
GO_KNOWS = {"register", "set", "watch", "lock", "election", "unique"}

Judgement = collections.namedtuple("Judgement", "workload verdict text")
VERDICTS = {0: "holds", 1: "VIOLATED", 3: "undecided"}


class Clients:
    """The clients of one workload, on a host of their own. Times in the history count from epoch_ns."""

    def __init__(self, lab, name, epoch_ns, seed=1, pace_ms=1, has_go=False):
        self.name = name
        self.history = os.path.join(lab.directory, f"{name}.edn")
        self.is_go = has_go and name in GO_KNOWS and os.path.exists(LOAD_GO)
        self.process = subprocess.Popen(
            [*lab.network.at(lab.client_host), LOAD_GO if self.is_go else LOAD, name,
             lab.all_endpoints, str(WORKERS), str(CALL_TIMEOUT_MS), str(pace_ms), str(seed),
             str(epoch_ns), self.history, lab.tls.ca, str(int(lab.operator.is_any))],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def has_begun(self):
        return os.path.exists(self.history) and os.path.getsize(self.history) > 0

    def stop(self):
        """They begin nothing new, and then read what they have to."""
        self.process.stdin.close()

    def finish(self):
        """The counts, when they have ended."""
        out = self.process.stdout.read()
        self.process.wait()
        assert self.process.returncode == 0, f"{self.name}: load ended: {self.process.returncode}"
        return json.loads(out)

    def judge(self):
        """By holdfast-check, and by Porcupine if that knows the model."""
        model = WORKLOADS[self.name].model
        judges = [[CHECK, "--model", model]]
        if model in PORCUPINE_KNOWS and os.path.exists(PORCUPINE):
            judges.append([PORCUPINE])
        for judge in judges:
            done = subprocess.run([*judge, self.history], capture_output=True, text=True)
            yield Judgement(self.name, VERDICTS.get(done.returncode, "UNREADABLE"),
                            (done.stdout or done.stderr).strip())
