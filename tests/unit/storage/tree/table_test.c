#include "storage/tree/table.h"

#include <criterion/criterion.h>

#include "base/assert.h"
#include "tests/support/tree_env.h"

static struct tree_env env;
static MDB_dbi dbi;

static struct arena arena; /* nothing is encrypted here */

static void setup(void)
{
    tree_env_init(&env);
    cr_assert_eq(table_tree_open(env.txn, MDB_CREATE, &dbi), STORE_OK);
}

static void teardown(void)
{
    tree_env_done(&env);
}

TestSuite(table_tree, .init = setup, .fini = teardown);

static struct kv_record row_of(const char *key, const char *value)
{
    struct kv_record row = {
        .key = slice_of_text(key),
        .value = value ? slice_of_text(value) : slice_of(NULL, 0),
        .tombstone = value == NULL,
    };
    row.checksum = kv_record_checksum(&row);
    return row;
}

/* A NULL value writes a tombstone. */
static void put(const char *key, int64_t index, const char *value)
{
    struct table_tree_writer writer = { 0 };
    struct kv_record row = row_of(key, value);
    row.mod.main = index;
    bool is_adjacent;
    cr_assert_eq(table_tree_put(&writer, env.txn, dbi, &row, &is_adjacent), STORE_OK);
}

/* A NULL value expects the row to be absent. */
static void get_expect(const char *key, int64_t index, const char *value)
{
    struct kv_record row;
    bool found;
    cr_assert_eq(table_tree_get(env.txn, dbi, slice_of_text(key), index, &arena, &row, &found),
                 STORE_OK);
    cr_assert_eq(found, value != NULL, "%s at %ld", key, (long)index);
    if (found)
        cr_assert(slice_equal(row.value, slice_of_text(value)), "%s at %ld", key, (long)index);
}

static size_t rows(void)
{
    MDB_stat stat;
    cr_assert_eq(mdb_stat(env.txn, dbi, &stat), 0);
    return stat.ms_entries;
}

static void clean(int64_t limit)
{
    uint32_t removed = 1;
    while (removed > 0)
        cr_assert_eq(table_tree_clean(env.txn, dbi, limit, &removed), STORE_OK);
}

Test(table_tree, row_is_read_as_of_an_index)
{
    put("\1a", 5, "five");
    put("\1a", 9, "nine");
    put("\1a", 12, NULL);
    get_expect("\1a", 4, NULL);
    get_expect("\1a", 5, "five");
    get_expect("\1a", 8, "five");
    get_expect("\1a", 9, "nine");
    get_expect("\1a", 12, NULL);
    get_expect("\1", 12, NULL);
    get_expect("\1aa", 12, NULL);
}

Test(table_tree, scan_shows_one_index_in_key_order)
{
    put("\1a", 5, "a5");
    put("\1ab", 3, "ab3"); /* LMDB's default order could put this between two versions of "a" */
    put("\1a", 2, "a2");
    put("\1b", 4, "b4");
    put("\1b", 6, NULL);
    put("\1b", 9, "b9");
    put("\2", 1, "last");
    static const struct {
        int64_t index;
        const char *values;
    } cases[] = {
        { 1, "last " },           { 2, "a2 last " },     { 4, "a2 ab3 b4 last " },
        { 5, "a5 ab3 b4 last " }, { 6, "a5 ab3 last " }, { 9, "a5 ab3 b9 last " },
    };
    MDB_cursor *cursor;
    cr_assert_eq(mdb_cursor_open(env.txn, dbi, &cursor), 0);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char seen[64] = "";
        size_t size = 0;
        struct kv_record row;
        bool found;
        enum store_err err = table_tree_seek(cursor, slice_of_text("\1"), TABLE_TREE_AT,
                                             cases[i].index, &arena, &row, &found);
        while (err == STORE_OK && found) {
            memcpy(seen + size, row.value.data, row.value.size);
            size += row.value.size;
            seen[size++] = ' ';
            err = table_tree_seek(cursor, row.key, TABLE_TREE_AFTER, cases[i].index, &arena, &row,
                                  &found);
        }
        cr_assert_eq(err, STORE_OK);
        cr_assert_str_eq(seen, cases[i].values, "at %ld", (long)cases[i].index);
    }
    mdb_cursor_close(cursor);
}

