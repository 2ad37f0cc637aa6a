/* etcd_file.h: reads the changes of keys in a database of etcd 3.4 to 3.7, or in a snapshot of one.
 *
 * In addition to keys, etcd keeps leases, users, roles and alarms in buckets of their own
 * (etcd_file_buckets). To import those, read them with a bolt_walk of file->bolt.
 *
 * Owner:    the caller; io and descriptor are borrowed. Walks end before the file is closed.
 * Thread:   one at a time; blocking.
 * Errors:   bolt_err; file->bolt.error says where the damage is. */
#ifndef STORAGE_SNAPSHOT_ETCD_FILE_H
#define STORAGE_SNAPSHOT_ETCD_FILE_H

#include "storage/snapshot/bolt_read.h"
#include "storage/snapshot/etcd_row.h"

enum { ETCD_VERSION_BYTES = 32, ETCD_BUCKET_COUNT = 10 };

/* All buckets of a database, in the order of their names. */
extern const char *const etcd_file_buckets[ETCD_BUCKET_COUNT];

struct etcd_file {
    struct bolt_file bolt;
    uint64_t file_bytes;                      /* including seal and hash */
    int64_t compact_revision;                 /* what clients were told; 0: never compacted */
    int64_t compacted_revision;               /* up to here superseded rows are removed */
    uint64_t applied_index;                   /* 0: a version before 3.4 */
    uint64_t applied_term;                    /* 0: a version before 3.5 */
    char storage_version[ETCD_VERSION_BYTES]; /* "3.6.0"; empty: a version before 3.6 */
};

/* Initializes `file` in place; there is nothing to close. */
enum bolt_err etcd_file_open(struct etcd_file *file, struct io *io, int fd) MUST_USE;

/* Returns all changes of keys in the order of their revisions. */
struct etcd_walk {
    struct bolt_walk rows;
    struct arena arena;        /* for one record */
    struct kv_revision change; /* of the newest change so far */
    int64_t revision;          /* of the newest row so far; some rows contain no change */
    uint64_t read_bytes;       /* bytes of rows read so far */
    struct slice row_key;      /* the last returned record's row, as it stands in the file */
    struct slice row_value;
};

/* Call etcd_walk_close in any case. */
enum bolt_err etcd_walk_open(struct etcd_walk *walk, struct etcd_file *file) MUST_USE;

/* *ret_found is false at the end. The record is valid until the next call. */
enum bolt_err etcd_walk_next(struct etcd_walk *walk, struct kv_record *ret_record, bool *ret_found)
    MUST_USE;

void etcd_walk_close(struct etcd_walk *walk);

/* The newest revision that the file knows. Call it after `walk` has reached its end. */
int64_t etcd_file_revision(const struct etcd_file *file, const struct etcd_walk *walk);

#endif
