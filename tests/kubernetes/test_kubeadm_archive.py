"""The commands of docs/kubernetes.md#enable-the-archive, as they are printed there."""

import os
import re
import textwrap

from control_plane import UNELECTED
from machines import COMPONENTS, PATCHES

from harness.cluster import HOLDFASTCTL, run, wait_until
from harness.pages import text_of

SHOP = """---
{apiVersion: v1, kind: Pod, metadata: {name: once}, spec: {restartPolicy: Never, POD}}
---
{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {
  selector: {matchLabels: {app: db}}, template: {metadata: {labels: {app: db}}, spec: {POD}}}}
""".replace("POD", 'terminationGracePeriodSeconds: 1, containers: [{name: main, image: "pause:test"}]')


def example(text):
    """Returns the guide's code block that contains `text`."""
    blocks = text_of("kubernetes.md#kubeadm").split("\n\n")
    found, = (block for block in blocks if block.startswith("    ") and text in block)
    return textwrap.dedent(found)


def test_archive_drill_and_undelete(empty_site):
    machine = empty_site.add("cp1")
    machine.init(empty_site.local, **UNELECTED)

    def shell(command):
        return machine.run("sh", "-c", f"cd /run && {command}")

    def phases():
        pods = (machine.api.get("/api/v1/namespaces/shop/pods") or {}).get("items", [])
        return {pod["metadata"]["name"]: pod["status"]["phase"] for pod in pods}

    machine.path("/mnt/backup").mkdir()
    machine.path("/run/bin/holdfastctl").symlink_to(os.path.abspath(HOLDFASTCTL))
    shell(example("backup init"))
    machine.path(f"{PATCHES}/etcd1+strategic.yaml").write_text(example("ETCD_BACKUP_KEYS"))
    wait_until(lambda: all(machine.api.get(f"/api/v1/namespaces/kube-system/pods/{name}-cp1") for name in ("etcd", *COMPONENTS)))
    shell(example("phase control-plane"))

    shell("kubectl create namespace shop")
    wait_until(lambda: machine.api.get("/api/v1/namespaces/shop/serviceaccounts/default"))
    run([*machine.enter, "kubectl", "--namespace=shop", "create", "--filename=-"], stdin=SHOP.encode())
    wait_until(lambda: phases() == {"once": "Running", "db-0": "Running"})
    shell(example("backup drill"))
    shell("kubectl delete namespace shop")

    preview = example("--kubernetes-namespace")
    output = shell(preview)
    assert "pod once was running with restartPolicy Never" in output
    machine.kill(machine.container("kube-controller-manager"))
    shell(preview.replace("--dry-run", ""))
    wait_until(lambda: phases() == {"once": "Failed", "db-0": "Running"})
    output = shell(f"{preview} --revision " + re.search(r"Target +revision ([0-9]+)", output)[1])
    assert "Would put 0 of" in output and "created again since" not in output and "still being deleted" not in output
