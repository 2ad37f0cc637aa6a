/* export.h: streams the published state of a store as a snapshot file, in chunks.
 *
 * The file is an etcd database (bolt_format.h, etcd_row.h) followed by a trailer and a SHA-256
 * (trailer.h). This is what `etcdctl snapshot save` expects from a server, and etcdutl can restore
 * it. Holdfast has no snapshot file format of its own: one would be no smaller, and a shared format
 * lets clusters migrate in either direction without conversion.
 *
 * The rows are read twice, as bolt_write.h requires: once to measure and once to write. Nothing is
 * written to disk, and memory holds one row and a few pages. The output depends only on the rows,
 * so an interrupted transfer can resume by regenerating and discarding the earlier pages.
 *
 * The rows must not change in the meantime, so an export holds back all compaction (source.h) until
 * it is closed or its deadline passes.
 *
 * Owner:    the caller; the store outlives the export.
 * Lifetime: open .. close, with no read running.
 * Thread:   the event loop. Nothing blocks; reads run as jobs (struct io).
 * Bounds:   one read at a time; at most STORE_PINS_MAX exports and snapshots per store.
 * Errors:   all but SNAPSHOT_E_SEQ are final for the export. SNAPSHOT_E_CORRUPT means that a local
 *           row is damaged and the node needs repair. */
#ifndef STORAGE_SNAPSHOT_EXPORT_H
#define STORAGE_SNAPSHOT_EXPORT_H

#include "base/assert.h"
#include "storage/snapshot/etcd_table.h"
#include "storage/snapshot/format.h"

enum { SNAPSHOT_EXPORT_CHUNK_BYTES = 128 << 10 };

struct snapshot_export;

/* `tables` must outlive the export. For SNAPSHOT_E_BUSY, see snapshot_source_open. */
enum snapshot_err snapshot_export_open(struct snapshot_export **ret_export, struct store *store,
                                       const struct etcd_table *tables, uint64_t pin_until_ms)
    MUST_USE;

void snapshot_export_close(struct snapshot_export *e); /* accepts NULL */

/* Changes the deadline. Returns false if the pin has already expired. */
bool snapshot_export_renew(struct snapshot_export *e, uint64_t until_ms);

/* Sets the offset of the next read, forwards or backwards. No read may be running. If `offset` is
 * past the end of the file, the next read returns SNAPSHOT_E_SEQ. */
void snapshot_export_seek(struct snapshot_export *e, uint64_t offset);

/* A read takes bounded time. It returns the next chunk of the file, or empty `bytes` if it has made
 * progress but has no output yet. */
struct snapshot_export_read {
    void (*done)(struct snapshot_export_read *read); /* called on the loop, never synchronously */
    void *owner;
    /* Set on completion. */
    enum snapshot_err err;
    struct slice bytes;       /* at most SNAPSHOT_EXPORT_CHUNK_BYTES; valid until the next read */
    uint64_t remaining_bytes; /* bytes of the file after this chunk */
    bool last;                /* this is the last chunk */
    /* Internal. */
    struct snapshot_export *from;
    struct io_job job;
};

/* Starts a read. No other may be running, and the last chunk must not have been returned yet. */
void snapshot_export_read(struct snapshot_export *e, struct snapshot_export_read *read);

#endif
