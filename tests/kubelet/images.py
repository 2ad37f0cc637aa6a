"""The images that the kubelet can run. A dictionary from image names to Images stands in for the registry."""

import dataclasses
import json
import os
import re
import shutil

from harness.cluster import BUILD, run

PATH = "/usr/local/bin"


@dataclasses.dataclass
class Image:
    root: str
    config: dict  # as in the OCI image specification: User, Env, Entrypoint, Cmd, WorkingDir


def unpack(directory):
    """Returns the name and the Image of what `make image` has built."""
    def read(path):
        with open(f"{BUILD}/image/{path}", encoding="utf-8") as file:
            return json.load(file)

    def blob(descriptor):
        return read("blobs/" + descriptor["digest"].replace(":", "/"))

    manifest = read("index.json")["manifests"][0]
    tag = manifest["annotations"]["org.opencontainers.image.ref.name"]
    run(["umoci", "unpack", "--image", f"{BUILD}/image:{tag}", f"{directory}/bundle"])
    return f"holdfast:{tag}", Image(f"{directory}/bundle/rootfs", blob(blob(manifest)["config"])["config"])


def of_programs(root, *programs):
    """Returns an Image with programs of this machine and their libraries."""
    os.makedirs(root + PATH)
    for program in map(shutil.which, programs):
        shutil.copy(program, root + PATH)
        for library in re.findall(r"(/\S+) \(0x", run(["ldd", program], check=False).stdout.decode()):
            os.makedirs(root + os.path.dirname(library), exist_ok=True)
            shutil.copy(library, root + library)
    return Image(root, {"Env": [f"PATH={PATH}"]})
