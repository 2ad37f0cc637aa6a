"""The flags and probes that kubeadm writes into etcd's static pod. tests/kubernetes runs kubeadm itself."""

import pytest

from harness.certs import Authority
from harness.cluster import Node, free_ports, run


class StaticPod(Node):
    def command(self):
        client = f"https://127.0.0.2:{self.client_port}"
        peer = f"https://127.0.0.2:{self.peer_port}"
        return [
            self.program, f"--advertise-client-urls={client}", "--client-cert-auth=true",
            f"--data-dir={self.data_dir}",
            f"--initial-advertise-peer-urls={peer}", f"--initial-cluster={self.name}={peer}",
            f"--listen-client-urls=https://127.0.0.1:{self.client_port},{client}",
            f"--listen-peer-urls={peer}", f"--name={self.name}", "--peer-client-cert-auth=true",
            "--snapshot-count=10000", *self.flags,
        ]


# kubeadm chooses these by the image's tag.
@pytest.mark.parametrize("flags", [
    ["--experimental-initial-corrupt-check=true", "--experimental-watch-progress-notify-interval=5s"],
    ["--feature-gates=InitialCorruptCheck=true", "--watch-progress-notify-interval=5s"],
], ids=["below-3.6", "from-3.6"])
def test_kubeadm_flags_and_probes_work(tmp_path, flags):
    authority = Authority(str(tmp_path))
    server = authority.sign("server", hosts="IP:127.0.0.1,IP:127.0.0.2,DNS:localhost")
    peer = authority.sign("peer", hosts="IP:127.0.0.1,IP:127.0.0.2,DNS:localhost")
    client = authority.sign("apiserver-etcd-client")
    client_port, peer_port, metrics_port = free_ports(3)
    node = StaticPod("control-plane", str(tmp_path), client_port, peer_port, [
        f"--cert-file={server[0]}", f"--key-file={server[1]}",
        f"--trusted-ca-file={authority.cert}", f"--peer-cert-file={peer[0]}",
        f"--peer-key-file={peer[1]}", f"--peer-trusted-ca-file={authority.cert}",
        f"--listen-metrics-urls=http://127.0.0.1:{metrics_port}", *flags])
    try:
        node.start().wait_ready()
        for probe in ("livez", "readyz"):
            run(["curl", "-sSf", f"http://127.0.0.1:{metrics_port}/{probe}"])
        run(["etcdctl", f"--endpoints=https://127.0.0.1:{client_port}",
             f"--cacert={authority.cert}", f"--cert={client[0]}", f"--key={client[1]}",
             "put", "/registry/a", "b"], env={"ETCDCTL_API": "3"})
        node.stop()
    finally:
        node.kill()
