/* rows_model.h: a reference model of a store's table rows (storage/tree/table.h), kept as a list of
 * all changes. Also generates random changes. */
#ifndef TESTS_SUPPORT_ROWS_MODEL_H
#define TESTS_SUPPORT_ROWS_MODEL_H

#include <lmdb.h>

#include "base/prng.h"
#include "storage/memory/memtable.h"

enum { ROWS_MODEL_KEYS = 40, ROWS_MODEL_CHANGES_MAX = 1 << 14 };

struct rows_model {
    struct prng prng;
    struct {
        int key;
        int64_t index;
        uint32_t value_bytes; /* the contents are derived from key and index */
        bool tombstone;
    } changes[ROWS_MODEL_CHANGES_MAX];
    size_t count;
};

void rows_model_init(struct rows_model *m, uint64_t seed);

/* Puts or deletes a random row at this log index, in both the model and the memtable. Indexes must
 * ascend. */
void rows_model_change(struct rows_model *m, struct memtable *memtable, int64_t index);

/* Returns the number of rows as of the log index. */
size_t rows_model_count(const struct rows_model *m, int64_t index);

/* Returns true if the tree holds exactly the model's rows as of the log index. */
bool rows_model_matches(const struct rows_model *m, MDB_txn *txn, MDB_dbi dbi, int64_t index);

#endif
