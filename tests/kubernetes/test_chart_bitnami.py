"""docs/moving-from-etcd.md#bitnamis-chart: the chart takes over the volumes of an etcd that has the names, paths and
user of Bitnami's chart. Bitnami's image and scripts do not run."""

import images
from chart import Load, Release, timed

from harness.cluster import Etcd, wait_until

ETCD = """
apiVersion: v1
kind: Service
metadata: {name: shop-etcd}
spec: {selector: {app: etcd}, ports: [{name: client, port: 2379}]}
---
apiVersion: v1
kind: Service
metadata: {name: shop-etcd-headless}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: etcd}, ports: [{name: peer, port: 2380}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: shop-etcd}
spec:
  serviceName: shop-etcd-headless
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: etcd}}
  template:
    metadata: {labels: {app: etcd}}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 1001, fsGroup: 1001, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: etcd
          image: etcd:test
          command: [etcd, --name=$(POD), --data-dir=/bitnami/etcd/data, --initial-cluster-token=etcd-cluster-k8s,
                    "--listen-client-urls=http://0.0.0.0:2379", "--advertise-client-urls=http://$(POD).DOMAIN:2379",
                    "--listen-peer-urls=http://0.0.0.0:2380", "--initial-advertise-peer-urls=http://$(POD).DOMAIN:2380",
                    "--initial-cluster=MEMBERS"]
          env: [{name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: data, mountPath: /bitnami/etcd}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 8Gi}}}
"""


def test_the_chart_takes_over_the_volumes(namespace, tmp_path):
    namespace.cluster.site.load(images.of_programs(tmp_path, "etcd", [Etcd.program]))
    release = Release(namespace, "shop-etcd")
    release.values |= {"fullnameOverride": "shop-etcd", "podSecurityContext": {"runAsUser": 1001, "fsGroup": 1001},
                       "tls": {"enabled": False}, "peerServices": False}
    members = ",".join(f"shop-etcd-{i}=http://shop-etcd-{i}.DOMAIN:2380" for i in range(3))
    manifests = ETCD.replace("MEMBERS", members).replace("DOMAIN", release.member_domain)
    namespace.kubectl("apply", "--filename=-", stdin=manifests)
    with Load(release) as load:
        load.check()
        assert "does not belong to this chart" in release.refusal()
        with timed("move from etcd"):
            namespace.kubectl("delete", "--filename=-", stdin=manifests)
            wait_until(lambda: not namespace.pods())
            assert "data-shop-etcd-0 remains" in release.refusal(auth={})
            release.apply()
            release.wait_healthy()
        load.check()
        release.delete_pods(0, volumes=True)
        release.wait_healthy()
        release.apply(replicas=5)
        release.wait_healthy()
        load.check()
