/* peek.h: reads the published state of a store without writing or creating anything, for tools that
 * inspect an offline data directory. The store may be one that has yet to be converted.
 *
 * Thread: any; blocking. */
#ifndef STORAGE_STORE_PEEK_H
#define STORAGE_STORE_PEEK_H

#include "base/assert.h"
#include "storage/disk/cipher.h"
#include "storage/store/store.h"

struct store_peek {
    struct cipher *cipher; /* borrowed; NULL: the store is not encrypted */
    struct slice row_key;  /* of a system table row to read (storage/tree/table.h), or empty */
    /* The results. The membership and the row are allocated in the arena. */
    struct store_state state;
    struct slice row; /* empty: there is none */
};

/* `path` is the store's file. Returns STORE_E_GONE if there is no store yet. */
enum store_err store_peek(const char *path, struct arena *arena, struct store_peek *peek) MUST_USE;

#endif
