/* peek.h: reads the published state of a store without writing or creating anything, for tools that
 * inspect an offline data directory.
 *
 * Thread: any; blocking. */
#ifndef STORAGE_STORE_PEEK_H
#define STORAGE_STORE_PEEK_H

#include "base/assert.h"
#include "storage/store/store.h"

/* `path` is the store's directory. ret_state->membership is allocated in the arena. Returns
 * STORE_E_GONE if there is no store yet. */
enum store_err store_peek(const char *path, struct arena *arena, struct store_state *ret_state)
    MUST_USE;

#endif
