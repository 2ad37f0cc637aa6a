/* rows_model.h: a model of the rows that a store should hold besides the keys
 * (storage/tree/table.h): a list of all their changes. It also makes random changes. */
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
        uint32_t value_bytes; /* the bytes follow from key and index */
        bool tombstone;
    } changes[ROWS_MODEL_CHANGES_MAX];
    size_t count;
};

void rows_model_init(struct rows_model *m, uint64_t seed);

/* Puts or ends one more row at the log index, in the model and in the memtable. Indexes must
 * ascend. */
void rows_model_change(struct rows_model *m, struct memtable *memtable, int64_t index);

/* The number of rows as of the log index. */
size_t rows_model_count(const struct rows_model *m, int64_t index);

/* Whether the tree holds, as of the log index, exactly the rows of the model. */
bool rows_model_holds(const struct rows_model *m, MDB_txn *txn, MDB_dbi dbi, int64_t index);

#endif
