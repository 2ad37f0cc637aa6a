"""A Kubernetes cluster for the chart: three nodes in three zones, of which the first also runs the control plane."""

import contextlib
import json
import shutil
import subprocess

import network
from api import Watch
from machines import KUBECONFIG, extra_args
from volumes import Provisioner

from harness.cluster import WAIT_S, run, wait_until

ZONE = "topology.kubernetes.io/zone"
# A single instance needs no election, and could lose its lease on a busy machine.
UNELECTED = dict.fromkeys(("controllerManager", "scheduler"), extra_args({"leader-elect": "false"}))


class Kubernetes:
    """What it starts, apart from the site's machines, ends with the ExitStack `stack`."""

    def __init__(self, site, stack):
        self.site = site
        self.stack = stack
        first = site.add("node-1")
        # The feature gate copies a node's zone to its pods, which is the default from Kubernetes 1.35.
        first.init(site.local, apiServer=extra_args({"feature-gates": "PodTopologyLabelsAdmission=true"}), **UNELECTED)
        self.api = first.api
        self.kubeconfig = shutil.copy(first.path(KUBECONFIG), site.directory)
        self.env = {"KUBECONFIG": self.kubeconfig, "HOME": site.directory}
        (site.directory / "Corefile").write_text(network.corefile(self.kubeconfig))
        self.start(site.directory / "coredns.log", "coredns", "-conf", site.directory / "Corefile")
        network.ip(f"route replace {network.SERVICES} via {first.address}")
        stack.callback(Provisioner(self.api, site).close)
        self.pods = stack.enter_context(contextlib.closing(Watch(self.api, "/api/v1/pods")))
        self.equip(first, "zone-a")
        self.add_node("zone-b")
        self.add_node("zone-c")

    def start(self, log, *command):
        with open(log, "wb") as file:
            process = self.stack.enter_context(subprocess.Popen(command, stdout=file, stderr=file))
        self.stack.callback(process.kill)

    def add_node(self, zone):
        machine = self.site.add(f"node-{len(self.site.machines) + 1}")
        machine.join(nodeRegistration={"kubeletExtraArgs": [{"name": "node-labels", "value": f"{ZONE}={zone}"}]})
        self.equip(machine, zone)

    def equip(self, machine, zone):
        # The shell leaves kube-proxy to the node's init process.
        machine.run("sh", "-c", f"kube-proxy --kubeconfig={self.kubeconfig} --cluster-cidr={network.PODS} "
                    "--proxy-mode=nftables --conntrack-max-per-core=0 --oom-score-adj=0 >/var/log/kube-proxy.log 2>&1 &")
        path = f"/api/v1/nodes/{machine.name}"
        wait_until(lambda: self.api.call("PATCH", path, {"metadata": {"labels": {ZONE: zone}}})[0] == 200)
        wait_until(lambda: not self.api.must("GET", path)["spec"].get("taints"), "the node is not ready")


class Pod:
    """The state of a pod and its first container at one time."""

    def __init__(self, site, found):
        self.metadata, self.spec, self.status = found["metadata"], found["spec"], found["status"]
        self.name, self.uid = self.metadata["name"], self.metadata["uid"]
        self.machine = site.machines.get(self.spec.get("nodeName"))
        self.address = self.status.get("podIP")
        self.container = self.status.get("containerStatuses", [{}])[0]
        self.start_count = self.container["restartCount"] + 1 if "containerID" in self.container else 0
        self.is_stopping = "deletionTimestamp" in self.metadata
        self.conditions = {condition["type"]: condition for condition in self.status.get("conditions", [])}
        self.is_ready = self.conditions.get("Ready", {}).get("status") == "True"

    def logs(self):
        return self.machine.logs(f"*_{self.uid}") if self.machine else ""

    def kill(self):
        self.machine.kill(self.container["containerID"].partition("//")[2])


class Namespace:
    """The view of one test."""

    def __init__(self, cluster, name):
        self.cluster = cluster
        self.name = name
        cluster.api.must("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
        wait_until(lambda: cluster.api.get(f"/api/v1/namespaces/{name}/serviceaccounts/default"))

    def run(self, program, arguments, stdin="", **options):
        done = run([program, "--namespace", self.name, *arguments], stdin=stdin.encode(), env=self.cluster.env,
                   **options)
        return (done.stdout + (done.stderr if done.returncode else b"")).decode()

    def kubectl(self, *arguments, **options):
        """Returns the output, with the errors if check=False."""
        return self.run("kubectl", arguments, **options)

    def helm(self, *arguments, **options):
        return self.run("helm", arguments, **options)

    def get(self, *what):
        return json.loads(self.kubectl("get", *what, "--output=json"))

    def pods(self):
        return [Pod(self.cluster.site, found) for found in self.cluster.pods if found["metadata"]["namespace"] == self.name]

    def pod(self, name):
        """Waits until the pod exists."""
        found = []
        wait_until(lambda: found.extend(pod for pod in self.pods() if pod.name == name) or found, f"{name} is missing")
        return found[0]

    def execute(self, name, *command):
        return self.kubectl("exec", name, "--", *command)

    def close(self):
        """Deletes the namespace, and waits only until its pods have ended."""
        self.kubectl("delete", "namespace", self.name, "--wait=false")
        self.kubectl("delete", "statefulsets,deployments,jobs,pods", "--all", "--grace-period=1", f"--timeout={WAIT_S}s")
