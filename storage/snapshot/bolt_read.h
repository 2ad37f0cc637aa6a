/* bolt_read.h: reads the buckets of an untrusted bbolt file.
 *
 * A walk returns the rows of one bucket in key order. Every page is validated before use: it must
 * have the expected number, its elements must lie within it, and its keys must ascend within and
 * across pages and stay within the bounds set by the branches. A walk visits no more pages than the
 * file has, so it always terminates.
 *
 * bbolt pages have no checksums, so data that passes these checks may still be corrupt.
 *
 * Owner:    the caller; io and descriptor are borrowed. Close all walks before the file.
 * Thread:   one at a time; blocking, like io->file_read.
 * Bounds:   one page per level in memory, each at most BOLT_PAGE_RUN_BYTES_MAX and no larger than
 *           the file.
 * Errors:   BOLT_ERRORS; bolt_file.error identifies the damaged page and the problem. */
#ifndef STORAGE_SNAPSHOT_BOLT_READ_H
#define STORAGE_SNAPSHOT_BOLT_READ_H

#include "base/buffer.h"
#include "base/error.h"
#include "base/io.h"
#include "storage/snapshot/bolt_format.h"

enum {
    BOLT_DEPTH_MAX = 24,
};
#define BOLT_PAGE_RUN_BYTES_MAX ((uint64_t)512 << 20)

#define BOLT_ERRORS(X)                                         \
    X(BOLT_OK, "ok")                                           \
    X(BOLT_E_NOMEM, "out of memory")                           \
    X(BOLT_E_IO, "the file cannot be read")                    \
    X(BOLT_E_FOREIGN, "not an etcd snapshot or database file") \
    X(BOLT_E_VERSION, "unsupported bbolt format version")      \
    X(BOLT_E_DAMAGED, "the file is damaged")

enum bolt_err { BOLT_ERRORS(ERROR_CONSTANT) };

const char *bolt_strerror(enum bolt_err err);

struct bolt_file {
    struct io *io;
    int fd;
    uint64_t file_bytes;
    uint32_t page_bytes;
    uint64_t root;
    uint64_t page_count;
    uint64_t transaction;
    struct error error; /* details of the last error */
};

/* Initializes `file`, which needs no cleanup. file_bytes is the size of the bbolt part of the
 * file. */
enum bolt_err bolt_file_open(struct bolt_file *file, struct io *io, int fd, uint64_t file_bytes)
    MUST_USE;

/* A page, and the walk's position in it. */
struct bolt_frame {
    struct buffer bytes; /* the page, including its overflow pages */
    uint64_t page;
    uint32_t count;
    uint32_t next; /* index of the next element */
    bool is_leaf;
};

struct bolt_walk {
    struct bolt_file *file;
    struct bolt_frame frames[BOLT_DEPTH_MAX]; /* from the root down */
    uint32_t depth;                           /* frames in use */
    uint64_t pages_read;
    bool any;               /* a key has been returned */
    struct buffer last_key; /* a copy, because its page may have been unloaded */
};

/* *ret_found is false if the bucket does not exist. Always call bolt_walk_close afterwards. */
enum bolt_err bolt_walk_open(struct bolt_walk *walk, struct bolt_file *file, const char *bucket,
                             bool *ret_found) MUST_USE;

/* Returns slices that are valid until the next call. *ret_found is false at the end. */
enum bolt_err bolt_walk_next(struct bolt_walk *walk, struct slice *ret_key, struct slice *ret_value,
                             bool *ret_found) MUST_USE;

void bolt_walk_close(struct bolt_walk *walk);

#endif
