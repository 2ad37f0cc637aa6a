"""Runs the members of deploy/kubernetes/holdfast.yaml with its flags and the certificates that it describes,
but without Kubernetes. The pod names resolve through a hosts file that only the members see."""

import pathlib
import re
import shlex
import subprocess

import pytest
import yaml

from harness.cluster import HOLDFASTCTL, Cluster, Node, run

MANIFEST = pathlib.Path(__file__).resolve().parents[2] / "deploy/kubernetes/holdfast.yaml"

pytestmark = pytest.mark.skipif(
    subprocess.run(["unshare", "--mount", "true"], capture_output=True).returncode != 0,
    reason="a private hosts file needs root and, in a container, permission to mount")


class Pod(Node):
    """As in Kubernetes, each pod has its own address and all use the same ports."""

    def __init__(self, name, *arguments):
        super().__init__(name, *arguments)
        self.ordinal = int(name[1:]) - 1
        self.address = f"127.0.19.{1 + self.ordinal}"
        self.ports = {}

    def flag(self, text):
        variables = {"POD_NAME": f"holdfast-{self.ordinal}", "NAMESPACE": "default",
                     "ZONE": "a" if self.ordinal == 0 else ""}
        text = re.sub(r"\$\((\w+)\)", lambda found: variables[found[1]], text)
        text = re.sub(r":(23\d\d)\b", lambda found: f":{self.ports[found[1]]}", text)
        return text.replace("0.0.0.0", self.address).replace("=/certs/", f"={self.directory}/certs/").replace(
            "/var/lib/holdfast/data", self.data_dir)

    def command(self):
        members = next(o for o in yaml.safe_load_all(MANIFEST.read_text()) if o["kind"] == "StatefulSet")
        container, = members["spec"]["template"]["spec"]["containers"]
        command = shlex.join([self.program, *map(self.flag, container["args"])])
        return ["unshare", "--mount", "sh", "-c",
                f"mount --bind {self.directory}/hosts /etc/hosts && exec {command}"]


def test_members_find_and_trust_one_another():
    with Cluster(3, node_class=Pod) as cluster:
        first = cluster.nodes[0]
        ports = dict(zip(("2379", "2380", "2381"),
                         (first.client_port, first.peer_port, cluster.nodes[1].client_port)))
        command = next(line for line in MANIFEST.read_text().splitlines() if "holdfastctl certs" in line)
        certs = pathlib.Path(cluster.directory, "certs")
        run([HOLDFASTCTL, "certs", str(certs), *shlex.split(command.lstrip("# "))[3:]])
        with open(f"{cluster.directory}/hosts", "w", encoding="ascii") as hosts:
            for node in cluster.nodes:
                node.ports = ports
                hosts.write(f"{node.address} holdfast-{node.ordinal}.holdfast-members.default.svc\n")
        cluster.start()
        for probe in ("livez", "readyz"):
            run(["curl", "-sSf", f"http://{first.address}:{ports['2381']}/{probe}"])
        # Connect through the service name, as a client would.
        name = "holdfast.default.svc"
        run(["curl", "-sSf", "--resolve", f"{name}:{ports['2379']}:{first.address}",
             "--cacert", f"{certs}/ca.crt", "--cert", f"{certs}/root.crt", "--key", f"{certs}/root.key",
             f"https://{name}:{ports['2379']}/v3/kv/range", "-d", '{"key":"YQ=="}'])
