/* trailer.h: the trailer of a snapshot file, used to verify its integrity.
 *
 *   bbolt pages | trailer | SHA-256 of everything before it (32)
 * etcd checks the hash, and treats the trailer as unused space in its database. The hash detects
 * damage, and the trailer locates it, with one checksum per TRAILER_BLOCK_BYTES of pages.
 *
 * The trailer is little-endian, and a multiple of TRAILER_PAGE_BYTES long:
 *   8 each        checksum of a block, chained over its pages from a seed of 0
 *   -             zeros
 * followed by a footer:
 *   offset size
 *        0    8  checksum of the trailer up to here, seeded with that of the rest of the footer
 *        8    8  magic "HFSEAL", two zeros
 *       16    4  format, 1
 *       20    4  TRAILER_BLOCK_BYTES
 *       24    8  size of the pages
 *       32    8  size of the trailer
 *       40   24  zeros
 * Snapshot files written by etcd have no trailer, and plain copies of its database have no hash
 * either.
 *
 * Thread: one at a time. Bounds: 8 bytes of memory per block. Errors: enum trailer_verdict. */
#ifndef STORAGE_SNAPSHOT_TRAILER_H
#define STORAGE_SNAPSHOT_TRAILER_H

#include "base/error.h"
#include "base/io.h"

enum {
    TRAILER_FORMAT = 1,
    TRAILER_PAGE_BYTES = 4096,
    TRAILER_BLOCK_BYTES = 1 << 20,
    TRAILER_FOOTER_BYTES = 64,
    ETCD_SHA256_BYTES = 32,
};

/* Returns the size of the trailer and hash for this many bytes of pages. */
uint64_t trailer_bytes(uint64_t pages_bytes);

/* ---- writing ---- */

struct trailer_writer;

/* Returns NULL if out of memory. */
struct trailer_writer *trailer_writer_new(uint64_t pages_bytes);
void trailer_writer_free(struct trailer_writer *w); /* accepts NULL */

/* Adds the next pages. They must be whole pages, and not exceed the declared size (asserted). */
void trailer_writer_add(struct trailer_writer *w, struct slice pages);

/* Returns the trailer and hash, which live as long as the writer. All pages must have been added.
 */
struct slice trailer_writer_end(struct trailer_writer *w);

/* ---- checking ---- */

enum trailer_verdict {
    TRAILER_INTACT,     /* the hash matches */
    TRAILER_NO_HASH,    /* no hash: a copy of a database, or a truncated file */
    TRAILER_DAMAGED,    /* `error` gives the location if the file has a trailer */
    TRAILER_UNREADABLE, /* an I/O error, described in `error` */
    TRAILER_NO_MEMORY,
};

/* Verifies the whole file. Blocking. `progress`, if not NULL, is called periodically with the
 * number of bytes read. */
enum trailer_verdict trailer_check(struct io *io, int fd, uint64_t file_bytes,
                                   void (*progress)(void *owner, uint64_t bytes), void *owner,
                                   struct error *error);

#endif
