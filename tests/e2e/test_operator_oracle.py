"""The random operator's oracle (jepsen/random_operator/oracle.py) rejects bad histories, and its exceptions
are no wider than docs/internals/testing.md#the-real-operator says."""

import pathlib
import runpy
import types

import pytest

oracle = types.SimpleNamespace(
    **runpy.run_path(pathlib.Path(__file__).parents[2] / "jepsen" / "random_operator" / "oracle.py"))
BUMP = 10**9
LATE_S = 10 + oracle.GRACE_S + 2


class History:
    """Site a acknowledges a write every second from 0 to 9 s."""

    def __init__(self, has_lease=False):
        self.oracle = oracle.Oracle(has_lease)
        self.old = self.serve("a", 0, range(10), None)

    def serve(self, site, epoch, seconds, parent, bump=0):
        writes = []
        for at_s in seconds:
            write = self.oracle.send(parent.id if parent else 0, at_s)
            revision = (parent.revision if parent else 1) + 1 + (0 if writes else bump)
            self.oracle.acknowledge(write, site, revision, epoch * oracle.EPOCH_TERMS + 2, at_s + 0.1)
            writes.append(parent := write)
        return writes

    def fail_over(self, *notices, until_s=11, bump=BUMP):
        """Site b serves from 10 s, without the last two writes of site a."""
        for notice in notices or [oracle.SWITCHED]:
            self.oracle.notice("b", notice)
        return self.serve("b", 7, range(10, until_s), self.old[-3], bump)

    def continue_old(self, *seconds):
        return self.serve("a", 0, seconds, self.old[-1])

    def verdict(self):
        self.oracle.check_single_writer()
        self.oracle.check_revisions()
        return "\n".join(self.oracle.violations)


def state_of(writes):
    return {"head": (str(writes[-1].id), writes[-1].revision), **{f"w/{w.id}": ("", w.revision) for w in writes}}


def ids(writes):
    return {w.id for w in writes}


def test_a_clean_switchover_needs_no_exception():
    history = History()
    history.fail_over(oracle.SWITCHED)
    assert history.verdict() == "" and not history.oracle.exceptions


@pytest.mark.parametrize("first_s, is_valid", [(10, False), (13, True)])
def test_a_plain_restore_waits_for_the_old_cluster_to_stop(first_s, is_valid):
    history = History()
    history.serve("c", 7, [first_s], history.old[-1], BUMP)
    assert (history.verdict() == "") == is_valid


@pytest.mark.parametrize("has_lease, notices, outage, stale_s, is_valid", [
    (False, [], None, 11, False),  # as after a switch or a plain restore
    (False, [oracle.PROMOTED], None, 11, True),
    (False, [oracle.SUPERSEDED], None, 11, True),
    (False, [oracle.PROMOTED], None, LATE_S, False),
    (False, [oracle.PROMOTED], ("a", 5, 30), LATE_S, True),
    (False, [oracle.PROMOTED], ("b", 5, 30), LATE_S, False),
    (False, [oracle.PROMOTED], ("a", 5, 11), LATE_S, False),
    (False, [], ("a", 5, 30), LATE_S, True),
    (False, [oracle.UNRECORDED], None, LATE_S, True),
    (True, [oracle.PROMOTED, oracle.SUPERSEDED, oracle.UNRECORDED], ("a", 5, 30), 11, False),
])
def test_a_write_to_the_old_cluster(has_lease, notices, outage, stale_s, is_valid):
    history = History(has_lease)
    if outage:
        history.oracle.outages[outage[0]].append(outage[1:])
    history.fail_over(*notices)
    history.continue_old(stale_s)
    assert ("split brain" not in history.verdict()) == is_valid


@pytest.mark.parametrize("stale_s, is_valid", [(10.5, True), (11.5, False)])
def test_a_promotion_without_a_warning_has_stopped_the_old_cluster(stale_s, is_valid):
    history = History()
    history.fail_over(oracle.PROMOTED)
    history.oracle.assurances.append(("b", 11))
    history.continue_old(stale_s)
    assert (history.verdict() == "") == is_valid


@pytest.mark.parametrize("erases_record", [False, True])
def test_a_rollback_excuses_an_overlap_only_if_it_erased_a_record(erases_record):
    history = History(has_lease=True)
    history.fail_over()
    history.oracle.rollbacks.append((5, 12, erases_record))
    history.continue_old(13)
    assert (history.verdict() == "") == erases_record


