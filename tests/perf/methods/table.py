"""Runs the chosen rows on the clusters that they need, and renders the results."""

import contextlib
import os
import pathlib
import tempfile
from collections.abc import Iterator, Sequence
from typing import Any

import grpc

from comparison import ETCD, HOLDFAST
from deployed import Deployed
from machine import Aborted
from methods import commands, data, library, requests
from methods.row import Row, Stage, measure
from methods.target import Target
from nodes import NODES, Cluster

# The stages that share a cluster, with the arguments of `load` for each.
type Stages = dict[Stage, tuple[int, int] | None]

ROWS = (*requests.ROWS, *commands.ROWS, *library.ROWS)
NAMES = tuple(row.name for row in ROWS)
HEADS = ["", "etcd, ms", "Holdfast, ms", "Ratio", "etcd's CPU, ms", "Holdfast's CPU, ms", "Ratio", ""]


def load(target: Target, begin: int, end: int) -> None:
    """Adds these multiples of the smallest data set."""
    target.put_all({"key": data.small_key(i), "value": data.text(data.SMALL_BYTES, i)}
                   for i in range(begin * data.SMALL_KEYS, end * data.SMALL_KEYS))
    for i in range(begin * data.LARGE_KEYS, end * data.LARGE_KEYS):
        target.call("KV/Put", key=data.large_key(i), value=data.text(data.LARGE_BYTES, i))


@contextlib.contextmanager
def started(options: Any, system: Any, stage: Stage) -> Iterator[Target]:
    directory = os.path.abspath(os.path.join(options.dir, f"methods-{system.name}"))
    is_etcd = system.name == ETCD
    if stage == Stage.DEPLOYED:
        cluster = Deployed(system, directory, options.ctl)
    else:
        cluster = Cluster(system, directory, options.ctl, size=NODES if stage == Stage.REQUESTS else 1)
    with tempfile.TemporaryDirectory(dir=os.path.dirname(directory)) as archive:
        if stage == Stage.ARCHIVE and not is_etcd:
            cluster.nodes[0].flags += [f"--backup-repository=file://{archive}", "--backup-keys=none"]
        with cluster:
            if stage == Stage.DEPLOYED:
                cluster.add(NODES)
                cluster.bootstrap()
            with contextlib.closing(Target(cluster, options.build, is_etcd, pathlib.Path(options.etcd).parent)) as t:
                yield t


def run_row(session: Any, row: Row, target: Target) -> None:
    system = target.cluster.system.name
    try:
        figures = measure(row, target)
    except (Aborted, grpc.RpcError) as error:
        session.results.add(system, 0, row.name, {"errors": 1})
        session.log(f"{system}: {row.name} failed: {error}")
        return
    session.results.add(system, 0, row.name, figures)
    session.log(f"{system}: {row.name}: {figures['wall_ms']:,.3f} ms, {figures['cpu_ms']:,.3f} ms of CPU time")


def run_stages(session: Any, systems: Sequence[Any], stages: Stages) -> None:
    """The systems run side by side, and take turns at each row."""
    left = [row for row in ROWS if row.stage in stages and session.is_chosen(row.name)]
    with contextlib.ExitStack() as stack:
        targets = [stack.enter_context(started(session.options, system, next(iter(stages))))
                   for system in systems if left]
        for stage, size in stages.items():
            for target in targets:
                if left and size:
                    load(target, *size)
            for row in (row for row in left if row.stage == stage):
                for target in targets:
                    if row.is_on_etcd or not target.is_etcd:
                        run_row(session, row, target)
            left = [row for row in left if row.stage != stage]


def run(session: Any, systems: Sequence[Any]) -> None:
    run_stages(session, systems, {Stage.ARCHIVE: (0, 1), Stage.ARCHIVE_X10: (1, 10)})
    run_stages(session, systems, {Stage.REQUESTS: (0, 10)})
    for system in systems:  # their addresses are the same
        run_stages(session, [system], {Stage.DEPLOYED: None})


def lines(results: Any) -> Iterator[list[float | str | None]]:
    """Yields the cells under HEADS. A ratio is etcd's time divided by Holdfast's."""
    for name in NAMES:
        cells: list[float | None] = []
        for metric in "wall_ms", "cpu_ms":
            theirs, ours = (results.median(system, name, metric) for system in (ETCD, HOLDFAST))
            cells += [theirs, ours, theirs / ours if theirs and ours else None]
        if any(cells):
            yield [name, *cells, "**slower**" if cells[2] and cells[2] < 1 else ""]
