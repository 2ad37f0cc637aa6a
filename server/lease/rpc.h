/* rpc.h: client requests to the lease clock, which runs only on the leader.
 *
 * Any member accepts a request and forwards it. The leader responds to a renewal only after a
 * quorum has confirmed its leadership since the request began; otherwise a deposed leader could
 * promise time that its successor does not honour. See expiry.c for the clock itself.
 *
 * Owner:    the caller embeds the struct and keeps it until `done` has run.
 * Thread:   the event loop.
 * Bounds:   the same count and timeout as for writes. At most LEASE_RPC_WINDOW are in transit to
 *           the leader and back; the others wait for their turn. */
#ifndef SERVER_LEASE_RPC_H
#define SERVER_LEASE_RPC_H

#include <stdint.h>

#include "base/list.h"
#include "proto/etcd_error.h"
#include "server/node/replica/module.h"

/* About 60 KB, which a link of 5 Mbit/s carries within a heartbeat interval. */
enum { LEASE_RPC_WINDOW = 1024 };

struct lease_result {
    bool found; /* false: the lease does not exist, or has expired */
    int64_t ttl_s;
    int64_t remaining_s;
};

struct lease_rpc {
    int64_t id;
    bool renews; /* reset the lease to its full TTL */
    /* Called exactly once, within the request timeout; may run inside node_lease_rpc. */
    void (*done)(struct lease_rpc *rpc, enum etcd_error error);
    struct lease_result result; /* valid with ETCD_OK */
    /* Internal. */
    struct list link; /* in the list for its stage */
    struct list age;  /* in by_age, oldest first */
    uint64_t context;
    uint64_t deadline_ms;
    uint64_t requester;   /* the member that forwarded it in `term`; 0: none */
    uint64_t term;        /* to which `requester` and the fields below refer */
    uint64_t index;       /* the acknowledged index when it first waited for a round; 0: not yet */
    uint64_t round;       /* the heartbeat round that it waits for, */
    uint64_t round_ms;    /* and since when */
    uint64_t deferred_ms; /* when it began to wait for committed entries; 0: it has not */
    bool has_waited;      /* long enough for them */
    bool is_sent;         /* it counts against the window, */
    uint64_t sent_ms;     /* since then */
};

/* A request cannot be cancelled. It occupies the link and the leader until it completes, so the
 * caller must charge it to its client until then. */
void node_lease_rpc(struct node *node, struct lease_rpc *rpc);

struct lease_rpc_stats {
    uint64_t in_transit; /* at most LEASE_RPC_WINDOW */
    uint64_t overdue;    /* how often a request had to be retransmitted */
};
struct lease_rpc_stats node_lease_rpc_stats(const struct node *node);

extern const struct node_module node_lease_rpc_module;

#endif
