/* gunzip.h: decompresses a message.
 *
 * Thread: any. Owner: the caller, of the result, which is a block from malloc.
 * Bounds: bytes_max of output, whatever the input promises (I9): memory grows with the actual
 *         output. */
#ifndef RPC_HTTP_GUNZIP_H
#define RPC_HTTP_GUNZIP_H

#include "base/slice.h"

enum gunzip_err {
    GUNZIP_OK,
    GUNZIP_E_BUSY,
    GUNZIP_E_NOMEM,
    GUNZIP_E_CORRUPT,   /* not a gzip stream, or one that ends early */
    GUNZIP_E_TOO_LARGE, /* more than bytes_max */
};

enum gunzip_err gunzip(struct slice compressed, size_t bytes_max, uint8_t **ret_bytes,
                       size_t *ret_size) __attribute__((warn_unused_result));

/* Limits the time that clients can cause with few bytes. A message may always grow
 * GUNZIP_FREE_FACTOR times. Growth beyond that is a debt, which time pays off. Zero at first. */
struct gunzip_budget {
    uint64_t debt_bytes;
    uint64_t paid_ms;
};

enum {
    GUNZIP_FREE_FACTOR = 16,
    GUNZIP_DEBT_BYTES_MAX = 16 << 20,
    GUNZIP_PAID_BYTES_PER_MS = 64 << 10,
    GUNZIP_CONN_FACTOR = 4, /* the budget of one connection is this many times smaller */
};

/* Like gunzip. GUNZIP_E_BUSY: the message grows too much for now. */
enum gunzip_err gunzip_within(struct gunzip_budget *all, struct gunzip_budget *conn,
                              uint64_t now_ms, struct slice compressed, size_t bytes_max,
                              uint8_t **ret_bytes, size_t *ret_size);

#endif
