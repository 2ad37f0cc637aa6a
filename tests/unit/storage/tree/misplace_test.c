/* A write that a damaged key misdirects must fail. Otherwise intact rows would end up on the wrong
 * side of the damaged one, where they prove it absent. */
#include <criterion/criterion.h>

#include "storage/tree/pack.h"
#include "tests/support/store_rig.h"
#include "tests/support/tree_env.h"

enum { ROWS = 16 };

static struct tree_env env;

static void setup(void)
{
    tree_env_init(&env);
}

static void teardown(void)
{
    tree_env_done(&env);
}

TestSuite(misplace, .init = setup, .fini = teardown);

static enum store_err put(uint8_t key)
{
    struct kv_record record =
        store_rig_tombstone(slice_of(&key, 1), (struct kv_revision){ .main = 2 });
    return tree_env_try_put(&env, &record, 1);
}

/* Collects the keys of the rows in their physical order. */
static void keys_get(MDB_val ret_keys[ROWS])
{
    MDB_cursor *cursor;
    cr_assert_eq(mdb_cursor_open(env.txn, env.dbi, &cursor), 0);
    for (int i = 0; i < ROWS; i++)
        cr_assert_eq(mdb_cursor_get(cursor, &ret_keys[i], NULL, MDB_NEXT), 0);
    mdb_cursor_close(cursor);
}

/* Puts the keys 10, 20, 30 and so on, and changes the one at this position in its page. */
static void rows_damage(int position, uint8_t key)
{
    MDB_val keys[ROWS];
    cr_assert_eq(mdb_drop(env.txn, env.dbi, 0), 0);
    for (int i = 1; i <= ROWS; i++)
        cr_assert_eq(put((uint8_t)(10 * i)), STORE_OK);
    keys_get(keys);
    ((uint8_t *)keys[position].mv_data)[1] = key;
}

Test(misplace, put_verifies_its_neighbors_and_the_row_that_it_replaces)
{
    for (uint8_t key = 44; key <= 46; key++) {
        rows_damage(4, key);
        cr_assert_eq(put(45), STORE_E_CORRUPT, "%d", key);
    }
}

static struct pack_key pack_key_of(MDB_val key)
{
    struct pack_key copy = { .size = key.mv_size };
    memcpy(copy.bytes, key.mv_data, key.mv_size);
    return copy;
}

static void range_repack(int first, int next)
{
    MDB_val before[ROWS], after[ROWS];
    MDB_txn *txn;
    MDB_cursor *reader;
    keys_get(before);
    cr_assert_eq(mdb_txn_begin(env.env, NULL, MDB_RDONLY, &txn), 0);
    cr_assert_eq(mdb_cursor_open(txn, env.dbi, &reader), 0);
    const struct pack_range range = { .first = pack_key_of(before[first]),
                                      .next = pack_key_of(before[next]),
                                      .row_count = (uint64_t)(next - first) };
    if (pack_rewrite(reader, env.txn, &range) == STORE_OK) {
        keys_get(after);
        for (int i = 0; i < ROWS; i++)
            cr_assert_eq(mdb_cmp(txn, env.dbi, &before[i], &after[i]), 0, "%d to %d", first, next);
    }
    mdb_cursor_close(reader);
    mdb_txn_abort(txn);
    mdb_txn_abort(env.txn);
    cr_assert_eq(mdb_txn_begin(env.env, NULL, 0, &env.txn), 0);
}

Test(misplace, repacking_keeps_the_order_of_the_rows)
{
    for (int position = 0; position < ROWS; position++) {
        rows_damage(position, 255);
        tree_env_commit(&env);
        for (int first = position + 1; first < ROWS; first++)
            for (int next = first + 1; next < ROWS; next++)
                range_repack(first, next);
    }
}
