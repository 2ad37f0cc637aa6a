"""The static programs for one architecture, and what they contain."""

import json
import pathlib
import re
import urllib.parse

from archive import TIMESTAMP, output

INSTALLED = ("holdfastd", "holdfastctl", "holdfast-bench")  # by deploy/install
DEMO = "holdfast-demo"  # only in the tarball
MACHINES = {"amd64": "x86_64", "arm64": "aarch64"}
# The vendor and product under which the National Vulnerability Database lists a library, where we know them.
CPES = {"curl": "haxx:libcurl", "glibc": "gnu:glibc", "libyaml": "pyyaml:libyaml", "llhttp": "llhttp:llhttp",
        "nghttp2": "nghttp2:nghttp2", "openssl": "openssl:openssl", "protobuf-c": "protobuf-c_project:protobuf-c",
        "zlib": "zlib:zlib", "zstd": "facebook:zstandard", "expat": "libexpat_project:libexpat"}


class Programs:
    def __init__(self, arch, version):
        self.arch, self.version = arch, version
        self.machine = MACHINES[arch]
        self.build = pathlib.Path("build", arch)
        self.sysroot = self.build / "sysroot/root"
        self.components = json.loads((self.build / "sysroot/components.json").read_text())
        self.stem = f"holdfast-{version}-linux-{arch}"

    def objcopy(self, *arguments):
        output(f"{self.machine}-linux-gnu-objcopy", *arguments)

    def copy(self, name, target):
        """Keeps the function names, for perf and for backtraces."""
        self.objcopy("--strip-debug", self.build / name, target)

    def licenses(self):
        """Most of the libraries require their notice to accompany binaries."""
        parts = [("Holdfast", pathlib.Path("LICENSE").read_text())]
        parts += [(f"{c['name']} {c['version']} (source: https://sources.debian.org/src/{c['source']})",
                   c["copyright"]) for c in self.components]
        return "\n".join(f"==== {title} ====\n\n{text}" for title, text in parts)

    def install(self, root, prefix, sysconfdir):
        output("deploy/install", self.build, prefix, sysconfdir, root)
        tree = root / prefix.lstrip("/")
        for program in (tree / "bin").iterdir():
            self.copy(program.name, program)
        (tree / "share/doc/holdfast/copyright").write_text(self.licenses())

    def install_symbols(self, root):
        """Stores the debugging information by build ID, as gdb expects it in /usr/lib/debug."""
        for name in (*INSTALLED, DEMO):
            program = self.build / name
            build_id = re.search(r"Build ID: (\w+)", output("readelf", "-n", program).decode())[1]
            target = root / f".build-id/{build_id[:2]}/{build_id[2:]}.debug"
            target.parent.mkdir(parents=True, exist_ok=True)
            self.objcopy("--only-keep-debug", program, target)
            target.chmod(0o644)

    def component(self, c):
        """Scanners match Debian's advisories by the purl, and upstream's by the CPE."""
        purl = (f"pkg:deb/debian/{c['source']}@{urllib.parse.quote(c['source_version'])}"
                f"?arch={self.arch}&distro={c['distro']}&upstream={c['source']}")
        entry = {"type": "library", "name": c["name"], "version": c["version"], "description": c["package"],
                 "purl": purl, "licenses": [{"license": {"id": c["license"]}}]}
        if c["version"] != c["source_version"]:  # Debian bundles it with another project
            entry["purl"] = f"pkg:generic/{c['name']}@{c['version']}"
            entry["pedigree"] = {"notes": f"Built from {purl}"}
        if c["name"] in CPES:
            upstream_version = re.match(r"(?:\d+:)?(\d+(?:\.\d+)*)", c["version"])[1]
            entry["cpe"] = f"cpe:2.3:a:{CPES[c['name']]}:{upstream_version}:*:*:*:*:*:*:*"
        return entry

    def bill_of_materials(self):
        return json.dumps({
            "bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1,
            "metadata": {"timestamp": TIMESTAMP,
                         "component": {"type": "application", "name": "holdfast", "version": self.version,
                                       "licenses": [{"license": {"id": "Apache-2.0"}}]}},
            "components": [self.component(c) for c in self.components],
        }, indent=1) + "\n"
