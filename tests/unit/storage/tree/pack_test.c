/* Packing must change no row, although it truncates one for a moment if a leaf is nearly full. */
#include <criterion/criterion.h>

#include "base/bytes.h"
#include "base/prng.h"
#include "storage/tree/pack.h"
#include "tests/support/tree_env.h"

enum { ROWS = 5000, ROW_BYTES_MIN = 40, ROW_BYTES_MAX = 200 };

/* The result is valid until the next call. */
static MDB_val row_of(uint32_t i)
{
    static uint8_t bytes[ROW_BYTES_MAX];
    struct prng prng = prng_seeded(i);
    size_t size = ROW_BYTES_MIN + prng_below(&prng, ROW_BYTES_MAX - ROW_BYTES_MIN);
    return (MDB_val){ .mv_size = size, .mv_data = memset(bytes, (uint8_t)i, size) };
}

static size_t leaf_count(MDB_txn *txn, MDB_dbi dbi)
{
    MDB_stat stat;
    cr_assert_eq(mdb_stat(txn, dbi, &stat), MDB_SUCCESS);
    cr_assert_eq(stat.ms_entries, ROWS);
    return stat.ms_leaf_pages;
}

Test(pack, fills_the_leaves_and_changes_no_row)
{
    struct tree_env env;
    MDB_dbi dbi;
    MDB_cursor *cursor;
    uint8_t number[4];
    MDB_val key = { .mv_size = sizeof number, .mv_data = number };
    tree_env_init(&env);
    cr_assert_eq(mdb_dbi_open(env.txn, "rows", MDB_CREATE, &dbi), MDB_SUCCESS);
    for (uint32_t i = ROWS; i > 0; i--) { /* in this order, leaves stay half full */
        MDB_val row = row_of(i);
        put_be32(number, i);
        cr_assert_eq(mdb_put(env.txn, dbi, &key, &row, 0), MDB_SUCCESS);
    }
    size_t leaves_before = leaf_count(env.txn, dbi);
    struct pack_range range;
    cr_assert_eq(mdb_cursor_open(env.txn, dbi, &cursor), MDB_SUCCESS);
    cr_assert_eq(pack_measure(cursor, nullptr, &(struct pack_key){}, ROWS, &range), STORE_OK);
    cr_assert_eq(pack_rewrite(cursor, env.txn, &range), STORE_OK);
    mdb_cursor_close(cursor);
    cr_assert_lt(leaf_count(env.txn, dbi), leaves_before * 2 / 3);
    for (uint32_t i = 1; i <= ROWS; i++) {
        MDB_val got;
        const MDB_val want = row_of(i);
        put_be32(number, i);
        cr_assert_eq(mdb_get(env.txn, dbi, &key, &got), MDB_SUCCESS);
        cr_assert(got.mv_size == want.mv_size &&
                  memcmp(got.mv_data, want.mv_data, got.mv_size) == 0);
    }
    tree_env_done(&env);
}
