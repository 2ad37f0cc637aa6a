/* store_rig.h: a store in a temporary directory, and test data for it. Functions that do not return
 * an error assert success. */
#ifndef TESTS_SUPPORT_STORE_RIG_H
#define TESTS_SUPPORT_STORE_RIG_H

#include "base/error.h"
#include "base/prng.h"
#include "storage/disk/cipher.h"
#include <lmdb.h>

#include "storage/store/store.h"
#include "tests/support/inline_io.h"

enum { STORE_RIG_CLUSTER = 0xc1, STORE_RIG_PATH_BYTES = 64 };

struct store_rig {
    struct inline_io io;
    char path[STORE_RIG_PATH_BYTES]; /* path of the store, below a temporary directory */
    struct store_options options;
    struct store *store; /* NULL: closed */
    struct store_state state;
    struct error error;
};

/* For options.keys. */
extern const struct cipher_keys store_rig_keys;

/* Creates the directory but does not open the store, so the caller can still change the options. */
void store_rig_init(struct store_rig *rig);
void store_rig_init_in(struct store_rig *rig, const char *parent);
/* Opens the store and sets `state` and `error`. */
enum store_err store_rig_open(struct store_rig *rig) MUST_USE;
void store_rig_close(struct store_rig *rig);
void store_rig_reopen(struct store_rig *rig);
/* Closes the store and removes the directory. */
void store_rig_done(struct store_rig *rig);

/* Builds a flush of `memtable` (may be NULL) and `entries` that publishes the last entry's position
 * as applied. It trims nothing and does not limit compaction. */
struct store_flush store_rig_flush_of(const struct store_rig *rig, const struct memtable *memtable,
                                      const struct raft_entry *entries, size_t entry_count);
/* Runs the flush to completion. */
enum store_err store_rig_flush(struct store_rig *rig, struct store_flush *flush);

/* Builds an entry whose payload is derived from its position. The caller must unref entry.block. */
struct raft_entry store_rig_entry(struct raft_pos pos, uint32_t payload_bytes);

/* Builds a record with a valid checksum. */
struct kv_record store_rig_record(struct slice key, struct slice value, struct kv_revision mod);
struct kv_record store_rig_tombstone(struct slice key, struct kv_revision mod);

/* Runs a complete pass of the scrub, in small steps. */
enum store_err store_rig_scrub(struct store *store) MUST_USE;

/* Corrupts the store by removing the record of the first change at this revision, but not its key's
 * row. */
void store_rig_lose_record(struct store_rig *rig, int64_t revision);

/* Flips a bit in the file, at this offset in the stored bytes of the record at mod. The offset
 * wraps around at the end of the record's first piece. */
void store_rig_flip_record(struct store_rig *rig, struct kv_revision mod, size_t offset);

/* Corrupts the header of a leaf in the middle of the tree, so that its last row is hidden. */
void store_rig_hide_row(struct store_rig *rig, MDB_dbi tree);

/* Overwrites a leaf in the middle of the tree with zeros. */
void store_rig_zero_leaf(struct store_rig *rig, MDB_dbi tree);

#endif
