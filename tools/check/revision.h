/* revision.h: judges a history by the revisions that the store gave its writes.
 *
 * Every write has its own revision, and every answer says at which revision it was made. So the
 * order of all operations is known, and only its validity must be checked:
 *   - Each revision belongs to one write. A revision is never seen before its write began. No
 *     operation but a serializable read answers from a state older than what had ended when it
 *     began (real time).
 *   - When the operations are replayed in that order, each compare, count and read matches the
 *     state at its revision.
 *   - An operation that failed has no effect; one of unknown outcome takes effect at most once.
 *   - The revisions in the answers of one run of one endpoint's process never go back; a compacted
 *     past stays gone.
 * Where all outcomes are known this is strict serializability, in time linear in the history. A
 * write of unknown outcome is recognized by its value. Where no value shows it, a key may have one
 * of several states until it is read again: then the checker may accept too much, but never too
 * little.
 *
 * Needs: all writers of the store in the history, and each written value unique.
 * Thread: any. Owner: nothing is kept. */
#ifndef TOOLS_CHECK_REVISION_H
#define TOOLS_CHECK_REVISION_H

#include "tools/check/history.h"
#include "tools/check/report.h"

/* base_revision: a revision at which no key existed; 1 for a new cluster. */
enum check_verdict check_revision(const struct check_history *h, int64_t base_revision,
                                  struct check_report *ret_report);

#endif
