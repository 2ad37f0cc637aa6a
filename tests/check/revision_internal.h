/* revision_internal.h: shared by revision.c, which orders a history, and replay.c, which replays
 * it. */
#ifndef TESTS_CHECK_REVISION_INTERNAL_H
#define TESTS_CHECK_REVISION_INTERNAL_H

#include "base/assert.h"
#include "tests/check/revision.h"

enum { CHECK_STATES_MAX = 32 };

/* The possible states of a key at the revision that the replay has reached. */
struct check_states {
    bool any; /* too many states to list */
    uint32_t count;
    struct check_kv list[CHECK_STATES_MAX]; /* version 0: the key is absent */
};

struct check_replay {
    const struct check_history *history;
    struct check_report *report;
    struct check_states *keys;
    int64_t revision;
};

/* Starts a replay in which all keys are absent. Returns false if out of memory. */
bool check_replay_open(struct check_replay *r, const struct check_history *h,
                       struct check_report *report);
void check_replay_close(struct check_replay *r);

/* Replays an operation that took this branch at r->revision, as either the writer or a reader of
 * that revision. If that is impossible, fills the report and returns false. */
bool check_replay_op(struct check_replay *r, uint32_t op, bool branch);

/* Replays an operation that may have created this revision, in either branch. `before` holds the
 * states of all keys before the revision. */
void check_replay_maybe(struct check_replay *r, const struct check_states *before, uint32_t op);

/* Reports a violation. Always returns false. */
bool check_violation(const struct check_history *h, struct check_report *report, const char *rule,
                     uint32_t op, const char *format, ...) PRINTF_FORMAT(5, 6);

#endif
