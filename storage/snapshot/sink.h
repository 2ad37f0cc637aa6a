/* sink.h: builds a new store from the chunks of a snapshot.
 *
 * The new LMDB environment is created in `store.new`, leaving the current store untouched. Records
 * are appended to the rev tree as they arrive, and their keys are sorted (key_sort.h). After the
 * last chunk, the merge appends those to the key tree, one batch per job. The last batch publishes
 * everything at the snapshot's position in one synced transaction, and closes the environment.
 * `store.new` is then complete, and switch.h installs it. An incomplete one is removed at the next
 * startup.
 *
 * Each chunk is verified by its checksum, and its position in the stream by sequence number, totals
 * and chain. Each row is verified by its own checksum. No input can trigger an assertion, or make
 * the sink allocate more memory than was actually sent, or than SNAPSHOT_CHUNK_BYTES_MAX for a
 * compressed chunk, or than REV_TREE_RECORD_BYTES_MAX to verify a compressed value.
 *
 * Owner:    the caller. One sink per data directory.
 * Lifetime: open .. end, with no add running.
 * Thread:   the event loop. Nothing blocks; adding and ending run as jobs (struct io).
 * Bounds:   in memory, twice batch_bytes of rows, one incomplete row, and LMDB's dirty_bytes_max.
 * Errors:   all but SNAPSHOT_E_SEQ are final for the sink. None affects the current store; _NOSPACE
 *           and _IO concern only the new one. */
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
    uint64_t cluster_id;            /* SNAPSHOT_E_FOREIGN on a mismatch */
    uint64_t map_bytes;             /* as in store_options */
    uint64_t dirty_bytes_max;       /* as in store_options */
    uint64_t batch_bytes;           /* for sorting, and at most as much for a batch */
    const struct cipher_keys *keys; /* as in store_options; borrowed */
};

/* Only allocates memory; the first chunk creates the environment. May return SNAPSHOT_E_NOMEM. */
enum snapshot_err snapshot_sink_open(struct snapshot_sink **ret_sink,
                                     const struct snapshot_sink_options *options) MUST_USE;

struct snapshot_add {
    struct slice chunk;                     /* must stay valid until done */
    void (*done)(struct snapshot_add *add); /* called on the loop, never synchronously */
    void *owner;
    bool is_compressed; /* see compress.h */
    /* Set on completion. */
    enum snapshot_err err; /* SNAPSHOT_E_SEQ: chunk ignored; see next_seq */
    uint64_t next_seq;     /* the next chunk expected; to be acknowledged */
    bool complete;         /* with SNAPSHOT_OK: store.new is published and durable */
    bool is_merging; /* the sink has all chunks, but needs another add, whose chunk it ignores */
    /* Internal. */
    struct snapshot_sink *sink;
    struct io_job job;
};

/* Starts adding a chunk, or merging a batch. No other add may be running, and the sink must not be
 * complete. */
void snapshot_sink_add(struct snapshot_sink *sink, struct snapshot_add *add);

/* Returns the metadata from the first chunk, whose position is state.applied. It is NULL until that
 * chunk has been accepted, and then lives as long as the sink. */
const struct snapshot_meta *snapshot_sink_meta(const struct snapshot_sink *sink);

struct snapshot_progress snapshot_sink_progress(const struct snapshot_sink *sink);

/* Closes the sink in a job, removing store.new unless it is complete and `keep` is true. `fn` runs
 * on the loop once the sink is freed. */
void snapshot_sink_end(struct snapshot_sink *sink, bool keep, void (*fn)(void *owner), void *owner);

#endif
