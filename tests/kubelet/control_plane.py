"""A Kubernetes cluster: the real API server, controller manager and scheduler, and nodes with test kubelets."""

import contextlib
import json
import os
import shutil

import network
from api import Api
from kubelet import Kubelet
from volumes import ZONE, Provisioner

from harness.cluster import WAIT_S, Cluster, Node, run, wait_until
from harness.kubernetes import ApiServer

ZONES = "abcabc"  # of node-1 to node-6


class Kubernetes:
    """`images` maps names to images.Image, and tests may add to it. The API server stores its objects in a
    Holdfast of its own, which is run from `store_program`."""

    def __init__(self, directory, images, store_program):
        self.images = images
        with contextlib.ExitStack() as stack:
            def own(part):
                return stack.enter_context(contextlib.closing(part))

            os.makedirs(f"{directory}/store")
            store_class = type("Store", (Node,), {"program": store_program})
            store = own(Cluster(1, directory=f"{directory}/store", node_class=store_class)).start()
            # The feature gate copies a node's zone to its pods, which is the default from Kubernetes 1.35.
            self.server = ApiServer(shutil.which("kube-apiserver"), directory, store, [
                "--advertise-address", network.ROUTER, "--feature-gates=PodTopologyLabelsAdmission=true"])
            stack.callback(self.server.kill)
            self.server.start()
            stack.enter_context(self.server.component("kube-controller-manager", "--node-monitor-grace-period=24h",
                                                      f"--root-ca-file={directory}/apiserver.crt"))
            stack.enter_context(self.server.component("kube-scheduler"))
            self.api = Api(self.server.connect)
            self.env = {"KUBECONFIG": self.server.kubeconfig(), "HOME": directory}
            own(network.Services(self.api))
            own(Provisioner(self.api, f"{directory}/volumes"))
            self.kubelets = [
                own(Kubelet(f"node-{i}", f"{directory}/node-{i}", self.api, images, {ZONE: f"zone-{zone}"}))
                for i, zone in enumerate(ZONES, 1)]
            wait_until(self.is_ready, "the nodes are not ready")
            self.close = stack.pop_all().close

    def is_ready(self):
        nodes = self.api.must("GET", "/api/v1/nodes")["items"]
        return (len(nodes) == len(ZONES) and not any(node["spec"].get("taints") for node in nodes)
                and self.api.get("/api/v1/namespaces/default/serviceaccounts/default"))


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
        """Returns the output, with the errors if check=False. For `logs` and `exec`, see pod()."""
        return self.run("kubectl", arguments, **options)

    def helm(self, *arguments, **options):
        return self.run("helm", arguments, **options)

    def get(self, *what):
        return json.loads(self.kubectl("get", *what, "--output=json"))

    def pods(self):
        """Returns every pod.Pod that has run in this namespace, including deleted ones."""
        return sorted((pod for kubelet in self.cluster.kubelets for pod in kubelet.history
                       if pod.object["metadata"]["namespace"] == self.name), key=lambda pod: pod.started_at)

    def pod(self, name):
        """Returns the latest pod.Pod with this name, which has `address`, logs() and kill()."""
        return [pod for pod in self.pods() if pod.name == name][-1]

    def execute(self, name, *command):
        """Runs a command in a pod's first container, and returns its output."""
        status, output = self.pod(name).containers[0].execute(list(command), WAIT_S)
        assert status == 0, f"{command} exited with {status}:\n{output}"
        return output

    def close(self):
        """Deletes the namespace, and waits only until its pods have ended."""
        self.kubectl("delete", "namespace", self.name, "--wait=false")
        self.kubectl("delete", "statefulsets,deployments,jobs,pods", "--all", "--wait=false")

        def have_ended():
            for pod in self.pods():
                pod.kill()
            return all(pod.has_ended for pod in self.pods())
        wait_until(have_ended, "the pods did not end")
