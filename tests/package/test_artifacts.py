"""The tarball and the container image, for both architectures. `make test-package` builds them first."""

import json
import os
import re
import shlex
import shutil
import subprocess

import pytest
import yaml

from artifacts import PACKAGES, artifact, commands_after
from container import Container
from harness.certs import Authority
from harness.cluster import BUILD, READY, run

pytestmark = pytest.mark.skipif(os.getuid() != 0, reason="containers need root")


@pytest.fixture(params=["amd64", "arm64"])
def arch(request):
    return request.param


@pytest.fixture
def container(tmp_path, arch):
    made = Container(tmp_path, arch)
    yield made
    made.close()


def test_the_tarball_runs_a_cluster_from_any_path_in_an_empty_system(container, arch):
    shutil.rmtree(container.root)
    tree = container.root / "any path"
    tree.mkdir(parents=True)
    run(["tar", "-xf", artifact(f"holdfast-*-{arch}.tar.gz"), "-C", tree, "--strip-components=1"])
    for name in ("observability/alerts.yaml", "observability/dashboard.json", "minio/nginx.conf"):
        assert (tree / "share/holdfast" / name).stat().st_size > 0
    for name in ("CHANGELOG.md", "docs/runbook.md", "docs/internals/lifecycle.md"):
        assert (tree / "share/doc/holdfast" / name).stat().st_size > 0
    container.config["process"]["env"].append("TMPDIR=/var/lib/holdfast")
    container.start("/any path/bin/holdfast-demo", "--cluster")
    container.wait_for('export PATH="/any path/bin/:$PATH"')
    assert container.call("/any path/libexec/holdfast/etcdctl", "put", "greeting", "hello") == "OK\n"
    assert container.stop("INT") == 0
    container.start("/any path/bin/holdfast-demo")
    container.wait_for("every acknowledged write is on every member")


def test_the_package_has_neither_the_demo_nor_the_checker(tmp_path, arch):
    run(["dpkg-deb", "-x", artifact(f"holdfast_*_{arch}.deb"), tmp_path])
    assert set(os.listdir(tmp_path / "usr/bin")) == {"holdfastd", "holdfastctl", "holdfast-bench"}


def test_a_program_links_against_the_development_package(tmp_path, arch):
    run(["dpkg-deb", "-x", artifact(f"libholdfast-dev_*_{arch}.deb"), tmp_path])
    libdir, = tmp_path.glob("usr/lib/*")
    run([f"{BUILD}/{arch}/sysroot/cc", tmp_path / "usr/share/doc/libholdfast-dev/examples/lock.c",
         f"-I{tmp_path}/usr/include", f"-L{libdir}", "-lholdfast", "-o", tmp_path / "lock"])


def test_the_image_is_small(arch):
    assert os.path.getsize(artifact(f"holdfast-*-{arch}-image.tar")) <= 30_000_000


def test_the_image_keeps_its_data_across_a_restart(container):
    assert container.config["process"]["user"]["uid"] != 0
    container.start()
    container.wait_for(READY)
    assert container.call("etcdctl", "put", "greeting", "hello") == "OK\n"
    container.call("/usr/local/bin/etcdctl", "snapshot", "save", "saved.db")
    container.call("/usr/local/bin/etcdutl", "snapshot", "status", "saved.db")
    assert container.stop() == 0  # PID 1 cannot die of a signal that it sends to itself

    documented = shlex.split(commands_after("## Run in containers").replace("\\\n", "").splitlines()[2])
    container.start(*documented[documented.index("etcd"):])
    container.wait_for(READY)
    assert container.call("holdfastctl", "get", "greeting") == "greeting\nhello\n"


def test_a_member_of_the_compose_file_waits_for_the_others(container):
    with open("deploy/container/compose.yaml", encoding="utf-8") as file:
        service = yaml.safe_load(file)["services"]["n1"]
    manifest, = json.loads((container.directory / "layout/manifest.json").read_text())
    assert manifest["RepoTags"][0].split(":")[-1] == service["image"].split(":")[-1]
    container.config["process"]["env"] += [f"{name}={value}" for name, value in service["environment"].items()]
    container.start()
    container.wait_for("n2")
    assert container.stop() == 0


