/* access.h: what storage/kv and storage/snapshot need from the environment in addition to
 * store.h. */
#ifndef STORAGE_STORE_ACCESS_H
#define STORAGE_STORE_ACCESS_H

#include <lmdb.h>

#include "base/assert.h"
#include "base/hash.h"
#include "storage/store/store.h"

/* Handles through which the views of kv.c read. Owned by the store. */
struct store_handles {
    struct io *io;
    MDB_env *env;
    MDB_dbi rev;
    MDB_dbi key;
    MDB_dbi count;
    MDB_dbi part;
    struct hash_seed count_seed;
};
struct store_handles store_handles(const struct store *s);

/* How far a reader may see. Rows of newer changes do not exist for it (I3). */
struct store_visible {
    int64_t revision; /* for keys */
    int64_t index;    /* a log index, for the rows beside the keys */
};

/* Reads what the meta row publishes in this read transaction. Any thread. */
enum store_err store_visible_get(struct store *s, MDB_txn *txn, struct store_visible *ret_visible)
    MUST_USE;

/* What a snapshot that is being sent still needs. Changes from `revision` on keep the versions that
 * they superseded, and so do changes of the rows beside the keys above the log index `index`. Used
 * on the loop's thread; the owner embeds it. */
struct store_hold {
    struct list link;
    int64_t revision;  /* may rise */
    int64_t index;     /* may rise; INT64_MAX: these rows are sent */
    uint64_t until_ms; /* on the io's clock; may move */
    bool ended;        /* the deadline passed, and a flush ended the hold */
};

/* False when there are STORE_HOLDS_MAX holds already, and while a flush runs, because that flush
 * would not know of the new hold. */
bool store_hold_begin(struct store *s, struct store_hold *hold) MUST_USE;
void store_hold_end(struct store *s, struct store_hold *hold);

/* Change environments' directories below the data directory (snapshot/switch.c). The change is
 * durable when they return. Removing a directory that does not exist succeeds. */
enum store_err store_dir_remove(const char *data_dir, const char *name) MUST_USE;
enum store_err store_dir_rename(const char *data_dir, const char *from, const char *to) MUST_USE;

#endif
