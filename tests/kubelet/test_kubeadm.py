"""docs/kubeadm.md, with the real kubeadm and a client that writes throughout."""

import contextlib
import functools
import itertools
import json
import os
import re
import socket
import ssl

import grpc
import images
import pytest
import yaml
from api import Loop
from etcd3 import etcdrpc as pb
from machines import PATCHES, Site

from harness.cluster import WAIT_S, NewEtcd, wait_until
from harness.rpc import prefix_end

OLD, NEW = "v1.34.2", "v1.34.3"
REPOSITORY = "registry.example.com/holdfast"
ETCD = "registry.k8s.io/etcd:3.6.5-0"
NEXT_TAG = "1.0.0"  # of the same image
TOKEN = "abcdef.0123456789abcdef"
CERTIFICATE_KEY = "00" * 32
PKI = "/etc/kubernetes/pki/etcd"
MANIFEST = "/etc/kubernetes/manifests/etcd.yaml"
# The preflight checks need a container runtime, and the add-ons need their images.
SKIPPED = ["preflight", "addon"]
REGISTRATION = {"criSocket": "unix:///absent"}
PATCHED = {"directory": PATCHES}


@pytest.fixture
def tag(image):
    return image[0].partition(":")[2]


@pytest.fixture
def site(tmp_path, image, tag):
    with contextlib.closing(Site(str(tmp_path), (OLD, NEW))) as created:
        created.images |= {f"{REPOSITORY}/etcd:{name}": image[1] for name in (tag, NEXT_TAG)}
        yield created


def init(machine, local, patches=PATCHED):
    machine.site.route_to(machine)
    machine.kubeadm("init", "--upload-certs", config=[
        ("InitConfiguration", {
            "nodeRegistration": REGISTRATION, "bootstrapTokens": [{"token": TOKEN}], "certificateKey": CERTIFICATE_KEY,
            "patches": patches, "skipPhases": SKIPPED}),
        ("ClusterConfiguration", {
            "kubernetesVersion": OLD, "controlPlaneEndpoint": machine.site.address, "etcd": {"local": local},
            "encryptionAlgorithm": "ECDSA-P256",
            "controllerManager": {"extraArgs": [{"name": "node-monitor-grace-period", "value": "24h"}]}})])


def join(machine, patches=PATCHED):
    discovery = {"token": TOKEN, "apiServerEndpoint": f"{machine.site.address}:6443", "unsafeSkipCAVerification": True}
    output = machine.kubeadm("join", config=[("JoinConfiguration", {
        "nodeRegistration": REGISTRATION, "discovery": {"bootstrapToken": discovery}, "skipPhases": ["preflight"],
        "controlPlane": {"certificateKey": CERTIFICATE_KEY}, "patches": patches})])
    assert "[check-etcd]" in output and "Announced new etcd member" in output


def upgrade(machine, command, version=NEW, patches=PATCHED, timeout="5m", succeeds=True):
    options = {"patches": patches, "skipPhases": SKIPPED}
    target = {"kubernetesVersion": version, "forceUpgrade": True} if command == "apply" else {}
    return machine.kubeadm("upgrade", command, succeeds=succeeds, config=[
        ("UpgradeConfiguration", {command: options | target, "timeouts": {"upgradeManifests": timeout}})])


def reset(machine):
    output = machine.kubeadm("reset", config=[("ResetConfiguration", {"force": True, "criSocket": "unix:///absent"})])
    assert "Failed to remove etcd member" not in output
    wait_until(lambda: not machine.kubelet.pods, "the static pods did not stop")


def set_image(machine, tag):
    """Edits the ClusterConfiguration that the cluster stores."""
    path = "/api/v1/namespaces/kube-system/configmaps/kubeadm-config"
    config = yaml.safe_load(machine.api.must("GET", path)["data"]["ClusterConfiguration"])
    config["etcd"]["local"] |= {"imageRepository": REPOSITORY, "imageTag": tag}
    machine.api.must("PATCH", path, {"data": {"ClusterConfiguration": yaml.safe_dump(config)}})


