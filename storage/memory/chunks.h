/* chunks.h: a bump allocator that is freed all at once, and a pool that recycles its chunks.
 *
 * Returning 64 MiB to the kernel takes milliseconds, as do the page faults of allocating it again,
 * which is too long for the event loop (I10). The pool takes an allocator's chunks immediately,
 * reuses them, and frees any excess one chunk at a time.
 *
 * Owner:  the caller; pointers are valid until chunks_done. The pool outlives its chunks.
 * Thread: the owner's, including for the pool.
 * Bounds: the pool holds at most spare_bytes_max once chunk_pool_trim returns false. */
#ifndef STORAGE_MEMORY_CHUNKS_H
#define STORAGE_MEMORY_CHUNKS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { CHUNK_BYTES_MIN = 16 * 1024, CHUNK_BYTES_MAX = 1024 * 1024 };

struct chunk;

struct chunk_pool {
    struct chunk *spare;     /* chunks of CHUNK_BYTES_MAX, for reuse */
    struct chunk *irregular; /* chunks of other sizes, to be freed */
    size_t bytes;            /* bytes in both lists */
    size_t spare_bytes_max;
};

void chunk_pool_init(struct chunk_pool *pool, size_t spare_bytes_max);

/* Frees one chunk if the pool is over its limit. Returns true if it still is. */
bool chunk_pool_trim(struct chunk_pool *pool);

void chunk_pool_done(struct chunk_pool *pool);

struct chunks {
    struct chunk_pool *pool; /* NULL: no pool */
    struct chunk *newest;
    uint8_t *free_bytes;
    size_t available_bytes;
    size_t next_bytes;  /* size of the next chunk; grows, so small allocators stay small */
    size_t total_bytes; /* bytes in all chunks */
};

void chunks_init(struct chunks *c, struct chunk_pool *pool);

/* Allocates size > 0 bytes, aligned to 8. Returns NULL if out of memory. */
void *chunks_alloc(struct chunks *c, size_t size);

void chunks_done(struct chunks *c);

#endif
