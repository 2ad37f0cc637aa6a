"""The static programs for one architecture, and what they contain."""

import json
import pathlib
import re
import urllib.parse

from archive import TIMESTAMP, output

MACHINES = {"amd64": "x86_64", "arm64": "aarch64"}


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
        parts += [(f"{c['name']} {c['version']} (source: https://sources.debian.org/src/{c['name']})",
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
        for page in (self.build / "man").iterdir():
            program = self.build / page.stem
            build_id = re.search(r"Build ID: (\w+)", output("readelf", "-n", program).decode())[1]
            target = root / f".build-id/{build_id[:2]}/{build_id[2:]}.debug"
            target.parent.mkdir(parents=True, exist_ok=True)
            self.objcopy("--only-keep-debug", program, target)
            target.chmod(0o644)

    def bill_of_materials(self):
        """CycloneDX. Vulnerability scanners match Debian's advisories by source package and version."""
        def component(c):
            version = urllib.parse.quote(c["version"])
            return {"type": "library", "name": c["name"], "version": c["version"], "description": c["package"],
                    "purl": f"pkg:deb/debian/{c['name']}@{version}?arch={self.arch}&distro={c['distro']}",
                    "licenses": [{"license": {"id": c["license"]}}]}

        return json.dumps({
            "bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1,
            "metadata": {"timestamp": TIMESTAMP,
                         "component": {"type": "application", "name": "holdfast", "version": self.version,
                                       "licenses": [{"license": {"id": "Apache-2.0"}}]}},
            "components": [component(c) for c in self.components],
        }, indent=1) + "\n"
