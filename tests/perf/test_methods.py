"""Tests the table of every method (tests/perf/methods)."""

import argparse

import render
import rows
import run
from harness.cluster import BUILD, HOLDFASTCTL, HOLDFASTD
from methods import data, requests, table
from methods.target import METHOD_TABLE, routes
from nodes import System, Transport
from results import Results


def test_every_method_has_a_row_or_a_reason():
    assert len(routes()) + 1 == METHOD_TABLE.read_text().count(".handle =")  # v1alpha
    assert requests.TIMED ^ set(requests.UNTIMED) == set(routes())
    assert len(set(table.NAMES)) == len(table.NAMES)


def test_rows_are_chosen_by_wildcards():
    assert rows.chosen("*/put grpc/get") == {"grpc/put", "json/put", "ctl/put", "library/put", "grpc/get"}


def test_a_row_that_is_slower_than_etcds_is_marked():
    results = Results({})
    for system, name, wall_ms in ("etcd", "grpc/get", 1), ("holdfast", "grpc/get", 4), ("holdfast", "grpc/usage", 2):
        results.add(system, 0, name, {"wall_ms": wall_ms, "cpu_ms": 8 / wall_ms})
    assert list(table.lines(results)) == [["grpc/get", 1, 4, 0.25, 8, 2, 4, "**slower**"],
                                          ["grpc/usage", None, 2, None, None, 4, None, ""]]
    assert "| grpc/get " in render.methods_report(results)


def test_each_kind_of_row_runs(tmp_path, monkeypatch):
    monkeypatch.setattr(data, "SMALL_KEYS", 100)
    monkeypatch.setattr(data, "LARGE_KEYS", 1)
    chosen = rows.chosen("*/put */watch-5000-old library/txn-100x4kb library/lock-and-release ctl/restore ctl/history")
    options = argparse.Namespace(build=BUILD, ctl=HOLDFASTCTL, dir=tmp_path, etcd="", workloads=chosen)
    results = Results({})
    table.run(run.Session(options, results, print), [System("holdfast", HOLDFASTD, Transport())])
    assert {r["workload"] for r in results.runs if r["figures"].get("cpu_ms")} == chosen
