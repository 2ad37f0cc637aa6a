"""A kubelet for tests. It registers a Node, and runs the pods that are bound to it and the static pods in the
node's /etc/kubernetes/manifests. docs/internals/testing.md says how it differs from the real one."""

import contextlib
import hashlib
import pathlib

import network
import yaml
from api import Loop, Watch
from pod import Pod, timestamp

from harness.cluster import wait_until

MIRROR = "kubernetes.io/config.mirror"
RESOURCES = {"cpu": "16", "memory": "64Gi", "ephemeral-storage": "1Ti", "pods": "110"}


def path_of(pod):
    return "/api/v1/namespaces/{namespace}/pods/{name}".format(**pod["metadata"])


def is_static(pod):
    return MIRROR in pod["metadata"].get("annotations", {})


class Kubelet:
    """`directory` stands for the node's root. Without a network.Host, the node shares the network of the tests."""

    def __init__(self, name, directory, api, images, labels=None, host=None):
        self.name = name
        self.directory = directory
        self.api = api
        self.images = images
        self.labels = {"kubernetes.io/hostname": name, "kubernetes.io/os": "linux", **(labels or {})}
        self.address = host.address if host else network.ROUTER
        self.namespace = host.namespace if host else network.OWN_NAMESPACE
        self.is_registered = False
        self.pods = {}  # by UID, until they are deleted and have ended; replaced, never modified
        self.history = []  # every Pod, for its logs
        self.reported = {}  # by the UID in the API, which for a static pod is its mirror's
        self.bound = Watch(api, "/api/v1/pods", f"spec.nodeName={name}")
        # Static pods must start and stop while requests to the API server hang, so reporting has its own thread.
        self.loops = [Loop(self.reconcile), Loop(self.report)]

    def static_pods(self):
        for path in pathlib.Path(self.directory, "etc/kubernetes/manifests").glob("[!.]*"):
            with contextlib.suppress(FileNotFoundError):
                text = path.read_bytes()
                pod = yaml.load(text, yaml.CSafeLoader)
                if pod:  # it is empty while it is being written
                    digest = hashlib.sha256(repr((self.name, pod)).encode()).hexdigest()[:32]
                    metadata = pod["metadata"]
                    metadata.update(name=f"{metadata['name']}-{self.name}", uid=digest)
                    metadata.setdefault("annotations", {}).update({"kubernetes.io/config.hash": digest, MIRROR: digest})
                    pod["spec"]["nodeName"] = self.name
                    yield pod

    def reconcile(self):
        wanted = {pod["metadata"]["uid"]: pod
                  for pod in [*self.static_pods(), *(pod for pod in self.bound if not is_static(pod))]}
        for uid, pod in self.pods.items():
            pod.object = wanted.get(uid, pod.object)
            if uid not in wanted or "deletionTimestamp" in pod.object["metadata"]:
                pod.stopping.set()
        # A manifest that was removed and put back has the same UID, and its pod starts again.
        self.pods = {uid: pod for uid, pod in self.pods.items()
                     if not pod.has_ended or (uid in wanted and not (is_static(pod.object) and pod.stopping.is_set()))}
        for uid, pod in wanted.items():
            has_predecessor = is_static(pod) and any(p.name == pod["metadata"]["name"] for p in self.pods.values())
            if uid not in self.pods and not has_predecessor:
                self.history.append(Pod(self, pod))
                self.pods = {**self.pods, uid: self.history[-1]}

    def register(self):
        """Sends no heartbeats, so the controller manager needs a long --node-monitor-grace-period."""
        ready = {"type": "Ready", "status": "True", "lastHeartbeatTime": timestamp()}
        status, _ = self.api.call("POST", "/api/v1/nodes", {
            "metadata": {"name": self.name, "labels": self.labels},
            "status": {"capacity": RESOURCES, "allocatable": RESOURCES, "conditions": [ready],
                       "addresses": [{"type": "InternalIP", "address": self.address}],
                       "nodeInfo": {"kubeletVersion": "v1.34.3"}}})
        self.is_registered = status in (201, 409)

    def report(self):
        if not self.is_registered:
            self.register()
            return
        pods, mirrored = self.pods, set()
        for found in self.bound:
            uid = found["metadata"]["uid"]
            key = found["metadata"].get("annotations", {}).get(MIRROR, uid)
            mirrored.add(key)
            pod = pods.get(key)
            has_ended = pod and pod.has_ended  # read first, so that the final status is reported before the deletion
            status = pod and pod.status()
            if pod and status != self.reported.get(uid):
                if self.api.call("PATCH", f"{path_of(found)}/status",
                                 {"metadata": {"uid": uid}, "status": status})[0] == 200:
                    self.reported[uid] = status
            elif not pod if is_static(found) else has_ended and "deletionTimestamp" in found["metadata"]:
                self.api.call("DELETE", path_of(found), {"gracePeriodSeconds": 0, "preconditions": {"uid": uid}})
        for uid, pod in pods.items():
            if is_static(pod.object) and uid not in mirrored:
                metadata = {key: value for key, value in pod.object["metadata"].items() if key != "uid"}
                self.api.call("POST", path_of(pod.object).rpartition("/")[0], {**pod.object, "metadata": metadata})

    def close(self):
        """Kills all pods, as a power failure would."""
        for part in [*self.loops, self.bound]:
            part.close()

        def have_ended():
            for pod in self.pods.values():
                pod.stopping.set()
                pod.kill()
            return not any(pod.thread.is_alive() for pod in self.pods.values())
        wait_until(have_ended, "the pods did not end")
