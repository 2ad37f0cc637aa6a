/* leader_rpc.h: questions that members ask their leader (node_call_leader), and its answers. */
#ifndef SERVER_CLUSTER_LEADER_RPC_H
#define SERVER_CLUSTER_LEADER_RPC_H

#include "operations.pb-c.h"
#include "rpc/peer/peer.h"
#include "server/node/node.h"
#include "server/node/replica/module.h"

void node_on_rpc(void *owner, uint64_t member, const struct peer_rpc_request *ask);
void node_on_answer(void *owner, uint64_t member, const struct peer_rpc_response *answer);

/* Another member reports that this one was removed, which answers the requests for that removal.
 * Returns whether there were any. */
bool node_rpc_on_removed(struct node *node);

/* A question to the leader, an encoded holdfastpb.Question. Any member can ask it, the leader
 * included. The question waits until there is a leader. An answer that reports a change waits until
 * that change is applied here. */
struct node_rpc {
    struct slice question; /* the caller's until done */
    uint64_t removes;      /* the member that it removes; 0: none */
    /* Called exactly once, unless cancelled; may run inside the call that asks.
     * ETCD_E_LEADER_CHANGED and the time-outs leave the outcome open. `answer` is valid only during
     * the call. */
    void (*done)(struct node_rpc *ask, enum etcd_error error, struct slice answer);
    /* Internal. */
    struct node *node; /* NULL: not under way */
    struct list link;
    struct timer timer;
    uint64_t id;
    uint64_t to;        /* 0: the leader */
    uint64_t sent_term; /* 0: not sent yet */
    uint64_t index;     /* answered; done when this is applied. 0: no answer yet */
};
enum { NODE_RPCS_MAX = 256 }; /* under way; further ones get ETCD_E_TOO_MANY_REQUESTS */
void node_call_leader(struct node *node, struct node_rpc *ask);
/* Asks one other member, which need not lead. ETCD_E_UNHEALTHY: it cannot be reached now. The
 * question is not needed after this call. */
void node_call_member(struct node *node, uint64_t member, struct node_rpc *ask);
void node_cancel_rpc(struct node_rpc *ask);

/* What this member answers when another one asks for its figures: packs a MemberStatsResponse
 * into the arena, or returns false. */
typedef bool node_stats_fn(void *owner, const Holdfastpb__MemberStatsRequest *request,
                           struct arena *a, struct slice *ret_bytes);
void node_tell_stats(struct node *node, node_stats_fn *fn, void *owner); /* NULL: no more */

extern const struct node_module node_rpc_module;

#endif
