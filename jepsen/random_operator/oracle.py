"""Checks a run of the random operator against what clients and tools reported. It performs no I/O.

Every write is a transaction that moves the key `head` from the ID of an earlier write, its parent, to its own
ID, and creates the key w/ID. The writes thus form a tree, even those whose outcome is unknown, and every valid
state of the keys is a path from a root. docs/internals/jepsen.md#the-oracle lists the properties, and
docs/internals/testing.md#the-real-operator the exceptions granted here.
"""

import collections
import dataclasses
import itertools
import math
import threading

EPOCH_TERMS = 10**6  # state/members/epoch.h
BUMP_MIN = 10**8  # any larger step between revisions is a revision bump
HISTORY_REVISIONS = 10**12  # the operator gives each restored snapshot its own range of revisions
GRACE_S = 6  # for a leader to notice a record: six checks of the repository
PAUSE_S = 2  # a cluster that acknowledges nothing for longer is not serving

# What the operator overrode or was told before a cluster's first write.
PROMOTED = "promoted"  # `standby promote`
SWITCHED = "switched"  # `standby switch`
SUPERSEDED = "superseded"  # --supersede-timeline or --start-over
UNRECORDED = "unrecorded"  # the leader logged that it serves without a timeline record
KEPT_REVISIONS = "kept revisions"  # --keep-revisions


@dataclasses.dataclass
class Write:
    id: int
    parent: int  # 0: none
    root: int
    sent_s: float
    acked_s: float = math.inf
    revision: int = 0
    cluster: "Cluster" = None  # None: not acknowledged

    def __str__(self):
        where = f" (revision {self.revision}, {self.cluster}, {self.acked_s:.1f} s)" if self.cluster else ""
        return f"write {self.id}{where}"


@dataclasses.dataclass(eq=False)
class Cluster:
    """One epoch of one history, as the responses to its writes show it."""
    site: str
    history: tuple
    epoch: int
    notices: set
    writes: list = dataclasses.field(default_factory=list)

    def __str__(self):
        return f"epoch {self.epoch} at site {self.site}"

    @property
    def began_s(self):
        return self.writes[0].acked_s

    def service(self):
        """Returns the intervals in which it acknowledged writes without a pause."""
        spans = []
        for write in self.writes:
            if not spans or write.sent_s > spans[-1][1] + PAUSE_S:
                spans.append([write.acked_s, write.sent_s])
            spans[-1][1] = write.sent_s
        return spans


def overlaps(spans, begin_s, end_s):
    return any(span[0] <= end_s and begin_s <= span[1] for span in spans)


def ends_at(revision, last):
    """Whether a state whose last write has the revision `last` can be at `revision`."""
    return revision == last or revision > last + BUMP_MIN


