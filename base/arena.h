/* arena.h: a bump allocator for one request or message, freed all at once.
 *
 * Owner:    the caller of arena_init. arena_done and arena_reset invalidate all allocations.
 * Thread:   one at a time.
 * Bounds:   bytes_max covers all chunks; beyond it, arena_alloc returns NULL (I8). */
#ifndef BASE_ARENA_H
#define BASE_ARENA_H

#include "base/slice.h"

enum { ARENA_KEPT_BYTES = 16384 };

struct arena_chunk;

/* Lets the owner account for an arena's memory, regardless of which code allocates it. */
struct arena_meter {
    /* Called before the arena grows to total_bytes. Returning false fails the allocation. */
    bool (*admits)(struct arena_meter *meter, size_t total_bytes);
};

struct arena {
    struct arena_chunk *chunks; /* newest first */
    size_t used_bytes;          /* of the newest chunk */
    size_t total_bytes;         /* of all chunks */
    size_t bytes_max;
    struct arena_meter *meter; /* borrowed; NULL: none. Cleared by arena_done */
};

/* Does not allocate. */
void arena_init(struct arena *a, size_t bytes_max);

/* Returns uninitialized memory that is aligned for any type, or NULL if bytes_max is reached,
 * memory is exhausted or the meter refuses. */
void *arena_alloc(struct arena *a, size_t size);

/* Like arena_alloc, but zeroes the memory. */
void *arena_zalloc(struct arena *a, size_t size);

/* Copies bytes into the arena. Returns false, leaving *ret_copy unchanged, if it is full. */
bool arena_copy(struct arena *a, struct slice bytes, struct slice *ret_copy);

/* Frees everything except one small chunk, which later allocations reuse. An idle owner holds at
 * most ARENA_KEPT_BYTES. */
void arena_reset(struct arena *a);

void arena_done(struct arena *a);

#endif
