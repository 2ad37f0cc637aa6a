/* etcd_file.h: reads the key changes in an etcd 3.4 to 3.7 database or snapshot.
 *
 * etcd keeps leases, users, roles and alarms in separate buckets (etcd_file_buckets). Read those
 * with a bolt_walk on file->bolt.
 *
 * Owner:    the caller; io and descriptor are borrowed. Close all walks before the file.
 * Thread:   one at a time; blocking.
 * Errors:   bolt_err; file->bolt.error locates the damage. */
#ifndef STORAGE_SNAPSHOT_ETCD_FILE_H
#define STORAGE_SNAPSHOT_ETCD_FILE_H

#include "storage/snapshot/bolt_read.h"
#include "storage/snapshot/etcd_row.h"

enum { ETCD_VERSION_BYTES = 32, ETCD_BUCKET_COUNT = 10 };

/* All buckets of a database, sorted by name. */
extern const char *const etcd_file_buckets[ETCD_BUCKET_COUNT];

struct etcd_file {
    struct bolt_file bolt;
    uint64_t file_bytes;                      /* including trailer and hash */
    int64_t compact_revision;                 /* as reported to clients; 0: never compacted */
    int64_t compacted_revision;               /* superseded rows are removed up to here */
    uint64_t applied_index;                   /* 0 before etcd 3.4 */
    uint64_t applied_term;                    /* 0 before etcd 3.5 */
    char storage_version[ETCD_VERSION_BYTES]; /* "3.6.0"; empty before etcd 3.6 */
};

/* Initializes `file`, which needs no cleanup. */
enum bolt_err etcd_file_open(struct etcd_file *file, struct io *io, int fd) MUST_USE;

/* Iterates over all key changes in revision order. */
struct etcd_walk {
    struct bolt_walk rows;
    struct kv_revision change; /* of the newest change so far */
    int64_t revision;          /* of the newest row so far; some rows contain no change */
    uint64_t read_bytes;       /* bytes of rows read so far */
    struct slice row_key;      /* the raw row of the last record returned */
    struct slice row_value;
};

/* Always call etcd_walk_close afterwards. */
enum bolt_err etcd_walk_open(struct etcd_walk *walk, struct etcd_file *file) MUST_USE;

/* *ret_found is false at the end. The record is valid until the next call. */
enum bolt_err etcd_walk_next(struct etcd_walk *walk, struct kv_record *ret_record, bool *ret_found)
    MUST_USE;

void etcd_walk_close(struct etcd_walk *walk);

/* Returns the file's newest revision. `walk` must have reached the end. */
int64_t etcd_file_revision(const struct etcd_file *file, const struct etcd_walk *walk);

#endif
