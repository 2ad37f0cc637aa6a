"""Decides whether a write rate can last. A store that keeps growing has put off some of the work of its writes."""

import collections

Sample = collections.namedtuple("Sample", "time_s revision size_bytes")

KEPT_SHARE_MAX = 0.1  # of the revisions written


def last_thirds(samples):
    """Returns the second and the last third of a run. The first is its warm-up."""
    third_s = samples[-1].time_s / 3
    return ([s for s in samples if third_s <= s.time_s < 2 * third_s], [s for s in samples if s.time_s >= 2 * third_s])


def rate(first, last):
    return (last.revision - first.revision) / (last.time_s - first.time_s)


def is_growing(samples, keys):
    """The size is a sawtooth, and on a large store a tooth is higher than all that a run adds in a minute. So no
    percentage of the size tells the two apart. But only growth raises both the peaks and the troughs, provided that
    the two thirds include a sweep."""
    middle, last = last_thirds(samples)
    growth = min(extreme(s.size_bytes for s in last) - extreme(s.size_bytes for s in middle) for extreme in (min, max))
    revision_bytes = min(s.size_bytes for s in samples) / keys
    return growth > KEPT_SHARE_MAX * (last[-1].revision - middle[-1].revision) * revision_bytes


def metrics(samples, keys):
    middle, last = last_thirds(samples)
    return {"writes_per_s": rate(middle[0], last[-1]), "is_growing": is_growing(samples, keys),
            "size_mb": max(s.size_bytes for s in samples) / 1e6}
