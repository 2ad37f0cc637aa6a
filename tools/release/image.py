"""The container image, in the layout of the OCI Image Format Specification 1.1.

Like etcd's, it has no shell and no entry point, so a manifest that names `etcd` or /usr/local/bin/etcd in
either its command or its arguments works unchanged.
"""

import hashlib
import json
import pathlib
import tempfile

from archive import TIMESTAMP, compress, tar

ALIASES = {"etcd": "holdfastd", "etcdctl": "holdfastctl", "etcdutl": "holdfastctl"}
USER = 65532  # "nonroot" in distroless images
DATA = "var/lib/holdfast"
# A new Docker volume takes its owner from the image. The others are where etcd's users mount theirs.
DATA_DIRECTORIES = (DATA, "var/lib/etcd", "etcd-data")
MEDIA = "application/vnd.oci.image"


def layer(programs):
    authorities = sorted(programs.sysroot.glob("usr/share/ca-certificates/mozilla/*.crt"))
    files = {
        "etc/passwd": f"root:x:0:0::/:/sbin/nologin\nholdfast:x:{USER}:{USER}::/{DATA}:/sbin/nologin\n",
        "etc/hosts": "127.0.0.1 localhost\n::1 localhost\n",  # for runtimes that do not supply one
        "etc/group": f"root:x:0:\nholdfast:x:{USER}:\n",
        "etc/ssl/certs/ca-certificates.crt": "".join(file.read_text() for file in authorities),
        "usr/share/doc/holdfast/copyright": programs.licenses(),
        "usr/share/doc/holdfast/holdfast.cdx.json": programs.bill_of_materials(),
    }
    with tempfile.TemporaryDirectory() as work:
        root = pathlib.Path(work)
        for name, text in files.items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(text)
        for name in ("usr/local/bin", "tmp", *DATA_DIRECTORIES):
            (root / name).mkdir(parents=True)
        for program in set(ALIASES.values()):
            programs.copy(program, root / "usr/local/bin" / program)
        for alias, program in ALIASES.items():
            (root / "usr/local/bin" / alias).symlink_to(program)
        return tar(root, special={"tmp": (0, 0o1777), **dict.fromkeys(DATA_DIRECTORIES, (USER, 0o700))})


def digest(data):
    return "sha256:" + hashlib.sha256(data).hexdigest()


def write_layout(programs, out):
    def path(descriptor):
        return "blobs/" + descriptor["digest"].replace(":", "/")

    def blob(kind, content):
        data = content if isinstance(content, bytes) else json.dumps(content).encode()
        descriptor = {"mediaType": f"{MEDIA}.{kind}", "digest": digest(data), "size": len(data)}
        (out / path(descriptor)).write_bytes(data)
        return descriptor

    (out / "blobs/sha256").mkdir(parents=True)
    platform = {"os": "linux", "architecture": programs.arch}
    files = layer(programs)
    packed = blob("layer.v1.tar+gzip", compress(files))
    labels = {"title": "Holdfast", "version": programs.version, "licenses": "Apache-2.0"}
    config = blob("config.v1+json", {
        "created": TIMESTAMP, **platform,
        "config": {"User": f"{USER}:{USER}", "Cmd": ["holdfastd"], "Env": ["PATH=/usr/local/bin"],
                   "WorkingDir": f"/{DATA}", "Volumes": {f"/{DATA}": {}},
                   "ExposedPorts": {"2379/tcp": {}, "2380/tcp": {}},
                   "Labels": {f"org.opencontainers.image.{key}": value for key, value in labels.items()}},
        "rootfs": {"type": "layers", "diff_ids": [digest(files)]},
    })
    manifest = blob("manifest.v1+json", {"schemaVersion": 2, "mediaType": f"{MEDIA}.manifest.v1+json",
                                         "config": config, "layers": [packed]})
    # The name under which it is published is given when it is pushed. containerd imports a name as it is, but
    # the kubelet looks for the normalized one.
    name = f"holdfast:{programs.version}"
    annotations = {"org.opencontainers.image.ref.name": programs.version,
                   "io.containerd.image.name": f"docker.io/library/{name}"}
    documents = {
        "oci-layout": {"imageLayoutVersion": "1.0.0"},
        "index.json": {"schemaVersion": 2, "mediaType": f"{MEDIA}.index.v1+json",
                       "manifests": [{**manifest, "platform": platform, "annotations": annotations}]},
        # For `docker load`.
        "manifest.json": [{"Config": path(config), "RepoTags": [name], "Layers": [path(packed)]}],
    }
    for file, content in documents.items():
        (out / file).write_text(json.dumps(content))
