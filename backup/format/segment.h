/* segment.h: a log segment, which holds consecutive log entries as one archive object.
 *
 * The content is the entries in log format (proto/entry.h), followed by state_hash_before and
 * state_hash (8 bytes each, little-endian). The header identifies the entries, and has a checksum
 * that is chained to the previous segment. Two members therefore compute equal checksums only if
 * they have the same history since the start of the timeline.
 *
 * The checksum is not encrypted, because members and tools compare it without the recovery key. It
 * therefore covers only what identifies an entry: its position, its random request ID and the
 * leader's timestamp. The payload is protected by the entry's checksums and the file's signature.
 *
 * Thread:   any; no state.
 * Errors:   as in container.h. */
#ifndef BACKUP_FORMAT_SEGMENT_H
#define BACKUP_FORMAT_SEGMENT_H

#include "backup/format/object.h"
#include "backup/format/object_path.h"
#include "raft/types.h"

enum {
    SEGMENT_ENTRIES_MAX = 16384, /* pruning relies on this */
    TIMESTAMPS_SKEW_MS = 1000,   /* the clocks of successive leaders may differ by this much */
};

struct segment {
    struct timeline_id timeline;
    uint64_t first_index;
    struct raft_pos last;
    int64_t revision_before; /* before the first entry; 0: unknown */
    int64_t revision;        /* after the last entry */
    uint64_t wall_min_ms;    /* when the entries were proposed */
    uint64_t wall_max_ms;
    uint64_t prev_checksum; /* of the previous segment; 0: none */
    uint64_t checksum;
    uint64_t entry_bytes;
    bool is_tail; /* see tail.h; never valid as part of the log */
    /* These are in the content, so segment_peek leaves them 0, which means "unknown". */
    uint64_t state_hash_before; /* before the first entry; set only by the log sender */
    uint64_t state_hash;        /* after the last entry */
};

/* Whether two timestamps, given in log order, show that a clock was wrong. */
static inline bool timestamps_go_back(uint64_t earlier_ms, uint64_t later_ms)
{
    return earlier_ms > later_ms + TIMESTAMPS_SKEW_MS;
}

/* Returns the number in the name of a log tail. Identical entries yield the same number. */
static inline uint64_t segment_tail_number(const struct segment *tail)
{
    return tail->checksum & INT64_MAX;
}

/* Extends a timeline's checksum over more entries. */
uint64_t segment_checksum(uint64_t sum, const struct raft_entry *entries, size_t count);

/* Whether the segment continues a log that ends at `index` with checksum `sum`. The segment may
 * overlap that log. After a gap the checksum restarts at 0, as it does in a segment that fills the
 * gap later. */
bool segment_extends(const struct segment *segment, struct slice entries, uint64_t index,
                     uint64_t sum);

/* Whether `segment` directly follows `before`. Only a replaced or lost segment breaks the chain. */
bool segment_continues(const struct segment *segment, const struct segment *before);
/* Extends the header `before` to cover `segment` too. */
void segment_join(struct segment *before, const struct segment *segment);

/* The caller sets the timeline, the fields about the previous segment, and the state after the last
 * entry. The rest is filled in from the entries, which must be consecutive. The caller frees
 * *ret_bytes. Returns false if out of memory. */
bool segment_pack(const struct backup_keys *keys, struct segment *segment,
                  const struct raft_entry *entries, size_t count, uint8_t **ret_bytes,
                  size_t *ret_size) MUST_USE;

/* Reads the header of a segment from its first CONTAINER_PREFIX_BYTES. */
enum container_err segment_peek(const struct backup_keys *keys, struct slice prefix,
                                struct segment *ret_segment) MUST_USE;

/* Unpacks a segment with at most size_max bytes of entries, and checks that they match the header.
 * The caller frees *ret_entries. */
enum container_err segment_unpack(const struct backup_keys *keys, struct slice bytes,
                                  uint64_t size_max, struct segment *ret_segment,
                                  uint8_t **ret_entries, size_t *ret_size) MUST_USE;

#endif
