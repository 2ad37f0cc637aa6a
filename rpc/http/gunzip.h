/* gunzip.h: decompresses a gzip message.
 *
 * Owner:    the caller frees the result.
 * Thread:   any.
 * Bounds:   bytes_max of output. Memory grows with the actual output, whatever size the input
 *           claims (I9). */
#ifndef RPC_HTTP_GUNZIP_H
#define RPC_HTTP_GUNZIP_H

#include "base/assert.h"
#include "base/slice.h"

enum gunzip_err {
    GUNZIP_OK,
    GUNZIP_E_NOMEM,
    GUNZIP_E_CORRUPT,   /* not a gzip stream, truncated, or mostly empty blocks */
    GUNZIP_E_TOO_LARGE, /* more than bytes_max */
};

enum gunzip_err gunzip(struct slice compressed, size_t bytes_max, uint8_t **ret_bytes,
                       size_t *ret_size) MUST_USE;

#endif
