"""The packages that `make deb` has built."""

import glob

from harness.cluster import BUILD, run

CONFIGURATION = "etc/holdfast/holdfast.yaml"


def package(name="holdfast"):
    found = glob.glob(f"{BUILD}/{name}_*.deb")
    assert len(found) == 1, f"`make clean deb` leaves one package, not {found}"
    return found[0]


def older(directory):
    """The same package under an older version, with another default configuration."""
    tree = directory / "older"
    run(["dpkg-deb", "-R", package(), str(tree)])
    control = tree / "DEBIAN/control"
    lines = control.read_text().splitlines(keepends=True)
    control.write_text("".join("Version: 0.0.1\n" if l.startswith("Version:") else l for l in lines))
    with open(tree / CONFIGURATION, "a", encoding="utf-8") as file:
        file.write("\n# of the older version\n")
    made = directory / "older.deb"
    run(["dpkg-deb", "--root-owner-group", "-Znone", "--build", str(tree), str(made)])
    return str(made)
