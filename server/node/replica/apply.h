/* apply.h: applies committed entries to the state machine, in time slices (I10). */
#ifndef SERVER_NODE_REPLICA_APPLY_H
#define SERVER_NODE_REPLICA_APPLY_H

#include "server/node/replica/module.h"

struct machine_state;

/* The recent state hashes that are kept; a power of two. A leader can compare a member's hash only
 * while it has its own, so they must span a round trip to a distant member at full load. */
enum { NODE_HASHES = 16384 };

/* Sets the initial position of the state machine, and records its hash there. */
void node_apply_begin(struct node *node, const struct machine_state *state);
/* Adds committed entries, which need not be durable locally. */
void node_apply_add(struct node *node, struct raft_range committed);
void node_apply_committed(struct node *node);

/* Returns the last entry that may have been applied, even in part. The next journal write at the
 * latest makes it durable. */
uint64_t node_apply_limit(const struct node *node);

/* Returns the NODE_HASHES most recent hashes, each at index % NODE_HASHES. */
const struct raft_state_hash *node_apply_hashes(const struct node *node);

/* Returns the size of the entries applied since the last flush started. */
uint64_t node_apply_unflushed_bytes(const struct node *node);
/* Whether those entries took so long to apply that a restart should not have to repeat them. */
bool node_apply_is_slow_to_replay(const struct node *node);
void node_apply_on_flush_begun(struct node *node);
/* Completes an entry that was waiting for the flush (MACHINE_FLUSH in machine.h). */
void node_apply_on_flushed(struct node *node);

/* Returns how many memtables a pending entry may fill before it spills (machine.h). Spilling makes
 * all other entries wait for two flushes, so this is two, unless a running flush is using that
 * memory or the other entries can overtake it (state/keyspace/background_delete.h). */
uint32_t node_apply_spill_memtables(const struct node *node);

extern const struct node_module node_apply_module;

#endif
