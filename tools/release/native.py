"""The deb and rpm packages, which have the same files, and the deb of the C library. The scripts are in deploy/deb
and deploy/rpm."""

import email.utils
import hashlib
import os
import pathlib
import shutil

from archive import EPOCH, TIME, compress, output

MAINTAINER = os.environ.get("MAINTAINER", "Holdfast maintainers <maintainers@holdfast.invalid>")
SUMMARY = "replicated key-value store that implements the etcd v3 API"
DESCRIPTION = """\
Holdfast replicates a keyspace across three or five machines using Raft. The
cluster stays available, and loses no acknowledged write, as long as a majority
of its members is running. It works with existing etcd clients.
This package contains the server, the command-line client holdfastctl, and
tools for benchmarking and checking a cluster."""


def install(programs, root):
    programs.install(root, "/usr", "/etc")
    compress_manuals(root)


def compress_manuals(root):
    for page in list(root.glob("usr/share/man/man*/*")):
        page.with_name(f"{page.name}.gz").write_bytes(compress(page.read_bytes()))
        page.unlink()


def files_below(root, name):
    found = sorted((root / name).rglob("*"))
    return [file.relative_to(root) for file in found if file.is_file() and not file.is_symlink()]


def set_times(root):
    for file in (root, *root.rglob("*")):
        os.utime(file, (EPOCH, EPOCH), follow_symlinks=False)


def native_version(programs):
    """For dpkg and rpm, 1.0.0~rc.1 precedes 1.0.0, and a hyphen has another meaning."""
    return programs.version.replace("-", "~")


def build_deb(package, fields, programs, root, out):
    changelog = (f"holdfast ({native_version(programs)}) unstable; urgency=medium\n\n"
                 f"  * Release {programs.version}; see CHANGELOG.md for the changes.\n\n"
                 f" -- {MAINTAINER}  {email.utils.format_datetime(TIME)}\n")
    (root / f"usr/share/doc/{package}/changelog.gz").write_bytes(compress(changelog.encode()))
    files = files_below(root, "usr")
    fields = {
        "Package": package, "Version": native_version(programs), "Architecture": programs.arch,
        "Maintainer": MAINTAINER,
        "Installed-Size": sum((root / file).stat().st_size for file in files) // 1024,
        **fields,
    }
    control = root / "DEBIAN"
    (control / "control").write_text("".join(f"{name}: {value}\n" for name, value in fields.items()))
    (control / "md5sums").write_text(
        "".join(f"{hashlib.md5((root / file).read_bytes()).hexdigest()}  {file}\n" for file in files))
    set_times(root)
    output("dpkg-deb", "--root-owner-group", "--threads-max=1", "-Zxz", "-z3", "--build", root, out)


def deb(programs, root, out):
    install(programs, root)
    control = root / "DEBIAN"
    control.mkdir()
    for script in pathlib.Path("deploy/deb").iterdir():
        shutil.copyfile(script, control / script.name)
        (control / script.name).chmod(0o755)
    build_deb("holdfast", {
        # Without CA certificates, no S3 server is trusted.
        "Depends": "ca-certificates, init-system-helpers (>= 1.54~), "
                   "systemd | systemd-standalone-sysusers | systemd-sysusers",
        "Static-Built-Using": ", ".join(f"{c['source']} (= {c['source_version']})" for c in programs.components),
        "Section": "database", "Priority": "optional",
        "Description": "\n ".join([SUMMARY, *DESCRIPTION.splitlines()]),
    }, programs, root, out)


def library_deb(programs, root, out):
    """Unlike the programs, the library uses the system's libraries, which the application may link too."""
    libdir = f"usr/lib/{programs.machine}-linux-gnu"
    output("deploy/install-library", programs.build, "/usr", f"/{libdir}", root)
    for name in ("libholdfast.a", "libholdfast.so"):
        programs.objcopy("-D", "--strip-debug", (root / libdir / name).resolve())
    compress_manuals(root)
    shutil.copyfile("LICENSE", root / "usr/share/doc/libholdfast-dev/copyright")
    (root / "DEBIAN").mkdir()
    (root / "DEBIAN/triggers").write_text("activate-noawait ldconfig\n")
    build_deb("libholdfast-dev", {
        "Source": "holdfast",
        "Depends": "libc6 (>= 2.34), libnghttp2-dev, libprotobuf-c-dev, libssl-dev (>= 3)",
        "Section": "libdevel", "Priority": "optional",
        "Description": "C client library for Holdfast and etcd (experimental)\n"
                       " This package contains the header, and the static and shared libraries.",
    }, programs, root, out)


def rpm(programs, work, out):
    root = work / "root"
    install(programs, root)
    (root / "usr/share/zsh/vendor-completions").rename(root / "usr/share/zsh/site-functions")
    set_times(root)
    macros = {
        "holdfast_version": native_version(programs),
        "holdfast_summary": SUMMARY.capitalize().replace("api", "API"),
        "holdfast_description": DESCRIPTION.replace("\n", "\\\n"),
        "_topdir": work / "rpm", "_dbpath": work / "db", "_rpmdir": out.resolve(),
        "_build_name_fmt": "%%{NAME}-%%{VERSION}-%%{RELEASE}.%%{ARCH}.rpm",
        "_buildhost": "holdfast.invalid", "use_source_date_epoch_as_buildtime": 1,
        "clamp_mtime_to_source_date_epoch": 1,  # a ghost file would get the current time
        "_binary_payload": "w3.xzdio", "_build_id_links": "none",
    }
    output("rpmbuild", "--quiet", "-bb", f"--target={programs.machine}-linux", f"--buildroot={root}",
           *(f"--define={name} {value}" for name, value in macros.items()), "deploy/rpm/holdfast.spec")
