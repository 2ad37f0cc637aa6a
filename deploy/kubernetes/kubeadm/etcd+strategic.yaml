# Pass this directory with --patches to kubeadm init, join and upgrade; see docs/kubernetes.md#kubeadm.
#
# Holdfast's image runs as an unprivileged user, but kubeadm makes the data directory and the keys
# accessible to root only. As their owner, Holdfast needs none of root's capabilities.
#
# The image is deliberately not set here. It belongs in the ClusterConfiguration, which the cluster
# stores: otherwise an upgrade without --patches would try to replace Holdfast with etcd.
spec:
  containers:
    - name: etcd
      securityContext:
        runAsUser: 0
        runAsGroup: 0
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: tmp, mountPath: /tmp} # where `restore` and `backup drill` replay the archive
  volumes:
    - {name: tmp, emptyDir: {}}
