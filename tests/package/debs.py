"""The packages that `make deb` has built."""

import glob

from harness.cluster import BUILD, run

CONFIGURATION = "etc/holdfast/holdfast.yaml"


def package(name="holdfast"):
    found = glob.glob(f"{BUILD}/{name}_*.deb")
    assert len(found) == 1, f"expected one package, found {found}; run `make clean deb`"
    return found[0]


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
