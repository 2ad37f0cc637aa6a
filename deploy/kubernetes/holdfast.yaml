# A three-member cluster on Kubernetes, spread across nodes and, where available, across zones. Set the
# image to one that your nodes can pull (see deploy/container/Containerfile).
#
# Clients and members need certificates. docs/install.md has the commands that create them and their
# Secret for the `default` namespace:
#     holdfastctl certs certs 'member=holdfast.default.svc,*.holdfast-members.default.svc,localhost' root
apiVersion: v1
kind: Service
metadata:
  name: holdfast
  labels: {app: holdfast}
spec:
  selector: {app: holdfast}
  ports:
    - {name: client, port: 2379}
---
# Gives each member a DNS name, such as holdfast-0.holdfast-members. The names must resolve before the
# pods are ready, so that the members can bootstrap the cluster.
apiVersion: v1
kind: Service
metadata:
  name: holdfast-members
  labels: {app: holdfast}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: holdfast}
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
---
# Node drains may evict only one member at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: holdfast}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast
  labels: {app: holdfast}
spec:
  serviceName: holdfast-members
  replicas: 3 # at least those in --initial-cluster; more join automatically
  podManagementPolicy: Parallel # no pod becomes ready until all have bootstrapped
  selector:
    matchLabels: {app: holdfast}
  template:
    metadata:
      labels: {app: holdfast}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "2381"
    spec:
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          labelSelector: &members
            matchLabels: {app: holdfast}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway # not every cluster has zones
          labelSelector: *members
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: holdfast
          image: holdfast
          args:
            - --name=$(POD_NAME)
            - --zone=$(ZONE)
            - --data-dir=/var/lib/holdfast/data
            - --listen-client-urls=https://0.0.0.0:2379
            - --advertise-client-urls=https://$(POD_NAME).holdfast-members.$(NAMESPACE).svc:2379
            - --listen-peer-urls=https://0.0.0.0:2380
            - --initial-advertise-peer-urls=https://$(POD_NAME).holdfast-members.$(NAMESPACE).svc:2380
            - --initial-cluster=holdfast-0=https://holdfast-0.holdfast-members.$(NAMESPACE).svc:2380,holdfast-1=https://holdfast-1.holdfast-members.$(NAMESPACE).svc:2380,holdfast-2=https://holdfast-2.holdfast-members.$(NAMESPACE).svc:2380
            - --auto-join
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --trusted-ca-file=/certs/ca.crt
            - --cert-file=/certs/member.crt
            - --key-file=/certs/member.key
            - --client-cert-auth
            - --peer-trusted-ca-file=/certs/ca.crt
            - --peer-cert-file=/certs/member.crt
            - --peer-key-file=/certs/member.key
            - --peer-client-cert-auth
            - --auto-compaction-retention=24h
            - --quota-backend-bytes=80%
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: ZONE # requires Kubernetes 1.35; empty on earlier versions
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381} # plain HTTP, because probes have no certificates
          # Live: the member responds. Ready: a quorum confirms its reads.
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: {cpu: 500m, memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/holdfast}
            - {name: certs, mountPath: /certs, readOnly: true}
      volumes:
        - name: certs
          secret: {secretName: holdfast-certs}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
