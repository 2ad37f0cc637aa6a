"""A real kube-apiserver on loopback, and a client for it."""

import contextlib
import http.client
import json
import os
import pathlib
import shutil
import ssl
import subprocess

from harness.cluster import free_ports, wait_until

PACKAGE = "kubernetes-server=1.34.3"
WAIT_S = 600  # only catches hangs: the API server creates hundreds of objects before it is ready


class ApiServer:
    def __init__(self, program, directory, store, flags):
        self.port, = free_ports(1)
        self.directory = directory
        key = f"{directory}/accounts.key"
        if not os.path.exists(key):
            subprocess.run(["openssl", "genrsa", "-out", key, "2048"], check=True, capture_output=True)
            pathlib.Path(f"{directory}/tokens").write_text("secret,admin,1,system:masters\n",
                                                           encoding="ascii")
        self.command = [
            program, "--etcd-servers", ",".join(node.client_url for node in store.nodes),
            "--bind-address", "127.0.0.1", "--secure-port", str(self.port),
            "--cert-dir", directory, "--token-auth-file", f"{directory}/tokens",
            "--authorization-mode", "AlwaysAllow",
            "--service-account-issuer", "https://localhost", "--service-account-key-file", key,
            "--service-account-signing-key-file", key, "--service-cluster-ip-range", "10.0.0.0/16", *flags]
        self.log = f"{directory}/log"
        self.process = None

    def start(self):
        with open(self.log, "wb") as log:
            self.process = subprocess.Popen(self.command, stdout=log, stderr=log)
        wait_until(self.is_ready, "the API server is not ready", WAIT_S)

    def is_ready(self):
        assert self.process.poll() is None, "the API server exited"
        try:
            return self.connect().call("GET", "/readyz")[0] == 200
        except OSError:
            return False

    def connect(self, agent="test"):
        """`agent` becomes the manager of the fields that the connection writes."""
        return Connection(self.port, agent)

    def kubeconfig(self):
        """Returns the path of an administrator's kubeconfig file."""
        path = pathlib.Path(self.directory, "kubeconfig")
        if not path.exists():
            path.write_text(json.dumps({
                "apiVersion": "v1", "kind": "Config", "current-context": "test",
                "clusters": [{"name": "test", "cluster": {
                    "server": f"https://127.0.0.1:{self.port}",
                    "certificate-authority": f"{self.directory}/apiserver.crt"}}],
                "users": [{"name": "test", "user": {"token": "secret"}}],
                "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}), encoding="ascii")
            path.chmod(0o600)
        return str(path)

    @contextlib.contextmanager
    def component(self, name, *flags):
        """Runs kube-controller-manager or kube-scheduler, which must be next to the API server's program."""
        command = [pathlib.Path(self.command[0]).with_name(name), "--kubeconfig", self.kubeconfig(),
                   "--secure-port=0", "--leader-elect=false", "--kube-api-qps=200", *flags]
        with open(f"{self.directory}/{name}.log", "wb") as log, \
                subprocess.Popen(command, stdout=log, stderr=log) as process:
            try:
                yield
            finally:
                process.kill()

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def log_tail(self):
        return "".join(pathlib.Path(self.log).read_text(errors="replace").splitlines(True)[-15:])


class Connection:
    def __init__(self, port, agent, host="127.0.0.1", certificate=None):
        """`certificate` is a file with a client certificate and its key, to use instead of the token."""
        self.headers = {"User-Agent": agent, **({} if certificate else {"Authorization": "Bearer secret"})}
        context = ssl.create_default_context()
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE  # the certificate is self-signed
        if certificate:
            context.load_cert_chain(certificate)
        self.http = http.client.HTTPSConnection(host, port, timeout=WAIT_S, context=context)

    def open(self, method, path, body=None):
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        self.http.request(method, path, json.dumps(body) if body else None, {**self.headers, "Content-Type": kind})
        return self.http.getresponse()

    def call(self, method, path, body=None):
        """Returns the status, and the body as JSON or text."""
        response = self.open(method, path, body)
        text = response.read()
        is_json = response.getheader("Content-Type", "").startswith("application/json")
        return response.status, json.loads(text) if is_json else text

    def must(self, status, method, path, body=None):
        got, reply = self.call(method, path, body)
        assert got == status, f"{method} {path}: got {got}, expected {status}: {reply}"
        return reply


def find_program(options):
    """Returns the path of kube-apiserver, installing it if necessary, or None."""
    installed = pathlib.Path(options.out).resolve() / "packages/bin/kube-apiserver"
    found = options.apiserver or shutil.which("kube-apiserver")
    if found or installed.exists():
        return found or str(installed)
    if not shutil.which("micromamba"):
        return None
    subprocess.run(["micromamba", "create", "-q", "-y", "-p", installed.parents[1], "-c", "conda-forge",
                    PACKAGE], check=True)
    return str(installed)
