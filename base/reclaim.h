/* reclaim.h: frees memory, using a job if unmapping it would stall the event loop (I10). Unmapping
 * 100 MiB takes about 20 ms.
 *
 * Owner:    these functions take ownership of the memory.
 * Thread:   the event loop. */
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
