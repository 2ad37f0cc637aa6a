/* format.h: the snapshot format: a logical, versioned stream of rows, sent in chunks.
 *
 * The rows form one byte stream: first the table rows (storage/tree/table.h) in key order, then
 * every retained record of the `rev` tree up to the snapshot's revision, in (revision, sub) order.
 * The stream may be cut into chunks anywhere, so a long value spans several. The first chunk also
 * carries the state machine's metadata at that position. Raw pages are never sent, so sender and
 * receiver may differ in version, word size and page size.
 *
 * A chunk, little-endian:
 *   offset size
 *        0    8  checksum of [8, end)
 *        8    8  magic "HFSNAPCH"
 *       16    4  format, 3
 *       20    4  flags: 1 first, 2 last
 *       24    8  snapshot ID
 *       32    8  sequence number, from 0
 *       40    4  meta bytes; 0 in all but the first chunk
 *       44    4  row bytes
 *       48    8  number of rows that end in this chunk or earlier
 *       56    8  row bytes in this chunk and all earlier ones
 *       64    8  chain: checksum of meta and row bytes, seeded with the previous chain
 *       72    8  zero
 *       80    -  meta: holdfastpb.SnapshotMeta (proto/snapshot.proto), then the row bytes
 * The first chunk's chain is seeded with the snapshot ID, and the last one's covers the whole
 * stream.
 *
 * A row:
 *        0    1  format, 1
 *        1    1  flags: 1 tombstone
 *        2    2  zero
 *        4    4  key bytes
 *        8    4  value bytes
 *       12    4  sub
 *       16    8  revision
 *       24    8  create revision
 *       32    8  version
 *       40    8  lease
 *       48    8  checksum: kv_record_checksum, computed at apply and checked end to end
 *       56    -  key, value
 *
 * A table row has format 2 and the same layout, with all numbers 0 but the sizes and checksum.
 * The receiver treats it as changed at the snapshot's log index.
 *
 * A record with a compressed value has format 3, and kv_record.compressed in place of the value.
 *
 * Future formats must keep the offsets of the checksum, magic and format, and the range that the
 * checksum covers, so that a newer stream can be distinguished from a damaged one. Within a format,
 * new fields go into the meta message, where receivers skip unknown ones.
 *
 * Thread: any; stateless. Errors: SNAPSHOT_ERRORS. */
#ifndef STORAGE_SNAPSHOT_FORMAT_H
#define STORAGE_SNAPSHOT_FORMAT_H

#include "base/arena.h"
#include "base/error.h"
#include "base/older_format.h"
#include "storage/memory/record.h"
#include "storage/store/store.h"

enum {
    SNAPSHOT_FORMAT = 3,
    SNAPSHOT_HEADER_BYTES = 80,
    SNAPSHOT_ROW_HEADER_BYTES = 56,
    SNAPSHOT_META_BYTES_MAX = 256 << 10, /* above STORE_MEMBERSHIP_BYTES_MAX */
    SNAPSHOT_ROW_BYTES_MIN = 512,        /* the range of a chunk's capacity for rows */
    SNAPSHOT_ROW_BYTES_MAX = 1 << 20,
    SNAPSHOT_CHUNK_BYTES_MAX =
        SNAPSHOT_HEADER_BYTES + SNAPSHOT_META_BYTES_MAX + SNAPSHOT_ROW_BYTES_MAX,
};

#define SNAPSHOT_ERRORS(X)                                                               \
    X(SNAPSHOT_OK, "ok")                                                                 \
    X(SNAPSHOT_E_NOMEM, "out of memory")                                                 \
    X(SNAPSHOT_E_IO, "the store cannot be read or written")                              \
    X(SNAPSHOT_E_NOSPACE, "no disk space for a snapshot")                                \
    X(SNAPSHOT_E_CORRUPT, "a row in the store has a bad checksum")                       \
    X(SNAPSHOT_E_DIFFERS, "this member's state differs from another member's")           \
    X(SNAPSHOT_E_BUSY, "a flush is running, or too many snapshots are being sent")       \
    X(SNAPSHOT_E_EXPIRED, "the snapshot was held for too long and has expired")          \
    X(SNAPSHOT_E_BAD, "a snapshot chunk is damaged or invalid")                          \
    X(SNAPSHOT_E_VERSION, "the snapshot was written by a newer version of this program") \
    X(SNAPSHOT_E_OLDER, "the snapshot " OLDER_FORMAT_TEXT)                               \
    X(SNAPSHOT_E_FOREIGN, "the chunk belongs to another cluster or snapshot")            \
    X(SNAPSHOT_E_SEQ, "a snapshot chunk is missing or out of order")

