/* conflict.h: keeps two histories apart in the peer handshake, by executing the decisions of
 * state/members/history_conflict.h.
 *
 * A member also yields if its leader proves that it has lost acknowledged entries
 * (raft_proves_lost_log), as after a virtual machine was reverted to a snapshot.
 *
 * Its directory is then set aside, and cannot be used again (EVENT_YIELDED).
 *
 * Thread: the event loop. */
#ifndef SERVER_CLUSTER_CONFLICT_H
#define SERVER_CLUSTER_CONFLICT_H

#include "server/node/replica/module.h"
#include "state/members/membership.h"

/* Checks the history in a standby's or joining node's request. Returns NULL, or the reason for
 * refusing the request, which is valid until the next call or Hello. */
const char *node_conflict_refusal(struct node *node, struct peer_history theirs);

/* What a member that has a leader said in its Hello, whether or not that was accepted. */
struct node_dial {
    uint64_t at_ms; /* 0: there has been none */
    uint64_t history;
    uint64_t epoch;
    uint64_t to_member_id;
    bool names_other_disk; /* its cluster has recorded another disk for that member */
};

const struct node_dial *node_last_dial(const struct node *node);

/* Reports that a blank node at this member's URL wants to restore the cluster. `member` points into
 * node_membership. May stop the node. */
void node_conflict_on_blank_member(struct node *node, const struct membership_member *member);

extern const struct node_module node_conflict_module;

#endif
