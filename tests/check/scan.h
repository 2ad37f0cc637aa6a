/* scan.h: single-pass models, which read a history from start to end and track its guarantees:
 * sets, queues, watches, locks, leases, permissions and unique numbers. Each runs in linear time.
 *
 * They accept the same EDN as load.h. The :f and :value of each model are documented at the top of
 * its file, scan_NAME.c.
 *
 * Errors: a value that the model cannot parse aborts the scan. Thread: one at a time. */
#ifndef TESTS_CHECK_SCAN_H
#define TESTS_CHECK_SCAN_H

#include "base/arena.h"
#include "base/assert.h"
#include "base/error.h"
#include "base/map.h"
#include "tests/check/edn.h"
#include "tests/check/history.h"
#include "tests/check/report.h"

/* An invocation (end CHECK_OPEN) or a completion. */
struct check_event {
    enum check_end end;
    const struct edn *f;
    const struct edn *value; /* never NULL */
    uint64_t process;
    int64_t revision; /* of a completion; 0: none */
    uint64_t i;       /* position in the history */
    uint64_t ns;
    uint64_t invoke_i; /* of the operation */
    uint64_t invoke_ns;
    size_t line;
};

struct check_scan {
    struct arena arena; /* holds all of the model's state */
    struct map records; /* keyed by model-specific IDs */
    void *state;        /* the model's; NULL at first */
    const struct check_event *event;
    struct check_report *report;
    struct error *error;
};

/* `step` and `finish` return false to stop the scan, after recording the reason with one of the
 * functions below. */
struct check_scan_model {
    const char *name;
    bool (*step)(struct check_scan *w, const struct check_event *e);
    bool (*finish)(struct check_scan *w); /* NULL: no final check */
};

extern const struct check_scan_model check_scan_set, check_scan_queue, check_scan_watch,
    check_scan_lock, check_scan_lease, check_scan_permission, check_scan_unique;

/* Runs the model, and sets *ret_count to the number of completed operations. If the text cannot be
 * parsed, returns false and sets *error. */
bool check_scan(const struct check_scan_model *model, struct slice text,
                struct check_report *ret_report, size_t *ret_count, struct error *error);

/* ---- for the models ---- */

/* Reports a violation at the line of the current event. Always returns false. */
bool scan_violation(struct check_scan *w, const char *rule, const char *format, ...)
    PRINTF_FORMAT(3, 4);
bool scan_malformed(struct check_scan *w, const char *what); /* always false */
/* Reports that the history is inconclusive. Always returns false. */
bool scan_inconclusive(struct check_scan *w, const char *why);

/* Allocates zeroed memory. Returns NULL if out of memory, which makes the result inconclusive. */
void *scan_alloc(struct check_scan *w, size_t size);
/* Returns the record for this ID, creating a zeroed one if needed, and sets *ret_is_new unless it
 * is NULL. Fails like scan_alloc. */
void *scan_record(struct check_scan *w, uint64_t id, size_t size, bool *ret_is_new);

/* Parses [a b ...] as exactly `count` integers. Otherwise reports an error and returns false. */
bool scan_numbers(struct check_scan *w, const struct edn *row, uint32_t count, int64_t *ret);

#endif
