/* majority_internal.h: shared by majority.c (the bounds) and majority_faults.c (the faults). */
#ifndef TESTS_SIM_MAJORITY_INTERNAL_H
#define TESTS_SIM_MAJORITY_INTERNAL_H

#include "tests/sim/majority.h"

struct majority {
    struct majority_options o;
    struct prng rng;
    uint32_t connected;          /* the nodes of all fully connected majorities */
    uint32_t nodes;              /* its members: one bit per host */
    uint32_t cut[SIM_NODES_MAX]; /* the links that this phase has blocked: one bit per receiver */
    struct sim_host *damaged;    /* the member whose store this phase has damaged, or NULL */
    char faults[256];            /* described for a failure message */
};

static inline bool majority_has(const struct majority *m, uint32_t node)
{
    return m->nodes & 1u << node;
}

/* Returns true if `nodes` is a majority in every configuration that a leader may be using. */
bool majority_is_quorum(const struct sim *sim, uint32_t nodes);

/* Picks the members and sets up the faults. Returns false if the intact voters are no majority. */
bool majority_faults_begin(struct majority *m);
void majority_faults_end(struct majority *m);

#endif
