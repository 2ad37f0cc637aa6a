"""The rehearsal's own checkers find what they are meant to find. The rehearsal itself is too long for this suite."""

import pathlib
import types

import pytest

DISASTER = types.SimpleNamespace(begin_s=10)
FINAL_S = 100
# Elements 1 to 10 are acknowledged one per second until the disaster, and 11 after the restore.
ALL = list(range(1, 12))


@pytest.fixture
def rehearsal(monkeypatch):
    monkeypatch.syspath_prepend(pathlib.Path(__file__).resolve().parents[2] / "jepsen")
    return __import__("rehearsal", fromlist=["checks", "usage"])


@pytest.mark.parametrize("found, verdict", [
    (ALL, "valid"), ([*ALL[:8], 11], "valid"), ([*ALL[:7], 11], "VIOLATED"), ([*ALL[:8], 10, 11], "VIOLATED"),
    (ALL[:-1], "VIOLATED"), ([*ALL, 3], "VIOLATED"), ([*ALL, 12], "VIOLATED"), (None, "inconclusive"),
], ids=["all", "within-the-rpo", "beyond-the-rpo", "a-hole", "lost-after-the-restore", "twice", "never-sent", "unread"])
def test_writes(rehearsal, found, verdict):
    operation = rehearsal.checks.Operation
    history = [operation("ok", "add", f"[1 {i}]", 0, i - 0.1, i, i) for i in ALL[:-1]]
    history.append(operation("ok", "add", "[1 11]", 0, 50, 51, 1_000_000_011))
    if found:
        history.append(operation("ok", "read", f"[1 {found}]", 0, FINAL_S, FINAL_S + 1, 1_000_000_011))
    assert rehearsal.checks.writes(history, DISASTER, FINAL_S)[0] == verdict


@pytest.mark.parametrize("middle, last, seconds, verdict", [
    ([1, 10, 11, 11], [1, 5, 8, 10], 600, "valid"), ([10, 10, 11, 12], [10] * 4, 600, "VIOLATED"),
    ([10] * 4, [12] * 4, 600, "VIOLATED"), ([10] * 4, [10] * 4, 10, "inconclusive"),
], ids=["flat", "within-a-period", "across-events", "too-short"])
def test_flatness(rehearsal, middle, last, seconds, verdict):
    def period(values):
        made = object.__new__(rehearsal.usage.Period)
        vars(made).update(name=f"{values}", begin_s=0, end_s=seconds, series={"descriptors": values})
        return made
    periods = [period([1, 5, 10, 10]), period(middle), period(last)]
    assert [result[1] for result in rehearsal.usage.check(periods, periods[-1])] == [verdict]
