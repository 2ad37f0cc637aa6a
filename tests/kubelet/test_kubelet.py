"""The test kubelet does what the other tests rely on."""

import pathlib
import socket

import pytest

from harness.cluster import WAIT_S, wait_until

MANIFESTS = """
apiVersion: v1
kind: Service
metadata: {name: members}
spec: {clusterIP: None, selector: {app: store}, ports: [{name: client, port: 2379}]}
---
apiVersion: v1
kind: Service
metadata: {name: store}
spec: {selector: {app: store}, ports: [{port: 80, targetPort: client}]}
---
apiVersion: v1
kind: Secret
metadata: {name: words}
stringData: {value: secret}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: store}
spec:
  serviceName: members
  selector: {matchLabels: {app: store}}
  template:
    metadata: {labels: {app: store}}
    spec:
      securityContext: {runAsNonRoot: true, fsGroup: 2000, seccompProfile: {type: RuntimeDefault}}
      initContainers: [{name: version, image: IMAGE, args: [holdfastctl, version]}]
      containers:
        - name: store
          image: IMAGE
          args: [holdfastd, --name=$(NAME), --data-dir=/data/store, "--listen-client-urls=http://0.0.0.0:2379",
                 "--advertise-client-urls=http://$(NAME).members:2379"]
          env: [{name: NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
          ports: [{name: client, containerPort: 2379}]
          startupProbe: {exec: {command: [holdfastctl, endpoint, health]}, periodSeconds: 1, failureThreshold: 180}
          livenessProbe: {grpc: {port: 2379}, periodSeconds: 1, timeoutSeconds: 60, failureThreshold: 1}
          readinessProbe: {httpGet: {path: /readyz, port: client}, periodSeconds: 1}
          lifecycle: {preStop: {exec: {command: [holdfastctl, put, hook, ran]}}}
          securityContext: {readOnlyRootFilesystem: true}
          volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: put}
spec:
  backoffLimit: 100
  template:
    spec:
      restartPolicy: OnFailure
      containers:
        - name: put
          image: IMAGE
          args: [holdfastctl, "--endpoints=store:80", put, job, $(VALUE)]
          env: [{name: VALUE, valueFrom: {secretKeyRef: {name: words, key: value}}}]
"""


def test_stateful_set_and_job(namespace, image):
    def ready_pod(after=None):
        wait_until(lambda: namespace.pod("store-0") is not after and namespace.pod("store-0").status()
                   ["containerStatuses"][0]["ready"])
        return namespace.pod("store-0")

    def value_of(key):
        return namespace.execute("store-0", "holdfastctl", "get", key, "--print-value-only").strip()

    namespace.kubectl("apply", "--filename=-", stdin=MANIFESTS.replace("IMAGE", image[0]))
    namespace.kubectl("wait", "job/put", "--for=condition=Complete", f"--timeout={WAIT_S}s")
    first = ready_pod()
    name = f"store-0.members.{namespace.name}.svc"
    assert value_of("job") == "secret"
    assert socket.gethostbyname(name) == first.address
    status = pathlib.Path(f"/proc/{first.containers[0].child.pid}/status").read_text(encoding="ascii")
    fields = {line.split(":")[0]: line.split()[1:] for line in status.splitlines()}
    assert (fields["NSpid"][-1], fields["Uid"][0], fields["Groups"]) == ("1", "65532", ["2000"])
    with pytest.raises(AssertionError, match="(?i)read-only file system"):
        namespace.execute("store-0", "holdfastctl", "snapshot", "save", "snapshot.db")
    assert first.containers[0].start_count == 1

    first.kill()
    wait_until(lambda: first.containers[0].start_count == 2)
    ready_pod()

    namespace.kubectl("delete", "pod/store-0")
    second = ready_pod(after=first)
    assert second.address != first.address
    assert (value_of("job"), value_of("hook")) == ("secret", "ran")

    namespace.kubectl("scale", "statefulset/store", "--replicas=0")
    namespace.kubectl("delete", "pvc/data-store-0")
    wait_until(lambda: not resolves(name))
    namespace.kubectl("scale", "statefulset/store", "--replicas=1")
    ready_pod(after=second)
    assert value_of("job") == ""


def resolves(name):
    try:
        return bool(socket.gethostbyname(name))
    except socket.gaierror:
        return False
