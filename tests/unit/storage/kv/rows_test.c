/* Tests table rows, across memtables and the store, against a simple model. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/assert.h"
#include "storage/kv/internal.h"
#include "storage/tree/table.h"
#include "tests/support/store_rig.h"

enum { KEYS = 60, VIEWS_MAX = 4, VALUE_BYTES = 16 };

static struct store_rig rig;
static struct kv *kv;
static struct prng prng;
static int64_t applied;               /* the log index */
static char model[KEYS][VALUE_BYTES]; /* empty: no such row */

static void setup(void)
{
    store_rig_init(&rig);
    cr_assert_eq(store_rig_open(&rig), STORE_OK);
    cr_assert_eq(kv_open(&kv, rig.store, VIEWS_MAX), KV_OK);
    prng = prng_seeded(5);
}

static void teardown(void)
{
    kv_close(kv);
    store_rig_done(&rig);
}

TestSuite(kv_rows, .init = setup, .fini = teardown);

/* Some of these keys are prefixes of others. */
static struct slice key_of(int i, char bytes[8])
{
    int size = snprintf(bytes, 8, "\1%d", i);
    return slice_of((const uint8_t *)bytes, (size_t)size);
}

static void change(void)
{
    int i = (int)prng_below(&prng, KEYS);
    char key[8];
    struct kv_record row = { .key = key_of(i, key), .mod = { .main = applied + 1 } };
    row.tombstone = prng_below(&prng, 3) == 0;
    model[i][0] = '\0';
    if (!row.tombstone)
        cr_assert(snprintf(model[i], VALUE_BYTES, "%d", (int)prng_below(&prng, 100000)) > 0);
    row.value = slice_of_text(model[i]);
    cr_assert_eq(kv_insert_row(kv, &row), KV_OK);
}

static void rows_expect(void)
{
    struct kv_view *view;
    struct kv_rows walk;
    cr_assert_eq(kv_view_open(kv, &view), KV_OK);
    int live = 0;
    for (int i = 0; i < KEYS; i++) {
        char key[8];
        struct slice row;
        bool found;
        cr_assert_eq(kv_view_row(view, key_of(i, key), &row, &found), KV_OK);
        cr_assert_eq(found, model[i][0] != '\0', "row %d", i);
        cr_assert(!found || slice_equal(row, slice_of_text(model[i])), "row %d", i);
        live += found;
    }
    cr_assert_eq(kv_rows_open(&walk, view, slice_of_text("\1"), NULL), KV_OK);
    struct slice key, row, last = { 0 };
    bool found = true;
    for (int count = 0; found; count += found) {
        cr_assert_eq(kv_rows_next(&walk, &key, &row, &found), KV_OK);
        cr_assert(!found || slice_compare(last, key) < 0);
        last = key;
        if (!found)
            cr_assert_eq(count, live);
    }
    kv_rows_close(&walk);
    kv_view_close(view);
}

static void flush(void)
{
    struct raft_entry entry =
        store_rig_entry((struct raft_pos){ .term = 1, .index = (uint64_t)applied }, 9);
    cr_assert(kv_freeze(kv));
    struct store_flush flush = store_rig_flush_of(&rig, kv_frozen(kv), &entry, 1);
    flush.log_begin = (struct raft_pos){ .term = 1, .index = (uint64_t)applied - 1 };
    cr_assert_eq(store_rig_flush(&rig, &flush), STORE_OK);
    kv_flushed(kv);
    block_unref(entry.block);
}

static void setup_encrypted(void)
{
    store_rig_init(&rig);
    rig.options.keys = &store_rig_keys;
    cr_assert_eq(store_rig_open(&rig), STORE_OK);
    cr_assert_eq(kv_open(&kv, rig.store, VIEWS_MAX), KV_OK);
}

