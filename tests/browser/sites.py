"""A cluster with a backup, and its operator's shell: either as simple as possible, or as secure as one from `init`."""

import base64
import contextlib
import json
import os
import re
import select
import ssl
import subprocess
import termios
import urllib.request

from harness.backup import issue_recovery_key
from harness.cluster import BUILD, HOLDFASTCTL, LONG_TIMEOUTS, WAIT_S, Cluster, Node, run, wait_until
from harness.fake_s3 import Bucket
from harness.faults import FAST
from harness.http1 import b64
from harness.tls import TlsMember


class PlainSite(contextlib.ExitStack):
    """No TLS, and a plaintext archive in a directory. The operator has no context."""
    node_class = Node
    tls = None

    def __init__(self, directory, authority, size, flags=()):
        super().__init__()
        self.home, self.authority, self.size, self.flags = directory, authority, size, flags
        self.env = {"HOME": str(directory), "PATH": f"{BUILD}:{os.environ['PATH']}"}
        self.login = []
        self.token = None

    def prepare(self):
        """Returns the members' flags."""
        (self.home / "repository").mkdir()
        return [f"--backup-repository=file://{self.home}/repository"]

    def __enter__(self):
        with contextlib.ExitStack() as undo:
            undo.push(self)
            flags = [*FAST, "--bcrypt-cost=4", *self.prepare(), *self.flags]
            self.cluster = self.enter_context(Cluster(self.size, flags, node_class=self.node_class))
            self.nodes = self.cluster.start().nodes
            undo.pop_all()
        return self

    @property
    def node(self):
        """The first one that is running."""
        return next(node for node in self.nodes if node.process)

    def console(self, view="", node=None):
        return f"{(node or self.node).client_url}/console#/{view}"

    def paste(self, command):
        """Runs a command in the operator's terminal, responds to its prompts, and returns the output."""
        ours, theirs = os.openpty()
        output = b""
        process = subprocess.Popen(["setsid", "--ctty", "bash", "-c", command], stdin=theirs, stdout=theirs,
                                   stderr=theirs, env={**os.environ, **LONG_TIMEOUTS, **self.env})
        os.close(theirs)
        with open(ours, "r+b", 0) as terminal:
            with contextlib.suppress(OSError):  # the command has closed the terminal
                while select.select([terminal], [], [], WAIT_S)[0]:
                    output += terminal.read(4096)
                    if re.search(rb"(?i)password.*: \Z", output):
                        wait_until(lambda: not termios.tcgetattr(ours)[3] & termios.ECHO)  # earlier input is discarded
                        terminal.write(b"secret\n")
                    elif output.endswith(b"[y/N] "):
                        terminal.write(b"y\n")
            status = process.wait(WAIT_S)
        assert status == 0, f"{command}\n{output.decode()}"
        return output.decode()

    def ctl(self, *words, **options):
        command = [HOLDFASTCTL, f"--endpoints={self.node.client_url}", *self.login, *words]
        return run(command, env=self.env, **options).stdout.decode()

    def post(self, path, node=None, **request):
        headers = {"Authorization": self.token} if self.token else {}
        url = f"{(node or self.node).client_url}/v3/{path}"
        request = urllib.request.Request(url, json.dumps(request).encode(), headers)
        with urllib.request.urlopen(request, timeout=WAIT_S, context=self.tls) as response:
            return json.load(response)

    def put(self, key, value, lease=0):
        """Returns the revision."""
        return int(self.post("kv/put", key=b64(key), value=b64(value), lease=lease)["header"]["revision"])

    def delete(self, key):
        self.post("kv/deleterange", key=b64(key))

    def get(self, key):
        """Returns the key's value, version and lease, or None."""
        for kv in self.post("kv/range", key=b64(key)).get("kvs", []):
            return base64.b64decode(kv.get("value", "")), int(kv["version"]), int(kv.get("lease", 0))

    def grant(self, seconds, lease=0):
        return int(self.post("lease/grant", TTL=seconds, ID=lease)["ID"])

    def leader(self):
        """Waits until a running member says that it leads."""
        found = []

        def leads(node):
            status = self.post("maintenance/status", node)
            return status.get("leader") == status["header"]["member_id"]
        wait_until(lambda: found.extend(n for n in self.nodes if n.process and leads(n)) or found, "there is no leader")
        return found[0]

    def enable_auth(self, *commands):
        """Adds the users root and ann, whose password is "secret"."""
        users = "user add root:secret", "user grant-role root root", "user add ann:secret"
        for command in *users, *commands, "auth enable":
            self.ctl(*command.split())
        self.login = ["--user=root:secret"]
        self.token = self.post("auth/authenticate", name="root", password="secret")["token"]


class SecureSite(PlainSite):
    """mTLS on both ports, and an encrypted archive in an S3 bucket. The operator's context knows all that."""
    node_class = TlsMember

    def prepare(self):
        credentials, members, recovery = (self.home / name for name in ("aws", "members.keys", "recovery.key"))
        credentials.write_text("[default]\naws_access_key_id = a\naws_secret_access_key = b\n")
        url = f"{self.enter_context(Bucket()).url}&region=us-east-1&credentials={credentials}"
        status, output = issue_recovery_key(["init", "--repository", url, "--keys", members], recovery)
        assert status == 0, output
        ca = self.authority.cert
        cert, key = self.authority.sign("root", into=(self.home / "root.crt", self.home / "root.key"))
        self.tls = ssl.create_default_context(cafile=ca)
        self.tls.load_cert_chain(cert, key)
        self.context = {"cacert": ca, "cert": cert, "key": key, "repository": url, "keys": recovery}
        cert, key = self.authority.sign("member", into=(self.home / "member.crt", self.home / "member.key"))
        tls = f"cert-file={cert}", f"key-file={key}", f"trusted-ca-file={ca}", "client-cert-auth"
        return [f"--backup-repository={url}", f"--backup-keys={members}",
                *(f"--{side}{flag}" for side in ("", "peer-") for flag in tls)]

    def __enter__(self):
        super().__enter__()
        self.context["endpoints"] = ",".join(node.client_url for node in self.nodes)
        directory = self.home / ".config/holdfast"
        directory.mkdir(parents=True)
        (directory / "context.yaml").write_text("".join(f"{name}: '{value}'\n" for name, value in self.context.items()))
        return self
