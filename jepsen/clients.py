"""The workloads: their client programs, their checkers, and the anomalies that those cannot detect."""

import collections
import json
import os
import subprocess

import service
import sessions
from harness.cluster import BUILD

LOAD = os.path.join(BUILD, "jepsen", "load")
LOAD_GO = os.path.join(BUILD, "jepsen", "load-go")  # built only if Go is installed
CHECK = os.path.join(BUILD, "holdfast-check")
PORCUPINE = os.path.join(BUILD, "jepsen", "porcupine")  # built only if Go is installed
WORKERS = 5
CALL_TIMEOUT_MS = 2000

Workload = collections.namedtuple("Workload", "model blind_spot")  # model: holdfast-check's --model
WORKLOADS = {
    "register": Workload("register", "an incorrect response that a concurrent operation could explain"),
    "append": Workload("txn", "anomalies in serializable reads, which have weaker guarantees"),
    "bank": Workload("txn", "reordered transfers with no read of their accounts in between"),
    "set": Workload("set", "an element of unknown outcome that is lost before it is first read"),
    "queue": Workload("queue", "the order of concurrently enqueued elements"),
    "unique": Workload("unique", "duplicates among requests that got no response"),
    "watch": Workload("watch", "late delivery of events"),
    "lock": Workload("lock", "writes that are not fenced by the lock's key"),
    "election": Workload("lock", "writes that are not fenced by the leader's key"),
    "lease": Workload("lease", "expiry that is early by less than one request's latency"),
    "permission": Workload("permission", "errors in requests that overlap a permission change"),
}
if os.path.exists(LOAD_GO):  # it has no other client
    WORKLOADS["session"] = Workload(None, "a watch that goes silent, and a lease that is lost during an outage")
PORCUPINE_MODELS = {"register", "txn"}
GO_WORKLOADS = {"register", "set", "watch", "lock", "election", "unique"}
SERVICE_WORKLOADS = {"set", "unique"}  # their operations fail only if the request does

CheckResult = collections.namedtuple("CheckResult", "workload verdict text")
VERDICTS = {0: "valid", 1: "VIOLATED", 3: "inconclusive"}


class Clients:
    """The clients of one workload, running on the client host. History times are relative to epoch_ns."""

    def __init__(self, testbed, name, epoch_ns, seed=1, pace_ms=1, has_go=False):
        self.name = name
        self.history = os.path.join(testbed.directory, f"{name}.edn")
        self.is_go = name == "session" or (has_go and name in GO_WORKLOADS and os.path.exists(LOAD_GO))
        self.process = subprocess.Popen(
            [*testbed.network.at(testbed.client_host), LOAD_GO if self.is_go else LOAD, name,
             testbed.all_endpoints, str(WORKERS), str(CALL_TIMEOUT_MS), str(pace_ms), str(seed),
             str(epoch_ns), self.history, testbed.tls.ca, str(int(testbed.operator.has_auth))],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def has_started(self):
        return os.path.exists(self.history) and os.path.getsize(self.history) > 0

    def stop(self):
        """Tells the clients to start no new operations and to perform their final reads."""
        self.process.stdin.close()

    def finish(self):
        """Waits for the clients to exit, and returns their operation counts."""
        out = self.process.stdout.read()
        self.process.wait()
        assert self.process.returncode == 0, f"{self.name}: load exited with status {self.process.returncode}"
        return json.loads(out)

    def check(self, outages=(), calms=()):
        """Checks the history with holdfast-check, and with Porcupine if it supports the model."""
        if self.name == "session":
            with open(self.history, encoding="utf-8") as file:
                yield CheckResult(self.name, *sessions.check(file, outages))
            return
        if calms and self.is_go and self.name in SERVICE_WORKLOADS:
            with open(self.history, encoding="utf-8") as file:
                yield CheckResult(self.name, *service.check(file, calms))
        model = WORKLOADS[self.name].model
        checkers = [[CHECK, "--model", model]]
        if model in PORCUPINE_MODELS and os.path.exists(PORCUPINE):
            checkers.append([PORCUPINE])
        for checker in checkers:
            done = subprocess.run([*checker, self.history], capture_output=True, text=True)
            yield CheckResult(self.name, VERDICTS.get(done.returncode, "UNREADABLE"),
                            (done.stdout or done.stderr).strip())
