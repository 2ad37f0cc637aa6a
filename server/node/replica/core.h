/* core.h: the interface to the Raft core: one event in, its effects out through a table. */
#ifndef SERVER_NODE_REPLICA_CORE_H
#define SERVER_NODE_REPLICA_CORE_H

#include "base/error.h"
#include "raft/raft.h"
#include "server/node/exit_code.h"
#include "server/node/replica/module.h"

struct journal_recovery;
struct store_state;

/* What Raft asks for, in this order after each event (open.c fills the table in). Only on_status,
 * the last one, may step Raft. */
struct core_effects {
    void (*persist)(struct node *node, const struct raft_ready *ready);
    void (*on_config)(struct node *node); /* another membership is in force, or was committed */
    void (*send)(struct node *node, const struct raft_msg *msg);
    void (*apply)(struct node *node, struct raft_range committed);
    void (*on_whole)(struct node *node);
    void (*fetch)(struct node *node, const struct raft_fetch *wanted);
    void (*send_snapshot)(struct node *node, uint64_t member);
    void (*on_status)(struct node *node, const struct raft_status *before);
};

/* False: Raft refused the event, or the node takes no events now. */
bool node_step(struct node *node, struct raft_event *event);
/* Passes on a message from a member. False: the message is impossible. */
bool node_step_message(struct node *node, const struct raft_msg *msg);

/* Bytes of entries that may wait for a quorum. A single entry may be larger. */
uint64_t node_uncommitted_bytes_max(const struct node *node);

/* Asks for votes at that time instead of waiting for the election time-out. */
void node_core_start_at(struct node *node, uint64_t at_ms);

/* Opens Raft with what was recovered; on failure `error` says why. */
enum exit_code node_core_recover(struct node *node, const struct store_state *state,
                                 struct journal_recovery *recovery, bool awaits_repair,
                                 struct error *error);

extern const struct node_module node_core_module;

#endif
