/* models.h: the sequential specifications: step functions that wgl.h runs on an array of calls.
 *
 * Owner:    open .. close. Borrows the calls, and interns the lists that appends produce into their
 *           values. */
#ifndef TESTS_CHECK_MODELS_H
#define TESTS_CHECK_MODELS_H

#include "tests/check/groups.h"

struct check_models {
    struct check_calls *calls;
    struct check_model model; /* for check_wgl; ids are indexes into calls */
    bool is_full;             /* a step failed for lack of memory */
    /* `taken` holds the revisions created by writes of known outcome, in ascending order. For each
     * of them, `free_after` holds the next revision that is not taken, which is the earliest that a
     * later write of unknown outcome can have created. */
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

/* Returns false if memory runs out, or if there are more values than a state can encode. */
bool check_models_open(struct check_models *m, struct check_calls *calls,
                       enum check_model_kind kind, size_t memory_bytes);
void check_models_close(struct check_models *m);

/* Discards the states of the previous search. Must be called before each search. */
void check_models_restart(struct check_models *m);

#endif
