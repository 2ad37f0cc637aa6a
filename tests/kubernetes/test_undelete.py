"""Undelete, with a real API server and controller manager. It needs neither nodes nor the image."""

import contextlib
import json
import re
import shutil

import pytest
from api import Api

from harness.cluster import Cluster, ctl, run, wait_until
from harness.kubernetes import ApiServer

RESOURCES = "deployments,replicasets,services,configmaps,secrets,serviceaccounts,pvc,widgets,networkpolicies"
POD = {"containers": [{"name": "web", "image": "nginx:1"}]}
STORAGE = {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}


def manifest(version, kind, name, metadata=None, **fields):
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, **(metadata or {})}, **fields}


class ControlPlane:
    def __init__(self, server, store, repository):
        self.server, self.store, self.repository = server, store, repository
        self.api = Api(server.connect)
        self.manager = contextlib.ExitStack()

    def restart_manager(self):
        self.manager.close()
        self.manager.enter_context(self.server.component(
            "kube-controller-manager", f"--root-ca-file={self.server.directory}/apiserver.crt"))

    def kubectl(self, *words, stdin=b""):
        return run(["kubectl", "--namespace=shop", *words], stdin=stdin,
                   env={"KUBECONFIG": self.server.kubeconfig(), "HOME": self.server.directory}).stdout.decode()

    def apply(self, *items):
        self.kubectl("apply", "-f-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": items}).encode())

    def uids(self, resources):
        items = json.loads(self.kubectl("get", resources, "--output=json"))["items"]
        return {(item["kind"], item["metadata"]["name"]): item["metadata"]["uid"] for item in items}

    def phase(self, path):
        return (self.api.get(f"/api/v1/{path}") or {}).get("status", {}).get("phase")

    def ctl(self, *words, check=True):
        output = ctl(*words, "--repository", self.repository, check=check)
        print(output)
        return output

    def undelete(self, *flags, check=True):
        return self.ctl("restore", "--kubernetes-namespace=shop", "--into", self.store.endpoints, *flags, check=check)

    def await_collector(self):
        """Waits until the garbage collector has deleted an orphan that is newer than everything restored."""
        self.apply(manifest("v1", "ConfigMap", "orphan", {"ownerReferences": [
            {"apiVersion": "v1", "kind": "ConfigMap", "name": "none", "uid": "none"}]}))
        wait_until(lambda: not self.api.get("/api/v1/namespaces/shop/configmaps/orphan"))


@pytest.fixture
def plane(tmp_path):
    (tmp_path / "repository").mkdir()
    repository = f"file://{tmp_path}/repository"
    (tmp_path / "encryption").write_text(json.dumps({
        "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration", "resources": [{
            "resources": ["secrets"], "providers": [{"aesgcm": {"keys": [{"name": "k", "secret": "A" * 43 + "="}]}}]}]}))
    with Cluster(1, flags=["--backup-repository", repository]) as store:
        server = ApiServer(shutil.which("kube-apiserver"), str(tmp_path), store.start(), [
            "--advertise-address=192.0.2.1", f"--encryption-provider-config={tmp_path}/encryption"])
        try:
            server.start()
            created = ControlPlane(server, store, repository)
            # Before the controller manager starts, because it discovers new resources only twice a minute.
            created.apply(manifest("apiextensions.k8s.io/v1", "CustomResourceDefinition", "widgets.example.com", spec={
                "group": "example.com", "scope": "Namespaced", "names": {"plural": "widgets", "kind": "Widget"},
                "versions": [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {
                    "type": "object", "x-kubernetes-preserve-unknown-fields": True}}}]}))
            wait_until(lambda: created.api.get("/apis/example.com/v1/widgets"))
            with created.manager:
                created.restart_manager()
                yield created
        finally:
            server.kill()


def shop_create(plane):
    plane.apply(manifest("v1", "Namespace", "shop"), manifest("example.com/v1", "Widget", "blue", spec={"size": 1}))
    wait_until(lambda: plane.api.get("/api/v1/namespaces/shop/serviceaccounts/default"))
    owned = {"ownerReferences": [{"apiVersion": "example.com/v1", "kind": "Widget", "name": "blue",
                                  "uid": plane.uids("widgets")["Widget", "blue"]}]}
    labels = {"app": "web"}
    plane.apply(
        manifest("apps/v1", "Deployment", "web", owned, spec={
            "replicas": 2, "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": POD}}),
        manifest("v1", "Pod", "bare", spec=POD),
        manifest("v1", "Service", "web", spec={"selector": labels, "ports": [{"port": 80}]}),
        manifest("v1", "Secret", "db", owned, stringData={"password": "hunter2"}),
        manifest("v1", "ConfigMap", "obsolete"),
        manifest("networking.k8s.io/v1", "NetworkPolicy", "deny", spec={"podSelector": {}}),
        *(item for name in ("kept", "removed") for item in (
            manifest("v1", "PersistentVolume", name, spec={
                **STORAGE, "capacity": {"storage": "1Gi"}, "hostPath": {"path": f"/srv/{name}"}}),
            manifest("v1", "PersistentVolumeClaim", name, spec={
                **STORAGE, "volumeName": name, "resources": {"requests": {"storage": "1Gi"}}}))))
    plane.kubectl("delete", "configmap", "obsolete")


