/* A damaged page can hide a whole range, whose neighbors are intact. Only their bounds reveal it.
 */
#include <criterion/criterion.h>

#include "storage/tree/block_tree.h"
#include "tests/support/tree_env.h"

static struct tree_env env;
static MDB_cursor *cursor;
static struct block_position positions[3];

static struct slice at(size_t i)
{
    return block_position_slice(&positions[i]);
}

/* Adds a range that ends at each position, and then takes out the second. */
static void setup(void)
{
    MDB_dbi dbi;
    tree_env_init(&env);
    cr_assert_eq(block_tree_open(env.txn, "blocks", MDB_CREATE, &dbi), STORE_OK);
    cr_assert_eq(mdb_cursor_open(env.txn, dbi, &cursor), MDB_SUCCESS);
    for (size_t i = 0; i < 3; i++) {
        uint8_t *block;
        positions[i] = block_position_of(slice_of_text("head"), i + 1);
        struct block_range range = { .after = i > 0 ? at(i - 1) : (struct slice){},
                                     .last = at(i),
                                     .block.size = 100 };
        cr_assert_eq(block_tree_add(cursor, &range, &block), STORE_OK);
    }
    cr_assert_eq(block_tree_remove(cursor, at(1)), STORE_OK);
}

static void teardown(void)
{
    mdb_cursor_close(cursor);
    tree_env_done(&env);
}

TestSuite(block_tree, .init = setup, .fini = teardown);

Test(block_tree, a_search_in_a_hidden_range_fails)
{
    struct block_range range;
    cr_assert_eq(block_tree_find(cursor, at(0), &range), STORE_OK);
    cr_assert_eq(block_tree_find(cursor, at(1), &range), STORE_E_CORRUPT);
    cr_assert_eq(block_tree_find(cursor, at(2), &range), STORE_OK);
}

Test(block_tree, a_scan_passes_a_hidden_range_only_if_it_was_bridged)
{
    struct block_range range;
    cr_assert_eq(block_tree_next(cursor, at(0), &range), STORE_E_CORRUPT);
    cr_assert_eq(block_tree_bridge(cursor, at(0), at(1)), STORE_OK);
    cr_assert_eq(block_tree_next(cursor, at(0), &range), STORE_OK);
    cr_assert(slice_equal(range.last, at(2)));
}
