/* founding.h: a standby that becomes a cluster calls the others of its group to it.
 *
 * Each of them takes the rest of the archive, restarts, and then votes with this one
 * (server/node/force.c). They are asked again until the cluster is founded, since one may be away.
 * If they have founded one without this standby, they tell it so.
 *
 * Owner:    the standby, in place.
 * Thread:   the loop's; the calls are jobs.
 * Errors:   a standby that does not answer is asked again. */
#ifndef SERVER_STANDBY_FOUNDING_H
#define SERVER_STANDBY_FOUNDING_H

#include "rpc/peer/join.h"
#include "server/node/node.h"

/* peer_join_ask, or the simulator's. */
typedef bool founding_ask_fn(const char *url, struct wire_filter *filter,
                             const struct peer_join_query *query, uint32_t timeout_ms,
                             struct peer_join_answer *ret_answer, char why[PEER_JOIN_WHY_BYTES]);

struct founding_options {
    struct io *io;
    struct node *node;
    const char *name; /* of this member; borrowed, like the rest */
    const struct membership *founders;
    uint64_t first_term;
    uint64_t fence_index;
    bool raises;
    uint64_t election_timeout_ms;
    struct wire_filter *filter;
    founding_ask_fn *ask;
};

struct founding {
    struct founding_options options;
    struct io_job job;
    bool is_running;
    uint64_t not_before_ms;
    uint64_t own_id;
    bool is_late; /* the others have founded another cluster, in which it has a place */
    void (*done)(void *owner); /* after each job */
    void *owner;
};

/* Returns when the next turn is needed; UINT64_MAX: the cluster is founded, or a job runs. */
uint64_t founding_turn(struct founding *f, uint64_t now_ms);

/* How long this standby waits for a silent archive after another one has called it. */
uint64_t founding_patience_ms(const struct founding *f);

/* The id of the member that has this standby's URL, and has never started; 0: there is none. */
uint64_t founding_place(const struct founding *f, const struct membership *m);

#endif
