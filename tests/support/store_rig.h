/* store_rig.h: a store in its own directory, and data to write to it, for tests. All calls that can
 * fail assert that they do not, unless they return the error. */
#ifndef TESTS_SUPPORT_STORE_RIG_H
#define TESTS_SUPPORT_STORE_RIG_H

#include "base/error.h"
#include "base/prng.h"
#include "storage/disk/cipher.h"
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

/* Makes the directory but opens nothing. Options may be changed before the open. */
void store_rig_init(struct store_rig *rig);
void store_rig_init_below(struct store_rig *rig, const char *parent);
/* Sets state and error. */
enum store_err store_rig_open(struct store_rig *rig) MUST_USE;
void store_rig_close(struct store_rig *rig);
void store_rig_reopen(struct store_rig *rig);
/* Closes the store and removes the directory. */
void store_rig_done(struct store_rig *rig);

/* A flush of `memtable` (may be NULL) and of entries up to `applied`. It publishes `state` with
 * that position. Nothing is trimmed, and compaction has no limit. */
struct store_flush store_rig_flush_of(const struct store_rig *rig, const struct memtable *memtable,
                                      const struct raft_entry *entries, size_t entry_count);
/* Runs the flush to its end. */
enum store_err store_rig_flush(struct store_rig *rig, struct store_flush *flush);

/* An entry whose payload is derived from its position. The caller drops entry.block. */
struct raft_entry store_rig_entry(struct raft_pos pos, uint32_t payload_bytes);

/* A record with its checksum. */
struct kv_record store_rig_record(struct slice key, struct slice value, struct kv_revision mod);
struct kv_record store_rig_tombstone(struct slice key, struct kv_revision mod);

/* Damages the store: removes the record of the first change at this revision, but not the row of
 * its key. */
void store_rig_lose_record(struct store_rig *rig, int64_t revision);

#endif