def test_the_plug_ins_and_paths_of_another_distribution(container):
    """Its name service and OpenSSL are configured for shared objects, and its CA bundle is Fedora's."""
    etc = container.root / "etc"
    (etc / "hosts").write_text("127.0.0.1 localhost member\n")
    (etc / "nsswitch.conf").write_text("hosts: resolve [UNAVAIL=return] files\n")
    (container.root / "usr/lib/ssl").mkdir(parents=True)
    (container.root / "usr/lib/ssl/openssl.cnf").write_text(
        "openssl_conf = init\n[init]\nalg_section = algorithms\n[algorithms]\ndefault_properties = fips=yes\n")
    authority = Authority(str(etc))
    for file in authority.sign("member", hosts="DNS:member"):
        os.chmod(file, 0o644)
    (etc / "ssl/certs/ca-certificates.crt").unlink()
    container.start("etcd", "--listen-client-urls=https://127.0.0.1:2379", "--cert-file=/etc/member.crt",
                    "--advertise-client-urls=https://member:2379", "--key-file=/etc/member.key")
    container.wait_for(READY)
    put = ["etcdctl", "--endpoints=https://member:2379", "put", "greeting", "hello"]
    # The member is no S3 server, but libcurl finds that out only if it trusts the certificate.
    s3 = ["holdfastctl", "backup", "status", "--repository=s3://bucket/path?endpoint=https://member:2379"]
    container.config["process"]["env"] += ["AWS_ACCESS_KEY_ID=a", "AWS_SECRET_ACCESS_KEY=b"]
    assert "certificate" in container.call(*put, check=False)
    assert "is not trusted" in container.call(*s3, check=False)

    (etc / "pki/ca-trust/extracted/pem").mkdir(parents=True)
    shutil.copy(authority.cert, etc / "pki/ca-trust/extracted/pem/tls-ca-bundle.pem")
    assert container.call(*put) == "OK\n"
    assert "404" in container.call(*s3, check=False)


def test_the_fault_handler_can_find_the_code_of_lmdb(arch):
    symbols = run(["nm", f"{BUILD}/{arch}/holdfastd"]).stdout.decode()
    address = {name: int(at, 16) for at, name in re.findall(r"^(\w+) \w (\S+)$", symbols, re.M)}
    inside = {name for name, at in address.items()
              if address["__start_lmdb_text"] <= at < address["__stop_lmdb_text"]}
    assert {"mdb_get", "mdb_txn_commit"} <= inside and "main" not in inside


def test_the_bill_of_materials_lists_every_library(arch):
    with open(artifact(f"holdfast-*-{arch}.cdx.json"), encoding="utf-8") as file:
        listed = " ".join(f"{c['name']} {c['description']}" for c in json.load(file)["components"])
    linked = run(["tools/make/libraries", "--libs"], env={"PKG_CONFIG": f"{BUILD}/{arch}/sysroot/pkg-config"})
    for library in [*re.findall(r"(?:^| )-l(\S+)", linked.stdout.decode()), "curl", "glibc"]:
        assert {"crypto": "ssl"}.get(library, library) in listed


def test_the_bill_of_materials_has_upstream_identities_and_matches_the_program(arch):
    with open(artifact(f"holdfast-*-{arch}.cdx.json"), encoding="utf-8") as file:
        listed = {c["name"]: c for c in json.load(file)["components"] if c["name"] != "ca-certificates"}
    for name in ("glibc", "llhttp", "nghttp2", "openssl", "zlib"):
        assert re.fullmatch(rf"cpe:2\.3:a:\w+:{name}:\d+(\.\d+)+(:\*){{7}}", listed[name]["cpe"])
    assert listed["llhttp"]["purl"] == f"pkg:generic/llhttp@{listed['llhttp']['version']}"
    printed = run([f"{BUILD}/{arch}/holdfastd", "--version"]).stdout.decode()
    assert dict(re.findall(r"Library: (\S+) (\S+)", printed)) == {name: c["version"] for name, c in listed.items()}


def test_the_build_is_reproducible(tmp_path):
    """The second build has the same sources, but another directory, time zone and umask."""
    listed = run(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]).stdout
    for name in filter(None, listed.decode().split("\0")):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy2(name, tmp_path / name, follow_symlinks=False)
    when = run(["git", "log", "-1", "--format=%ct"]).stdout.decode().strip()
    subprocess.run(["make", "packages", f"SOURCE_DATE_EPOCH={when}"], cwd=tmp_path, check=True, umask=0o077,
                   env={**os.environ, "TZ": "Asia/Tokyo", "CCACHE_DISABLE": "1"})
    run(["diff", "--recursive", "--brief", PACKAGES, tmp_path / "build/packages"])
