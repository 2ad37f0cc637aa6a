"""Machines for kubeadm. Each has a root directory, a network namespace and a test kubelet, which runs the whole
control plane from the static pods that kubeadm writes."""

import base64
import contextlib
import http.server
import pathlib
import shutil
import tempfile
import threading

import images
import network
import runtime
import yaml
from api import Api, Loop
from kubelet import Kubelet

from harness.cluster import run
from harness.kubernetes import WAIT_S, Connection

COMPONENTS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
PATCHES = "/etc/kubernetes/patches"
KUBELET_HEALTH_PORT = 10248


class Healthy(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_):
        pass


class Machine:
    def __init__(self, site, name):
        self.site = site
        self.name = name
        self.root = pathlib.Path(site.directory, name)
        run(["cp", "--archive", "--link", site.system.root, self.root])
        shutil.copytree("deploy/kubernetes/kubeadm", self.path(PATCHES))
        self.path("/tmp").mkdir()
        self.path("/etc/hosts").write_text("127.0.0.1 localhost\n", encoding="ascii")
        self.host = network.Host()
        self.address = self.host.address
        self.api = Api(self.connect)
        self.kubelet = Kubelet(name, str(self.root), self.api, site.images, host=self.host)
        self.health = runtime.within(
            self.host.namespace, lambda: http.server.HTTPServer(("127.0.0.1", KUBELET_HEALTH_PORT), Healthy))
        threading.Thread(target=self.health.serve_forever, daemon=True).start()
        self.bootstrap = Loop(self.bootstrap_tls)

    def path(self, path):
        return self.root / path.lstrip("/")

    def bootstrap_tls(self):
        """`kubeadm join` waits for the kubelet to obtain its certificate."""
        if self.path("/etc/kubernetes/bootstrap-kubelet.conf").exists() and not self.has_joined():
            self.run("kubeadm", "init", "phase", "kubeconfig", "kubelet", "--kubernetes-version=v1.34.3",
                     f"--control-plane-endpoint={self.site.address}")

    def has_joined(self):
        return self.path("/etc/kubernetes/kubelet.conf").exists()

    def connect(self):
        if not self.has_joined():
            raise ConnectionError(f"{self.name} is not in a cluster")
        config = yaml.load(self.path("/etc/kubernetes/admin.conf").read_bytes(), yaml.CSafeLoader)
        if not config:
            raise ConnectionError("admin.conf is being rewritten")
        with tempfile.NamedTemporaryFile(buffering=0) as file:
            for part in ("client-certificate-data", "client-key-data"):
                file.write(base64.b64decode(config["users"][0]["user"][part]))
            return Connection(6443, "kubelet", self.site.address, file.name)

    def run(self, *command, succeeds=True):
        """Runs a program as root on this machine, and returns its output."""
        env = {"PATH": images.PATH, "KUBECONFIG": "/etc/kubernetes/admin.conf"}
        status, output = runtime.run(runtime.Process(command, env, str(self.root), self.host.namespace, self.name),
                                     WAIT_S)
        print(f"{self.name}# {' '.join(command)}\n{output}")
        assert (status == 0) == succeeds, f"{command} exited with {status}"
        return output

    def kubeadm(self, *arguments, config, succeeds=True):
        """`config` is a list of (kind, fields)."""
        documents = [{"apiVersion": "kubeadm.k8s.io/v1beta4", "kind": kind, **fields} for kind, fields in config]
        self.path("/tmp/kubeadm.yaml").write_text(yaml.safe_dump_all(documents), encoding="ascii")
        return self.run("kubeadm", *arguments, "--config=/tmp/kubeadm.yaml", succeeds=succeeds)

    def etcd_pod(self):
        """Returns the pod.Pod, or None."""
        return next((pod for pod in self.kubelet.pods.values() if pod.name == f"etcd-{self.name}"), None)

    def close(self):
        self.bootstrap.close()
        self.health.shutdown()
        self.health.server_close()
        self.kubelet.close()
        self.host.close()
        for pod in self.kubelet.history:
            print(pod.summary())


class Site:
    """Machines, their images, and the virtual address of their API servers."""

    def __init__(self, directory, versions):
        self.directory = directory
        self.system = images.of_programs(f"{directory}/system", "kubeadm", "kubectl", "cp", *COMPONENTS)
        # Every version has the same programs.
        self.images = {f"registry.k8s.io/{name}:{version}": self.system for name in COMPONENTS for version in versions}
        self.address = next(network.unused_addresses)
        self.stack = contextlib.ExitStack()
        self.close = self.stack.close

    def add(self, name):
        return self.stack.enter_context(contextlib.closing(Machine(self, name)))

    def route_to(self, machine):
        """Moves the virtual address, as kube-vip or keepalived would."""
        network.ip(f"address replace {self.address}/32 dev lo", options=["-netns", machine.host.name])
        network.ip(f"route replace {self.address} via {machine.address} dev {machine.host.name} onlink")
