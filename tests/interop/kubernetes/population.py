"""Fills a Kubernetes control plane with the objects of a cluster that runs many small applications.

The real controller manager and scheduler create the replica sets, pods, endpoint slices and most events. This module
stands in for the users, the kubelets and one operator. Names, hashes and secrets are random.
"""

import base64
import datetime
import json
import random
import uuid

from harness.cluster import wait_until
from harness.kubernetes import WAIT_S

NODES = 40
NAMESPACES = 20
APPLICATIONS = 160
rng = random.Random(1)


def word():
    return "".join(rng.choice("bcdfghklmnprstvz") + rng.choice("aeiou") for _ in range(rng.randint(2, 5)))


def digits(count):
    return rng.randbytes(count).hex()[:count]


def encoded(data):
    return base64.b64encode(data).decode()


def moment(fraction=""):
    at = datetime.datetime.now(datetime.timezone.utc) - datetime.timedelta(seconds=rng.randrange(3_000_000))
    return at.strftime(f"%Y-%m-%dT%H:%M:%S{fraction}Z")


def address():
    return f"10.{rng.randrange(64, 128)}.{rng.randrange(256)}.{rng.randrange(1, 255)}"


def version():
    return f"{rng.randrange(4)}.{rng.randrange(30)}.{rng.randrange(12)}"


def pem(label, size):
    text = encoded(rng.randbytes(size))
    lines = [text[i:i + 64] for i in range(0, len(text), 64)]
    return "\n".join([f"-----BEGIN {label}-----", *lines, f"-----END {label}-----\n"]).encode()


REGISTRIES = [f"{word()}.example.com/{word()}" for _ in range(4)]
IMAGES = {f"{rng.choice(REGISTRIES)}/{word()}:v{version()}": digits(64) for _ in range(200)}


def image_id(image):
    return f"{image.split(':')[0]}@sha256:{IMAGES[image]}"


def add_node(kubelet):
    ip = address()
    name = f"ip-{ip.replace('.', '-')}.internal"
    resources = {"cpu": "64", "memory": f"{rng.randrange(260_000_000, 270_000_000)}Ki", "pods": "110",
                 "ephemeral-storage": f"{rng.randrange(10 ** 8, 10 ** 9)}Ki", "hugepages-1Gi": "0", "hugepages-2Mi": "0"}
    conditions = [("MemoryPressure", "False", "KubeletHasSufficientMemory", "kubelet has sufficient memory available"),
                  ("DiskPressure", "False", "KubeletHasNoDiskPressure", "kubelet has no disk pressure"),
                  ("PIDPressure", "False", "KubeletHasSufficientPID", "kubelet has sufficient PID available"),
                  ("Ready", "True", "KubeletReady", "kubelet is posting ready status")]
    node = kubelet.must(201, "POST", "/api/v1/nodes", {
        "metadata": {"name": name, "annotations": {"volumes.kubernetes.io/controller-managed-attach-detach": "true"},
                     "labels": {"kubernetes.io/hostname": name, "kubernetes.io/os": "linux",
                                "kubernetes.io/arch": "amd64", "topology.kubernetes.io/zone": word(),
                                "node.kubernetes.io/instance-type": word()}},
        "spec": {"providerID": f"cloud:///{digits(17)}"}})
    kubelet.must(200, "PATCH", f"/api/v1/nodes/{name}/status", {"status": {
        "capacity": resources, "allocatable": resources, "daemonEndpoints": {"kubeletEndpoint": {"Port": 10250}},
        "addresses": [{"type": "InternalIP", "address": ip}, {"type": "Hostname", "address": name}],
        "conditions": [{"type": kind, "status": status, "reason": reason, "message": message,
                        "lastHeartbeatTime": moment(), "lastTransitionTime": moment()}
                       for kind, status, reason, message in conditions],
        "nodeInfo": {"machineID": digits(32), "systemUUID": str(uuid.UUID(digits(32))),
                     "bootID": str(uuid.UUID(digits(32))), "kernelVersion": version(), "osImage": "Debian GNU/Linux 12",
                     "containerRuntimeVersion": "containerd://2.1.4", "kubeletVersion": "v1.34.3",
                     "operatingSystem": "linux", "architecture": "amd64"},
        "images": [{"names": [image_id(image), image], "sizeBytes": rng.randrange(10 ** 9)}
                   for image in rng.sample(list(IMAGES), rng.randint(15, 50))]}})
    kubelet.must(201, "POST", "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases", {
        "metadata": {"name": name, "ownerReferences": [
            {"apiVersion": "v1", "kind": "Node", "name": name, "uid": node["metadata"]["uid"]}]},
        "spec": {"holderIdentity": name, "leaseDurationSeconds": 40, "renewTime": moment(".%f")}})


