"""Machines with containerd and a kubelet, which kubeadm makes into a cluster (docs/kubernetes.md#kubeadm)."""

import base64
import contextlib
import itertools
import json
import os
import pathlib
import resource
import shutil
import signal
import subprocess
import tempfile
import uuid

import yaml
from api import Api
from network import ROUTER, ip

from harness.cluster import run, wait_until
from harness.kubernetes import WAIT_S, Connection

COMPONENTS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
OLD, NEW = "v1.34.2", "v1.34.3"  # both have the same programs
REPOSITORY = "registry.example.com/holdfast"
PATCHES = "/etc/kubernetes/patches"
PATCHED = {"directory": PATCHES}
KUBECONFIG = "/etc/kubernetes/admin.conf"
TOKEN = "abcdef.0123456789abcdef"
CERTIFICATE_KEY = "00" * 32
SKIPPED = ["preflight", "addon"]  # both pull images
KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1", "clusterDNS": [ROUTER], "resolvConf": "/etc/resolv.conf",
    "readOnlyPort": 10255,
    # The machine is shared.
    "cgroupDriver": "cgroupfs", "failSwapOn": False, "oomScoreAdj": 0, "makeIPTablesUtilChains": False,
    "maxOpenFiles": resource.getrlimit(resource.RLIMIT_NOFILE)[1], "imageGCHighThresholdPercent": 100,
    "evictionHard": {"nodefs.available": "0%"},
    # The defaults would add minutes to a test.
    "syncFrequency": "10s", "fileCheckFrequency": "2s", "featureGates": {"KubeletCrashLoopBackOffMax": True},
    "crashLoopBackOff": {"maxContainerRestartPeriod": "5s"},
}
numbers = itertools.count(1)


def cgroups_create(name):
    """Returns a new cgroup in each hierarchy, below those that tests/kubernetes/run has created."""
    for parent in map(pathlib.Path, os.environ["HOLDFAST_CGROUPS"].split()):
        (parent / name).mkdir()
        if (parent / "cgroup.subtree_control").exists():
            (parent / "cgroup.subtree_control").write_text("+cpu +cpuset +memory +pids")
        elif (parent / "cpuset.cpus").exists():
            for group, file in itertools.product((parent, parent / name), ("cpuset.cpus", "cpuset.mems")):
                (group / file).write_text((group.parent / file).read_text())
        yield parent / name


def extra_args(flags):
    return {"extraArgs": [{"name": name, "value": value} for name, value in flags.items()]}


