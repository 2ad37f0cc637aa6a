/* wgl.h: whether the model allows some order of these operations in which each takes effect at a
 * moment between its invocation and its completion. The algorithm is Wing and Gong's (1993) with
 * Lowe's (2017) set of visited configurations: the operations placed so far and the state after
 * them.
 *
 * The search is exponential in the worst case, so it has a budget; when that is used up the answer
 * is CHECK_UNKNOWN.
 * Thread: any. Owner: nothing is kept. */
#ifndef TOOLS_CHECK_WGL_H
#define TOOLS_CHECK_WGL_H

#include <stdbool.h>
#include <stddef.h>

#include "tools/check/report.h"

/* An array of these is ordered by invoke_i. */
struct check_wgl_op {
    uint64_t invoke_i; /* positions in time; no two are equal */
    uint64_t end_i;    /* UINT64_MAX: unknown outcome; may take effect at any later time or never */
    uint32_t id;       /* for the model */
};

/* A state is a number; a model with larger states numbers them. */
struct check_model {
    void *owner;
    uint64_t initial;
    const bool *has_failed; /* a step ran out of memory: there will be no verdict */
    /* Applies the operation to this state. False: in this state it cannot have had its answer. */
    bool (*step)(void *owner, uint32_t id, uint64_t state, uint64_t *ret_state);
    /* Whether the operation is impossible in this state and in every state that can follow. It
     * spares the search branches that would fail later. NULL: the model cannot tell. */
    bool (*is_too_late)(void *owner, uint32_t id, uint64_t state);
    /* Whether the operation is like a read: where it leaves the state unchanged, it would do so in
     * every later state, too. Such a place is then as good as any later one. NULL: no operation
     * is. */
    bool (*is_read)(void *owner, uint32_t id);
};

struct check_wgl_budget {
    uint64_t steps_max;  /* steps of the model */
    size_t memory_bytes; /* for the visited configurations */
};

struct check_wgl_result {
    enum check_verdict verdict;
    /* When CHECK_INVALID: the operation that cannot be placed, and the shortest run of operations
     * before it that rules it out, from any state that the search had reached. */
    size_t stuck;        /* index into ops */
    size_t window_count; /* operations in the window, the stuck one included */
    uint64_t window_i;   /* the window holds the operations that end after this and begin before the
                          * stuck one ends */
};

struct check_wgl_budget check_wgl_budget_usual(void);

enum check_verdict check_wgl(const struct check_wgl_op *ops, size_t count,
                             const struct check_model *model, const struct check_wgl_budget *budget,
                             struct check_wgl_result *ret_result);

#endif