@pytest.mark.parametrize("healed_s, is_valid", [(15, False), (28, True)])
def test_no_exception_outlasts_the_fault(healed_s, is_valid):
    history = History()
    history.oracle.outages["b"].append((9, healed_s))
    history.fail_over(oracle.UNRECORDED, until_s=30)
    history.continue_old(*range(10, 30))
    assert ("both served" not in history.verdict()) == is_valid


def test_a_cluster_must_keep_its_own_writes():
    history = History()
    history.serve("a", 0, [10], history.old[-2], bump=5)
    assert "lost write 10" in history.verdict()


@pytest.mark.parametrize("is_asked", [False, True])
def test_an_empty_cluster_must_be_asked_for(is_asked):
    history = History()
    if is_asked:
        history.oracle.notice("a", oracle.SUPERSEDED)
    history.serve("a", 0, [10, 11], None)
    assert (history.verdict() == "") == is_asked


@pytest.mark.parametrize("notice, is_valid", [
    (oracle.PROMOTED, False), (oracle.SUPERSEDED, False), (oracle.KEPT_REVISIONS, True), (oracle.UNRECORDED, True)])
def test_a_reused_revision(notice, is_valid):
    history = History()
    history.fail_over(notice, bump=0)
    assert ("have one revision" not in history.verdict()) == is_valid


def test_a_notice_covers_only_one_cluster():
    history = History()
    new = history.fail_over(oracle.PROMOTED)
    history.serve("b", 9, [12], new[-1], BUMP)
    history.serve("b", 7, [13], new[-1])
    assert "split brain" in history.verdict()


@pytest.mark.parametrize("change, revision, violation", [
    ({}, 11, ""),
    ({}, 11 + BUMP, ""),
    ({}, 12, "reported revision 12"),
    ({"w/4": None}, 11, "lacks writes [4]"),
    ({"w/11": ("", 12)}, 11, "writes [11] of another timeline"),
    ({"w/4": ("", 6)}, 11, "at other revisions"),
])
def test_a_restored_state(change, revision, violation):
    history = History()
    history.fail_over()
    state = {key: value for key, value in (state_of(history.old) | change).items() if value}
    history.oracle.check_restore("it", state, revision)
    assert violation in history.verdict() and bool(violation) == bool(history.oracle.violations)


@pytest.mark.parametrize("revision, is_valid", [(9, True), (8, False), (10, False)])
def test_a_restored_cluster_starts_where_the_restore_ended(revision, is_valid):
    history = History()
    history.oracle.check_start(history.fail_over()[0].cluster, [revision])
    assert (history.verdict() == "") == is_valid


@pytest.mark.parametrize("archived, notices, is_valid", [(8, [], True), (9, [], False), (9, [oracle.SUPERSEDED], True)])
def test_a_forced_restart_keeps_what_the_archive_has(archived, notices, is_valid):
    history = History()
    history.oracle.check_forced(history.fail_over(*notices)[0].cluster, ids(history.old[:archived]))
    assert (history.verdict() == "") == is_valid


@pytest.mark.parametrize("count, skew, is_valid", [
    (6, None, True), (5, None, False), (7, None, False), (3, (3, 3.5), False), (5, (5, 5.5), True)])
def test_a_restore_to_a_point_in_time(count, skew, is_valid):
    history = History()
    history.oracle.skews += [skew] if skew else []
    history.oracle.check_time("it", ids(history.old[:count]), 5.5, ids(history.old))
    assert (history.verdict() == "") == is_valid


@pytest.mark.parametrize("listed, is_complete, discard_s, is_valid", [
    ({9, 10}, True, None, True),
    ({9}, True, None, False),
    ({9}, True, 20, False),  # it claimed to know
    ({9}, False, None, False),  # the old members still had the write
    ({9}, False, 3, False),
    ({9}, False, 20, True),
    ({10}, False, 20, False),  # only the end of a log can be lost with the disks
    ({8, 9, 10}, True, None, False),  # write 8 is not lost
])
def test_lost_writes(listed, is_complete, discard_s, is_valid):
    history = History()
    current = history.oracle.path(history.fail_over()[-1].id)
    history.oracle.discards["a"] += [discard_s] if discard_s else []
    history.oracle.check_accounting(current, listed, set(), is_complete)
    assert (history.verdict() == "") == is_valid


def test_a_write_that_was_once_restored_is_not_lost_with_the_disks():
    history = History()
    history.oracle.check_restore("it", state_of(history.old), 11)
    history.oracle.discards["a"].append(20)
    history.oracle.check_accounting(history.oracle.path(history.fail_over()[-1].id), {9}, set(), False)
    assert "write 10" in history.verdict()
