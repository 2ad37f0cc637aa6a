/* config.h: decodes a RAFT_ENTRY_CONFIG for the Raft core, which treats all entries as opaque.
 *
 * Thread:   any; stateless.
 * Bounds:   RAFT_MEMBERS_MAX members, and CONFIG_SCRATCH_BYTES_MAX of memory while decoding. */
#ifndef PROTO_CONFIG_H
#define PROTO_CONFIG_H

#include "base/assert.h"
#include "raft/types.h"

enum { CONFIG_SCRATCH_BYTES_MAX = 1 << 19 };

/* Decodes an entry's payload, a holdfastpb.Membership. Returns false, leaving *ret_config
 * unchanged, if it is malformed or has too many members, unsorted IDs, unknown roles or no
 * voter. */
bool config_of_payload(struct slice payload, struct raft_config *ret_config) MUST_USE;

/* Like config_of_payload, but takes a whole entry (proto/entry.h). */
bool config_of_entry(struct slice bytes, struct raft_config *ret_config) MUST_USE;

/* Whether the witness fields of an encoded membership are well-formed. */
bool config_witness_is_valid(uint64_t id, uint32_t roles);

#endif
