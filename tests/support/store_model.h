/* store_model.h: a reference model of a store's contents, and a generator of random changes. */
#ifndef TESTS_SUPPORT_STORE_MODEL_H
#define TESTS_SUPPORT_STORE_MODEL_H

#include "base/arena.h"
#include "tests/support/rows_model.h"
#include "tests/support/store_rig.h"

enum { STORE_MODEL_KEYS = 96, STORE_MODEL_RECORDS_MAX = 1 << 14 };

struct store_model {
    struct prng prng;
    struct arena arena; /* keys and values */
    struct slice keys[STORE_MODEL_KEYS];
    uint32_t key_count;
    struct kv_record records[STORE_MODEL_RECORDS_MAX]; /* by revision */
    size_t record_count;
    int64_t revision;
    uint32_t value_bytes_max;
    bool is_compressible;   /* all values can be compressed, instead of half of them */
    struct rows_model rows; /* table rows that the test creates */
};

/* Some keys exceed LMDB's key size limit and differ only near the end. */
void store_model_init(struct store_model *m, uint64_t seed);
void store_model_done(struct store_model *m);

/* Adds a revision that puts or deletes a few keys, in both the model and the memtable. */
void store_model_change(struct store_model *m, struct memtable *memtable);
void store_model_put(struct store_model *m, struct memtable *memtable, struct slice key);
/* The key must exist. */
void store_model_delete(struct store_model *m, struct memtable *memtable, struct slice key);
/* Adds a revision that deletes four keys out of five, in the model only. Returns their number. */
size_t store_model_delete_most(struct store_model *m);

/* Compacts the model at `revision`. Of each key's records up to `revision`, only the newest is
 * kept, and not even that if it is a tombstone from before `revision`. */
void store_model_compact(struct store_model *m, int64_t revision);

/* Asserts that the rev tree, the key tree and the model hold the same records up to the published
 * revision, that the count tree is correct, and that the table rows match the model. */
void store_model_expect(const struct store_model *m, struct store_rig *rig);

#endif
