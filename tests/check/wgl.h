/* wgl.h: the linearizability search. It looks for an order that the model allows, in which each
 * operation takes effect between its invocation and its completion. The algorithm is Wing and
 * Gong's (1993) with Lowe's (2017) cache of visited configurations: the operations placed so far
 * and the state after them.
 *
 * The search is exponential in the worst case, so it has a budget, and returns CHECK_UNKNOWN when
 * that is exhausted.
 *
 * Thread: any. Owner: the caller; no arguments are retained. */
#ifndef TESTS_CHECK_WGL_H
#define TESTS_CHECK_WGL_H

#include <stdbool.h>
#include <stddef.h>

#include "tests/check/report.h"

/* Arrays of these must be sorted by invoke_i. */
struct check_wgl_op {
    uint64_t invoke_i; /* logical times; all distinct */
    uint64_t end_i;    /* UINT64_MAX: unknown outcome; may take effect at any later time or never */
    uint32_t id;       /* for the model */
};

/* A state is an integer; models with larger states intern them. */
struct check_model {
    void *owner;
    uint64_t initial;
    const bool *has_failed; /* a step ran out of memory: there will be no verdict */
    /* Applies the operation to this state. Returns false if its result is impossible in this
     * state. */
    bool (*step)(void *owner, uint32_t id, uint64_t state, uint64_t *ret_state);
    /* Returns whether the operation is impossible in this state and all its successors, which lets
     * the search prune early. May be NULL. */
    bool (*is_too_late)(void *owner, uint32_t id, uint64_t state);
    /* Returns whether the operation is read-only, so that it leaves every state unchanged. Placing
     * it as early as possible is then as good as any later position. May be NULL. */
    bool (*is_read)(void *owner, uint32_t id);
};

struct check_wgl_budget {
    uint64_t steps_max;  /* steps of the model */
    size_t memory_bytes; /* for the visited configurations */
};

struct check_wgl_result {
    enum check_verdict verdict;
    /* If CHECK_INVALID, the counterexample: the operation that cannot be placed, and the shortest
     * window of operations before it that rules it out from every state that the search reached. */
    size_t stuck;        /* index into ops */
    size_t window_count; /* operations in the window, the stuck one included */
    uint64_t window_i;   /* the window's ops end after this, and begin before `stuck` ends */
};

struct check_wgl_budget check_wgl_budget_default(void);

enum check_verdict check_wgl(const struct check_wgl_op *ops, size_t count,
                             const struct check_model *model, const struct check_wgl_budget *budget,
                             struct check_wgl_result *ret_result);

#endif
