"""The limits of `make small`. Each member has its own memory cgroup, under that of tools/make/small."""

import contextlib
import os
import pathlib
import resource
import shutil
import subprocess

MEMORY_BYTES = 256 << 20
FILES_MAX = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
SOCKETS_MAX = FILES_MAX - 128  # that a test may open; pytest and the harness need the rest
# For a test that needs tens of megabytes of request memory, more than the default on a small machine.
REQUEST_MEMORY = f"--max-request-memory-bytes={256 << 20}"
RESPONSE_MEMORY = f"--max-response-memory-bytes={512 << 20}"  # the same for responses
# For a test that fills a queue. On a small machine, it would reach the limit on open calls first.
OPEN_CALLS = "--max-open-calls=50000"


def disk_in_memory_bytes(data_dir):
    """The kernel charges tmpfs pages to the writer's cgroup, but here the tmpfs simulates a disk."""
    parent = os.path.dirname(data_dir)
    kind = subprocess.run(["findmnt", "-no", "FSTYPE", parent], capture_output=True, check=False).stdout
    return shutil.disk_usage(parent).total if kind == b"tmpfs\n" else 0


def confined(command, node):
    parent = os.environ.get("HOLDFAST_SMALL_GROUP")
    if not parent:
        return command
    group = pathlib.Path(parent, f"{node.name}-{node.client_port}")
    return in_cgroup(command, group, MEMORY_BYTES + disk_in_memory_bytes(node.data_dir))


@contextlib.contextmanager
def new_cgroup():
    """Yields a cgroup under which those of members can be created. Requires root."""
    root = pathlib.Path("/sys/fs/cgroup")
    is_v2 = (root / "cgroup.controllers").exists()
    parent = root / ("" if is_v2 else "memory") / f"holdfast-{os.getpid()}"
    parent.mkdir()
    try:
        if is_v2:
            (parent / "cgroup.subtree_control").write_text("+memory")
        yield parent
    finally:
        for group in (*filter(pathlib.Path.is_dir, parent.iterdir()), parent):
            group.rmdir()


def in_cgroup(command, group, memory_bytes):
    """The limit includes the page cache."""
    group.mkdir(exist_ok=True)
    limit = next(p for p in (group / "memory.max", group / "memory.limit_in_bytes") if p.exists())
    limit.write_text(str(memory_bytes))
    return ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', str(group), *command]
