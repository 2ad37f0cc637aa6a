/* export.h: returns the published state of a store as a snapshot file, piece by piece.
 *
 * The file is an etcd database (bolt_format.h, etcd_row.h) followed by a seal and a SHA-256
 * (seal.h). This is what `etcdctl snapshot save` expects from a server, and etcdutl can restore it.
 * There is no additional format of our own: the rows would take as much room in it, and a file that
 * both sides can read needs no conversion when a cluster moves, in either direction.
 *
 * All rows are read twice, as bolt_write.h requires: first to measure, then to write. Nothing is
 * written to the disk, and memory holds one row and a few pages. The file's bytes depend on the
 * rows alone. So an interrupted transfer can continue where it stopped: the pages before that point
 * are made again and dropped.
 *
 * The rows must not change meanwhile. So an export delays all compaction
 * (source.h) until it is closed or its deadline has passed.
 *
 * Owner:    the caller; the store outlives the export.
 * Lifetime: open .. close, with no read running.
 * Thread:   the loop's. Nothing blocks: reading is a job (struct io).
 * Bounds:   one read at a time; at most STORE_HOLDS_MAX exports and snapshots per store.
 * Errors:   all but SNAPSHOT_E_SEQ are final for the export. SNAPSHOT_E_CORRUPT: a row of this node
 *           is damaged, and the node needs repair. */
#ifndef STORAGE_SNAPSHOT_EXPORT_H
#define STORAGE_SNAPSHOT_EXPORT_H

#include "base/assert.h"
#include "storage/snapshot/etcd_table.h"
#include "storage/snapshot/format.h"

enum { SNAPSHOT_EXPORT_PIECE_BYTES = 128 << 10 };

struct snapshot_export;

/* `parts` must outlive the export. SNAPSHOT_E_BUSY: see snapshot_source_open. */
enum snapshot_err snapshot_export_open(struct snapshot_export **ret_export, struct store *store,
                                       const struct etcd_table *parts, uint64_t hold_until_ms)
    MUST_USE;

void snapshot_export_close(struct snapshot_export *e); /* NULL is fine */

/* Moves the deadline. False: the hold has ended already. */
bool snapshot_export_hold(struct snapshot_export *e, uint64_t until_ms);

/* Makes the next read return the file from `offset` on, which may be earlier or later than the
 * current position. No read may be running. If the file ends before `offset`, the next read returns
 * SNAPSHOT_E_SEQ. */
void snapshot_export_seek(struct snapshot_export *e, uint64_t offset);

/* A read takes bounded time. It returns either the next piece of the file, or an empty `bytes`:
 * then it has only made some progress. */
struct snapshot_export_read {
    void (*done)(struct snapshot_export_read *read); /* called on the loop, never inside the call */
    void *owner;
    /* Filled when done. */
    enum snapshot_err err;
    struct slice bytes;       /* at most SNAPSHOT_EXPORT_PIECE_BYTES; valid until the next read */
    uint64_t remaining_bytes; /* size of the file after this piece */
    bool last;                /* this is the last piece */
    /* Internal. */
    struct snapshot_export *from;
    struct io_job job;
};

/* Begins a read. No other may be running, and the last piece must not have been returned yet. */
void snapshot_export_read(struct snapshot_export *e, struct snapshot_export_read *read);

#endif
