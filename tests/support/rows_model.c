#include "tests/support/rows_model.h"

#include <stdio.h>

#include "base/assert.h"
#include "storage/tree/table.h"

enum { SMALL_BYTES_MAX = 60, VALUE_BYTES_MAX = 6000 };

void rows_model_init(struct rows_model *m, uint64_t seed)
{
    m->prng = prng_seeded(seed);
    m->count = 0;
}

static struct slice key_of(int i, uint8_t bytes[TABLE_TREE_KEY_BYTES_MAX])
{
    size_t size = i % 5 == 0 ? TABLE_TREE_KEY_BYTES_MAX : 2 + (size_t)i % 3;
    memset(bytes, 'k', size);
    bytes[0] = (uint8_t)(1 + i % 2); /* the row's table */
    bytes[size - 1] = (uint8_t)i;
    return slice_of(bytes, size);
}

static struct slice value_of(int key, int64_t index, uint32_t size, uint8_t bytes[VALUE_BYTES_MAX])
{
    struct prng p = prng_seeded((uint64_t)index * 100 + (uint64_t)key);
    for (uint32_t i = 0; i < size; i++)
        bytes[i] = (uint8_t)prng_next(&p);
    return slice_of(bytes, size);
}

void rows_model_change(struct rows_model *m, struct memtable *memtable, int64_t index)
{
    ASSERT(m->count < ROWS_MODEL_CHANGES_MAX);
    int key = (int)prng_below(&m->prng, ROWS_MODEL_KEYS);
    bool tombstone = prng_below(&m->prng, 3) == 0;
    uint64_t bytes_max = prng_below(&m->prng, 10) == 0 ? VALUE_BYTES_MAX : SMALL_BYTES_MAX;
    uint32_t value_bytes = tombstone ? 0 : (uint32_t)prng_below(&m->prng, bytes_max);
    uint8_t key_bytes[TABLE_TREE_KEY_BYTES_MAX];
    uint8_t value[VALUE_BYTES_MAX];
    struct kv_record row = { .key = key_of(key, key_bytes),
                             .value = value_of(key, index, value_bytes, value),
                             .tombstone = tombstone };
    row.checksum = kv_record_checksum(&row);
    row.mod.main = index;
    ASSERT(memtable_insert_row(memtable, &row));
    m->changes[m->count].key = key;
    m->changes[m->count].index = index;
    m->changes[m->count].value_bytes = value_bytes;
    m->changes[m->count++].tombstone = tombstone;
}

/* Returns the 1-based number of the key's latest change as of the log index, or 0 if the row does
 * not exist then. */
static size_t change_find(const struct rows_model *m, int key, int64_t index)
{
    size_t i = m->count;
    while (i > 0 && (m->changes[i - 1].key != key || m->changes[i - 1].index > index))
        i--;
    return i > 0 && !m->changes[i - 1].tombstone ? i : 0;
}

size_t rows_model_count(const struct rows_model *m, int64_t index)
{
    size_t count = 0;
    for (int key = 0; key < ROWS_MODEL_KEYS; key++)
        count += change_find(m, key, index) > 0;
    return count;
}

/* For rows of encrypted stores. */
static struct arena arena = { .bytes_max = 1 << 28 };

static bool row_matches(const struct rows_model *m, int key, MDB_txn *txn, MDB_dbi dbi,
                        int64_t index, size_t *live)
{
    size_t i = change_find(m, key, index);
    uint8_t key_bytes[TABLE_TREE_KEY_BYTES_MAX];
    uint8_t value[VALUE_BYTES_MAX];
    struct kv_record row;
    bool found;
    if (table_tree_get(txn, dbi, key_of(key, key_bytes), index, &arena, &row, &found) != STORE_OK ||
        found != (i > 0))
        return false;
    *live += found;
    return !found || slice_equal(row.value, value_of(key, m->changes[i - 1].index,
                                                     m->changes[i - 1].value_bytes, value));
}

bool rows_model_matches(const struct rows_model *m, MDB_txn *txn, MDB_dbi dbi, int64_t index)
{
    size_t live = 0;
    arena_reset(&arena);
    for (int key = 0; key < ROWS_MODEL_KEYS; key++)
        if (!row_matches(m, key, txn, dbi, index, &live))
            return false;
    MDB_cursor *cursor;
    ASSERT(mdb_cursor_open(txn, dbi, &cursor) == 0);
    struct kv_record row = { .key = slice_of_text("\1") };
    bool found = true;
    for (; found; live -= found)
        if (table_tree_seek(cursor, row.key, TABLE_TREE_AFTER, index, &arena, &row, &found) !=
            STORE_OK)
            break;
    mdb_cursor_close(cursor);
    return !found && live == 0;
}
