/* http2_pool.h: an allocator for nghttp2, which allocates and frees several small blocks per
 * stream.
 *
 * Owner:  the caller of http2_pool_new. All sessions that use the pool must be closed before
 * http2_pool_free.
 * Thread: single-threaded.
 * Bounds: caches at most 4 MiB for reuse. */
#ifndef RPC_HTTP_HTTP2_POOL_H
#define RPC_HTTP_HTTP2_POOL_H

#include <nghttp2/nghttp2.h>

struct http2_pool;

struct http2_pool *http2_pool_new(void); /* NULL: out of memory */
void http2_pool_free(struct http2_pool *p);

/* One session's use of a pool. It must not move while the session exists. */
struct http2_memory {
    struct http2_pool *pool;
    size_t allocated_bytes;
};

nghttp2_mem http2_pool_mem(struct http2_memory *m);

#endif