def ctl(machine, *arguments):
    status, output = machine.etcd_pod().containers[0].execute([
        "etcdctl", f"--cacert={PKI}/ca.crt", f"--cert={PKI}/healthcheck-client.crt",
        f"--key={PKI}/healthcheck-client.key", "--endpoints=https://127.0.0.1:2379", *arguments], WAIT_S)
    print(f"{machine.name}# etcdctl {' '.join(arguments)}\n{output}")
    assert status == 0
    return output


def served_certificate(machine, port):
    context = ssl.create_default_context(cafile=machine.path(f"{PKI}/ca.crt"))
    context.load_cert_chain(machine.path(f"{PKI}/peer.crt"), machine.path(f"{PKI}/peer.key"))
    with context.wrap_socket(socket.create_connection((machine.address, port)), server_hostname=machine.name) as tls:
        return tls.getpeercert(binary_form=True)


class Writer:
    """Puts new keys through every machine, and remembers those that were acknowledged."""

    def __init__(self, machines):
        credentials = grpc.ssl_channel_credentials(*(
            machines[0].path(f"{PKI}/{name}").read_bytes()
            for name in ("ca.crt", "healthcheck-client.key", "healthcheck-client.crt")))
        self.channels = {machine: grpc.secure_channel(f"{machine.address}:2379", credentials,
                                                      [("grpc.max_reconnect_backoff_ms", 1000)])
                         for machine in machines}
        self.numbers = itertools.count()
        self.acknowledged = {}  # key: revision
        self.loops = [Loop(functools.partial(self.put, channel)) for channel in self.channels.values()]

    def put(self, channel):
        key = b"/written/%d" % next(self.numbers)
        with contextlib.suppress(grpc.RpcError):
            reply = pb.KVStub(channel).Put(pb.PutRequest(key=key, value=key), timeout=2, wait_for_ready=True)
            self.acknowledged[key] = reply.header.revision

    def check(self, *machines):
        """These machines are the voters, they accept writes, and each has every acknowledged write."""
        count = len(self.acknowledged)
        wait_until(lambda: len(self.acknowledged) > count, "no write is acknowledged")
        expected = dict(self.acknowledged)
        for machine in machines:
            reply = pb.KVStub(self.channels[machine]).Range(
                pb.RangeRequest(key=b"/written/", range_end=prefix_end(b"/written/")), WAIT_S, wait_for_ready=True)
            assert expected.items() <= {kv.value: kv.mod_revision for kv in reply.kvs}.items()
            members = json.loads(ctl(machine, "member", "list", "--write-out=json"))["members"]
            assert sorted((m["name"], m.get("isLearner", False)) for m in members) == sorted(
                (m.name, False) for m in machines)
        print(f"{len(expected)} acknowledged writes are present")

    def close(self):
        for part in [*self.loops, *self.channels.values()]:
            part.close()


def test_init_join_renew_upgrade_and_reset(site, tag):
    machines = first, second, third = [site.add(f"cp{i}") for i in (1, 2, 3)]
    init(first, {"imageRepository": REPOSITORY, "imageTag": tag})
    with contextlib.closing(Writer(machines)) as writer:
        writer.check(first)
        join(second)
        writer.check(first, second)
        join(third)
        writer.check(*machines)
        assert ctl(first, "endpoint", "health", "--cluster").count("is healthy") == 3

        second.run("kubeadm", "certs", "renew", "all")
        for port, name in ((2379, "server"), (2380, "peer")):
            renewed = ssl.PEM_cert_to_DER_cert(second.path(f"{PKI}/{name}.crt").read_text())
            wait_until(lambda: served_certificate(second, port) == renewed, f"the {name} certificate is the old one")
        assert [m.etcd_pod().containers[0].start_count for m in machines] == [1, 1, 1]

        set_image(first, NEXT_TAG)
        for machine in machines:
            upgrade(machine, "apply" if machine is first else "node")
            assert machine.etcd_pod().spec["containers"][0]["image"] == f"{REPOSITORY}/etcd:{NEXT_TAG}"
            writer.check(*machines)

        reset(third)
        writer.check(first, second)
        first.run("kubectl", "delete", "node", third.name)
        third.kubelet.is_registered = False  # the real kubelet would have been restarted
        join(third)
        writer.check(*machines)

        site.route_to(third)
        reset(first)
        writer.check(second, third)
        reset(second)
        writer.check(third)
        reset(third)


