"""The names of the archive's objects (backup/format/object_path.h), in a repository that is a directory.

Names sort newest first, but the lists here are oldest first. `repository` is a path or a file:// URL, and
`timeline` is a pattern for the timeline's name.
"""

import glob
import io
import pathlib
import tarfile


def number_of(path):
    """Returns the number after the sort key. For a log file, that is its first index."""
    return int(path.stem.split("-")[1])


def timeline_of(path):
    """Returns the directory of the timeline to which a numbered object or a base backup belongs."""
    return path.parents[3]


def numbered(repository, directory, timeline="*"):
    """Unlike pathlib, the glob module tolerates directories that vanish."""
    root = glob.escape(str(repository).removeprefix("file://"))
    paths = map(pathlib.Path, glob.glob(f"{root}/*/{timeline}/{directory}/*/*/[0-9]*-*"))
    return sorted(paths, key=lambda path: (timeline_of(path), number_of(path)))


def segments(repository, timeline="*"):
    return numbered(repository, "log", timeline)


def heartbeats(repository, timeline="*"):
    return numbered(repository, "heartbeats", timeline)


def bases(repository, timeline="*"):
    """Returns the directories of the base backups, complete or not."""
    return numbered(repository, "base", timeline)


def manifests(repository, timeline="*"):
    return [base / "manifest" for base in bases(repository, timeline) if (base / "manifest").exists()]


def row_files(repository):
    return [path for base in bases(repository) for path in sorted(base.glob("rows-*"))]


def restorable_timelines(repository):
    return {timeline_of(manifest.parent) for manifest in manifests(repository)}


def record_name(number):
    return f"{99999999 - number:08}-{number:08}"


def new_path(directory, number, name=None):
    """Returns the path of a numbered object, after creating its parent directories."""
    key = f"{10 ** 20 - 1 - number:020}"
    parent = directory / key[:12] / key[12:16]
    parent.mkdir(parents=True, exist_ok=True)
    return parent / f"{key[16:]}-{name or f'{number:020}'}"


def new_segment(timeline, index):
    return new_path(timeline / "log", index, f"{index:020}.seg")


def write_bundle(bundled, following, read=pathlib.Path.read_bytes):
    """Bundles consecutive segments, which end before the segment `following`. Returns the bundle's path."""
    first, last = number_of(bundled[0]), number_of(following) - 1
    path = new_path(timeline_of(following) / "bundles", last, f"{first:020}-{last:020}.tar")
    with tarfile.open(path, "w", format=tarfile.USTAR_FORMAT) as bundle:
        for segment in bundled:
            content = read(segment)
            entry = tarfile.TarInfo(f"{number_of(segment):020}.seg")
            entry.size = len(content)
            bundle.addfile(entry, io.BytesIO(content))
    return path
