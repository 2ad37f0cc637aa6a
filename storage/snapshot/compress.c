#include "storage/snapshot/compress.h"

#include <stdlib.h>
#include <zstd.h>

enum { LEVEL = 1 }; /* one job at a time has to keep up with the link */

size_t snapshot_compress(uint8_t *chunk, size_t size)
{
    ASSERT(size >= SNAPSHOT_HEADER_BYTES);
    size_t capacity = size - size / 16;
    uint8_t *frame = malloc(capacity);
    if (frame == NULL)
        return size;
    size_t frame_bytes = ZSTD_compress(frame, capacity, chunk, size, LEVEL);
    if (!ZSTD_isError(frame_bytes)) {
        memcpy(chunk, frame, frame_bytes);
        size = frame_bytes;
    }
    free(frame);
    return size;
}

enum snapshot_err snapshot_decompress(struct slice frame, uint8_t **ret_chunk, size_t *ret_size)
{
    /* The values for an unknown size and an invalid header are above the limit too. */
    uint64_t size = ZSTD_getFrameContentSize(frame.data, frame.size);
    if (size < SNAPSHOT_HEADER_BYTES || size > SNAPSHOT_CHUNK_BYTES_MAX)
        return SNAPSHOT_E_BAD;
    uint8_t *chunk = malloc((size_t)size);
    ZSTD_DCtx *zstd = ZSTD_createDCtx();
    enum snapshot_err err = SNAPSHOT_OK;
    if (chunk == NULL || zstd == NULL)
        err = SNAPSHOT_E_NOMEM;
    else if (ZSTD_decompressDCtx(zstd, chunk, (size_t)size, frame.data, frame.size) != size)
        err = SNAPSHOT_E_BAD;
    ZSTD_freeDCtx(zstd);
    if (err != SNAPSHOT_OK) {
        free(chunk);
        return err;
    }
    *ret_chunk = chunk;
    *ret_size = (size_t)size;
    return SNAPSHOT_OK;
}
