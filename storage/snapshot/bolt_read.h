/* bolt_read.h: reads the buckets of a bbolt file, and trusts none of its bytes.
 *
 * A walk returns the rows of one bucket in the order of their keys. Every page is checked before it
 * is used: it must be the page that was asked for, its elements must lie within it, and its keys
 * must ascend, within the page and from page to page, and stay within the ranges that the branches
 * give. A walk visits no more pages than the file has, so it ends whatever the pages contain.
 *
 * bbolt's pages have no checksums: data that passes all these checks may still differ from what was
 * written.
 *
 * Owner:    the caller; io and descriptor are borrowed. Walks end before the file is closed.
 * Thread:   one at a time; blocking, like io->file_read.
 * Bounds:   memory: one page per level, each at most BOLT_PAGE_RUN_BYTES_MAX and no larger than the
 *           file.
 * Errors:   as listed; bolt_file.error says which page is damaged, and how. */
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

#define BOLT_ERRORS(X)                                           \
    X(BOLT_OK, "ok")                                             \
    X(BOLT_E_NOMEM, "out of memory")                             \
    X(BOLT_E_IO, "the file cannot be read")                      \
    X(BOLT_E_FOREIGN, "not a snapshot or database file of etcd") \
    X(BOLT_E_VERSION, "an unknown version of bbolt's format")    \
    X(BOLT_E_DAMAGED, "the file is damaged")

#define BOLT_ENUM_ENTRY(name, text) name,
enum bolt_err { BOLT_ERRORS(BOLT_ENUM_ENTRY) };
#undef BOLT_ENUM_ENTRY

const char *bolt_strerror(enum bolt_err err);

struct bolt_file {
    struct io *io;
    int fd;
    uint64_t file_bytes;
    uint32_t page_bytes;
    uint64_t root;
    uint64_t page_count;
    uint64_t transaction;
    struct error error; /* of the last error */
};

/* Initializes `file` in place; there is nothing to close. file_bytes: how much of the file belongs
 * to bbolt. */
enum bolt_err bolt_file_open(struct bolt_file *file, struct io *io, int fd, uint64_t file_bytes)
    MUST_USE;

/* A page, and the walk's position in it. */
struct bolt_frame {
    struct buffer bytes; /* the page, including the pages in which it continues */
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
    bool any;               /* a key was returned already */
    struct buffer last_key; /* a copy, because its page may be gone */
};

/* *ret_found is false when there is no such bucket. Call bolt_walk_close in any case. */
enum bolt_err bolt_walk_open(struct bolt_walk *walk, struct bolt_file *file, const char *bucket,
                             bool *ret_found) MUST_USE;

/* Returns views that are valid until the next call. *ret_found is false at the end. */
enum bolt_err bolt_walk_next(struct bolt_walk *walk, struct slice *ret_key, struct slice *ret_value,
                             bool *ret_found) MUST_USE;

void bolt_walk_close(struct bolt_walk *walk);

#endif
