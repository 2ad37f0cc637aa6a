/* core.h: the interface to the Raft core: feeds it events, and dispatches their effects through a
 * table. */
#ifndef SERVER_NODE_REPLICA_CORE_H
#define SERVER_NODE_REPLICA_CORE_H

#include "base/error.h"
#include "base/exit_code.h"
#include "raft/raft.h"
#include "server/node/replica/module.h"

struct journal_recovery;
struct store_state;

/* Callbacks for Raft's effects, run in this order after each event (open.c defines the table). Only
 * the last one, on_status, may step Raft. */
struct core_effects {
    void (*persist)(struct node *node, const struct raft_ready *ready);
    void (*on_config)(struct node *node); /* a new configuration is in force or committed */
    void (*send)(struct node *node, const struct raft_msg *msg);
    void (*apply)(struct node *node, struct raft_range committed);
    void (*on_repair_caught_up)(struct node *node);
    void (*fetch)(struct node *node, const struct raft_fetch *wanted);
    void (*send_snapshot)(struct node *node, uint64_t member);
    void (*ask_witness)(struct node *node, const struct raft_witness_ask *ask);
    void (*on_status)(struct node *node, const struct raft_status *before);
};

/* Returns false if Raft rejected the event, or the node is not accepting events. */
bool node_step(struct node *node, struct raft_event *event);
/* Steps Raft with a message from a member. Returns false if the message is invalid. */
bool node_step_message(struct node *node, const struct raft_msg *msg);

/* Returns the limit on uncommitted bytes. A single entry may exceed it. */
uint64_t node_uncommitted_bytes_max(const struct node *node);

/* Campaigns at the given time instead of waiting for the election timeout. */
void node_core_start_at(struct node *node, uint64_t at_ms);

/* Opens Raft with the recovered state. Sets `error` on failure. */
enum exit_code node_core_recover(struct node *node, const struct store_state *state,
                                 struct journal_recovery *recovery, bool awaits_repair,
                                 struct error *error);

/* During --force-new-cluster or a promotion, replaces a configuration from the log with this member
 * alone, or with the initial members (server/cluster/force.c). */
void node_core_override_config(const struct node *node, struct raft_config *config);

extern const struct node_module node_core_module;

#endif
