/* config.h: decodes the membership of a RAFT_ENTRY_CONFIG for the core, which decodes nothing
 * itself.
 *
 * Thread: any; no state. Bounds: RAFT_MEMBERS_MAX members; CONFIG_SCRATCH_BYTES_MAX of memory while
 *         it decodes. */
#ifndef PROTO_CONFIG_H
#define PROTO_CONFIG_H

#include "base/assert.h"
#include "raft/types.h"

enum { CONFIG_SCRATCH_BYTES_MAX = 1 << 19 };

/* Decodes an entry's payload, an encoded holdfastpb.Membership. False, with *ret_config
 * unchanged, when it is malformed, has too many members, ids that do not ascend, unknown roles,
 * or no voter. */
bool config_of_payload(struct slice payload, struct raft_config *ret_config) MUST_USE;

/* The same for a whole entry (proto/entry.h). */
bool config_of_entry(struct slice bytes, struct raft_config *ret_config) MUST_USE;

#endif