Test(table_tree, cleanup_keeps_versions_visible_from_the_limit_on)
{
    put("\1a", 5, "five");
    put("\1a", 9, "nine");
    put("\1a", 12, "twelve");
    put("\1b", 7, "seven");
    put("\1b", 8, NULL);
    clean(4);
    cr_assert_eq(rows(), 5 + 3, "each of the three superseding changes adds a note");
    clean(10);
    get_expect("\1a", 10, "nine");
    get_expect("\1a", 12, "twelve");
    get_expect("\1b", 10, NULL);
    cr_assert_eq(rows(), 2 + 1, "b is gone; a keeps two versions and a note");
    clean(INT64_MAX);
    cr_assert_eq(rows(), 1);
    get_expect("\1a", 12, "twelve");
}

Test(table_tree, tombstone_of_an_absent_row_is_not_written)
{
    put("\1a", 5, NULL);
    cr_assert_eq(rows(), 0);
    put("\1a", 6, "six");
    put("\1a", 6, "six");
    put("\1a", 7, NULL);
    put("\1a", 7, NULL);
    clean(7);
    cr_assert_eq(rows(), 0);
}

Test(table_tree, put_reports_adjacency_to_the_previous_row)
{
    struct table_tree_writer writer = { 0 };
    static const struct {
        const char *key;
        bool is_adjacent;
    } cases[] = { { "\1b", false }, { "\1c", true }, { "\1e", true }, { "\1k", false } };
    put("\1a", 1, "a");
    put("\1h", 1, "h");
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct kv_record row = row_of(cases[i].key, "x");
        row.mod.main = 2;
        bool is_adjacent;
        cr_assert_eq(table_tree_put(&writer, env.txn, dbi, &row, &is_adjacent), STORE_OK);
        cr_assert_eq(is_adjacent, cases[i].is_adjacent, "%s", cases[i].key);
    }
}

Test(table_tree, golden_bytes)
{
    put("\1k", 0x102, "v");
    put("\1k", 0x103, NULL);
    static const uint8_t golden_key[] = { 1, 'k', 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xfe, 0xfd };
    static const uint8_t golden_row[] = { 0x2d, 0xd1, 0xaf, 0x1a, 0x58, 0x76, 0x86,
                                          0xc4, 0,    0xb2, 0x3a, 0xb3, 0x92, 'v' };
    static const uint8_t golden_note[] = {
        0, 0, 0, 0, 0, 0, 0, 1, 3, 1, 'k', 0, 0, 0, 0, 0, 0, 0, 0
    };
    MDB_val key = { .mv_size = sizeof golden_key, .mv_data = (void *)(uintptr_t)golden_key };
    MDB_val value;
    cr_assert_eq(mdb_get(env.txn, dbi, &key, &value), 0);
    cr_assert(slice_equal(slice_of(value.mv_data, value.mv_size),
                          slice_of(golden_row, sizeof golden_row)));
    key = (MDB_val){ .mv_size = sizeof golden_note, .mv_data = (void *)(uintptr_t)golden_note };
    cr_assert_eq(mdb_get(env.txn, dbi, &key, &value), 0);
    cr_assert_eq(value.mv_size, 0);
}

Test(table_tree, damaged_row_is_reported)
{
    put("\1a", 5, "five");
    static const uint8_t path[] = { 1, 'a', 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xfa };
    MDB_val key = { .mv_size = sizeof path, .mv_data = (void *)(uintptr_t)path };
    MDB_val value;
    cr_assert_eq(mdb_get(env.txn, dbi, &key, &value), 0);
    uint8_t bytes[20];
    size_t size = value.mv_size;
    memcpy(bytes, value.mv_data, size);
    for (size_t cut = 0; cut <= size; cut++) {
        bytes[cut < size ? cut : size - 1] ^= 1;
        value = (MDB_val){ .mv_size = cut < size ? size : 3, .mv_data = bytes };
        cr_assert_eq(mdb_put(env.txn, dbi, &key, &value, 0), 0);
        struct kv_record row;
        bool found;
        cr_assert_eq(table_tree_get(env.txn, dbi, slice_of_text("\1a"), 5, &arena, &row, &found),
                     STORE_E_CORRUPT, "byte %zu", cut);
        bytes[cut < size ? cut : size - 1] ^= 1;
    }
}
