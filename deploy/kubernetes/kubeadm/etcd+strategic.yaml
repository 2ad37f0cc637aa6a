# Replaces etcd with Holdfast in a kubeadm control plane. kubeadm generates etcd's static pod with its
# usual flags, certificates and probes, and this patch swaps the image:
#     kubeadm init --patches deploy/kubernetes/kubeadm
# The image (deploy/container/Containerfile) must be present on the node. It has `etcd` in its PATH.
spec:
  containers:
    - name: etcd
      image: holdfast
      # The data directory on the node is owned by root.
      securityContext:
        runAsUser: 0
        runAsGroup: 0
        allowPrivilegeEscalation: false
