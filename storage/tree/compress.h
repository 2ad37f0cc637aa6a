/* compress.h: zstd for values, in the log and in the rev tree.
 *
 * Each value is a frame of its own, with a constant dictionary (dictionary.h), so that nothing of a
 * value outlives its row or affects the size of another.
 *
 * Thread: any; each has its own contexts, which are freed when it exits. */
#ifndef STORAGE_TREE_COMPRESS_H
#define STORAGE_TREE_COMPRESS_H

#include "base/arena.h"
#include "base/slice.h"
#include "storage/memory/record.h"
#include "storage/tree/err.h"

/* Smaller values save too little for the cost of each read. Kubernetes' leases and events, its
 * smallest common objects, have 450 bytes or more. */
enum { COMPRESS_BYTES_MIN = 384 };

/* Returns false for a value that is small or looks random. Takes constant time. */
bool compress_is_promising(struct slice value);

/* Returns the frame, which the caller must free, or NULL if the value is small, would shrink by
 * less than an eighth, or memory is short. */
uint8_t *compress_value(struct slice value, size_t *ret_bytes);

/* Decompresses into the arena. Returns STORE_E_CORRUPT unless the frame holds exactly value_bytes.
 * Frames that were written without the dictionary can be read too. */
enum store_err compress_restore(struct slice frame, size_t value_bytes, struct arena *arena,
                                struct slice *ret_value) MUST_USE;

/* Returns the frame of a kv_record.compressed. */
static inline struct slice compressed_frame(struct slice compressed)
{
    return slice_of(compressed.data + COMPRESSED_AT_FRAME, compressed.size - COMPRESSED_AT_FRAME);
}

#endif
