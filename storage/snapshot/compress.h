/* compress.h: compresses a snapshot chunk into one zstd frame, for the transfer between members.
 * Stored chunks never have this form.
 *
 * Thread: jobs; stateless. Bounds: a frame expands to at most SNAPSHOT_CHUNK_BYTES_MAX. */
#ifndef STORAGE_SNAPSHOT_COMPRESS_H
#define STORAGE_SNAPSHOT_COMPRESS_H

#include "base/assert.h"
#include "storage/snapshot/format.h"

/* Compresses in place, and returns the new size. Returns `size` and leaves the chunk unchanged if
 * compression would save less than a sixteenth, or if out of memory. */
size_t snapshot_compress(uint8_t *chunk, size_t size) MUST_USE;

/* The caller frees *ret_chunk. May return SNAPSHOT_E_BAD or SNAPSHOT_E_NOMEM. */
enum snapshot_err snapshot_decompress(struct slice frame, uint8_t **ret_chunk, size_t *ret_size)
    MUST_USE;

#endif
