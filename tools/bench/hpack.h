/* hpack.h: encodes the header block of a request. */
#ifndef TOOLS_BENCH_HPACK_H
#define TOOLS_BENCH_HPACK_H

#include "tools/bench/session.h"

enum { BENCH_PATH_BYTES_MAX = 256, BENCH_BLOCK_BYTES_MAX = 1024 + BENCH_TOKEN_BYTES_MAX };

/* The fields that are the same in all requests of a connection. */
struct bench_common {
    struct slice authority;
    struct slice token; /* empty: none */
};

/* Encodes the header block and returns its size. `path` must be static and at most
 * BENCH_PATH_BYTES_MAX bytes long. The session tracks which fields are in the server's dynamic
 * table. */
size_t bench_hpack_request(struct bench_session *s, struct slice path,
                           const struct bench_common *common, uint8_t to[BENCH_BLOCK_BYTES_MAX]);

#endif
