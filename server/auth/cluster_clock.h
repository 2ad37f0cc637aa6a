/* cluster_clock.h: this member's wall clock, unless a majority of the members disagree with it.
 *
 * A member cannot tell from its own clock whether a token key arrived late or its clock is ahead.
 * It therefore asks the others for their time. A reading counts as taken when it was requested, so
 * a delay can only make the time seem later, and never extends a token's life.
 *
 * Owner:    the caller. A zeroed struct is ready; call cluster_clock_done before freeing it.
 * Thread:   the event loop.
 * Bounds:   one RPC to each member every CLUSTER_CLOCK_POLL_MS, or more often while it fails.
 * Errors:   without readings from a majority, as on a standby, the member's own clock applies. */
#ifndef SERVER_AUTH_CLUSTER_CLOCK_H
#define SERVER_AUTH_CLUSTER_CLOCK_H

#include "server/cluster/leader_rpc.h"

enum { CLUSTER_CLOCK_POLL_MS = 10000, CLUSTER_CLOCK_TOLERANCE_MS = 5000 };

struct cluster_clock_peer {
    struct node_rpc rpc;
    struct io *io;
    uint64_t member; /* 0: unused */
    uint64_t due_ms;
    struct cluster_clock_reading {
        uint64_t now_ms;       /* our monotonic clock when we asked */
        uint64_t wall_ms;      /* our wall clock then */
        uint64_t peer_wall_ms; /* 0: none */
    } pending, last;
};

struct cluster_clock {
    struct cluster_clock_peer peers[RAFT_MEMBERS_MAX]; /* in the order of the membership */
    uint64_t due_ms;
};

/* Requests the readings that are due. */
void cluster_clock_poll(struct cluster_clock *c, struct node *node, struct io *io);
void cluster_clock_done(struct cluster_clock *c);

/* Returns Unix time. It is our own, unless a majority of the clocks are all earlier, or all later,
 * by more than CLUSTER_CLOCK_TOLERANCE_MS. Then it is the nearest of theirs. */
uint64_t cluster_clock_ms(const struct cluster_clock *c, struct io *io);

#endif
