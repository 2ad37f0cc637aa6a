/* segment.h: a run of log entries as an object of the archive.
 *
 * The content is the entries as they stand in the log (proto/entry.h), one after the other,
 * followed by state_hash_before and state_hash (8 bytes each, little-endian). The head says which
 * entries they are, and holds a sum that continues the segment before. So two members make equal
 * sums exactly if they have the same history from the line's beginning on.
 *
 * The sum is in clear, because members and tools compare it without being able to decrypt. It
 * therefore covers only what identifies an entry: its position, its random request ID and the
 * leader's clock. The payload is protected by the entry's checksums and the file's signature.
 *
 * Thread:   any; no state.
 * Errors:   as in sealed.h. */
#ifndef SERVER_BACKUP_FORMAT_SEGMENT_H
#define SERVER_BACKUP_FORMAT_SEGMENT_H

#include "raft/types.h"
#include "server/backup/format/object.h"
#include "server/backup/format/object_path.h"

struct segment {
    struct timeline_id timeline;
    uint64_t first_index;
    struct raft_pos last;
    int64_t revision_before; /* of the newest change before the first entry; 0: not known */
    int64_t revision;        /* and after the last one */
    uint64_t wall_min_ms;    /* when the entries were proposed */
    uint64_t wall_max_ms;
    uint64_t sum_before; /* the `sum` of the segment before; 0: none */
    uint64_t sum;
    uint64_t entry_bytes;
    bool is_tail; /* see tail.h; never valid as a part of the log */
    /* In the content, so segment_head leaves them 0, which means "not known". */
    uint64_t state_hash_before; /* the first entry; only from a member to a standby */
    uint64_t state_hash;        /* after the last entry */
};

/* The number in the name of a log tail. Equal entries get the same one. */
static inline uint64_t segment_tail_number(const struct segment *tail)
{
    return tail->sum & INT64_MAX;
}

/* Continues the sum of a line over more entries. */
uint64_t segment_sum(uint64_t sum, const struct raft_entry *entries, size_t count);

/* Whether the segment goes on behind an entry that it may have, too. `sum`: of the log up to there.
 * Behind a gap the log begins anew, with the sum 0, and so does what fills the gap later. */
bool segment_goes_on(const struct segment *segment, struct slice entries, uint64_t index,
                     uint64_t sum);

/* Whether nothing is between the two. Only a segment that was replaced or lost breaks the sums. */
bool segment_continues(const struct segment *segment, const struct segment *before);
/* Makes `before` what both are together. */
void segment_join(struct segment *before, const struct segment *segment);

/* `segment` has the line, what was before, and the state after the last entry. The rest is filled
 * from the entries, which follow each other. The caller frees *ret_bytes. False: no memory. */
bool segment_pack(const struct backup_keys *keys, struct segment *segment,
                  const struct raft_entry *entries, size_t count, uint8_t **ret_bytes,
                  size_t *ret_size) MUST_USE;

/* Reads what a segment says about itself from its first SEALED_FIRST_BYTES. */
enum sealed_err segment_head(const struct backup_keys *keys, struct slice first_bytes,
                             struct segment *ret_segment) MUST_USE;

/* Reads a whole segment, whose entries have at most size_max bytes, and checks that it has all its
 * entries. The caller frees *ret_entries. */
enum sealed_err segment_unpack(const struct backup_keys *keys, struct slice bytes,
                               uint64_t size_max, struct segment *ret_segment,
                               uint8_t **ret_entries, size_t *ret_size) MUST_USE;

#endif
