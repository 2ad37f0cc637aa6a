"""Reproducible archives: their bytes depend only on the names and contents of the files."""

import datetime
import gzip
import io
import os
import stat
import subprocess
import tarfile

EPOCH = int(os.environ["SOURCE_DATE_EPOCH"])
TIME = datetime.datetime.fromtimestamp(EPOCH, datetime.timezone.utc)
TIMESTAMP = TIME.strftime("%Y-%m-%dT%H:%M:%SZ")


def output(*command):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout


def compress(data):
    return gzip.compress(data, 6, mtime=0)


def tar(directory, prefix="", special=None):
    """Files belong to root and have the usual modes, except those in `special`, {name: (owner, mode)}."""
    def normalize(entry):
        usual = 0o755 if entry.mode & stat.S_IXUSR else 0o644
        entry.uid, entry.mode = (special or {}).get(entry.name, (0, usual))
        entry.gid = entry.uid
        entry.uname = entry.gname = ""
        entry.mtime = EPOCH
        return entry

    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for file in sorted(directory.rglob("*")):
            archive.add(file, os.path.join(prefix, file.relative_to(directory)), recursive=False, filter=normalize)
    return packed.getvalue()
