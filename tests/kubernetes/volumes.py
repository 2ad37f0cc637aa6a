"""A provisioner of local volumes. The default class is a directory, and `ext4` is a file system of the claim's size."""

from api import Loop, Watch


class Provisioner:
    """Volumes are never reused, and remain until their machine is closed."""

    def __init__(self, api, site):
        self.api = api
        self.site = site
        self.provided = set()
        for name, is_default in ("directory", "true"), ("ext4", "false"):
            api.must("POST", "/apis/storage.k8s.io/v1/storageclasses", {
                "metadata": {"name": name, "annotations": {"storageclass.kubernetes.io/is-default-class": is_default}},
                "provisioner": "test/local", "volumeBindingMode": "WaitForFirstConsumer"})
        self.claims = Watch(api, "/api/v1/persistentvolumeclaims")
        self.loop = Loop(self.step)

    def step(self):
        for claim in self.claims:
            metadata = claim["metadata"]
            node = metadata.get("annotations", {}).get("volume.kubernetes.io/selected-node")
            if node and metadata["uid"] not in self.provided:
                self.provided.add(metadata["uid"])
                self.provide(self.site.machines[node], metadata, claim["spec"])

    def provide(self, machine, metadata, spec):
        path, size = f"/var/lib/volumes/{metadata['uid']}", spec["resources"]["requests"]["storage"]
        machine.path(path).mkdir(parents=True)
        if spec["storageClassName"] == "ext4":
            machine.run("mkfs.ext4", "-q", "-m0", "-b4096", f"{path}.img", size.rstrip("i"))
            machine.run("mount", "-o", "loop", f"{path}.img", path)
        on_node = {"key": "kubernetes.io/hostname", "operator": "In", "values": [machine.name]}
        self.api.must("POST", "/api/v1/persistentvolumes", {"metadata": {"name": f"pvc-{metadata['uid']}"}, "spec": {
            "capacity": {"storage": size}, "accessModes": spec["accessModes"], "local": {"path": path},
            "storageClassName": spec["storageClassName"],
            "claimRef": {key: metadata[key] for key in ("namespace", "name", "uid")},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [on_node]}]}}}})

    def close(self):
        self.loop.close()
        self.claims.close()