def test_failed_upgrade_is_rolled_back(site, tag):
    machine = site.add("cp1")
    init(machine, {"imageRepository": REPOSITORY, "imageTag": tag})
    with contextlib.closing(Writer([machine])) as writer:
        writer.check(machine)
        set_image(machine, NEXT_TAG)
        plan = machine.run("kubeadm", "upgrade", "plan", NEW, "--ignore-preflight-errors=all")
        assert re.search(rf"etcd +cp1 +{tag} +3.6.5-0", plan), "it ignores imageTag, as the documentation says"
        output = upgrade(machine, "apply", patches=None, timeout="20s", succeeds=False)
        assert "rolled the state back to pre-upgrade state" in output
        assert any("/var/lib/etcd/member: Permission denied" in pod.logs() for pod in machine.kubelet.history)
        assert machine.etcd_pod().spec["containers"][0]["image"] == f"{REPOSITORY}/etcd:{tag}"
        writer.check(machine)

        # If the old pod does not recover either, kubeadm "restores" its copy of the data with this command,
        # which only adds a subdirectory.
        copy, = machine.path("/etc/kubernetes/tmp").glob("kubeadm-backup-etcd-*")
        machine.run("cp", "-r", f"/etc/kubernetes/tmp/{copy.name}", "/var/lib/etcd")
        container = machine.etcd_pod().containers[0]
        starts = container.start_count
        container.kill()
        wait_until(lambda: container.start_count > starts)
        writer.check(machine)

        wait_until(lambda: machine.api.call("GET", "/readyz")[0] == 200, "the API server did not recover")
        upgrade(machine, "apply", version=OLD)  # only Holdfast
        assert machine.etcd_pod().spec["containers"][0]["image"] == f"{REPOSITORY}/etcd:{NEXT_TAG}"
        writer.check(machine)


@pytest.mark.skipif(not os.path.exists(NewEtcd.program), reason="needs etcd from `make peers`")
def test_switch_from_etcd(site, tag):
    site.images[ETCD] = images.of_programs(f"{site.directory}/etcd", NewEtcd.program, f"{NewEtcd.program}ctl")
    machines = first, second, third = [site.add(f"cp{i}") for i in (1, 2, 3)]
    init(first, {}, patches=None)
    join(second, patches=None)
    join(third, patches=None)
    with contextlib.closing(Writer(machines)) as writer:
        writer.check(*machines)

        # A rolling update cannot work, and kubeadm does not attempt one.
        set_image(first, tag)
        assert "Skipping etcd upgrade" in upgrade(first, "apply")
        assert first.etcd_pod().spec["containers"][0]["image"] == ETCD

        for machine in machines:
            patched = machine.run("kubectl", "patch", "--local", f"--filename={MANIFEST}", "--output=yaml",
                                  f"--patch-file={PATCHES}/etcd+strategic.yaml")
            machine.path("/tmp/patched.yaml").write_text(patched)
            machine.path("/tmp/holdfast.yaml").write_text(machine.run(
                "kubectl", "set", "image", "--local", "--filename=/tmp/patched.yaml", "--output=yaml",
                f"etcd={REPOSITORY}/etcd:{tag}"))
        for machine in machines:
            machine.path(MANIFEST).unlink()
        wait_until(lambda: not any(machine.etcd_pod() for machine in machines), "etcd did not stop")
        for machine in machines:
            machine.path("/tmp/holdfast.yaml").rename(machine.path(MANIFEST))
        writer.check(*machines)
        assert all(any(machine.path("/var/lib/etcd").glob("member.old-*")) for machine in machines)

        wait_until(lambda: first.api.call("GET", "/readyz")[0] == 200, "the API server did not recover")
        set_image(first, NEXT_TAG)
        upgrade(second, "node")
        assert second.etcd_pod().spec["containers"][0]["image"] == f"{REPOSITORY}/etcd:{NEXT_TAG}"
        writer.check(*machines)