enum snapshot_err { SNAPSHOT_ERRORS(ERROR_CONSTANT) };

const char *snapshot_strerror(enum snapshot_err err);

enum snapshot_err snapshot_err_of_store(enum store_err err);

enum snapshot_flags { SNAPSHOT_FIRST = 1, SNAPSHOT_LAST = 2 };

struct snapshot_chunk_header {
    uint64_t id;
    uint64_t seq;
    unsigned flags; /* bitmask of enum snapshot_flags */
    uint32_t meta_bytes;
    uint32_t row_bytes;
    uint64_t rows_total;
    uint64_t row_bytes_total;
    uint64_t chain;
};

/* Returns the seed for the first chunk's chain. */
uint64_t snapshot_chain_start(uint64_t id);

/* Completes a chunk whose meta and row bytes are already in place after the header. Writes the
 * header, and sets header->chain to the continuation of chain_before. */
void snapshot_chunk_finish(uint8_t *to, struct snapshot_chunk_header *header,
                           uint64_t chain_before);

/* Verifies the whole chunk, returning SNAPSHOT_E_BAD or _VERSION on failure. The slices point into
 * `in`. The caller must check that seq, totals and chain continue the previous chunk. */
enum snapshot_err snapshot_chunk_decode(struct slice in, struct snapshot_chunk_header *ret_header,
                                        struct slice *ret_meta, struct slice *ret_rows) MUST_USE;

/* Returns the declared size of the chunk at the start of `in`, which may hold more. Returns 0 if it
 * is incomplete or not a chunk. */
size_t snapshot_chunk_size(struct slice in);

/* Returns true if `header` continues chain_before with these bytes. */
bool snapshot_chain_check(const struct snapshot_chunk_header *header, struct slice meta,
                          struct slice rows, uint64_t chain_before);

/* Snapshot metadata, carried by the first chunk. */
struct snapshot_meta {
    uint64_t cluster_id;
    /* Contains applied, revisions, hashes, feature_level and membership. log_start equals `applied`
     * and there are no terms, because the receiver's log starts there. */
    struct store_state state;
    uint64_t bytes_estimate; /* of all row bytes, for progress */
};

/* Encodes into the arena. Returns false if out of memory or over SNAPSHOT_META_BYTES_MAX. */
bool snapshot_meta_encode(const struct snapshot_meta *meta, struct arena *arena,
                          struct slice *ret_bytes) MUST_USE;

/* Decodes the metadata, copying membership into the arena. Returns SNAPSHOT_E_BAD if the fields are
 * inconsistent, or SNAPSHOT_E_NOMEM. */
enum snapshot_err snapshot_meta_decode(struct slice bytes, struct arena *arena,
                                       struct snapshot_meta *ret_meta) MUST_USE;

/* Returns what follows the key in the record's row. */
static inline struct slice snapshot_row_value(const struct kv_record *record)
{
    return record->compressed.size > 0 ? record->compressed : record->value;
}

/* Writes only the SNAPSHOT_ROW_HEADER_BYTES of the header. A system table row has mod.main 0. */
void snapshot_row_encode(uint8_t *to, const struct kv_record *record);

/* Decodes the SNAPSHOT_ROW_HEADER_BYTES at `in`, setting only the sizes of the key and
 * snapshot_row_value. Returns SNAPSHOT_E_BAD for sizes over REV_TREE_RECORD_BYTES_MAX, an unknown
 * format or flag, or impossible revisions. */
enum snapshot_err snapshot_row_decode(const uint8_t *in, struct kv_record *ret_record) MUST_USE;

#endif
