"""Image archives, which the nodes import because they cannot reach a registry."""

import dataclasses
import hashlib
import json
import os
import pathlib
import re
import shutil
import tarfile
import tempfile

from harness.cluster import BUILD, run

PATH = "/usr/local/bin"


@dataclasses.dataclass
class Image:
    archive: str
    name: str


def holdfast(directory):
    """Returns what `make image` has built."""
    index = json.loads(pathlib.Path(BUILD, "image/index.json").read_bytes())
    return Image(shutil.make_archive(f"{directory}/holdfast", "tar", f"{BUILD}/image"),
                 index["manifests"][0]["annotations"]["io.containerd.image.name"])


def of_programs(directory, name, programs, command=()):
    """Returns the Image `name`:test, with programs of this machine and their libraries."""
    files = {f"{PATH}/{os.path.basename(program)}": shutil.which(program) for program in programs}
    # Some static programs still name the dynamic loader, which /bin/true brings along.
    for library in re.findall(r"(/\S+) \(0x", run(["ldd", "/bin/true", *files.values()], check=False).stdout.decode()):
        files[library if "ld-linux" in library else f"/usr/lib/{os.path.basename(library)}"] = library
    with tempfile.TemporaryDirectory() as work:
        with tarfile.open(f"{work}/layer", "w", dereference=True) as layer:
            for target, source in files.items():
                layer.add(source, target)
        digest = hashlib.sha256(pathlib.Path(work, "layer").read_bytes()).hexdigest()
        documents = {
            "config": {"os": "linux", "architecture": "arm64" if os.uname().machine == "aarch64" else "amd64",
                       "config": {"Env": [f"PATH={PATH}"], "Cmd": command},
                       "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest}"]}},
            "manifest.json": [{"Config": "config", "RepoTags": [f"{name}:test"], "Layers": ["layer"]}]}
        for file, content in documents.items():
            pathlib.Path(work, file).write_text(json.dumps(content), encoding="ascii")
        return Image(shutil.make_archive(f"{directory}/{name}", "tar", work), f"docker.io/library/{name}:test")