Test(kv_rows_encrypted, decrypted_rows_do_not_accumulate, .init = setup_encrypted, .fini = teardown)
{
    enum { ROWS = 3 * KV_DECRYPTED_BYTES_MAX / KV_ROW_BYTES_MAX };
    static uint8_t value[KV_ROW_BYTES_MAX];
    char name[8];
    for (int i = 0; i < ROWS; i++) {
        value[0] = (uint8_t)i;
        struct kv_record row = { .key = key_of(i, name),
                                 .value = slice_of(value, sizeof value),
                                 .mod = { .main = ++applied } };
        cr_assert_eq(kv_insert_row(kv, &row), KV_OK);
    }
    flush();
    struct kv_view *view;
    struct kv_rows walk;
    cr_assert_eq(kv_view_open(kv, &view), KV_OK);
    cr_assert_eq(kv_rows_open(&walk, view, slice_of_text("\1"), NULL), KV_OK);
    for (int i = 0; i < ROWS; i++) {
        struct slice key, walked, row;
        bool found;
        value[0] = (uint8_t)i;
        cr_assert_eq(kv_rows_next(&walk, &key, &walked, &found), KV_OK);
        cr_assert_eq(kv_view_row(view, key, &row, &found), KV_OK);
        cr_assert(slice_equal(walked, slice_of(value, sizeof value)) && slice_equal(row, walked));
    }
    kv_rows_close(&walk);
    kv_view_close(view);
}

static size_t tree_rows(void)
{
    struct store_handles handles = store_handles(rig.store);
    MDB_txn *txn;
    MDB_stat stat;
    cr_assert_eq(mdb_txn_begin(handles.env, NULL, MDB_RDONLY, &txn), 0);
    cr_assert_eq(mdb_stat(txn, handles.table, &stat), 0);
    mdb_txn_abort(txn);
    return stat.ms_entries;
}

static size_t live_rows(void)
{
    size_t live = 0;
    for (int i = 0; i < KEYS; i++)
        live += model[i][0] != '\0';
    return live;
}

static void random_changes_expect(void)
{
    for (int round = 0; round < 40; round++) {
        for (uint64_t n = prng_below(&prng, 30); n > 0; n--) {
            change();
            applied += prng_below(&prng, 2) == 0; /* a row may change twice at one index */
        }
        applied++;
        rows_expect();
        flush();
        rows_expect();
        cr_assert_eq(tree_rows(), live_rows(), "superseded rows must be deleted");
    }
}

/* Tombstones stay in the memtable until it is flushed, and many may follow a short prefix. */
Test(kv_rows, prefix_scan_does_not_step_over_tombstones_after_the_prefix)
{
    static const char *const keys[] = { "\1a", "\1b1", "\1b2", "\1c1", "\1c2", "\1d" };
    for (int i = 0; i < 6; i++) {
        struct kv_record row = { .key = slice_of_text(keys[i]), .mod = { .main = 1 } };
        row.tombstone = i == 3 || i == 4;
        cr_assert_eq(kv_insert_row(kv, &row), KV_OK);
    }
    struct kv_view *view;
    struct kv_rows walk;
    struct slice key, row;
    bool found;
    cr_assert_eq(kv_view_open(kv, &view), KV_OK);
    cr_assert_eq(kv_rows_open(&walk, view, slice_of_text("\1b"), NULL), KV_OK);
    kv_rows_set_prefix(&walk, slice_of_text("\1b"));
    for (int i = 1; i < 4; i++) {
        cr_assert_eq(kv_rows_next(&walk, &key, &row, &found), KV_OK);
        cr_assert_eq(found, i < 3);
        cr_assert(!found || slice_equal(key, slice_of_text(keys[i])));
    }
    cr_assert(slice_equal(memtable_key(walk.nodes[0]), slice_of_text(keys[3])),
              "the scan must stop there");
    kv_rows_close(&walk);
    kv_view_close(view);
}

