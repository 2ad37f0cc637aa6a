/* reclaim.h: frees memory, in a job if there is so much that unmapping it would stall the loop
 * (I10). That takes about 20 ms for 100 MiB.
 *
 * Owner:    the memory is taken over.
 * Thread:   the loop's. */
#ifndef BASE_RECLAIM_H
#define BASE_RECLAIM_H

#include "base/arena.h"
#include "base/io.h"

enum { RECLAIM_ON_LOOP_BYTES_MAX = 32 << 20 };

/* Like free. */
void reclaim_block(struct io *io, void *block, size_t size);

/* Empties a large arena, which must have no meter. A small one is left as it is. */
void reclaim_arena_if_large(struct io *io, struct arena *arena);

#endif
