"""Tests the rule that a write rate counts only if the store's size is steady."""

import pytest

import steady

KEYS, REVISION_BYTES, RATE, SECONDS = 2_000_000, 400, 5000, 270


def metrics(garbage_at, keys=KEYS, revision_at=lambda t: RATE * t):
    return steady.metrics([steady.Sample(t, revision_at(t), (keys + garbage_at(t)) * REVISION_BYTES)
                           for t in range(SECONDS + 1)], keys)


@pytest.mark.parametrize("tooth", [KEYS // 50, KEYS // 8, KEYS // 3])
def test_a_sawtooth_is_steady_wherever_the_run_ends(tooth):
    for phase in range(0, tooth, tooth // 20):
        assert not metrics(lambda t: (phase + RATE * t) % tooth)["is_growing"]


@pytest.mark.parametrize("keys", [100_000, KEYS])
@pytest.mark.parametrize("tooth", [1, KEYS // 8])
def test_keeping_a_quarter_of_the_writes_is_growth_however_large_the_store(keys, tooth):
    assert metrics(lambda t: RATE * t // 4 + RATE * t % tooth, keys)["is_growing"]


def test_the_first_third_is_a_warm_up():
    found = metrics(lambda t: RATE * min(t, 90), revision_at=lambda t: RATE * (t + 4 * min(t, 90)))
    assert (found["is_growing"], found["writes_per_s"]) == (False, RATE)
