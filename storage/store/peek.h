/* peek.h: reads what a store publishes without opening it for use: nothing is written or
 * created.
 *
 * Blocking. Thread: any. For tools that inspect a data directory that is not in use. */
#ifndef STORAGE_STORE_PEEK_H
#define STORAGE_STORE_PEEK_H

#include "base/assert.h"
#include "storage/store/store.h"

/* path: the store's directory. ret_state->membership lives in the arena. STORE_E_GONE: there is no
 * store yet. */
enum store_err store_peek(const char *path, struct arena *arena, struct store_state *ret_state)
    MUST_USE;

#endif
