/* source.h: returns the published state of a store as a snapshot, chunk by chunk.
 *
 * A source keeps to the state that the store publishes when the source is opened, however much is
 * applied and flushed meanwhile. Each chunk is made by a job in a short read transaction of its
 * own, starting from a cursor. So no reader stays open, and no free page is pinned. A chunk that is
 * not acknowledged yet can be read again, and is then identical to the last byte.
 *
 * The price is a hold: while the source is open, compaction (storage/store/compact.c) touches no
 * change at or after the first chunk that is not acknowledged, and only follows behind the stream.
 * (If it went further, a record could have been sent whose deletion is compacted away before it is
 * sent.) A hold has a deadline, which the owner extends while the receiver makes progress. When the
 * deadline has passed, the next flush that compacts ends the hold, and every later read returns
 * SNAPSHOT_E_EXPIRED.
 *
 * Owner:    the caller; the store outlives the source.
 * Lifetime: open .. close, with no read running.
 * Thread:   the loop's. Nothing blocks: reading is a job (struct io).
 * Bounds:   one read at a time; SNAPSHOT_WINDOW_MAX chunks not acknowledged; at most
 *           STORE_HOLDS_MAX sources per store. Memory: one chunk per read, whose block belongs to
 *           the caller.
 * Errors:   SNAPSHOT_E_CORRUPT: a row of this node is damaged, and the node needs repair. All
 *           errors are final for the source. */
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
    uint64_t hold_until_ms; /* on the io's clock */
};

/* SNAPSHOT_E_NOMEM. SNAPSHOT_E_BUSY has two causes. Either a flush is running whose compaction may
 * go past what is published: try again when it is done (its own `done` callback may do so already).
 * Or STORE_HOLDS_MAX sources are open. Opening reads nothing yet. The store must have published
 * something: applied.index > 0 (ASSERT). */
enum snapshot_err snapshot_source_open(struct snapshot_source **ret_source, struct store *store,
                                       const struct snapshot_source_options *options) MUST_USE;

/* The position at which a receiver will be after the snapshot. */
struct raft_pos snapshot_source_pos(const struct snapshot_source *source);

/* Moves the deadline. False: the hold has ended already. */
bool snapshot_source_hold(struct snapshot_source *source, uint64_t until_ms);

struct snapshot_read {
    uint64_t seq; /* acknowledged <= seq <= highest read + 1, and not past the last chunk */
    void (*done)(struct snapshot_read *read); /* called on the loop, never inside the call */
    void *owner;
    /* Filled when done. */
    enum snapshot_err err;
    struct block *block; /* with SNAPSHOT_OK: one reference, owned by the caller */
    struct slice chunk;  /* a view of the block */
    bool last;
    /* Internal. */
    struct snapshot_source *source;
    struct io_job job;
};

/* Begins a read; no other may be running. The caller keeps `read` until done. */
void snapshot_source_read(struct snapshot_source *source, struct snapshot_read *read);

/* True when chunk `seq` may be read: it is within the window, and not behind the last chunk. */
bool snapshot_source_may_read(const struct snapshot_source *source, uint64_t seq);

/* Tells the source that the receiver has all chunks below next_seq, so these are never read again.
 * A lower next_seq than before has no effect. False when next_seq is higher than what was read: the
 * receiver's answer makes no sense. */
bool snapshot_source_ack(struct snapshot_source *source, uint64_t next_seq) MUST_USE;

struct snapshot_progress {
    uint64_t chunks;         /* chunks read at least once (for a sink: accepted) */
    uint64_t rows;           /* rows that have ended in them */
    uint64_t bytes;          /* row bytes in them */
    uint64_t bytes_estimate; /* row bytes of the whole snapshot; usually too high */
};
struct snapshot_progress snapshot_source_progress(const struct snapshot_source *source);

void snapshot_source_close(struct snapshot_source *source); /* NULL is fine */

#endif
