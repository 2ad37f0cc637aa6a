/* sink.h: builds a new environment from the chunks of a snapshot.
 *
 * The environment is made in `store.new` beside the store, which is not touched. Keys are collected
 * in a memtable and written to LMDB in sorted batches. Each batch may change every page of the key
 * tree. So values, which need no sorting, take no room in it. Until the last chunk the new
 * environment publishes nothing. The last chunk publishes everything at the snapshot's position in
 * one transaction, which is synced, and the environment is closed. `store.new` is then complete,
 * and switch.h puts it in the store's place. An incomplete one is worthless, and is removed
 * at the next start.
 *
 * Every chunk is verified by its checksum, and its place in the stream by sequence number, totals
 * and chain. Every row is verified by its own sum. So whatever a sender sends, it cannot trigger an
 * assertion, or make the sink allocate memory beyond the bytes that it really sent.
 *
 * Owner:    the caller. One sink per data directory.
 * Lifetime: open .. end, with no add running.
 * Thread:   the loop's. Nothing blocks: adding and ending are jobs (struct io).
 * Bounds:   memory: twice batch_bytes of rows, one incomplete row, and dirty_bytes_max of LMDB.
 * Errors:   all but SNAPSHOT_E_SEQ are final for the sink. None harms the
 * store; _NOSPACE and _IO concern only the new environment. */
#ifndef STORAGE_SNAPSHOT_SINK_H
#define STORAGE_SNAPSHOT_SINK_H

#include "base/io.h"
#include "storage/snapshot/format.h"
#include "storage/snapshot/source.h"

struct snapshot_sink;

struct snapshot_sink_options {
    struct io *io;                  /* borrowed */
    const char *data_dir;           /* a path; copied */
    uint64_t id;                    /* of the snapshot */
    uint64_t cluster_id;            /* SNAPSHOT_E_FOREIGN if the snapshot has another one */
    uint64_t map_bytes;             /* as in store_options */
    uint64_t dirty_bytes_max;       /* as in store_options */
    uint64_t batch_bytes;           /* of the memtable */
    const struct cipher_keys *keys; /* as in store_options; borrowed */
};

/* Only allocates memory: the first chunk makes the environment. SNAPSHOT_E_NOMEM. */
enum snapshot_err snapshot_sink_open(struct snapshot_sink **ret_sink,
                                     const struct snapshot_sink_options *options) MUST_USE;

struct snapshot_add {
    struct slice chunk;                     /* the caller keeps the bytes until done */
    void (*done)(struct snapshot_add *add); /* called on the loop, never inside the call */
    void *owner;
    /* Filled when done. */
    enum snapshot_err err; /* SNAPSHOT_E_SEQ: nothing happened; next_seq says which chunk is
                            * expected */
    uint64_t next_seq;     /* the chunk expected next; to be acknowledged */
    bool complete;         /* with SNAPSHOT_OK: this was the last chunk; store.new is durable */
    /* Internal. */
    struct snapshot_sink *sink;
    struct io_job job;
};

/* Begins to add a chunk. No other add may be running, and the sink must not be complete. */
void snapshot_sink_add(struct snapshot_sink *sink, struct snapshot_add *add);

/* What the sender said in the first chunk; the position is state.applied. NULL until that chunk was
 * added with SNAPSHOT_OK, then valid as long as the sink lives. */
const struct snapshot_meta *snapshot_sink_meta(const struct snapshot_sink *sink);

struct snapshot_progress snapshot_sink_progress(const struct snapshot_sink *sink);

/* Ends the sink in a job: closes what is open, and removes store.new unless it is complete and
 * `keep` is true. `fn` runs on the loop when the sink is gone. */
void snapshot_sink_end(struct snapshot_sink *sink, bool keep, void (*fn)(void *owner), void *owner);

#endif
