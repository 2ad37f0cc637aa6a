/* access.h: the store interfaces that the rest of storage/ needs beyond store.h. */
#ifndef STORAGE_STORE_ACCESS_H
#define STORAGE_STORE_ACCESS_H

#include <lmdb.h>

#include "base/assert.h"
#include "base/hash.h"
#include "storage/store/store.h"
#include "storage/tree/key_index.h"

/* Like store_open, for a file with another name in the store's directory. */
enum store_err store_open_file(struct store **ret_s, const struct store_options *options,
                               const char *file, struct store_state *ret_state, struct error *error)
    MUST_USE;

/* The handles through which views read. Owned by the store. */
struct store_handles {
    struct io *io;
    MDB_env *env;
    MDB_dbi rev;
    struct key_index key;
    MDB_dbi count;
    MDB_dbi table;
    struct hash_seed count_seed;
};
struct store_handles store_handles(const struct store *s);

/* A reader's visibility horizon. Rows of newer changes are invisible to it (I3). */
struct store_visible {
    int64_t revision; /* for keys */
    int64_t index;    /* for system table rows, as a log index */
};

/* Reads what the meta row publishes in this read transaction. Any thread. */
enum store_err store_visible_get(struct store *s, MDB_txn *txn, struct store_visible *ret_visible)
    MUST_USE;

/* Pins old versions for an outgoing snapshot. Superseded versions are kept for key changes from
 * `revision` on, and for table row changes above log index `index`. Embedded in its owner, and used
 * on the event loop. */
struct store_pin {
    struct list link;
    int64_t revision;  /* may increase */
    int64_t index;     /* may increase; INT64_MAX: all system table rows are sent */
    uint64_t until_ms; /* on the io's clock; may change */
    bool expired;      /* the deadline passed, and a flush released the pin */
};

/* Returns false if there are already STORE_PINS_MAX pins, or while a flush is running, because it
 * would not see the new pin. */
bool store_pin_add(struct store *s, struct store_pin *pin) MUST_USE;
void store_pin_remove(struct store *s, struct store_pin *pin);

/* Keeps later flushes from compacting past this revision; INT64_MAX: no limit. A running flush is
 * unaffected, so never lower it below the compact revision. Event loop only. */
void store_pin_reads(struct store *s, int64_t revision);

/* Durably remove or rename an environment's directory in the data directory (snapshot/switch.c).
 * Removing one that does not exist succeeds. */
enum store_err store_dir_remove(const char *data_dir, const char *name) MUST_USE;
enum store_err store_dir_rename(const char *data_dir, const char *from, const char *to) MUST_USE;

#endif