class Oracle:
    """Clients may call `send` and `acknowledge` from any thread."""

    def __init__(self, has_lease):
        self.has_lease = has_lease
        self.lock = threading.RLock()
        self.writes = {}
        self.clusters = {}  # in the order of their first writes
        self.pending = collections.defaultdict(set)  # site: notices for its next cluster
        self.may_start_over = False
        self.outages = collections.defaultdict(list)  # site: intervals in which the repository was faulty
        self.skews = []  # intervals in which some wall clock was wrong
        self.rollbacks = []  # (time of the copy, time of the rollback, whether it erased a timeline record)
        self.discards = collections.defaultdict(list)  # site: when the operator gave up a data directory
        self.assurances = []  # (site, time): a promotion there ended without a warning about the old region
        self.archived = set()  # IDs of the writes that some restore has returned
        self.violations = []
        self.exceptions = collections.Counter()

    # ---- events ----

    def notice(self, site, notice):
        with self.lock:
            self.pending[site].add(notice)
            self.may_start_over |= notice == SUPERSEDED

    def send(self, parent, now_s):
        with self.lock:
            number = len(self.writes) + 1
            self.writes[number] = Write(number, parent, self.writes[parent].root if parent else number, now_s)
            return self.writes[number]

    def acknowledge(self, write, site, revision, term, now_s, notices=set):
        """`notices` returns those that apply to the site now. It is called for a cluster's first write."""
        with self.lock:
            key = (site, (write.root, revision // HISTORY_REVISIONS), term // EPOCH_TERMS)
            if key not in self.clusters:
                self.clusters[key] = Cluster(*key, self.pending.pop(site, set()) | notices())
                if len({c.history for c in self.clusters.values()}) > 1:
                    self.require(self.may_start_over, f"{self.clusters[key]} began another history unasked")
            write.revision, write.acked_s, write.cluster = revision, now_s, self.clusters[key]
            write.cluster.writes.append(write)

    def require(self, condition, violation):
        if not condition:
            self.violations.append(violation)
        return bool(condition)

    def excuse(self, exception, violation):
        """Counts the exception, or else records the violation."""
        if self.require(exception, violation):
            self.exceptions[exception] += 1

    # ---- queries ----

    def path(self, head):
        """Returns the IDs of a write and its ancestors."""
        ids = set()
        while head:
            ids.add(head)
            head = self.writes[head].parent
        return ids

    def acknowledged(self, site=None):
        with self.lock:
            return [w for w in self.writes.values() if w.cluster and site in (None, w.cluster.site)]

    def lost_its_record(self, *clusters):
        """Whether a rollback may have erased the timeline record of one of these clusters."""
        return any(erased and copied_s < c.writes[-1].acked_s and c.began_s - GRACE_S < at_s
                   for copied_s, at_s, erased in self.rollbacks for c in clusters)

    # ---- at most one cluster acknowledges writes ----

    def why_stale(self, write, new):
        """Returns the exception that lets a cluster acknowledge `write` after `new` has begun, if any."""
        old = write.cluster
        if self.lost_its_record(old, new):
            return "overlap: a rollback erased a timeline record"
        if self.has_lease:
            return None
        if UNRECORDED in old.notices | new.notices:
            return "overlap: a cluster warned that it has no timeline record"
        replaces_old = new.writes[0].parent in {w.id for w in old.writes}
        if replaces_old and any(site == new.site and abs(at_s - new.began_s) < PAUSE_S and at_s < write.sent_s
                                for site, at_s in self.assurances):
            return None
        is_cut_off = overlaps(self.outages[old.site], write.sent_s - GRACE_S, write.acked_s)
        if not is_cut_off and write.sent_s > new.began_s + GRACE_S:
            return None
        if new.notices & {PROMOTED, SUPERSEDED}:
            return "overlap: a promotion or override, until the old cluster read the repository"
        return "overlap: the old cluster could not reach the repository" if is_cut_off else None

    def check_succession(self, old, new):
        stale = {self.why_stale(w, new): w for w in reversed(old.writes) if w.sent_s > new.began_s}
        for exception, write in stale.items():
            self.excuse(exception, f"split brain: {write} was sent after {new.writes[0]}")

    def check_deliberate(self, old, new):
        """A plain restore or forced restart must not displace a cluster that is serving."""
        if new.notices or UNRECORDED in old.notices or self.lost_its_record(old, new):
            return
        for write in [w for w in old.writes if new.began_s - PAUSE_S < w.sent_s < new.began_s][-1:]:
            self.require(overlaps(self.outages[old.site], write.sent_s - GRACE_S, new.began_s),
                         f"{new} superseded a live cluster unasked, right after {write}")

    def check_convergence(self, one, other):
        outages = self.outages[one.site] + self.outages[other.site] + [(r[1], r[1]) for r in self.rollbacks]
        for a, b in itertools.product(one.service(), other.service()):
            begin_s, end_s = max(a[0], b[0]), min(a[1], b[1])
            starts = [begin_s, *(span[1] + 0.001 for span in outages if span[1] >= begin_s)]
            self.require(all(s + GRACE_S > end_s or overlaps(outages, s, s + GRACE_S) for s in starts),
                         f"split brain: {one} and {other} both served from {begin_s:.1f} to {end_s:.1f} s, "
                         "although they could reach the repository")

    def check_single_writer(self):
        for cluster in self.clusters.values():
            kept = self.path(cluster.writes[-1].id)
            for write in [w for w in cluster.writes if w.id not in kept][:1]:
                self.violations.append(f"{cluster} lost {write} without a new epoch")
        for old, new in itertools.combinations(self.clusters.values(), 2):
            self.check_succession(old, new)
            self.check_deliberate(old, new)
            self.check_convergence(old, new)

    # ---- no revision is given to two changes ----

    def why_reused(self, one, other):
        notices = one.notices | other.notices
        if one is other:
            return None
        if KEPT_REVISIONS in notices:
            return "revisions: --keep-revisions"
        if UNRECORDED in notices:
            return "revisions: a cluster warned that it has no timeline record"
        return "revisions: a rollback erased a timeline record" if self.lost_its_record(one, other) else None

    def check_revisions(self):
        owners, pairs = {}, {}
        for write in self.acknowledged():
            first = owners.setdefault((write.cluster.history, write.revision), write)
            if first is not write:
                pairs.setdefault((first.cluster, write.cluster), f"{first} and {write} have one revision")
        for clusters, violation in pairs.items():
            self.excuse(self.why_reused(*clusters), violation)

    # ---- a command that exits 0 did what it claims ----

    def check_state(self, what, state):
        """`state` is {key: (value, revision)}. Returns the IDs of the writes that it must consist of."""
        ids = self.path(int(state["head"][0]) if "head" in state else 0)
        found = {int(key[2:]): revision for key, (_, revision) in state.items() if key != "head"}
        self.require(set(found) == ids, f"{what} lacks writes {sorted(ids - set(found))[:5]}, "
                                        f"or has writes {sorted(set(found) - ids)[:5]} of another timeline")
        wrong = [i for i in found.keys() & ids if self.writes[i].revision not in (0, found[i])]
        self.require(not wrong, f"{what} has writes {wrong[:5]} at other revisions than were acknowledged")
        return ids

    def check_restore(self, what, state, revision):
        """Likewise, for a state that a tool has reported to be at this revision."""
        last = state["head"][1] if "head" in state else 1
        self.require(ends_at(revision, last),
                     f"{what} reported revision {revision}, but its last write has revision {last}")
        ids = self.check_state(what, state)
        self.archived |= ids
        return ids

    def check_includes(self, what, ids, writes):
        for write in [w for w in writes if w.id not in ids][:1]:
            self.violations.append(f"{what} lacks {write}")

    def check_start(self, cluster, revisions):
        """The cluster's members were restored to these revisions."""
        first = cluster.writes[0]
        parent = self.writes.get(first.parent)
        if parent and parent.cluster:
            self.require(any(ends_at(revision, parent.revision) for revision in revisions),
                         f"{cluster} was restored to {list(revisions)}, but continues {parent}")

    def check_forced(self, cluster, archived):
        """A forced restart gives up none of the `archived` writes, unless it was told to (A2)."""
        if not cluster.notices & {SUPERSEDED, UNRECORDED}:
            self.check_includes(f"forced {cluster}", self.path(cluster.writes[0].id), map(self.writes.get, archived))

    def check_time(self, what, ids, target_s, archived):
        """`ids` were restored for a point in time, from a timeline that has the writes `archived`."""
        def is_stamped_right(write):
            return write.cluster and not overlaps(self.skews, write.sent_s, write.acked_s)
        if ids <= archived:
            writes = filter(is_stamped_right, map(self.writes.get, sorted(archived)))
            self.check_includes(what, ids, [w for w in writes if w.acked_s < target_s])
        late = [w for w in map(self.writes.get, ids) if is_stamped_right(w) and w.sent_s > target_s]
        self.require(not late, f"{what} has {late[0] if late else ''}, which is after its target")

    # ---- every acknowledged write is accounted for ----

    def why_unlisted(self, write, is_complete, is_in_tail):
        cluster = write.cluster
        is_discarded = any(at_s > write.sent_s for at_s in self.discards[cluster.site])
        if any(copied_s < write.acked_s + GRACE_S and write.sent_s < at_s
               for copied_s, at_s, _ in self.rollbacks) and (not is_complete or self.lost_its_record(cluster)):
            return "unlisted: a rollback erased it"
        if write.id in self.archived or not is_in_tail:
            return None
        if is_discarded and UNRECORDED in cluster.notices:
            return "unlisted: a cluster without a timeline record was discarded"
        if is_discarded and not is_complete:
            return "unlisted: its disks were discarded, and `standby lost` said so"
        return None

    def check_accounting(self, current, listed, in_doubt, is_complete):
        """`current` are the IDs in the current timeline, and `listed` those that `standby lost` printed."""
        known, kept = current | listed, sorted((listed - in_doubt) & current)
        self.require(not is_complete or not kept, f"`standby lost` lists writes {kept[:5]}, which are not lost")
        for cluster in self.clusters.values():
            missing = [w for w in cluster.writes if w.id not in known]
            last = max((w.id for w in cluster.writes if w.id in known), default=0)
            reasons = {self.why_unlisted(w, is_complete, w.id > last): w for w in reversed(missing)}
            for exception, write in reasons.items():
                self.excuse(exception, f"{write} is neither in the current timeline nor listed by `standby "
                                       f"lost`, like {len(missing) - 1} more of that cluster")