Test(kv_rows, empty_prefixes_do_not_load_the_next_row)
{
    static uint8_t value[100000];
    struct kv_record large = { .key = slice_of_text("\1z"),
                               .value = slice_of(value, sizeof value),
                               .mod = { .main = 1 } };
    cr_assert_eq(kv_insert_row(kv, &large), KV_OK);
    applied = 1;
    flush();
    for (uint8_t letter = 'a'; letter < 'z'; letter++) {
        const uint8_t prefix[] = { 1, letter };
        struct kv_view *view;
        struct kv_rows walk;
        struct slice key, row;
        bool found;
        uint64_t steps = 1000;
        cr_assert_eq(kv_view_open(kv, &view), KV_OK);
        cr_assert_eq(kv_rows_open(&walk, view, slice_of(prefix, 2), &steps), KV_OK);
        kv_rows_set_prefix(&walk, slice_of(prefix, 2));
        cr_assert_eq(kv_rows_next(&walk, &key, &row, &found), KV_OK);
        cr_assert_not(found);
        cr_assert_eq(steps, 1000);
        kv_rows_close(&walk);
        kv_view_close(view);
    }
}

Test(kv_rows, match_the_model)
{
    random_changes_expect();
}

Test(kv_rows, match_the_model_with_small_transactions)
{
    kv_close(kv);
    store_rig_close(&rig);
    rig.options.dirty_bytes_max = 64 << 10;
    cr_assert_eq(store_rig_open(&rig), STORE_OK);
    cr_assert_eq(kv_open(&kv, rig.store, VIEWS_MAX), KV_OK);
    random_changes_expect();
}

/* An interrupted flush leaves unpublished rows. Each must stay invisible until log replay reaches
 * its index. */
Test(kv_rows, replay_ignores_newer_rows)
{
    change();
    applied = 1;
    flush();
    struct store_handles handles = store_handles(rig.store);
    MDB_txn *txn;
    cr_assert_eq(mdb_txn_begin(handles.env, NULL, 0, &txn), 0);
    for (int i = 0; i < KEYS; i += 2) {
        struct table_tree_writer writer = { 0 };
        char key[8];
        struct kv_record row = { .key = key_of(i, key), .value = slice_of_text("of the future") };
        row.checksum = kv_record_checksum(&row);
        row.mod.main = applied + 5;
        bool is_adjacent;
        cr_assert_eq(table_tree_put(&writer, txn, handles.table, &row, &is_adjacent), STORE_OK);
    }
    cr_assert_eq(mdb_txn_commit(txn), 0);
    rows_expect();
    for (int i = 0; i < 3; i++) {
        change();
        applied++;
        rows_expect();
        flush();
        rows_expect();
    }
}

static void row_write(const char *value, int64_t index)
{
    struct kv_record row = { .key = slice_of_text("\1a"), .mod = { .main = index } };
    row.tombstone = value == NULL;
    row.value = value ? slice_of_text(value) : row.value;
    cr_assert_eq(kv_insert_row(kv, &row), KV_OK);
}

/* A NULL value expects the row to be absent. */
static void row_expect(const char *value)
{
    struct kv_view *view;
    struct slice row;
    bool found;
    cr_assert_eq(kv_view_open(kv, &view), KV_OK);
    cr_assert_eq(kv_view_row(view, slice_of_text("\1a"), &row, &found), KV_OK);
    cr_assert_eq(found, value != NULL);
    cr_assert(!found || slice_equal(row, slice_of_text(value)));
    kv_view_close(view);
}

/* A partly applied entry changes rows whose published version is in the same memtable. */
Test(kv_rows, partly_applied_entry_hides_no_published_row)
{
    static const char *const nexts[] = { "next", NULL };
    for (int i = 0; i < 2; i++) {
        applied++;
        row_write("older", applied);
        row_write("published", applied);
        row_write("not yet", applied + 1);
        row_write(nexts[i], applied + 1);
        flush();
        row_expect("published");
        applied++;
        flush();
        row_expect(nexts[i]);
        cr_assert_eq(tree_rows(), nexts[i] != NULL, "superseded rows must be deleted");
    }
}

