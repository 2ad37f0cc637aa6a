"""docs/kubernetes.md#kubeadm, with the real kubeadm and a client that writes throughout."""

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
from machines import CERTIFICATE_KEY, NEW, OLD, PATCHED, PATCHES, REPOSITORY, SKIPPED

from harness import etcdrpc as pb
from harness.cluster import WAIT_S, NewEtcd, wait_until
from harness.rpc import prefix_end

ETCD = "registry.k8s.io/etcd:3.6.5-0"
NEXT_TAG = "1.0.0"  # of the same image
PKI = "/etc/kubernetes/pki/etcd"
MANIFEST = "/etc/kubernetes/manifests/etcd.yaml"


def join(machine, patches=PATCHED):
    machine.load_control_plane()
    output = machine.join(controlPlane={"certificateKey": CERTIFICATE_KEY}, patches=patches)
    assert "[check-etcd]" in output and "Announced new etcd member" in output


def upgrade(machine, command, version=NEW, patches=PATCHED, timeout="5m", succeeds=True):
    options = {"patches": patches, "skipPhases": SKIPPED}
    target = {"kubernetesVersion": version, "forceUpgrade": True} if command == "apply" else {}
    return machine.kubeadm("upgrade", command, succeeds=succeeds, config=[
        ("UpgradeConfiguration", {command: options | target, "timeouts": {"upgradeManifests": timeout}})])


def reset(machine):
    output = machine.kubeadm("reset", config=[("ResetConfiguration", {"force": True})])
    assert "Failed to remove etcd member" not in output
    wait_until(lambda: "RUNNING" not in machine.ctr("tasks", "list"), "the static pods did not stop")


def wait_reconnected(machine):
    """The API server has a client for each resource, which may still be backing off when /readyz succeeds."""
    core, rbac, system = "/api/v1", "/apis/rbac.authorization.k8s.io/v1", "namespaces/kube-system"
    for path in (f"{core}/nodes", f"{core}/{system}/pods", f"{core}/{system}/configmaps", f"{rbac}/clusterroles",
                 f"{rbac}/clusterrolebindings", f"{rbac}/{system}/roles", f"{rbac}/{system}/rolebindings"):
        wait_until(lambda: machine.api.call("GET", f"{path}/absent")[0] == 404, f"{path} did not recover")
    wait_until(lambda: machine.api.call("GET", "/readyz")[0] == 200, "the API server did not recover")


def set_image(machine, tag):
    """Edits the ClusterConfiguration that the cluster stores."""
    machine.site.load(machine.site.images["holdfast"], f"{REPOSITORY}/etcd:{tag}")
    path = "/api/v1/namespaces/kube-system/configmaps/kubeadm-config"
    config = yaml.safe_load(machine.api.must("GET", path)["data"]["ClusterConfiguration"])
    config["etcd"]["local"] |= {"imageRepository": REPOSITORY, "imageTag": tag}
    machine.api.must("PATCH", path, {"data": {"ClusterConfiguration": yaml.safe_dump(config)}})


def ctl(machine, *arguments):
    return machine.execute("etcd", "etcdctl", f"--cacert={PKI}/ca.crt", f"--cert={PKI}/healthcheck-client.crt",
                           f"--key={PKI}/healthcheck-client.key", "--endpoints=https://127.0.0.1:2379", *arguments)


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


def test_init_join_renew_upgrade_and_reset(empty_site):
    site = empty_site
    machines = first, second, third = [site.add(f"cp{i}") for i in (1, 2, 3)]
    first.init(site.local)
    with contextlib.closing(Writer(machines)) as writer:
        writer.check(first)
        join(second)
        writer.check(first, second)
        join(third)
        writer.check(*machines)
        assert ctl(first, "endpoint", "health", "--cluster").count("is healthy") == 3

        containers = [m.container("etcd") for m in machines]
        second.run("kubeadm", "certs", "renew", "all")
        for port, name in ((2379, "server"), (2380, "peer")):
            renewed = ssl.PEM_cert_to_DER_cert(second.path(f"{PKI}/{name}.crt").read_text())
            wait_until(lambda: served_certificate(second, port) == renewed, f"the {name} certificate is the old one")
        assert [m.container("etcd") for m in machines] == containers
        assert not any(site.directory.glob("*/var/log/pods/*/etcd/[1-9].log")), "a member has restarted"

        set_image(first, NEXT_TAG)
        for machine in machines:
            upgrade(machine, "apply" if machine is first else "node")
            assert machine.image_of("etcd") == f"{REPOSITORY}/etcd:{NEXT_TAG}"
            writer.check(*machines)

        reset(third)
        writer.check(first, second)
        first.run("kubectl", "delete", "node", third.name)
        join(third)
        writer.check(*machines)

        site.route_to(third)
        reset(first)
        writer.check(second, third)
        reset(second)
        writer.check(third)
        reset(third)


