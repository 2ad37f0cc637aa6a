/* models.h: what each model allows: the step functions that wgl.h runs on an array of calls.
 *
 * Owner: open .. close; borrows the calls, and adds values to them (the lists that appends
 *        produce). */
#ifndef TOOLS_CHECK_MODELS_H
#define TOOLS_CHECK_MODELS_H

#include "tools/check/groups.h"

struct check_models {
    struct check_calls *calls;
    struct check_model model; /* for check_wgl; ids are indexes into calls */
    bool is_full;             /* a step failed for lack of memory */
    /* `taken`: the revisions made by writes of known outcome, ascending. `free_after`: for each of
     * them, the first later revision that none of those writes made. It is the earliest one that a
     * write of unknown outcome can have made after it. */
    uint64_t *taken, *free_after;
    size_t taken_count;
    /* States of CHECK_TXN: the values of a group's keys, then the newest revision. */
    struct check_groups groups;
    uint64_t *states;
    size_t state_words, state_count, state_capacity, state_count_max;
    uint32_t *slots;
    size_t slot_count;
    uint64_t *scratch;
};

/* False: out of memory, or there are more values than a state can hold. */
bool check_models_open(struct check_models *m, struct check_calls *calls,
                       enum check_model_kind kind, size_t memory_bytes);
void check_models_close(struct check_models *m);

/* Forgets the states that earlier calls led to. To be called before each search. */
void check_models_restart(struct check_models *m);

#endif