Test(kv_rows, hold_keeps_the_rows_it_may_still_read)
{
    applied = 1;
    for (int i = 0; i < 100; i++)
        change();
    applied++;
    flush();
    struct store_pin pin = { .revision = 1, .index = applied, .until_ms = UINT64_MAX };
    list_init(&pin.link);
    cr_assert(store_pin_add(rig.store, &pin));
    size_t live_before = live_rows();
    int64_t held = applied;
    for (int i = 0; i < 5; i++) {
        applied++;
        for (int n = 0; n < 30; n++)
            change();
        applied++;
        flush();
    }
    struct arena arena = { 0 }; /* nothing is encrypted here */
    struct store_handles handles = store_handles(rig.store);
    MDB_txn *txn;
    MDB_cursor *cursor;
    cr_assert_eq(mdb_txn_begin(handles.env, NULL, MDB_RDONLY, &txn), 0);
    cr_assert_eq(mdb_cursor_open(txn, handles.table, &cursor), 0);
    struct kv_record row = { .key = slice_of_text("\1") };
    bool found = true;
    size_t seen = 0;
    for (; found; seen += found)
        cr_assert_eq(table_tree_seek(cursor, row.key, TABLE_TREE_AFTER, held, &arena, &row, &found),
                     STORE_OK);
    mdb_cursor_close(cursor);
    mdb_txn_abort(txn);
    cr_assert_eq(seen, live_before);
    store_pin_remove(rig.store, &pin);
    applied++;
    flush();
    cr_assert_eq(tree_rows(), live_rows());
}

/* Scans all rows in slices, and returns the number of slices. */
static int slices_of_walk(uint64_t steps, size_t expected_rows)
{
    struct kv_view *view;
    struct kv_rows walk;
    struct slice key = slice_of_text("\1");
    size_t rows = 0;
    int slices = 0;
    cr_assert_eq(kv_view_open(kv, &view), KV_OK);
    for (bool is_paused = true; is_paused; slices++) {
        uint64_t steps_left = steps;
        struct slice row;
        cr_assert_eq(kv_rows_open(&walk, view, key, &steps_left), KV_OK);
        for (bool found = true; found; rows += found)
            cr_assert_eq(kv_rows_next(&walk, &key, &row, &found), KV_OK);
        is_paused = walk.is_paused;
        kv_rows_close(&walk);
    }
    kv_view_close(view);
    cr_assert_eq(rows, expected_rows);
    return slices;
}

static void all_rows_write(struct slice value, bool tombstone)
{
    applied++;
    for (int i = 0; i < KEYS; i++) {
        char key[8];
        struct kv_record row = {
            .key = key_of(i, key), .value = value, .tombstone = tombstone, .mod.main = applied
        };
        cr_assert_eq(kv_insert_row(kv, &row), KV_OK);
    }
}

Test(kv_rows, scan_is_charged_by_bytes)
{
    static const uint8_t value[64 << 10];
    all_rows_write(slice_of(value, 1), false);
    cr_assert_eq(slices_of_walk(KEYS / 2, KEYS), 2);
    all_rows_write(slice_of(value, sizeof value), false);
    cr_assert_eq(slices_of_walk(KEYS / 2, KEYS), KEYS);
    flush();
    cr_assert_eq(slices_of_walk(KEYS / 2, KEYS), KEYS);
}

Test(kv_rows, scan_is_charged_for_tombstones)
{
    all_rows_write(slice_of_text("v"), false);
    flush();
    struct store_pin pin = { .revision = 1, .index = applied, .until_ms = UINT64_MAX };
    list_init(&pin.link);
    cr_assert(store_pin_add(rig.store, &pin)); /* keeps the tombstones in the store */
    all_rows_write(slice_of(NULL, 0), true);
    cr_assert_eq(slices_of_walk(1, 0), KEYS);
    flush();
    cr_assert_eq(slices_of_walk(1, 0), KEYS);
    store_pin_remove(rig.store, &pin);
}

Test(kv_rows, row_with_many_versions_costs_one_step)
{
    for (int i = 0; i < 20; i++)
        all_rows_write(slice_of_text("v"), false);
    cr_assert_eq(slices_of_walk(1, KEYS), KEYS);
}