class Machine:
    def __init__(self, site, name):
        self.site = site
        self.name = name
        self.number = next(numbers)
        self.address = f"10.200.0.{self.number}"
        self.disk = site.directory / name  # has /var/lib and /var/log, also after a power failure
        self.api = Api(self.connect)
        self.process = subprocess.Popen([pathlib.Path(__file__).with_name("node"), self.disk, name, str(self.number),
                                         *cgroups_create(str(self.number))])
        wait_until(lambda: (self.disk / "var/log/containerd.log").exists() or self.process.poll() is not None)
        self.pid = int(run(["pgrep", "--parent", str(self.process.pid)]).stdout)
        self.enter = ["nsenter", "--all", f"--target={self.pid}", "env", "--ignore-environment", "HOME=/run",
                      f"PATH=/run/bin:{os.environ['PATH']}", f"KUBECONFIG={KUBECONFIG}"]

    def set_up(self):
        ip(f"link add node{self.number} master br0 up type veth peer name eth0 netns {self.pid}",
           f"route add 10.244.{self.number}.0/24 via {self.address}")
        for command in f"address add {self.address}/24 dev eth0", "link set eth0 up", f"route add default via {ROUTER}":
            run([*self.enter, "ip", *command.split()])
        shutil.copytree("deploy/kubernetes/kubeadm", self.path(PATCHES))
        wait_until(self.path("/run/containerd/containerd.sock").exists)

    def path(self, path):
        return pathlib.Path(f"/proc/{self.pid}/root{path}")

    def connect(self):
        config = yaml.load(self.path(KUBECONFIG).read_bytes(), yaml.CSafeLoader)
        with tempfile.NamedTemporaryFile(buffering=0) as file:
            for part in ("client-certificate-data", "client-key-data"):
                file.write(base64.b64decode(config["users"][0]["user"][part]))
            return Connection(6443, "test", self.site.address, file.name)

    def run(self, *command, succeeds=True):
        """Runs a program as root on this machine, and returns its output."""
        done = run([*self.enter, *command], check=False, timeout_s=WAIT_S)
        output = (done.stdout + done.stderr).decode()
        print(f"{self.name}# {' '.join(command)}\n{output}")
        assert (done.returncode == 0) == succeeds, f"{command} exited with {done.returncode}:\n{output[-2000:]}"
        return output

    # ---- containers, which these methods reach without the API server ----

    def ctr(self, *arguments):
        return run([*self.enter, "ctr", "--namespace=k8s.io", *arguments]).stdout.decode()

    def load(self, image, *aliases):
        if image.name not in self.ctr("images", "list", "--quiet").split():
            self.ctr("images", "import", image.archive)
        if aliases:
            self.ctr("images", "tag", "--force", image.name, *aliases)

    def container(self, name):
        """Returns the ID of the running container with this name, or None."""
        named = self.ctr("containers", "list", "--quiet", f'labels."io.kubernetes.container.name"=={name}').split()
        tasks = map(str.split, self.ctr("tasks", "list").splitlines())
        return next((task[0] for task in tasks if task[0] in named and task[2] == "RUNNING"), None)

    def image_of(self, name):
        """Asks the kubelet about a static pod, because containerd does not distinguish an image's names."""
        uid = json.loads(self.ctr("containers", "info", self.container(name)))["Labels"]["io.kubernetes.pod.uid"]
        pods = json.loads(run(["curl", "-sSf", f"http://{self.address}:{KUBELET['readOnlyPort']}/pods"]).stdout)["items"]
        return next(pod["spec"]["containers"][0]["image"] for pod in pods if pod["metadata"]["uid"] == uid)

    def execute(self, name, *command):
        return self.run("ctr", "--namespace=k8s.io", "tasks", "exec", f"--exec-id={uuid.uuid4()}", self.container(name),
                        *command)

    def kill(self, container):
        self.ctr("tasks", "kill", "--signal=KILL", container)

    def logs(self, pods):
        """`pods` is a pattern for NAMESPACE_NAME_UID."""
        text = ""
        with contextlib.suppress(FileNotFoundError):  # the kubelet deletes old logs
            for path in sorted(self.disk.glob(f"var/log/pods/{pods}/*/*.log")):
                text += path.read_text(errors="replace")
        return text

    # ---- kubeadm ----

    def kubeadm(self, *arguments, config, succeeds=True):
        """`config` is a list of (kind, fields)."""
        documents = [{"apiVersion": "kubeadm.k8s.io/v1beta4", "kind": kind, **fields} for kind, fields in config]
        self.path("/run/kubeadm.yaml").write_text(yaml.safe_dump_all(documents), encoding="ascii")
        return self.run("kubeadm", *arguments, "--config=/run/kubeadm.yaml", succeeds=succeeds)

    def load_control_plane(self):
        self.load(self.site.images["control-plane"],
                  *(f"registry.k8s.io/{name}:{version}" for name in COMPONENTS for version in (OLD, NEW)))

    def init(self, local, patches=PATCHED, **settings):
        """`local` is etcd.local in the ClusterConfiguration."""
        self.load_control_plane()
        self.site.route_to(self)
        self.kubeadm("init", "--upload-certs", config=[
            ("InitConfiguration", {"nodeRegistration": {"taints": []}, "bootstrapTokens": [{"token": TOKEN}],
                                   "certificateKey": CERTIFICATE_KEY, "patches": patches, "skipPhases": SKIPPED}),
            ("ClusterConfiguration", {"kubernetesVersion": OLD, "controlPlaneEndpoint": self.site.address,
                                      "etcd": {"local": local}, "encryptionAlgorithm": "ECDSA-P256", **settings}),
            ("KubeletConfiguration", KUBELET)])

    def join(self, **settings):
        token = {"token": TOKEN, "apiServerEndpoint": f"{self.site.address}:6443", "unsafeSkipCAVerification": True}
        return self.kubeadm("join", config=[
            ("JoinConfiguration", {"discovery": {"bootstrapToken": token}, "skipPhases": ["preflight"], **settings})])

    def power_off(self):
        if self.process.poll() is None:
            ip(f"link delete node{self.number}")  # first, so that no connection is closed in an orderly way
            os.kill(self.pid, signal.SIGKILL)
            self.process.wait()


class Site:
    """Machines, and the virtual address of their API servers."""

    address = "10.200.1.1"

    def __init__(self, directory, images):
        self.directory = directory
        self.images = images
        self.tag = images["holdfast"].name.partition(":")[2]
        self.local = {"imageRepository": REPOSITORY, "imageTag": self.tag}
        self.machines = {}

    def add(self, name):
        machine = self.machines[name] = Machine(self, name)
        machine.set_up()
        machine.load(self.images["pause"])
        machine.load(self.images["holdfast"], f"{REPOSITORY}/etcd:{self.tag}")
        return machine

    def running(self):
        return [machine for machine in self.machines.values() if machine.process.poll() is None]

    def load(self, image, *aliases):
        for machine in self.running():
            machine.load(image, *aliases)

    def route_to(self, machine):
        """Moves the virtual address, as kube-vip or keepalived would."""
        machine.run("ip", "address", "replace", f"{self.address}/32", "dev", "lo")
        ip(f"route replace {self.address} via {machine.address}")

    def close(self):
        """Keeps only the logs."""
        for machine in self.machines.values():
            machine.power_off()
            shutil.rmtree(machine.disk / "var/lib")
