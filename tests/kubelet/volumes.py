"""Volumes: a provisioner that backs each PersistentVolumeClaim with a directory, and the volumes of a pod."""

import base64
import os
import pathlib
import re
import shutil
import tempfile

from api import Loop, Watch

from harness.cluster import run

ZONE = "topology.kubernetes.io/zone"


class Waiting(Exception):
    """A pod cannot start yet, because something that it refers to is missing or invalid."""


class Provisioner:
    """The default storage class. Like a cloud's disks, its volumes are tied to the zone of their first pod."""

    def __init__(self, api, directory):
        self.api = api
        self.directory = directory
        api.must("POST", "/apis/storage.k8s.io/v1/storageclasses", {
            "metadata": {"name": "standard", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
            "provisioner": "holdfast.test/directory", "volumeBindingMode": "WaitForFirstConsumer"})
        self.claims = Watch(api, "/api/v1/persistentvolumeclaims")
        self.volumes = Watch(api, "/api/v1/persistentvolumes")
        self.loop = Loop(self.reconcile)

    def reconcile(self):
        for claim in self.claims:
            node = claim["metadata"].get("annotations", {}).get("volume.kubernetes.io/selected-node")
            path = f"{self.directory}/pvc-{claim['metadata']['uid']}"
            if node and claim["status"]["phase"] == "Pending" and not os.path.exists(path):
                self.provision(claim, self.api.must("GET", f"/api/v1/nodes/{node}"), path)
        for volume in self.volumes:
            if volume["status"].get("phase") == "Released" and "deletionTimestamp" not in volume["metadata"]:
                shutil.rmtree(volume["spec"]["hostPath"]["path"], ignore_errors=True)
                self.api.call("DELETE", f"/api/v1/persistentvolumes/{volume['metadata']['name']}")

    def provision(self, claim, node, path):
        os.makedirs(f"{path}/lost+found", 0o700)  # as on a new ext4 file system
        zone = {"key": ZONE, "operator": "In", "values": [node["metadata"]["labels"][ZONE]]}
        self.api.must("POST", "/api/v1/persistentvolumes", {
            "metadata": {"name": os.path.basename(path)},
            "spec": {"hostPath": {"path": path}, "capacity": claim["spec"]["resources"]["requests"],
                     "accessModes": claim["spec"]["accessModes"],
                     "storageClassName": claim["spec"]["storageClassName"],
                     "claimRef": {key: claim["metadata"][key] for key in ("namespace", "name", "uid")},
                     "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [zone]}]}}}})

    def close(self):
        for part in (self.loop, self.claims, self.volumes):
            part.close()


def field_of(pod, path):
    """The downward API. `path` is like spec.nodeName or metadata.labels['app']."""
    section, name, key = re.fullmatch(r"(\w+)\.(\w+)(?:\['(.*)'\])?", path).groups()
    return pod[section].get(name, {}).get(key, "") if key else pod[section][name]


class Volumes:
    """The volumes of one pod. `host_root` is the directory that stands for the node's root."""

    def __init__(self, api, pod, directory, host_root):
        self.api = api
        self.pod = pod
        self.directory = directory
        self.host_root = host_root
        self.prefix = f"/api/v1/namespaces/{pod['metadata']['namespace']}"
        self.group = pod["spec"].get("securityContext", {}).get("fsGroup")
        self.paths = {}  # by volume name
        self.projected = {}  # the current files of the volumes that are made from API objects
        self.token = None

    def fetch(self, path):
        found = self.api.get(path)
        if not found:
            raise Waiting(f"{path} not found")
        return found

    def data_of(self, kind, reference):
        """Returns the contents of one of the "secrets" or "configmaps"."""
        path = f"{self.prefix}/{kind}/{reference.get('secretName') or reference['name']}"
        found = (self.api.get(path) or {}) if reference.get("optional") else self.fetch(path)
        decode = base64.b64decode if kind == "secrets" else str.encode
        return {key: decode(value) for key, value in found.get("data", {}).items()}

    def prepare(self):
        """Creates the missing volumes, and updates those whose Secrets or ConfigMaps have changed."""
        for volume in self.pod["spec"].get("volumes", []):
            name, (kind, source) = volume["name"], next(item for item in volume.items() if item[0] != "name")
            if kind in ("secret", "configMap", "downwardAPI", "projected"):
                self.project(name, source.get("sources", [{kind: source}]), source.get("defaultMode", 0o644))
            elif name not in self.paths:
                create = {"emptyDir": self.empty, "hostPath": self.of_host, "persistentVolumeClaim": self.claimed}
                self.paths[name] = create[kind](source)

    def empty(self, _):
        path = tempfile.mkdtemp(dir=self.directory)
        os.chmod(path, 0o777)
        return self.share(path, "g+rwX")

    def of_host(self, source):
        path = self.host_root + source["path"]
        if source.get("type") == "DirectoryOrCreate":
            os.makedirs(path, 0o755, exist_ok=True)
        if not os.path.exists(path):
            raise Waiting(f"{source['path']} does not exist on the node")
        return path

    def claimed(self, source):
        claim = self.fetch(f"{self.prefix}/persistentvolumeclaims/{source['claimName']}")
        if claim["status"]["phase"] != "Bound":
            raise Waiting(f"{source['claimName']} is not bound")
        volume = self.fetch(f"/api/v1/persistentvolumes/{claim['spec']['volumeName']}")
        path = volume["spec"]["hostPath"]["path"]
        policy = self.pod["spec"].get("securityContext", {}).get("fsGroupChangePolicy")
        return path if policy == "OnRootMismatch" and os.stat(path).st_gid == self.group else self.share(path, "g+rwX")

    def share(self, path, mode):
        """Applies fsGroup."""
        if self.group is not None:
            # A pod that is still terminating may delete files meanwhile.
            run(["chgrp", "-R", str(self.group), path], check=False)
            run(["chmod", "-R", mode, path], check=False)
            run(["find", path, "-type", "d", "-exec", "chmod", "g+s", "{}", "+"], check=False)
        return path

    def files_of(self, kind, source):
        """Returns (path, contents, mode or None) for each file of one source of a projected volume."""
        if kind == "serviceAccountToken":
            path = f"{self.prefix}/serviceaccounts/{self.pod['spec']['serviceAccountName']}/token"
            if not self.token:
                status, reply = self.api.call("POST", path, {"spec": {}})
                if status != 201:
                    raise Waiting(f"{path}: {reply}")
                self.token = reply["status"]["token"].encode()
            return [(source["path"], self.token, None)]
        if kind == "downwardAPI":
            return [(item["path"], field_of(self.pod, item["fieldRef"]["fieldPath"]).encode(), item.get("mode"))
                    for item in source["items"]]
        data = self.data_of(f"{kind.lower()}s", source)
        items = source.get("items") or [{"key": key, "path": key} for key in data]
        missing = [item["key"] for item in items if item["key"] not in data]
        if missing and not source.get("optional"):
            raise Waiting(f"{source} lacks {missing}")
        return [(item["path"], data[item["key"]], item.get("mode")) for item in items if item["key"] in data]

    def project(self, name, sources, default_mode):
        """Like the real kubelet, replaces all files at once by switching the symbolic link `..data`."""
        files = [file for source in sources for item in source.items() for file in self.files_of(*item)]
        if files == self.projected.get(name):
            return
        volume = pathlib.Path(self.directory, "volumes", name)
        volume.mkdir(parents=True, exist_ok=True)
        version = pathlib.Path(tempfile.mkdtemp(prefix="..", dir=volume))
        version.chmod(0o755)
        for path, contents, mode in files:
            (version / path).parent.mkdir(parents=True, exist_ok=True)
            (version / path).write_bytes(contents)
            (version / path).chmod(mode or default_mode)
        self.share(version, "g+rX")
        (volume / "..next").symlink_to(version.name)
        (volume / "..next").rename(volume / "..data")
        for entry in os.listdir(version):
            if not (volume / entry).is_symlink():
                (volume / entry).symlink_to(f"..data/{entry}")
        self.paths[name], self.projected[name] = str(volume), files

    def mounts(self, container):
        """Returns the container's mounts, for runtime.Process."""
        found = []
        for mount in container.get("volumeMounts", []):
            path = os.path.join(self.paths[mount["name"]], mount.get("subPath", "")).rstrip("/")
            if not os.path.exists(path):
                os.makedirs(path)
                self.share(path, "g+rwX")
            found.append((path, mount["mountPath"], mount.get("readOnly", False) or mount["name"] in self.projected))
        return found
