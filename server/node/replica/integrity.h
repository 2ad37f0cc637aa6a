/* integrity.h: compares this member's state hash with the others' (I5), and derives whether its
 * state can be trusted (node_trust in node.h).
 *
 * Heartbeats and their responses carry the hashes, so the leader compares its own with every
 * member's, and a follower with the leader's. Nothing here affects votes or quorums: a member's log
 * counts whatever its state is. server/cluster/scrub.c acts on the results.
 *
 * Thread: the event loop. Mismatches are saved in a job, in the file `disputes`. */
#ifndef SERVER_NODE_REPLICA_INTEGRITY_H
#define SERVER_NODE_REPLICA_INTEGRITY_H

#include "server/node/replica/module.h"

/* Compares a member's hash with ours, now or once that index is applied locally. */
void node_integrity_compare(struct node *node, uint64_t member, struct raft_state_hash theirs);
void node_integrity_on_applied(struct node *node, struct raft_state_hash ours);

/* Call when a member turns out to have a blank disk: its state is gone, and so is any dispute. */
void node_integrity_forget(struct node *node, uint64_t member);

bool node_differs_from(const struct node *node, uint64_t member);

/* Whether this member leads, and a majority shares a hash with it from which `member` differs. */
bool node_is_outvoted(const struct node *node, uint64_t member);

/* Whether this member is damaged or NODE_SUSPECT, and so should not lead. */
bool node_must_hand_over(const struct node *node);

extern const struct node_module node_integrity_module;

#endif
