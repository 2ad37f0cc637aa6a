"""Limits a member's memory in `make small`, with its own cgroup under that of tools/make/small."""

import os
import pathlib
import shutil
import subprocess

MEMORY_BYTES = 256 << 20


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
    group.mkdir(exist_ok=True)
    limit = next(p for p in (group / "memory.max", group / "memory.limit_in_bytes") if p.exists())
    limit.write_text(str(MEMORY_BYTES + disk_in_memory_bytes(node.data_dir)))
    return ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', str(group), *command]