def container(name, application):
    port = rng.randrange(1024, 10000)
    probe = {"httpGet": {"path": f"/{word()}", "port": port}, "initialDelaySeconds": rng.randrange(30)}
    sources = [lambda: {"value": word()}, lambda: {"value": f"https://{word()}.{word()}.svc:{rng.randrange(9999)}"},
               lambda: {"valueFrom": {"secretKeyRef": {"name": application, "key": word()}}},
               lambda: {"valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}]
    optional = {
        "args": [f"--{word()}={word()}" for _ in range(rng.randint(1, 6))],
        "env": [{"name": f"{word()}_{word()}".upper(), **rng.choices(sources, [5, 2, 2, 1])[0]()}
                for _ in range(rng.randint(1, 14))],
        "livenessProbe": probe, "readinessProbe": probe,
        "resources": {"requests": {"cpu": f"{rng.randrange(1, 50) * 10}m", "memory": f"{rng.randrange(1, 16) * 32}Mi"},
                      "limits": {"memory": f"{rng.randint(1, 4)}Gi"}},
        "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]},
                            "runAsUser": rng.randrange(1000, 65535)},
        "volumeMounts": [{"name": "config", "mountPath": f"/etc/{word()}"}]}
    return {"name": name, "image": rng.choice(list(IMAGES)), "ports": [{"name": word(), "containerPort": port}],
            **{field: value for field, value in optional.items() if rng.random() < 0.7}}


def add_application(server, namespace):
    """Returns the number of pods. Half of the applications are installed as by kubectl apply, and half as by Helm."""
    name = f"{word()}-{word()}"
    is_helm = rng.random() < 0.5
    user = server.connect("helm" if is_helm else "kubectl-client-side-apply")
    selector = {"app.kubernetes.io/name": name, "app.kubernetes.io/instance": word()} if is_helm else {"app": name}
    labels = {**selector, f"{word()}.example.com/{word()}": word()}

    def create(api, kind, body):
        made = {"apiVersion": api, "kind": kind, "metadata": {"name": name, "namespace": namespace, "labels": labels},
                **body}
        made["metadata"]["annotations"] = (
            {"meta.helm.sh/release-name": name, "meta.helm.sh/release-namespace": namespace} if is_helm else
            {"kubectl.kubernetes.io/last-applied-configuration": json.dumps(made, separators=",:", sort_keys=True)})
        path = f"/{'api' if api == 'v1' else 'apis'}/{api}/namespaces/{namespace}/{kind.lower()}s"
        user.must(201, "POST", path, made)
        return f"{path}/{name}"

    settings = "".join(f"{word()}: {rng.choice([word(), rng.randrange(10000), 'true', address()])}\n"
                       for _ in range(int(rng.lognormvariate(3.3, 1))))
    create("v1", "ConfigMap", {"data": {f"{word()}.yaml": settings}})
    create("v1", "Secret", {"data": {word(): encoded(rng.randbytes(32)) for _ in range(rng.randint(1, 4))}})
    create("v1", "Service", {"spec": {"selector": selector, "ports": [{"port": rng.randrange(80, 9000)}]}})
    replicas = rng.choice([1, 1, 2, 2, 3, 3, 5, 8, 20])
    create("apps/v1", "Deployment", {"spec": {
        "replicas": replicas, "selector": {"matchLabels": selector},
        "template": {"metadata": {"labels": labels, "annotations": {f"checksum/{word()}": digits(64)}},
                     "spec": {"containers": [container(word(), name) for _ in range(rng.choice([1, 1, 1, 2, 3]))],
                              "volumes": [{"name": "config", "configMap": {"name": name}}]}}}})
    path = create("example.com/v1", "Route", {"spec": {"rules": [
        {"host": f"{word()}.{word()}.example.com", "path": f"/{word()}", "weight": rng.randrange(100),
         "backend": {"service": name, "port": rng.randrange(9000)}} for _ in range(rng.randint(1, 8))]}})
    server.connect("route-operator").must(200, "PATCH", f"{path}/status", {"status": {"conditions": [
        {"type": "Ready", "status": "True", "reason": word(), "lastTransitionTime": moment()}]}})
    if rng.random() < 0.25:
        user.must(201, "POST", f"/api/v1/namespaces/{namespace}/secrets", {
            "metadata": {"name": f"{name}-tls"}, "type": "kubernetes.io/tls",
            "data": {"tls.crt": encoded(pem("CERTIFICATE", 1300)), "tls.key": encoded(pem("PRIVATE KEY", 1200))}})
    if is_helm:  # Helm keeps each release gzipped and in base64
        user.must(201, "POST", f"/api/v1/namespaces/{namespace}/secrets", {
            "metadata": {"name": f"sh.helm.release.v1.{name}.v1"}, "type": "helm.sh/release.v1",
            "data": {"release": encoded(encoded(rng.randbytes(rng.randint(2000, 8000))).encode())}})
    return replicas


def start_pod(kubelet, pod):
    meta, spec = pod["metadata"], pod["spec"]
    host, ip, started = address(), address(), moment()
    kubelet.must(200, "PATCH", f"/api/v1/namespaces/{meta['namespace']}/pods/{meta['name']}/status", {"status": {
        "phase": "Running", "hostIP": host, "hostIPs": [{"ip": host}], "podIP": ip, "podIPs": [{"ip": ip}],
        "startTime": started,
        "conditions": [{"type": kind, "status": "True", "lastTransitionTime": moment()} for kind in
                       ("PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady")]
        + pod["status"]["conditions"],
        "containerStatuses": [
            {"name": c["name"], "image": c["image"], "imageID": image_id(c["image"]), "ready": True, "started": True,
             "containerID": f"containerd://{digits(64)}", "restartCount": rng.choice([0, 0, 0, 1, 7]),
             "state": {"running": {"startedAt": started}}, "resources": c["resources"],
             "volumeMounts": [{"name": m["name"], "mountPath": m["mountPath"]} for m in c["volumeMounts"]]}
            for c in spec["containers"]]}})
    if rng.random() < 0.7:  # most pods are older than their events' time to live
        return
    first = spec["containers"][0]
    for reason, message in (("Pulled", f'Container image "{first["image"]}" already present on machine'),
                            ("Created", f"Created container: {first['name']}"),
                            ("Started", f"Started container {first['name']}")):
        kubelet.must(201, "POST", f"/api/v1/namespaces/{meta['namespace']}/events", {
            "metadata": {"name": f"{meta['name']}.{digits(16)}"}, "reason": reason, "message": message,
            "involvedObject": {"kind": "Pod", "apiVersion": "v1", "fieldPath": f"spec.containers{{{first['name']}}}",
                               **{field: meta[field] for field in ("namespace", "name", "uid", "resourceVersion")}},
            "source": {"component": "kubelet", "host": spec["nodeName"]}, "type": "Normal", "count": 1,
            "firstTimestamp": started, "lastTimestamp": started,
            "reportingComponent": "kubelet", "reportingInstance": spec["nodeName"]})


def populate(server):
    admin = server.connect("kubectl-create")
    admin.must(201, "POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {
        "metadata": {"name": "routes.example.com"},
        "spec": {"group": "example.com", "scope": "Namespaced", "names": {"plural": "routes", "kind": "Route"},
                 "versions": [{"name": "v1", "served": True, "storage": True, "subresources": {"status": {}}, "schema": {
                     "openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}}]}})
    namespaces = [word() for _ in range(NAMESPACES)]
    for name in namespaces:
        admin.must(201, "POST", "/api/v1/namespaces", {"metadata": {"name": name}})
    for _ in range(NODES):
        add_node(server.connect("kubelet"))
    wait_until(lambda: admin.call("GET", "/apis/example.com/v1/routes")[0] == 200, "routes are not served", WAIT_S)
    pods = sum(add_application(server, rng.choice(namespaces)) for _ in range(APPLICATIONS))

    def start_scheduled():
        nonlocal pods
        kubelet = server.connect("kubelet")
        for pod in kubelet.must(200, "GET", "/api/v1/pods?fieldSelector=status.phase=Pending,spec.nodeName!=")["items"]:
            start_pod(kubelet, pod)
            pods -= 1
        return pods == 0
    wait_until(start_scheduled, "some pods were not scheduled", WAIT_S)
    wait_until(lambda: all(one["status"].get("availableReplicas") == one["spec"]["replicas"]
                           for one in server.connect().must(200, "GET", "/apis/apps/v1/deployments")["items"]),
               "some deployments are not available", WAIT_S)
