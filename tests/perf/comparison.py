"""Compares the results of the two systems for one row of a table."""

HOLDFAST, ETCD = "holdfast", "etcd"


def label(system, tls):
    """Returns the name under which a system's results are stored."""
    return f"{system}+tls" if tls else system


class Comparison:
    """`ratio` is the factor by which Holdfast's median is better, and `ratios` has that of each pair of runs.
    A write rate has no ratio if either store was still growing."""

    def __init__(self, row, results, tls=False):
        self.row = row
        theirs, ours = ((label(system, tls), row.workload, row.metric) for system in (ETCD, HOLDFAST))
        self.theirs, self.ours = results.median(*theirs), results.median(*ours)
        self.frozen = [results.median(*key[:2], "frozen_percent") if row.metric == "p99_ms" else None
                       for key in (theirs, ours)]
        self.growing = [row.metric == "writes_per_s" and any(results.values(*key[:2], "is_growing"))
                        for key in (theirs, ours)]
        self.ratio = self.ratio_of(self.theirs, self.ours)
        theirs, ours = results.by_pair(*theirs), results.by_pair(*ours)
        ratios = (self.ratio_of(theirs[pair], ours[pair]) for pair in ours if pair in theirs)
        self.ratios = [ratio for ratio in ratios if ratio is not None]

    def ratio_of(self, theirs, ours):
        if not theirs or not ours or any(self.growing):
            return None
        return ours / theirs if self.row.unit == "/s" else theirs / ours

    def has_results(self):
        return bool(self.theirs or self.ours)