def test_failed_upgrade_is_rolled_back(empty_site):
    site = empty_site
    machine = site.add("cp1")
    machine.init(site.local)
    with contextlib.closing(Writer([machine])) as writer:
        writer.check(machine)
        set_image(machine, NEXT_TAG)
        plan = machine.run("kubeadm", "upgrade", "plan", NEW, "--ignore-preflight-errors=all")
        assert re.search(rf"etcd +cp1 +{site.tag} +3.6.5-0", plan), "it ignores imageTag, as the documentation says"
        logs = set()  # the kubelet deletes them with the pod
        with contextlib.closing(Loop(lambda: logs.add(machine.logs("*_etcd-*")), 0.5)):
            output = upgrade(machine, "apply", patches=None, timeout="20s", succeeds=False)
        assert "rolled the state back to pre-upgrade state" in output
        assert any("/var/lib/etcd/member: Permission denied" in log for log in logs)
        assert machine.image_of("etcd") == f"{REPOSITORY}/etcd:{site.tag}"
        writer.check(machine)

        # If the old pod does not recover either, kubeadm "restores" its copy of the data with this command,
        # which only adds a subdirectory.
        copy, = machine.path("/etc/kubernetes/tmp").glob("kubeadm-backup-etcd-*")
        machine.run("cp", "-r", f"/etc/kubernetes/tmp/{copy.name}", "/var/lib/etcd")
        container = machine.container("etcd")
        machine.kill(container)
        wait_until(lambda: machine.container("etcd") not in (None, container))
        writer.check(machine)

        wait_reconnected(machine)
        upgrade(machine, "apply", version=OLD)  # only Holdfast
        assert machine.image_of("etcd") == f"{REPOSITORY}/etcd:{NEXT_TAG}"
        writer.check(machine)


@pytest.mark.skipif(not os.path.exists(NewEtcd.program), reason="needs etcd from `make peers`")
def test_switch_from_etcd(empty_site):
    site = empty_site
    machines = first, second, third = [site.add(f"cp{i}") for i in (1, 2, 3)]
    site.load(images.of_programs(site.directory, "etcd", [NewEtcd.program, f"{NewEtcd.program}ctl"]), ETCD)
    first.init({}, patches=None)
    join(second, patches=None)
    join(third, patches=None)
    with contextlib.closing(Writer(machines)) as writer:
        writer.check(*machines)

        # A rolling update cannot work, and kubeadm does not attempt one.
        set_image(first, site.tag)
        assert "Skipping etcd upgrade" in upgrade(first, "apply")
        assert first.image_of("etcd") == ETCD

        for machine in machines:
            patched = machine.run("kubectl", "patch", "--local", f"--filename={MANIFEST}", "--output=yaml",
                                  f"--patch-file={PATCHES}/etcd+strategic.yaml")
            machine.path("/etc/kubernetes/patched.yaml").write_text(patched)
            machine.path("/etc/kubernetes/holdfast.yaml").write_text(machine.run(
                "kubectl", "set", "image", "--local", "--filename=/etc/kubernetes/patched.yaml", "--output=yaml",
                f"etcd={REPOSITORY}/etcd:{site.tag}"))
        for machine in machines:
            machine.path(MANIFEST).unlink()
        wait_until(lambda: not any(machine.container("etcd") for machine in machines), "etcd did not stop")
        for machine in machines:
            machine.path("/etc/kubernetes/holdfast.yaml").rename(machine.path(MANIFEST))
        writer.check(*machines)
        assert all(any(machine.path("/var/lib/etcd").glob("member.old-*")) for machine in machines)

        wait_reconnected(first)
        set_image(first, NEXT_TAG)
        upgrade(second, "node")
        assert second.image_of("etcd") == f"{REPOSITORY}/etcd:{NEXT_TAG}"
        writer.check(*machines)
