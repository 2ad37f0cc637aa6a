/* check_promise.h: checks that everything a member has promised to others is on its disk (I1, I7).
 *
 * A promise is a vote, or the part of the log that the member has acknowledged or, as leader, has
 * counted towards a quorum itself. It is checked twice: against the Raft core's durable state when
 * it is made, and against the recovered state at the next start, however the process ended. Entries
 * that a later leader has overwritten are exempt. So are entries that the member reports as lost
 * while it awaits repair, but its vote is not. */
#ifndef TESTS_SIM_CHECK_PROMISE_H
#define TESTS_SIM_CHECK_PROMISE_H

#include "raft/types.h"
#include "tests/sim/sim.h"

struct node_debug_state;

/* The promises of one host, across restarts. */
struct sim_promise {
    uint64_t member; /* member ID; the record is reset when it changes */
    uint64_t term;   /* of the last vote that it sent */
    uint64_t vote;
    struct raft_pos acked;
};

/* Called after each turn; `node` is open. */
void sim_promise_turn(struct sim_promise *promise, struct sim_host *h,
                      const struct node_debug_state *node);

/* Called after the member has finished recovery, before it does anything else. */
void sim_promise_on_start(struct sim_promise *promise, struct sim_host *h,
                          const struct node_debug_state *node);

#endif
