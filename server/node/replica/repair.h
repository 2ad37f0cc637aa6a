/* repair.h: handles damage found at run time, and completes a repair that recover.c started
 * (I7). */
#ifndef SERVER_NODE_REPLICA_REPAIR_H
#define SERVER_NODE_REPLICA_REPAIR_H

#include "server/node/replica/module.h"
#include "storage/disk/repair_marker.h"

/* Returns the exit code for a marker that cannot be read or saved. */
enum exit_code node_marker_exit_code(enum repair_marker_err err);

/* Restarts the node because it cannot go on with its damaged store. It then runs halted, with its
 * log, until server/cluster/scrub.h starts the repair. Without other voters, it only stops. */
void node_fail_damaged(struct node *node, const char *what, const char *why);

/* Restarts the node without its data, once the leader allows that. It keeps its log position. */
void node_fail_for_repair(struct node *node, enum repair_cause cause);

/* Restarts the node without its data, which holds entries of a previous cluster that the current
 * one lacks. */
void node_fail_diverged(struct node *node);

/* Reports that a read has met damage. That marks the store, and leaves the repair to
 * server/cluster/scrub.h, so only the read fails. Returns false on a standby, which must stop. */
bool node_survives_damage(struct node *node);

/* The only voter cannot be repaired, so it also has to survive writes that touch the damage:
 *   - Once the store is marked, the rows that a write needs are verified before it is proposed.
 *   - If a write or a flush is the first to meet it, the node restarts with REPAIR_CAUSE_WRITE.
 * That write is removed from the log beforehand. The store is then marked and append-only, and its
 *     counts are rebuilt.
 * It stops with EXIT_CODE_CORRUPT if it cannot apply or flush an entry that a client or a learner
 * may have seen. */

/* May read the disk, but only on the only voter, once its store is known to be damaged. */
bool node_write_meets_damage(struct node *node, struct slice command);
/* Like node_fail_damaged, for an entry that has had no effect outside memory, and that no later one
 * has overtaken. */
void node_fail_entry(struct node *node, struct raft_pos pos, const char *what, const char *why);
void node_fail_flush(struct node *node, const char *what, const char *why);

/* Whether the node is halted, or may have lost entries that it acknowledged. */
bool node_repair_is_needed(const struct node *node);

/* Call once Raft has recovered all data. Removes the data that was set aside, then the marker, and
 * then notifies Raft. */
void node_repair_on_caught_up(struct node *node);

/* Whether a job is writing or removing the marker. */
bool node_repair_is_saving(const struct node *node);

extern const struct node_module node_repair_module;

#endif