def is_running(plane):
    return len(plane.uids("pods")) == 3 and all(
        plane.phase(f"{path}/{name}") == "Bound" for name in ("kept", "removed")
        for path in ("persistentvolumes", "namespaces/shop/persistentvolumeclaims"))


def test_a_namespace_and_then_one_object_are_undeleted(plane):
    shop_create(plane)
    wait_until(lambda: is_running(plane))
    plane.kubectl("create", "configmap", "theirs", "--namespace=default")
    before, bare = plane.uids(f"{RESOURCES},pv"), plane.uids("pods")["Pod", "bare"]
    address = plane.api.get("/api/v1/namespaces/shop/services/web")["spec"]["clusterIP"]

    plane.kubectl("delete", "namespace", "shop", "--wait=false")
    plane.kubectl("delete", "configmap", "theirs", "--namespace=default")
    wait_until(lambda: not plane.api.get("/api/v1/namespaces/shop"))
    wait_until(lambda: plane.phase("persistentvolumes/kept") == "Released")
    plane.kubectl("delete", "pv", "removed")

    output = plane.undelete()
    assert "1  pods (skipped: 2 left to a controller)" in output and "volume removed was deleted too" in output
    wait_until(lambda: is_running(plane), "the pods or the volumes did not come back")
    wait_until(lambda: plane.api.get(f"/apis/networking.k8s.io/v1/ipaddresses/{address}"))
    plane.await_collector()
    assert plane.uids(f"{RESOURCES},pv") == before and plane.uids("pods")["Pod", "bare"] == bare
    assert plane.phase("namespaces/shop") == "Active"
    assert plane.api.get("/api/v1/namespaces/shop/secrets/db")["data"] == {"password": "aHVudGVyMg=="}
    assert not plane.api.get("/api/v1/namespaces/default/configmaps/theirs")
    revision = re.search(r"Target +revision ([0-9]+)", output)[1]
    assert "Would put 0 of" in plane.undelete("--revision", revision, "--dry-run")

    # The garbage collector remembers the Widget as deleted, and would delete the Deployment if it saw a ReplicaSet first.
    before = plane.uids("deployments,replicasets")
    plane.kubectl("set", "image", "deployment/web", "web=nginx:2")
    wait_until(lambda: len(plane.uids("replicasets")) == 2)
    plane.kubectl("delete", "deployment", "web", "--cascade=foreground")
    plane.undelete("--kubernetes-object=deployments/web")
    plane.await_collector()
    assert plane.uids("deployments,replicasets").items() >= before.items()
    wait_until(lambda: len(plane.uids("pods")) >= 3)

    history = plane.ctl("history", "/registry/deployments/shop/web", "--values")
    image = "spec.template.spec.containers[0].image"
    assert f"    - {image}: nginx:1\n    + {image}: nginx:2\n" in history


def test_a_collected_object_and_a_taken_node_port_are_reported(plane):
    plane.apply(manifest("v1", "Namespace", "shop"), *(manifest("v1", "ConfigMap", name) for name in "ab"))
    plane.apply(manifest("v1", "ConfigMap", "shared", {"ownerReferences": [
        {"apiVersion": "v1", "kind": kind, "name": name, "uid": uid}
        for (kind, name), uid in plane.uids("configmaps").items() if name in ("a", "b")]}))
    plane.await_collector()
    plane.kubectl("delete", "configmap", "a", "b")
    wait_until(lambda: not plane.api.get("/api/v1/namespaces/shop/configmaps/shared"))

    # The missing owner makes the garbage collector look at the dependent, and it remembers the other as deleted.
    output = plane.undelete("--kubernetes-object=configmaps/a", "--kubernetes-wait=3m", check=False)
    assert "/registry/configmaps/shop/shared was deleted again" in output
    plane.restart_manager()
    revision = "--revision=" + re.search(r"again with --revision ([0-9]+)", output)[1]
    assert "Restored  1 of 2" in plane.undelete("--kubernetes-object=configmaps/a", "--kubernetes-wait=0s", revision)
    wait_until(lambda: len(plane.api.get("/api/v1/namespaces/shop/configmaps/shared")["metadata"]["ownerReferences"]) == 1)

    ports = {"type": "NodePort", "ports": [{"port": 80, "nodePort": 30080}]}
    plane.apply(manifest("v1", "Service", "old", spec=ports))
    plane.kubectl("delete", "service", "old")
    plane.apply(manifest("v1", "Service", "new", spec=ports))
    assert "now belongs to shop/new" in plane.undelete("--kubernetes-object=services/specs/old", check=False)
