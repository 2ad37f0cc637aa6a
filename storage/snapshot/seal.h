/* seal.h: the trailer of a snapshot file, used to verify its integrity.
 *
 *   bbolt pages | seal | SHA-256 of everything before it (32)
 * etcd checks the hash, and treats the seal as unused space in its database. The hash detects
 * damage, and the seal locates it, with one checksum per SEAL_BLOCK_BYTES of pages.
 *
 * The seal is little-endian, and a multiple of SEAL_PAGE_BYTES long:
 *   8 each        checksum of a block, chained over its pages from a seed of 0
 *   -             zeros
 * followed by a footer:
 *   offset size
 *        0    8  checksum of the seal up to here, seeded with that of the rest of the footer
 *        8    8  magic "HFSEAL", two zeros
 *       16    4  format, 1
 *       20    4  SEAL_BLOCK_BYTES
 *       24    8  size of the pages
 *       32    8  size of the seal
 *       40   24  zeros
 * Snapshot files written by etcd have no seal, and plain copies of its database have no hash
 * either.
 *
 * Thread: one at a time. Bounds: 8 bytes of memory per block. Errors: enum seal_verdict. */
#ifndef STORAGE_SNAPSHOT_SEAL_H
#define STORAGE_SNAPSHOT_SEAL_H

#include "base/error.h"
#include "base/io.h"

enum {
    SEAL_FORMAT = 1,
    SEAL_PAGE_BYTES = 4096,
    SEAL_BLOCK_BYTES = 1 << 20,
    SEAL_FOOTER_BYTES = 64,
    SEAL_HASH_BYTES = 32,
};

/* Returns the size of the seal and hash for this many bytes of pages. */
uint64_t seal_bytes(uint64_t pages_bytes);

/* ---- writing ---- */

struct seal_writer;

/* Returns NULL if out of memory. */
struct seal_writer *seal_writer_new(uint64_t pages_bytes);
void seal_writer_free(struct seal_writer *w); /* accepts NULL */

/* Adds the next pages. They must be whole pages, and not exceed the declared size (asserted). */
void seal_writer_add(struct seal_writer *w, struct slice pages);

/* Returns the seal and hash, which live as long as the writer. All pages must have been added. */
struct slice seal_writer_end(struct seal_writer *w);

/* ---- checking ---- */

enum seal_verdict {
    SEAL_INTACT,     /* the hash matches */
    SEAL_NO_HASH,    /* no hash: a copy of a database, or a truncated file */
    SEAL_DAMAGED,    /* `error` gives the location if the file has a seal */
    SEAL_UNREADABLE, /* an I/O error, described in `error` */
    SEAL_NO_MEMORY,
};

/* Verifies the whole file. Blocking. `progress`, if not NULL, is called periodically with the
 * number of bytes read. */
enum seal_verdict seal_check(struct io *io, int fd, uint64_t file_bytes,
                             void (*progress)(void *owner, uint64_t bytes), void *owner,
                             struct error *error);

#endif
