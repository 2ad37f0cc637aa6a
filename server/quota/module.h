/* module.h: measures prefixes and the store's growth, and has the leader replicate its verdicts
 * (state/keyspace/quota.h).
 *
 * Every member measures, so that a new leader can decide at once, and any member can report usage.
 * Only the leader's figures have an effect. It proposes a verdict in the turn in which it applies
 * the write that calls for one, so a prefix overshoots only by the writes that were in flight.
 *
 * When a store reaches its quota, its member raises the FULL alarm (server/daemon/alarms.c), and
 * writes continue into the margin. The leader then names the prefix that is growing. If none stands
 * out, it raises NOSPACE for all keys, as does a member whose margin is used up.
 *
 * Thread:   the event loop; scans run as jobs.
 * Bounds:   one job and one proposal at a time. */
#ifndef SERVER_QUOTA_MODULE_H
#define SERVER_QUOTA_MODULE_H

#include "server/node/node.h"

extern const struct node_module node_quota_module;

/* Returns the alarm that this member's store calls for once it has grown by `more_bytes`: NONE,
 * FULL, MARGIN (which implies FULL) or NOSPACE. There is no margin below MACHINE_LEVEL_1_0, or
 * while any member's disk is low. */
enum machine_alarm_type node_space_alarm(const struct node *node, uint64_t more_bytes);

/* Count the client writes that this member has admitted into its margin. */
void node_margin_write_add(struct node *node);
uint64_t node_margin_writes(const struct node *node);

#endif
