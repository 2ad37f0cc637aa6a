/* apply.h: applies committed entries to the state machine, a slice per turn (I10). */
#ifndef SERVER_NODE_REPLICA_APPLY_H
#define SERVER_NODE_REPLICA_APPLY_H

#include "server/node/flow/time_share.h"
#include "server/node/replica/module.h"

struct machine_state;

enum { NODE_HASHES = 1024 }; /* state hashes of the newest entries, a power of two */

/* Sets the state machine's position at a start. Its hash there is known from then on. */
void node_apply_begin(struct node *node, const struct machine_state *state);
/* More entries are committed, and durable here. */
void node_apply_add(struct node *node, struct raft_range committed);
void node_apply_committed(struct node *node);

/* Compares a member's state hash with ours (I5): now, or once the index is applied here. */
void node_apply_compare(struct node *node, uint64_t member, struct raft_state_hash theirs);
/* Whether a majority contradicts this leader's hash, or a leader has contradicted this member's
 * and has no CORRUPT alarm itself. A member that differs may never apply its own alarm. */
bool node_apply_is_disputed(const struct node *node);
/* NODE_HASHES of them, each at index % NODE_HASHES. */
const struct raft_state_hash *node_apply_hashes(const struct node *node);

/* Bytes of the entries applied since the last flush began. */
uint64_t node_apply_unflushed_bytes(const struct node *node);
/* Whether those entries took so long to apply that a restart should not have to repeat them. */
bool node_apply_is_slow_to_replay(const struct node *node);
void node_apply_on_flush_begun(struct node *node);
/* An entry that waited for the flush takes effect (machine.h, MACHINE_FLUSH). */
void node_apply_on_flushed(struct node *node);

/* How many memtables an incomplete entry may fill before it spills (machine.h). All other entries
 * then wait for two flushes. So it is two, unless another flush uses that memory, or the other
 * entries overtake it (server/keyspace/background_delete.h). */
uint32_t node_apply_spill_memtables(const struct node *node);

/* The time that this member has spent on the user's writes: on all of them while it leads, and
 * otherwise on those that it answers. Users with the same write_order_queue_of share it. */
struct time_share *node_apply_time_of(struct node *node, struct slice user);

/* Whether lease expiries are within their quarter of the leader's time. Users decide what these
 * cost, but they are the member's own requests, so no user's share counts them. */
bool node_apply_admits_expiries(const struct node *node);

extern const struct node_module node_apply_module;

#endif
