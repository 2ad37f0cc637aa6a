/* revision.h: checks a history using the revisions that the store assigned to its writes.
 *
 * Every write has its own revision, and every response reports the revision at which it was served.
 * The order of all operations is therefore known, and only needs to be validated:
 *   - Each revision belongs to one write, and is never observed before that write was invoked.
 *     Except for serializable reads, an operation reflects everything that completed before it was
 *     invoked (real-time order).
 *   - When the operations are replayed in that order, each compare, count and read matches the
 *     state at its revision.
 *   - A failed operation has no effect; one of unknown outcome takes effect at most once.
 *   - The revisions returned by one server process never go backwards, and compacted revisions stay
 *     unreadable.
 * If all outcomes are known, this verifies strict serializability in linear time. A write of
 * unknown outcome is identified by its value. If that value is never read, the key has several
 * possible states until its next read, so the checker may miss a violation but never reports a
 * false one.
 *
 * Requires: each revision is written in the history or listed as foreign, and each written value
 *           is unique.
 * Thread:   any. Owner: the caller; no arguments are retained. */
#ifndef TESTS_CHECK_REVISION_H
#define TESTS_CHECK_REVISION_H

#include "tests/check/history.h"
#include "tests/check/report.h"

/* base_revision: a revision at which no key existed; 1 for a new cluster. */
enum check_verdict check_revision(const struct check_history *h, int64_t base_revision,
                                  struct check_report *ret_report);

#endif
