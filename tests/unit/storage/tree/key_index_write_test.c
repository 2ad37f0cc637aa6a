/* A state of the key index that store/key_index_test.c does not reach. */
#include "storage/tree/key_index_write.h"

#include <criterion/criterion.h>

#include "tests/support/store_rig.h"
#include "tests/support/tree_env.h"
#include "tests/unit/storage/blocks_check.h"

enum : size_t {
    VERSIONS = 10 * KEY_TREE_RUN_MAX,
    BLOCK_BYTES = BLOCK_TREE_BYTES_MIN - BLOCK_TREE_HEADER_BYTES,
};

static struct tree_env env;
static struct key_index keys;
static struct kv_record records[VERSIONS]; /* newest first */

static void versions_expect(void)
{
    struct key_index_cursor *cursor;
    struct kv_record got;
    bool found;
    ASSERT(key_index_cursor_open(env.txn, keys, INT64_MAX, true, &cursor) == STORE_OK);
    ASSERT(key_index_cursor_seek(cursor, slice_of(nullptr, 0), &got, &found) == STORE_OK);
    for (size_t i = 0; i < VERSIONS; i++) {
        ASSERT(found && got.mod.main == records[i].mod.main);
        ASSERT(key_index_cursor_next(cursor, &got, &found) == STORE_OK);
    }
    ASSERT(!found);
    key_index_cursor_close(cursor);
    for (size_t i = 0; i < VERSIONS; i++) { /* the delta may have only older ones */
        int64_t main = records[i].mod.main;
        ASSERT(key_index_get(env.txn, keys, records[i].key, main, &got, &found) == STORE_OK);
        ASSERT(found && got.mod.main == main);
    }
    ASSERT(blocks_check_keys(env.txn, keys.blocks).row_count == VERSIONS);
}

/* Every row is in a block and in the delta, whose runs end elsewhere than the blocks. */
Test(key_index_write, a_run_that_spans_two_ranges_stays_in_the_delta)
{
    tree_env_init(&env);
    for (size_t i = 0; i < VERSIONS; i++)
        records[i] = store_rig_record(slice_of_text("hot"), slice_of_text("v"),
                                      (struct kv_revision){ .main = (int64_t)(VERSIONS + 1 - i) });
    cr_assert_eq(key_index_open(env.txn, MDB_CREATE, &keys), STORE_OK);
    cr_assert_eq(
        key_index_rewrite(env.txn, keys, BLOCK_BYTES, slice_of(nullptr, 0), 1, records, VERSIONS),
        STORE_OK);
    for (size_t i = 0; i < VERSIONS; i += KEY_TREE_RUN_MAX)
        cr_assert_eq(tree_env_try_put(&env, &records[i], KEY_TREE_RUN_MAX), STORE_OK);
    for (size_t i = 0; i < VERSIONS; i += 10) {
        const struct block_position at = key_position_of(records[i].key, records[i].mod.main);
        cr_assert_eq(
            key_index_rewrite(env.txn, keys, BLOCK_BYTES, block_position_slice(&at), 1, nullptr, 0),
            STORE_OK);
        versions_expect();
    }
    cr_assert(tree_env_rows(&env) > 0 && tree_env_rows(&env) < VERSIONS / KEY_TREE_RUN_MAX);
    tree_env_done(&env);
}
