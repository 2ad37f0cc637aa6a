/* seal.h: the end of a snapshot file, behind its pages, which shows whether the file is whole.
 *
 *   bbolt's pages | seal | SHA-256 of everything before it (32)
 * etcd knows the hash, and takes the seal for unused space of its database. The hash shows that
 * something is damaged, and the seal shows where: it has a checksum for each SEAL_BLOCK_BYTES of
 * pages.
 *
 * The seal, little-endian, a multiple of SEAL_PAGE_BYTES long:
 *   8 each        checksum of a block: that of its last page; each page's is seeded with that
 *                 of the page before, the first one with 0
 *   -             zeros
 *   at the end:
 *   offset size
 *        0    8  checksum of the seal up to here, seeded with that of everything after this field
 *        8    8  magic "HFSEAL", two zeros
 *       16    4  format, 1
 *       20    4  SEAL_BLOCK_BYTES
 *       24    8  bytes of the pages
 *       32    8  bytes of the seal
 *       40   24  zeros
 * Snapshot files made by etcd have no seal. Copies of its database have no hash either.
 *
 * Thread: one at a time. Bounds: 8 bytes of memory per block. Errors: as listed.
 */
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

/* Size of seal and hash for a file with this many bytes of pages. */
uint64_t seal_bytes(uint64_t pages_bytes);

/* ---- writing ---- */

struct seal_writer;

/* NULL: out of memory. */
struct seal_writer *seal_writer_new(uint64_t pages_bytes);
void seal_writer_free(struct seal_writer *w); /* NULL is fine */

/* Adds the next pages; only whole pages, and no more than announced (ASSERT). */
void seal_writer_add(struct seal_writer *w, struct slice pages);

/* Call after all pages are added. Returns seal and hash, which are valid as long as the writer
 * lives. */
struct slice seal_writer_end(struct seal_writer *w);

/* ---- checking ---- */

enum seal_verdict {
    SEAL_WHOLE,      /* the hash is right */
    SEAL_NO_HASH,    /* no hash: a copy of a database, or a truncated file */
    SEAL_DAMAGED,    /* error says where, if the file has a seal */
    SEAL_UNREADABLE, /* a disk error; error says which */
    SEAL_NO_MEMORY,
};

/* Reads the whole file. Blocking. `progress` is called now and then with the number of bytes done;
 * it may be NULL. */
enum seal_verdict seal_check(struct io *io, int fd, uint64_t file_bytes,
                             void (*progress)(void *owner, uint64_t bytes), void *owner,
                             struct error *error);

#endif
