/* rpc.h: questions of clients to the leases' clock, which only the leader has.
 *
 * Any member takes a question and passes it on. The leader answers a renewal only after a majority
 * has confirmed, since the question came, that it leads: a deposed leader would promise time that
 * its successor does not grant. See expiry.c for the clock itself.
 *
 * Owner:    the caller embeds the struct, and keeps it until `done` has run or node_lease_cancel
 *           has returned.
 * Thread:   the loop's.
 * Bounds:   as many questions may wait as writes, and for as long as writes. */
#ifndef SERVER_LEASE_RPC_H
#define SERVER_LEASE_RPC_H

#include <stdint.h>

#include "base/list.h"
#include "proto/etcd_error.h"
#include "server/node/replica/module.h"

struct lease_answer {
    bool found; /* false: there is no such lease, or its time is over */
    int64_t ttl_s;
    int64_t remaining_s;
};

struct lease_rpc {
    int64_t id;
    bool renews; /* the lease gets its full time again */
    /* Called exactly once, within the request timeout; may run inside node_lease_rpc. */
    void (*done)(struct lease_rpc *ask, enum etcd_error error);
    struct lease_answer answer; /* valid with ETCD_OK */
    /* Internal. */
    struct list link; /* in the list of its stage */
    struct list age;  /* in the list of all that wait, oldest first */
    uint64_t context;
    uint64_t deadline_ms;
    uint64_t index; /* the read index of its first round; 0: none yet */
};

/* A request cannot be cancelled: it occupies the link and the leader until it has ended, so the
 * caller must count it against its client for that long. */
void node_lease_rpc(struct node *node, struct lease_rpc *ask);

extern const struct node_module node_lease_rpc_module;

#endif
