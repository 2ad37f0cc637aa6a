/* fence_check.h: tracks whether the leader's checks of the timeline records succeed in time. While
 * they do not, a superseded cluster keeps accepting writes, so the operator has to know.
 *
 * Owner:    the archive (embedded).
 * Thread:   the loop's. */
#ifndef SERVER_ARCHIVER_FENCE_CHECK_H
#define SERVER_ARCHIVER_FENCE_CHECK_H

#include "backup/format/fetch.h"
#include "base/error.h"

enum { FENCE_CHECK_GRACE_MS = 15000 };

struct fence_check {
    uint64_t due_ms;         /* 0: this member does not lead */
    struct error last_error; /* unset: the check is healthy */
};

/* Marks a check as due now, unless one is already overdue. */
void fence_check_expect(struct fence_check *f, uint64_t now_ms);
void fence_check_succeed(struct fence_check *f, uint64_t next_ms);
void fence_check_fail(struct fence_check *f, const struct error *why);

/* Reports a check that is overdue. */
void fence_check_turn(struct fence_check *f, uint64_t now_ms);

#endif
