"""The keys and values, which are the same on every run."""

import functools
import itertools
import random
import string

SMALL_KEYS = 20_000  # the stages other than ARCHIVE have ten times these
LARGE_KEYS = 10
SMALL_BYTES = 100
LARGE_BYTES = 1_000_000


@functools.cache
def corpus() -> bytes:
    """Words with Zipf's distribution, which compress about as well as prose: to two fifths."""
    rng = random.Random(1)
    words = ["".join(rng.choices(string.ascii_lowercase, k=rng.randint(2, 10))) for _ in range(20_000)]
    weights = list(itertools.accumulate(1 / rank for rank in range(1, len(words) + 1)))
    return " ".join(rng.choices(words, cum_weights=weights, k=700_000)).encode()


def text(size: int, number: int = 0) -> bytes:
    at = number * 104_729 % (len(corpus()) - size)
    return corpus()[at:at + size]


def noise(size: int, number: int = 0) -> bytes:
    return random.Random(number).randbytes(size)


def small_key(number: int) -> bytes:
    """Successive numbers give keys that are far apart."""
    return b"/small/%08x" % (number * 0x9E3779B1 % 2**32)


def large_key(number: int) -> bytes:
    return b"/large/%04d" % number


def prefix(key: bytes) -> dict[str, bytes]:
    """The fields of a request that select the keys with this prefix."""
    return {"key": key, "range_end": key[:-1] + bytes([key[-1] + 1])}
