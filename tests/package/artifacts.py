"""The files that `make packages` has built, and the commands that the documentation gives for them."""

import pathlib
import re

from harness.cluster import BUILD, run

PACKAGES = pathlib.Path(BUILD, "packages")
DOCS = pathlib.Path(__file__).resolve().parents[2] / "docs"
HOST_ARCH = run(["dpkg", "--print-architecture"]).stdout.decode().strip()
CONFIGURATION = "etc/holdfast/holdfast.yaml"


def artifact(pattern):
    found, = PACKAGES.glob(pattern)
    return str(found)


def package():
    return artifact(f"holdfast_*_{HOST_ARCH}.deb")


def commands_after(text, page="install.md"):
    """Returns the first block of commands after `text` in the page."""
    whole = (DOCS / page).read_text(encoding="utf-8")
    return re.search(r"\n\n((?:    .*\n)+)", whole[whole.index(text):])[1].replace("amd64", HOST_ARCH)


def older(directory):
    """Repackages with an older version number and a different default configuration."""
    tree = directory / "older"
    run(["dpkg-deb", "-R", package(), str(tree)])
    control = tree / "DEBIAN/control"
    lines = control.read_text().splitlines(keepends=True)
    control.write_text("".join("Version: 0.0.1\n" if l.startswith("Version:") else l for l in lines))
    with open(tree / CONFIGURATION, "a", encoding="utf-8") as file:
        file.write("\n# of the older version\n")
    deb = directory / "older.deb"
    run(["dpkg-deb", "--root-owner-group", "-Znone", "--build", str(tree), str(deb)])
    return str(deb)
