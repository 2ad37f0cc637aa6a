"""Computes both systems' results for each row of the table, and checks them against its targets."""

import rows

HOLDFAST, ETCD = "holdfast", "etcd"


class Verdict:
    """A row's results. `required` and `goal` are True, False, or None if data is missing."""

    def __init__(self, row, results):
        self.row = row
        self.ours = results.summary(HOLDFAST, row.workload, row.metric)
        self.theirs = results.summary(ETCD, row.workload, row.metric)
        self.ratio = self.ratio_of(self.theirs and self.theirs.median,
                                   self.ours and self.ours.median)
        self.ratios = self.pair_ratios(results)
        self.baseline = baseline_of(row, results)
        self.required = self.check(row.required)
        self.goal = self.check(row.goal)

    def ratio_of(self, theirs, ours):
        """Returns the factor by which Holdfast is better, or None if a value is missing."""
        if not theirs or not ours:
            return None
        return ours / theirs if self.row.higher_is_better else theirs / ours

    def pair_ratios(self, results):
        ours = results.by_pair(HOLDFAST, self.row.workload, self.row.metric)
        theirs = results.by_pair(ETCD, self.row.workload, self.row.metric)
        found = [self.ratio_of(theirs[pair], ours[pair]) for pair in ours if pair in theirs]
        return [r for r in found if r is not None]

    def check(self, targets):
        met = [self.is_met(t) for t in targets]
        if False in met:
            return False
        return True if met and None not in met else None

    def is_met(self, target):
        if self.ours is None:
            return None
        if target.times:
            return None if self.ratio is None else self.ratio >= target.times
        if target.times_baseline:
            return (None if self.baseline is None else
                    self.ours.median <= target.times_baseline * self.baseline)
        if target.at_most:
            return self.ours.median <= target.at_most
        return self.ours.high <= target.worst


def baseline_of(row, results):
    if not row.baseline:
        return None
    workload, metric, _ = row.baseline
    found = (results.summary("machine", workload, metric) or
             results.summary(HOLDFAST, workload, metric))
    return found.median if found else None


def verdicts(results):
    """Returns a verdict for each row that at least one system has run."""
    made = [Verdict(row, results) for row in rows.ROWS]
    return [v for v in made if v.ours or v.theirs]
