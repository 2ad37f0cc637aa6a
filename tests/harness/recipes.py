"""Runs a recipe (examples/recipes), in any language, through the death of the cluster's leader.

CHECKS maps the name of each recipe to a function that takes its command line. Each check starts its own cluster,
with the certificates of `holdfastctl init`, and a user whose permissions cover only app/.
"""

import contextlib
import json
import os
import queue
import subprocess
import tempfile
import threading

from harness.certs import Authority
from harness.cluster import WAIT_S, Cluster, ctl, holdfastctl, wait_until
from harness.faults import FAST
from harness.tls import TlsNode

STRICT = {"PYTHONPATH": os.path.join(os.path.dirname(__file__), "strict"), "PYTHONDONTWRITEBYTECODE": "1"}


class Program:
    def __init__(self, command, env):
        self.process = subprocess.Popen(command, env={**os.environ, **STRICT, **env}, stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, text=True)
        self.lines = queue.SimpleQueue()
        threading.Thread(target=self.drain, daemon=True).start()

    def drain(self):
        with self.process.stdout:
            for line in self.process.stdout:
                self.lines.put(line.rstrip())
        self.lines.put(None)

    def line(self):
        line = self.lines.get(timeout=WAIT_S)
        assert line is not None, f"{self.process.args} exited with {self.wait()}"
        return line

    def wait(self):
        return self.process.wait(WAIT_S)

    def kill(self):
        self.process.kill()
        self.process.stdin.close()
        self.wait()


class SecureCluster(contextlib.ExitStack):
    """Owns the members, and the programs that it has started."""

    def __init__(self, size=3, node_class=TlsNode, flags=()):
        super().__init__()
        self.ctl_flags = []
        with contextlib.ExitStack() as stack:
            self.prod = stack.enter_context(tempfile.TemporaryDirectory())
            ctl("init", "--member=n1=127.0.0.1", "--client=app", "--client=nobody", "--backup=none", "--out", self.prod)
            self.ca = Authority(f"{self.prod}/operator")
            flags = [f"--cert-file={self.prod}/n1/node.crt", f"--key-file={self.prod}/n1/node.key", *FAST,
                     "--bcrypt-cost", "4", *flags]
            self.nodes = stack.enter_context(Cluster(size, flags, node_class=node_class)).start().nodes
            for words in ("user add root:root", "role add root", "user grant-role root root",
                          "user add app:secret", "role add app", "user grant-role app app",
                          "role grant-permission app readwrite app/ --prefix", "auth enable"):
                self.ctl(*words.split())
            self.push(stack.pop_all())

    def ctl(self, *words, nodes=None, **options):
        endpoints = ",".join(n.client_url for n in nodes or self.nodes if n.process)
        return holdfastctl(endpoints, "--cacert", self.ca.cert, "--user", "root:root", *self.ctl_flags, *words, **options)

    def get(self, prefix):
        """Returns the keys under the prefix, oldest first."""
        found = json.loads(self.ctl("get", prefix, "--prefix", "-w", "json").stdout).get("kvs", [])
        return sorted(found, key=lambda kv: kv["create_revision"])

    def leader(self):
        leaders = []

        def find():
            rows = json.loads(self.ctl("endpoint", "status", "-w", "json").stdout)
            urls = [r["Endpoint"] for r in rows if r["Status"].get("leader") == r["Status"]["header"]["member_id"]]
            leaders.extend(n for n in self.nodes if n.client_url in urls)
            return leaders
        wait_until(find, "there is no leader")
        return leaders[0]

    def kill_leader(self):
        self.leader().kill()
        self.leader()

    def start(self, *command, **env):
        """The leader is the first endpoint, so that its death also breaks the program's connections."""
        leader = self.leader()
        endpoints = ",".join(n.client_url for n in sorted(self.nodes, key=lambda n: n is not leader))
        program = Program(command, {"ETCDCTL_ENDPOINTS": endpoints, "ETCDCTL_CACERT": self.ca.cert,
                                    "ETCDCTL_USER": "app:secret", **env})
        self.callback(program.kill)
        return program

    def revoke(self, kv):
        self.ctl("lease", "revoke", f"{kv['lease']:x}")

    def require_certificates(self, *flags):
        """Restarts the only member."""
        [node] = self.nodes
        cert, key = self.ca.sign("operator")
        self.ctl_flags = ["--cert", cert, "--key", key]
        node.stop()
        node.flags += ["--client-cert-auth", "--trusted-ca-file", self.ca.cert, *flags]
        node.start().wait_ready()


def config(command):
    with SecureCluster() as cluster:
        cluster.ctl("put", "app/config/color", "red")
        program = cluster.start(*command)
        assert program.line() == "app/config/color=red"
        cluster.ctl("put", "app/config/size", "1")
        assert program.line() == "app/config/size=1"
        cluster.kill_leader()
        cluster.ctl("put", "app/config/color", "blue")
        cluster.ctl("del", "app/config/size")
        assert [program.line(), program.line()] == ["app/config/color=blue", "app/config/size deleted"]


def discovery(command):
    with SecureCluster() as cluster:
        first = cluster.start(*command, "b")
        assert first.line() == "members: b"
        cluster.kill_leader()
        second = cluster.start(*command, "a")
        assert first.line() == second.line() == "members: a b"
        # The older lease outlives the newer one only if it is still being renewed.
        second.kill()
        assert first.line() == "members: b"
        cluster.ctl("del", "app/services/b")
        wait_until(lambda: cluster.get("app/services/b"), "the instance did not register again")


def election(command):
    with SecureCluster() as cluster:
        first = cluster.start(*command, "a")
        elected = first.line()
        second = cluster.start(*command, "b")
        wait_until(lambda: len(cluster.get("app/leader/")) == 2, "the second candidate did not campaign")
        cluster.kill_leader()
        holder = cluster.get("app/leader/")[0]
        assert elected == f"leader a {holder['create_revision']}"
        assert first.lines.empty() and second.lines.empty()
        cluster.revoke(holder)
        assert (first.line(), first.wait()) == ("lost", 1)
        assert second.line() == f"leader b {cluster.get('app/leader/')[0]['create_revision']}"
        cluster.ctl("del", "app/leader/", "--prefix")
        assert (second.line(), second.wait()) == ("lost", 1)


def lock(command, count=100):
    with SecureCluster() as cluster:
        leader = cluster.leader()
        programs = [cluster.start(*command, str(count)) for _ in range(2)]
        lines = [program.line() for program in programs]
        leader.kill()
        lines += [program.line() for program in programs for _ in range(count - 1)]
        assert [program.wait() for program in programs] == [0, 0]
        tokens, values = zip(*sorted(tuple(map(int, line.split())) for line in lines))
        assert len(set(tokens)) == 2 * count
        assert list(values) == list(range(1, 2 * count + 1))
        assert int(cluster.ctl("get", "app/counter", "--print-value-only").stdout) == 2 * count


CHECKS = {check.__name__: check for check in (config, discovery, election, lock)}
