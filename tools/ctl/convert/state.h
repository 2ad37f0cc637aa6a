/* state.h: what differs between the replicated state of 1.0.0-rc.1 and that of later versions.
 *
 * That version's feature levels 2 to 5 are all part of level 1 now, the succession row has two more
 * fields, and the list of incidents has another encoding. Keys, leases and users are unchanged, and
 * so is their hash. MACHINE_CLUSTER_HASH_PAUSED explains what becomes of the other hash.
 *
 * Thread:   any; no state.
 * Errors:   false if the input is malformed, or memory is exhausted. */
#ifndef TOOLS_CTL_CONVERT_STATE_H
#define TOOLS_CTL_CONVERT_STATE_H

#include "base/arena.h"
#include "base/buffer.h"
#include "proto/entry.h"
#include "storage/memory/record.h"

constexpr uint32_t RC1_CONVERTED_LEVEL = 1;

/* Below this level, 1.0.0-rc.1 hashed the revocation of a lease differently. */
constexpr uint32_t RC1_LEVEL_MIN = 2;

/* The keys of the two table rows that differ. */
constexpr size_t RC1_ROW_COUNT = 2;
extern const struct slice rc1_row_keys[RC1_ROW_COUNT];

/* Converts a row that has one of those keys. Its new value is allocated in the arena. */
bool rc1_row_convert(struct kv_record *row, struct arena *arena) MUST_USE;

/* Returns the cluster hash for a state that has this one. */
uint64_t rc1_cluster_hash_convert(uint64_t hash, uint64_t applied_index);

struct rc1_entry {
    size_t size;
    bool differs;    /* as it is, this version would apply it with another result */
    bool is_unfence; /* even a converted one may leave another fence than it did */
    uint32_t level;  /* the feature level that it sets; 0: none */
};

/* Verifies the first entry of `in`, and appends its converted form to `out`, unless that is NULL.
 */
bool rc1_entry_convert(struct slice in, struct buffer *out, struct rc1_entry *ret_entry) MUST_USE;

#endif
