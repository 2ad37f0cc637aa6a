#include "rpc/http/gunzip.h"

#include <stdlib.h>
#include <zlib.h>

enum { GZIP_WINDOW_BITS = 16 + MAX_WBITS, GROWTH = 4, BYTES_MIN = 256 };

/* Each deflate block costs microseconds for its Huffman tables, even if it is empty. Real
 * compressors put tens of kilobytes in each. */
enum { EXEMPT_BLOCKS = 64, BYTES_PER_BLOCK_MIN = 1024, AT_BLOCK_END = 128 /* in data_type */ };

/* Grows the output buffer, up to bytes_max plus one byte to detect an oversized result. */
static bool grow(z_stream *z, uint8_t **bytes, size_t *capacity, size_t bytes_max)
{
    size_t wanted = *capacity * GROWTH;
    if (wanted > bytes_max + 1)
        wanted = bytes_max + 1;
    uint8_t *grown = realloc(*bytes, wanted);
    if (!grown)
        return false;
    z->next_out = grown + *capacity;
    z->avail_out = (uInt)(wanted - *capacity);
    *bytes = grown;
    *capacity = wanted;
    return true;
}

static enum gunzip_err inflate_all(z_stream *z, size_t bytes_max, uint8_t **bytes, size_t *capacity)
{
    for (size_t blocks = 0; blocks <= EXEMPT_BLOCKS + z->total_out / BYTES_PER_BLOCK_MIN;) {
        if (z->avail_out == 0 && *capacity > bytes_max)
            return GUNZIP_E_TOO_LARGE;
        if (z->avail_out == 0 && !grow(z, bytes, capacity, bytes_max))
            return GUNZIP_E_NOMEM;
        int result = inflate(z, Z_BLOCK);
        if (result == Z_STREAM_END)
            return z->total_out > bytes_max ? GUNZIP_E_TOO_LARGE : GUNZIP_OK;
        if (result == Z_MEM_ERROR)
            return GUNZIP_E_NOMEM;
        if (result != Z_OK) /* Z_BUF_ERROR: the input is truncated */
            return GUNZIP_E_CORRUPT;
        blocks += (z->data_type & AT_BLOCK_END) != 0;
    }
    return GUNZIP_E_CORRUPT;
}

enum gunzip_err gunzip(struct slice compressed, size_t bytes_max, uint8_t **ret_bytes,
                       size_t *ret_size)
{
    size_t capacity = compressed.size > BYTES_MIN ? compressed.size : BYTES_MIN;
    uint8_t *bytes = malloc(capacity);
    z_stream z = { .next_in = (uint8_t *)(uintptr_t)compressed.data,
                   .avail_in = (uInt)compressed.size,
                   .next_out = bytes,
                   .avail_out = (uInt)capacity };
    if (!bytes || inflateInit2(&z, GZIP_WINDOW_BITS) != Z_OK) {
        free(bytes);
        return GUNZIP_E_NOMEM;
    }
    enum gunzip_err err = inflate_all(&z, bytes_max, &bytes, &capacity);
    *ret_size = z.total_out;
    inflateEnd(&z);
    if (err != GUNZIP_OK) {
        free(bytes);
        return err;
    }
    /* Shrink to fit, since the caller charges for the result by its size. */
    uint8_t *fitting = realloc(bytes, *ret_size + 1);
    *ret_bytes = fitting ? fitting : bytes;
    return err;
}
