/* source.h: streams the published state of a store as a snapshot, chunk by chunk.
 *
 * A source serves the state that was published when it was opened, regardless of later flushes.
 * Each chunk is built from a cursor by a job with its own short read transaction, so no reader
 * stays open and no free pages are pinned. An unacknowledged chunk can be read again, with
 * identical bytes.
 *
 * This requires a pin: while the source is open, compaction (storage/store/compact.c) trails the
 * stream and touches no change at or after the first unacknowledged chunk. Otherwise a record could
 * be sent, and its tombstone compacted away before being sent. A pin has a deadline, which the
 * owner extends while the receiver makes progress. After the deadline, the next compacting flush
 * releases the pin, and all later reads return SNAPSHOT_E_EXPIRED.
 *
 * Owner:    the caller; the store outlives the source.
 * Lifetime: open .. close, with no read running.
 * Thread:   the event loop. Nothing blocks; reads run as jobs (struct io).
 * Bounds:   one read at a time, SNAPSHOT_WINDOW_MAX unacknowledged chunks, and STORE_PINS_MAX
 *           sources per store. Each read allocates one chunk, which the caller then owns.
 * Errors:   all are final for the source. SNAPSHOT_E_CORRUPT means that a local row is damaged and
 *           the node needs repair. */
#ifndef STORAGE_SNAPSHOT_SOURCE_H
#define STORAGE_SNAPSHOT_SOURCE_H

#include "base/assert.h"
#include "base/io.h"
#include "storage/snapshot/format.h"

enum { SNAPSHOT_WINDOW_MAX = 64 };

struct snapshot_source;

struct snapshot_source_options {
    uint64_t id;            /* in every chunk; chosen at random by the caller */
    uint32_t row_bytes_max; /* of a chunk: [SNAPSHOT_ROW_BYTES_MIN, SNAPSHOT_ROW_BYTES_MAX] */
    uint64_t pin_until_ms;  /* on the io's clock */
};

/* Opens a source without reading anything yet. The store must have published something
 * (applied.index > 0, asserted). Returns SNAPSHOT_E_NOMEM, or SNAPSHOT_E_BUSY if STORE_PINS_MAX
 * sources are open or a flush is running, since its compaction could pass the published state. In
 * that case, retry from the flush's `done` callback or later. */
enum snapshot_err snapshot_source_open(struct snapshot_source **ret_source, struct store *store,
                                       const struct snapshot_source_options *options) MUST_USE;

/* Returns the receiver's log position after installing the snapshot. */
struct raft_pos snapshot_source_pos(const struct snapshot_source *source);

/* Changes the deadline. Returns false if the pin has already expired. */
bool snapshot_source_renew(struct snapshot_source *source, uint64_t until_ms);

struct snapshot_read {
    uint64_t seq; /* acknowledged <= seq <= highest read + 1, and not past the last chunk */
    void (*done)(struct snapshot_read *read); /* called on the loop, never synchronously */
    void *owner;
    bool may_compress;
    /* Set on completion. */
    enum snapshot_err err;
    struct block *block; /* with SNAPSHOT_OK: one reference, owned by the caller */
    struct slice chunk;  /* points into the block */
    bool is_compressed;  /* see compress.h */
    bool last;
    /* Internal. */
    struct snapshot_source *source;
    struct io_job job;
};

/* Starts a read; no other may be running. `read` must stay valid until done. */
void snapshot_source_read(struct snapshot_source *source, struct snapshot_read *read);

/* Returns true if chunk `seq` is within the window and not past the last chunk. */
bool snapshot_source_may_read(const struct snapshot_source *source, uint64_t seq);

/* Records that the receiver has all chunks below next_seq, which will not be read again. A lower
 * value than before is ignored. Returns false if next_seq is beyond what has been read, which means
 * the acknowledgment is invalid. */
bool snapshot_source_ack(struct snapshot_source *source, uint64_t next_seq) MUST_USE;

struct snapshot_progress {
    uint64_t chunks;         /* chunks read at least once (for a sink: accepted) */
    uint64_t rows;           /* rows completed in them */
    uint64_t bytes;          /* row bytes in them */
    uint64_t bytes_estimate; /* row bytes of the whole snapshot; usually too high */
};
struct snapshot_progress snapshot_source_progress(const struct snapshot_source *source);

void snapshot_source_close(struct snapshot_source *source); /* accepts NULL */

#endif
