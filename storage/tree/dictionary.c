/* Built-in kinds are stored as protobuf, so their strings appear here with the tags and lengths (in
 * octal) that surround them. Custom resources and managedFields are JSON with sorted keys. The most
 * common text comes last, where matches have the shortest offsets. */
#include "storage/tree/dictionary.h"

/* Quotes its argument, so that JSON needs no escapes. */
#define JSON(...) #__VA_ARGS__

/* clang-format off */
static const char text[] =
    /* The magic number, dictionary ID 1, entropy tables and the default repeat offsets (RFC 8878
     * §5). ZDICT_finalizeDictionary computed the tables, which hold only symbol frequencies, from
     * the objects of tests/interop/kubernetes/space. Without them, building tables for each small
     * value would double the time to compress and to decompress it. */
    "\x37\xa4\x30\xec\x01\x00\x00\x00"
    "\x49\x10\x98\x54\x9b\x03\xc0\xc0\x00\x41\x70\xea\x73\x38\x18\x18\x18\x18\xd1\x50\x43\x0d"
    "\x4b\xc8\x68\x29\x19\x5a\x6a\x92\xda\xee\xcc\xcc\x89\x73\x4f\x3c\xc0\x60\x04\xe1\x4b\xf5"
    "\xac\xfc\x9e\x52\x66\x66\xca\x4d\x49\xbf\xb8\x65\x68\x6c\x37\xd2\xae\x56\x23\xe1\xb1\x88"
    "\x03\x23\x4d\x6a\xff\xff\xdb\x0e\xd3\x00\x00\x0c\x08\x8a\x46\x85\x93\x01\x69\x62\x3b\x00"
    "\x04\x40\xc7\x04\x44\x47\xca\x0a\x46\x47\x04\x04\x23\x22\x79\x38\x12\x85\x04\xe2\x70\x40"
    "\x18\x85\x61\x14\xc3\x50\x18\x47\x91\x8c\xc4\xb0\x31\x88\x61\x10\x00\x00\xf4\xce\xc5\xa3"
    "\x21\xb9\x4c\x10\x0d\x04\x59\x8e\xc2\x28\x92\xc3\x0c\x32\x9a\x51\x08\x00\x00\x00"
    "\x01\x00\x00\x00\x04\x00\x00\x00\x08\x00\x00\x00"

    /* Custom resources, and kubectl's copy of the applied configuration. */
    JSON({"apiVersion":"apiextensions.k8s.io/v1","kind":"CustomResourceDefinition","metadata":)
    JSON("additionalProperties":{"type":"string"},"description":"","items":{"properties":{)
    JSON("type":"object"},"type":"array"},"format":"int64","type":"integer"},"required":[)
    JSON("affinity":{"podAntiAffinity":{"preferredDuringSchedulingIgnoredDuringExecution":[{)
    JSON("requiredDuringSchedulingIgnoredDuringExecution":{"nodeSelectorTerms":[{)
    JSON("matchExpressions":[{"key":"","operator":"In","values":["topologyKey":"labelSelector":)
    JSON("nodeSelector":{"kubernetes.io/os":"linux"},"serviceAccountName":"tolerations":[{"effect")
    JSON({"apiVersion":"apps/v1","kind":"Deployment","metadata":{"annotations":{},"labels":{"app":)
    JSON("spec":{"replicas":1,"selector":{"matchLabels":{"app.kubernetes.io/name":""}},"template":{)
    JSON("spec":{"containers":[{"args":["--"],"command":["env":[{"name":"","value":""},{"name":)
    JSON("","valueFrom":{"fieldRef":{"fieldPath":"metadata.name"}}},{"name":"configMapKeyRef":)
    JSON("","valueFrom":{"secretKeyRef":{"key":"","name":""}}}],"image":"imagePullPolicy":"")
    JSON("livenessProbe":{"httpGet":{"path":"/healthz","port":8080},"initialDelaySeconds":)
    JSON("ports":[{"containerPort":8080,"name":"http","protocol":"TCP"}],"readinessProbe":{)
    JSON("resources":{"limits":{"cpu":"1","memory":"1Gi"},"requests":{"cpu":"100m","memory":"Mi"}},)
    JSON("securityContext":{"allowPrivilegeEscalation":false,"capabilities":{"drop":["ALL"]},)
    JSON("readOnlyRootFilesystem":true,"runAsNonRoot":true,"runAsUser":65534},)
    JSON("volumeMounts":[{"mountPath":"/etc/","name":""}]}],"volumes":[{"configMap":{"name":"")
    JSON({"apiVersion":"v1","data":{"kind":"ConfigMap","kind":"Secret","kind":"Service","metadata":)
    JSON("spec":{"ports":[{"port":80,"targetPort":8080}],"selector":{"app":"type":"ClusterIP"}})
    JSON("metadata":{"annotations":{"kubectl.kubernetes.io/last-applied-configuration":)
    JSON("{\"apiVersion\":\"/v1\",\"kind\":\"\",\"metadata\":{\"annotations\":{},\"labels\":{\"")
    JSON("\"},\"name\":\"\",\"namespace\":\"\"},\"spec\":{\"}}\n"},"creationTimestamp":"20")
    JSON("Z","finalizers":["generation":1,"labels":{"app.kubernetes.io/managed-by":"Helm"},)
    JSON("managedFields":[{"apiVersion":"/v1","fieldsType":"FieldsV1","fieldsV1":{"f:metadata":{)
    JSON("manager":"","operation":"Apply","operation":"Update","subresource":"status","time":"20")
    JSON("Z"}],"name":"","namespace":"","ownerReferences":[{"apiVersion":"blockOwnerDeletion":true,)
    JSON("controller":true,"kind":"","uid":""},"spec":{"status":{"conditions":[{)
    JSON("lastTransitionTime":"Z","message":"","observedGeneration":1,"reason":"","status":"True",)
    JSON("type":"Ready"}]}})

    /* Access control, storage, networking and batch kinds. */
    "k8s\000\012+\012\034rbac.authorization.k8s.io/v1\022\013ClusterRole\022\022ClusterRoleBinding"
    "\012\003get\012\004list\012\005watch\012\006create\012\006update\012\005patch\012\006delete"
    "\012\016ServiceAccount\022\000\032\012\031rbac.authorization.k8s.io\022\004Role\032"
    JSON("f:roleRef":{},"f:subjects":{}}"f:rules":{}}"f:automountServiceAccountToken":{},)
    "\012\002v1\022\025PersistentVolumeClaim\012\015ReadWriteOnce\012\007storage\012Filesystem"
    "\012\005Boundkubernetes.io/pvc-protectionpv.kubernetes.io/bind-completed\022\003yes"
    "pv.kubernetes.io/bound-by-controllerpv.kubernetes.io/provisioned-by"
    "volume.kubernetes.io/selected-nodevolume.kubernetes.io/storage-provisioner"
    JSON("f:spec":{"f:accessModes":{},"f:capacity":{".":{},"f:storage":{}},"f:claimRef":{},"f:csi")
    JSON("f:driver":{},"f:fsType":{},"f:volumeAttributes":{},"f:volumeHandle":{}},)
    JSON("f:persistentVolumeReclaimPolicy":{},"f:storageClassName":{},"f:volumeMode":{},)
    JSON("f:volumeName":{}"f:finalizers":{".":{},"v:\"kubernetes.io/")
    "\012\024networking.k8s.io/v1\022\007Ingress\015NetworkPolicy\011IPAddress"
    "ipaddress.kubernetes.io/ip-family\022\004IPv4ipaddress.kubernetes.io/managed-by"
    "\022\022ipallocator.k8s.io\012\016kube-apiserver\022\006Update"
    JSON("f:spec":{"f:parentRef":{}}}"f:egress":{},"f:ingress":{},"f:ingressClassName":{},)
    JSON("f:podSelector":{},"f:policyTypes":{}}})
    "\012\010batch/v1\022\003Job\007CronJobbatch.kubernetes.io/controller-uid"
    "batch.kubernetes.io/job-name\012NonIndexed\023TerminatingOrFailed\011OnFailure\011Completed"
    JSON("f:backoffLimit":{},"f:completionMode":{},"f:completions":{},"f:manualSelector":{},)
    JSON("f:parallelism":{},"f:podReplacementPolicy":{},"f:suspend":{},"f:completionTime":{},)
    JSON("f:succeeded":{},"f:terminating":{},"f:uncountedTerminatedPods":{}}})

    /* ConfigMap and Secret. */
    "k8s\000\012\017\012\002v1\022\011ConfigMap\022k8s\000\012\014\012\002v1\022\006Secret\022"
    "-----BEGIN CERTIFICATE-----\nMII\n-----END CERTIFICATE-----\n\012\007tls.key\022"
    "-----BEGIN PRIVATE KEY-----\nMII\n-----END PRIVATE KEY-----\n\032\021kubernetes.io/tls"
    "\032\006Opaque\032\000\"\000"
    JSON({"f:data":{".":{},"f:tls.crt":{},"f:tls.key":{}},"f:type":{}})

    /* Node and Lease. */
    "k8s\000\012\012\012\002v1\022\004Node\022Z \012\027beta.kubernetes.io/arch\022\005amd64"
    "Z\036\012\025beta.kubernetes.io/os\022\005linuxZ\033\012\022kubernetes.io/arch\022\005amd64Z"
    "\012\026kubernetes.io/hostname\022\012 node.kubernetes.io/instance-type\022"
    "\012\035topology.kubernetes.io/region\022\012\033topology.kubernetes.io/zone\022"
    "b!\012\034node.alpha.kubernetes.io/ttl\022\0010"
    "b>\0126volumes.kubernetes.io/controller-managed-attach-detach\022\004true"
    JSON("f:spec":{"f:podCIDR":{},"f:podCIDRs":{},"f:providerID":{}}})
    JSON({"f:status":{"f:addresses":{".":{},"k:{\"type\":\"Hostname\"}":{".":{},"f:address":{},)
    JSON("f:allocatable":{".":{},"f:cpu":{},"f:ephemeral-storage":{},"f:hugepages-1Gi":{},)
    JSON("f:hugepages-2Mi":{},"f:memory":{},"f:pods":{}},"f:capacity":{".":{},)
    JSON("k:{\"type\":\"DiskPressure\"}":{".":{},"f:lastHeartbeatTime":{},"f:lastTransitionTime":)
    JSON("f:daemonEndpoints":{"f:kubeletEndpoint":{"f:Port":{}}},"f:images":{},"f:nodeInfo":{)
    JSON("f:architecture":{},"f:bootID":{},"f:containerRuntimeVersion":{},"f:kernelVersion":{},)
    JSON("f:kubeletVersion":{},"f:machineID":{},"f:operatingSystem":{},"f:osImage":{},)
    JSON("f:systemUUID":{}}}})
    "\012\021ephemeral-storage\022\012\024\012\015hugepages-1Gi\022\003\012\0010"
    "\012\024\012\015hugepages-2Mi\022\003\012\0010\012\004pods\022\005\012\003110"
    "\012\016MemoryPressure\022\005False\032\010\010"
    "*\032KubeletHasSufficientMemory2'kubelet has sufficient memory available\"a"
    "\012\014DiskPressure*\030KubeletHasNoDiskPressure2\034kubelet has no disk pressure\"g"
    "\012\013PIDPressure*\027KubeletHasSufficientPID2$kubelet has sufficient PID available\""
    "*\014KubeletReady2\037kubelet is posting ready status*\012\012InternalIP\022"
    "k8s\000\012\037\012\026coordination.k8s.io/v1\022\005Lease\022"
    "\022\000\032\017kube-node-lease\"\000*$\012\004Node\032"
    "\012\007kubelet\022\006Update\032\026coordination.k8s.io/v1\"\010\010"
    JSON("f:spec":{"f:acquireTime":{},"f:leaseTransitions":{},)
    JSON("f:spec":{"f:holderIdentity":{},"f:leaseDurationSeconds":{},"f:renewTime":{}}})

    /* Service, Endpoints and EndpointSlice. */
    "k8s\000\012\015\012\002v1\022\007Service\022k8s\000\012\017\012\002v1\022\011Endpoints\022"
    JSON("f:spec":{"f:clusterIP":{},"f:externalTrafficPolicy":{},"f:internalTrafficPolicy":{},)
    JSON("f:ports":{".":{},"k:{\"port\":80,\"protocol\":\"TCP\"}":{".":{},"f:name":{},"f:port":{},)
    JSON("f:protocol":{},"f:targetPort":{}}},"f:selector":{},"f:sessionAffinity":{},"f:type":{}}})
    "\"\011ClusterIP:\004NoneB\000R\000Z\000`\000h\000\212\001\013SingleStack\222\001"
    "\232\001\004IPv4\262\001\007Cluster\032\002\012\000\032\000\"\000"
    "Z9\012\"endpoints.kubernetes.io/managed-by\022\023endpoint-controllerZ"
    "k8s\000\012$\012\023discovery.k8s.io/v1\022\015EndpointSlice\022"
    "ZI\012&endpointslice.kubernetes.io/managed-by\022\037endpointslice-controller.k8s.ioZ"
    "\012\032kubernetes.io/service-name\022"
    "bH\0120endpoints.kubernetes.io/last-change-trigger-time\022\02420"
    JSON({"f:addressType":{},"f:endpoints":{},"f:metadata":{"f:annotations":{".":{},)
    JSON("f:endpoints.kubernetes.io/last-change-trigger-time":{}},"f:generateName":{},"f:labels":)
    JSON("f:endpointslice.kubernetes.io/managed-by":{},"f:kubernetes.io/service-name":{}},)
    JSON("f:subsets":{}}"f:ports":{}})
    "\022\006\010\001\020\001\030\000\"\022\003TCP\030\"\004IPv4\032\000\"\000"

    /* Workload controllers. */
    "\012\007apps/v1\022\013StatefulSet\022\011DaemonSet\022\022ControllerRevision"
    "controller-revision-hashstatefulset.kubernetes.io/pod-nameapps.kubernetes.io/pod-index"
    JSON("f:podManagementPolicy":{},"f:serviceName":{},"f:updateStrategy":{"f:currentRevision":{},)
    "k8s\000\012\025\012\007apps/v1\022\012Deployment\022"
    "k8s\000\012\025\012\007apps/v1\022\012ReplicaSet\022"
    "\012)deployment.kubernetes.io/desired-replicas\022"
    "\012%deployment.kubernetes.io/max-replicas\022"
    "b&\012!deployment.kubernetes.io/revision\022\0011"
    JSON({"f:metadata":{"f:annotations":{".":{},"f:deployment.kubernetes.io/desired-replicas":{},)
    JSON("f:deployment.kubernetes.io/max-replicas":{},"f:deployment.kubernetes.io/revision":{}}},)
    JSON("f:status":{"f:availableReplicas":{},"f:conditions":{".":{},"k:{\"type\":\"Available\"}":)
    JSON({".":{},"f:lastTransitionTime":{},"f:lastUpdateTime":{},"f:message":{},"f:reason":{},)
    JSON("f:status":{},"f:type":{}},"k:{\"type\":\"Progressing\"}":"f:fullyLabeledReplicas":{},)
    JSON("f:observedGeneration":{},"f:readyReplicas":{},"f:replicas":{},"f:updatedReplicas":{}}})
    JSON("f:spec":{"f:progressDeadlineSeconds":{},"f:replicas":{},"f:revisionHistoryLimit":{},)
    JSON("f:selector":{},"f:strategy":{"f:rollingUpdate":{".":{},"f:maxSurge":{},)
    JSON("f:maxUnavailable":{}},"f:type":{}},"f:template":{"f:metadata":{"f:annotations":{".":{},)
    "\012\015RollingUpdate\022\026\012\011\010\001\020\000\032\00325%\022\011\010\001\020\000\032"
    "\00325%(\0000\0128\000H\330\004\032\012\011Available\022\004True\"\030MinimumReplicasAvailable"
    "*$Deployment has minimum availability.2\010\010\012\013Progressing\022\004True"
    "\"\026NewReplicaSetAvailable*ReplicaSet \"\" has successfully progressed.2\010\010"

    /* Pod: managed fields. */
    JSON("f:affinity":{".":{},"f:nodeAffinity":{".":{},"f:podAntiAffinity":{".":{},)
    JSON("f:preferredDuringSchedulingIgnoredDuringExecution":{},)
    JSON("f:requiredDuringSchedulingIgnoredDuringExecution":{}}},"f:hostNetwork":{},)
    JSON("f:imagePullSecrets":{"f:initContainers":{"f:lifecycle":{".":{},"f:preStop":{"f:exec":{)
    JSON("f:nodeSelector":{},"f:priorityClassName":{},"f:serviceAccount":{},)
    JSON("f:serviceAccountName":{},"f:tolerations":{},"f:topologySpreadConstraints":{"f:envFrom":)
    JSON("f:emptyDir":{},"f:hostPath":{"f:persistentVolumeClaim":{".":{},"f:claimName":{}}})
    JSON("f:secret":{".":{},"f:defaultMode":{},"f:secretName":{}}}"f:startupProbe":"f:tcpSocket":)
    JSON("f:fsGroup":{},"f:privileged":{},"f:readOnlyRootFilesystem":{},"f:runAsGroup":{},)
    JSON("f:runAsNonRoot":{},"f:runAsUser":{},"f:seccompProfile":{".":{},"f:type":{}}},)
    JSON("f:meta.helm.sh/release-name":{},"f:meta.helm.sh/release-namespace":{}},"f:labels":{".":)
    JSON({},"f:app.kubernetes.io/component":{},"f:app.kubernetes.io/instance":{},)
    JSON("f:app.kubernetes.io/managed-by":{},"f:app.kubernetes.io/name":{},)
    JSON("f:app.kubernetes.io/part-of":{},"f:app.kubernetes.io/version":{},"f:helm.sh/chart":{})
    JSON({"f:metadata":{"f:annotations":{".":{},)
    JSON("f:kubectl.kubernetes.io/last-applied-configuration":{}},"f:generateName":{},)
    JSON("f:labels":{".":{},"f:app":{},"f:pod-template-hash":{}},"f:ownerReferences":{".":{},)
    JSON("k:{\"uid\":\"\"}":{}}},"f:spec":{"f:containers":{"k:{\"name\":\"\"}":{".":{},"f:args":{},)
    JSON("f:command":{},"f:env":{".":{},"k:{\"name\":\"\"}":{".":{},"f:name":{},"f:value":{}},)
    JSON("k:{\"name\":\"\"}":{".":{},"f:name":{},"f:valueFrom":{".":{},"f:fieldRef":{}}},)
    JSON("f:configMapKeyRef":{}"f:secretKeyRef":{}}}},"f:image":{},"f:imagePullPolicy":{},)
    JSON("f:livenessProbe":{".":{},"f:failureThreshold":{},"f:httpGet":{".":{},"f:path":{},)
    JSON("f:port":{},"f:scheme":{}},"f:initialDelaySeconds":{},"f:periodSeconds":{},)
    JSON("f:successThreshold":{},"f:timeoutSeconds":{}},"f:name":{},"f:ports":{".":{},)
    JSON("k:{\"containerPort\":8080,\"protocol\":\"TCP\"}":{".":{},"f:containerPort":{},)
    JSON("f:name":{},"f:protocol":{}}},"f:readinessProbe":{".":{},"f:failureThreshold":{},)
    JSON("f:resources":{".":{},"f:limits":{".":{},"f:cpu":{},"f:memory":{}},"f:requests":{".":{},)
    JSON("f:cpu":{},"f:memory":{}}},"f:securityContext":{".":{},"f:allowPrivilegeEscalation":{},)
    JSON("f:capabilities":{".":{},"f:drop":{}},"f:terminationMessagePath":{},)
    JSON("f:terminationMessagePolicy":{},"f:volumeMounts":{".":{},"k:{\"mountPath\":\"/etc/\"}":)
    JSON({".":{},"f:mountPath":{},"f:name":{},"f:readOnly":{}}}}},"f:dnsPolicy":{},)
    JSON("f:enableServiceLinks":{},"f:restartPolicy":{},"f:schedulerName":{},)
    JSON("f:securityContext":{},"f:terminationGracePeriodSeconds":{},"f:volumes":{".":{},)
    JSON("k:{\"name\":\"\"}":{".":{},"f:configMap":{".":{},"f:defaultMode":{},"f:name":{}},)
    JSON("f:name":{}}}}})
    JSON({"f:status":{"f:conditions":{"k:{\"type\":\"ContainersReady\"}":{".":{},)
    JSON("f:lastProbeTime":{},"f:lastTransitionTime":{},"f:status":{},"f:type":{}},)
    JSON("k:{\"type\":\"Initialized\"}":{".":{},"f:lastProbeTime":{},"f:lastTransitionTime":{},)
    JSON("f:status":{},"f:type":{}},"k:{\"type\":\"PodReadyToStartContainers\"}":{".":{},)
    JSON("f:lastProbeTime":{},"f:lastTransitionTime":{},"f:status":{},"f:type":{}},)
    JSON("k:{\"type\":\"Ready\"}":{".":{},"f:lastProbeTime":{},"f:lastTransitionTime":{},)
    JSON("f:status":{},"f:type":{}}},"f:containerStatuses":{},"f:hostIP":{},"f:hostIPs":{},)
    JSON("f:phase":{},"f:podIP":{},"f:podIPs":{".":{},"k:{\"ip\":\"10.\"}":{".":{},"f:ip":{}}},)
    JSON("f:startTime":{}}})

    /* Pod: defaults and status. */
    "k8s\000\012\011\012\002v1\022\003Pod\022\012\021pod-template-hash\022\012"
    "\012\025kube-api-access-\022k\322\001h\012\016\"\014\012\000\020\227\034\032\005token\012(\032"
    "&\012\022\012\020kube-root-ca.crt\022\020\012\006ca.crt\022\006ca.crt\012)\022'\012%\012\011"
    "namespace\022\030\012\002v1\022\022metadata.namespace\020\244\003\022"
    "registry.k8s.io/docker.io/library/quay.io/ghcr.io/\012\015spec.nodeName\014status.podIP"
    "\012\003cpu\022\006\012\004100m\022\017\012\006memory\022\007\012\005128Mi"
    "\020\001\032-/var/run/secrets/kubernetes.io/serviceaccount\"\0002\000R"
    "\032\000\032\000\"\004HTTP\020\030\001 \012(\0010\003j\024/dev/termination-log"
    "r\014IfNotPresentz\012\005\022\003ALL\012\016RuntimeDefault"
    "\200\001\000\210\001\000\220\001\000\242\001\004File\032\006Always \0362\014ClusterFirst"
    "B\007defaultJ\007defaultRX\000`\000h\000r\000\202\001\000\212\001\000\232\001\021"
    "default-scheduler\262\0016\012\034node.kubernetes.io/not-ready\022\006Exists\032\000\"\011"
    "NoExecute(\254\002\262\0018\012\036node.kubernetes.io/unreachable\022\006Exists\032\000\"\011"
    "NoExecute(\254\002\302\001\000\310\001\000\360\001\001\372\001\024PreemptLowerPriority\032"
    "\"\012NoSchedule\012\007Pending\012\007Running\0223"
    "\012\031PodReadyToStartContainers\022\004True\032\000\"\010\010"
    "\020\000*\0002\0008\000\022%\012\013Initialized\022\004True\032\000\"\010\010"
    "\020\000*\0002\0008\000\022\037\012\005Ready\022\004True\032\000\"\010\010"
    "\020\000*\0002\0008\000\022)\012\017ContainersReady\022\004True\032\000\"\010\010"
    "\020\000*\0002\0008\000\022&\012\014PodScheduled\022\004True\032\000\"\010\010"
    "\022\014\022\012\012\010\010\020\000\032\000 \001(\0002@sha256:BMcontainerd://"
    "J\012BestEffortZ\000J\012GuaranteedZ\000J\011BurstableZ\000b"

    /* Event. */
    "k8s\000\012\013\012\002v1\022\005Event\022"
    "\032\021ScalingReplicaSet\"Scaled up replica set  from 0 to "
    "*\031\012\025deployment-controller\022\0002\010\010"
    "\032\020SuccessfulCreate\"(combined from similar events): Created pod: "
    "*\031\012\025replicaset-controller\022\0002\010\010"
    "\032\011Scheduled\"Successfully assigned *\025\012\021default-scheduler\022\0002\010\010"
    "\032\007Pulling\"Pulling image \"Successfully pulled image \" including waiting). Image size: "
    "\032\006Pulled\"Container image \"\" already present on machine*\012\007kubelet\022"
    "spec.containers{}\032\007Created\"Created container: \032\007Started\"Started container "
    "\032\007Killing\"Stopping container \032\007BackOff\"Back-off restarting failed container "
    "\032\011Unhealthy\"Readiness probe failed: J\007Warning"
    "\020\000@\001J\006NormalR\000b\000r\000z\000\032\000\"\000"
    "\012\016kube-scheduler\022\006Update\032\020events.k8s.io/v1\"\010\010"
    JSON({"f:action":{},"f:eventTime":{},"f:note":{},"f:reason":{},"f:regarding":{},)
    JSON("f:reportingController":{},"f:reportingInstance":{},"f:type":{}})
    JSON({"f:count":{},"f:firstTimestamp":{},"f:involvedObject":{},"f:lastTimestamp":{},)
    JSON("f:message":{},"f:reason":{},"f:reportingComponent":{},"f:reportingInstance":{},)
    JSON("f:source":{"f:component":{},"f:host":{}},"f:type":{}})

    /* The metadata of every object. */
    "\012\033app.kubernetes.io/component\022\012\032app.kubernetes.io/instance\022"
    "Z$\012\034app.kubernetes.io/managed-by\022\004HelmZ\012\026app.kubernetes.io/name\022"
    "\012\031app.kubernetes.io/part-of\022\012\031app.kubernetes.io/version\022"
    "\012\015helm.sh/chart\022\012\031meta.helm.sh/release-name\022"
    "\012\036meta.helm.sh/release-namespace\022\012\004helm\022\006Update\032\002v1\"\010\010"
    "\0120kubectl.kubernetes.io/last-applied-configuration\022"
    "\012\031kubectl-client-side-apply\022\006Update\032\007apps/v1\"\010\010"
    "\012\012Deployment\032\012\012ReplicaSet\032*\007apps/v10\0018\001\212\001"
    "\012\007kubelet\022\006Update\032\002v1\"\010\010B\006status\022\032\013kube-system\"\000*$"
    "\012\027kube-controller-manager\022\006Update\032\002v1\"\010\010"
    "2\0008\000B\010\010\006\020\0002\010FieldsV1:";
                                                                                                                /* clang-format on */

                                                                                                                struct slice
                                                                                                                dictionary_bytes(
                                                                                                                    void)
                                                                                                                {
                                                                                                                    return slice_of(
                                                                                                                        text,
                                                                                                                        sizeof text -
                                                                                                                            1);
                                                                                                                }
