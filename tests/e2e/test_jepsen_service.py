"""Jepsen's checker of availability (jepsen/service.py) rejects a healed cluster that fails its clients."""

import pathlib
import runpy

check = runpy.run_path(pathlib.Path(__file__).parents[2] / "jepsen" / "service.py")["check"]
CALM = [(10, 100)]


def history(start_s, *runs):
    """One client's operations, one after the other. Each run is (count, seconds each, outcome)."""
    at_s, process = start_s, 0
    for count, seconds, outcome in runs:
        for _ in range(count):
            for kind, time_s in ("invoke", at_s), (outcome, at_s + seconds):
                yield f"{{:type :{kind}, :f :add, :value [1 2], :process {process}, :time {int(time_s * 1e9)}}}"
            at_s += seconds
            process += outcome == "info"


def test_timeouts_outweigh_many_quick_successes():
    verdict, text = check(history(10, (1000, 0.001, "ok"), (20, 2, "info"), (10, 2, "fail")), CALM)
    assert verdict == "VIOLATED"
    assert "30 of 1030 requests failed" in text


def test_a_few_timeouts_on_dead_connections_are_tolerated():
    assert check(history(10, (5, 2, "info"), (10, 0.001, "ok")), CALM)[0] == "valid"


def test_rare_failures_in_a_long_trial_are_tolerated():
    assert check(history(10, (30, 0.1, "fail"), (800, 0.1, "ok")), CALM)[0] == "valid"


def test_failures_during_a_fault_do_not_count():
    assert check(history(0, (40, 0.25, "info"), (10, 0.001, "ok")), CALM)[0] == "valid"
    assert check(history(0, (40, 0.25, "info")), CALM)[0] == "inconclusive"
