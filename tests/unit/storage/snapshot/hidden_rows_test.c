/* A damaged page header hides rows whose checksums are all intact. No copy may be made then. */
#include <criterion/criterion.h>
#include <unistd.h>

#include "storage/kv/kv.h"
#include "storage/snapshot/export.h"
#include "storage/store/fault_handler.h"
#include "storage/store/scrub.h"
#include "storage/store/write.h"
#include "tests/support/snapshot_rig.h"
#include "tests/support/store_model.h"

static struct store_rig rig;
static struct store_model model;

/* All changes but the last are superseded. The blocks are small, so that both trees have
 * several, and the summaries of the records fill several leaves. */
static void setup(void)
{
    store_rig_init(&rig);
    rig.options.dirty_bytes_max = STORE_DIRTY_BYTES_MIN;
    store_model_init(&model, 7);
    cr_assert_eq(store_rig_open(&rig), STORE_OK);
    struct memtable *memtable = memtable_new(hash_seed_fixed(1));
    model.value_bytes_max = 100;
    for (int i = 0; i < 200; i++) {
        for (int puts = 0; puts < 4; puts++)
            store_model_put(&model, memtable, slice_of_text("key"));
        rows_model_change(&model.rows, memtable, 1);
    }
    struct raft_entry entry = store_rig_entry((struct raft_pos){ .term = 1, .index = 1 }, 40);
    struct store_flush f = store_rig_flush_of(&rig, memtable, &entry, 1);
    f.state.revision = model.revision;
    cr_assert_eq(store_rig_flush(&rig, &f), STORE_OK);
    block_unref(entry.block);
    memtable_unref(memtable);
}

static void teardown(void)
{
    store_fault_handler_uninstall();
    store_model_done(&model);
    store_rig_done(&rig);
}

TestSuite(hidden_rows, .init = setup, .fini = teardown);

static enum snapshot_err send_all(void)
{
    struct snapshot_source *source = snapshot_rig_source(&rig, 3000);
    struct snapshot_read read = { .err = SNAPSHOT_OK };
    for (uint64_t seq = 0; read.err == SNAPSHOT_OK && !read.last; seq++) {
        read = snapshot_rig_read(source, seq);
        block_unref(read.block);
        cr_assert(read.err != SNAPSHOT_OK || snapshot_source_ack(source, seq + 1));
    }
    snapshot_source_close(source);
    return read.err;
}

static void on_read(struct snapshot_export_read *read)
{
    (void)read;
}

static enum snapshot_err export_all(void)
{
    static const struct etcd_table no_tables[] = { { NULL, 0, NULL } };
    struct snapshot_export *e;
    struct snapshot_export_read read = { .done = on_read };
    cr_assert_eq(snapshot_export_open(&e, rig.store, no_tables, UINT64_MAX), SNAPSHOT_OK);
    while (read.err == SNAPSHOT_OK && !read.last)
        snapshot_export_read(e, &read);
    snapshot_export_close(e);
    return read.err;
}

static enum store_err scrub_all(void)
{
    struct store_scrub scrub = { 0 };
    enum store_err err = STORE_OK;
    while (err == STORE_OK && scrub.phase != STORE_SCRUB_COMPLETE)
        err = store_scrub_step(rig.store, &scrub, 2000);
    store_scrub_done(&scrub);
    return err;
}

static void hidden_row_expect(MDB_dbi tree)
{
    cr_assert(scrub_all() == STORE_OK && export_all() == SNAPSHOT_OK && send_all() == SNAPSHOT_OK);
    store_rig_hide_row(&rig, tree);
    cr_assert_eq(scrub_all(), STORE_E_CORRUPT);
    cr_assert_eq(export_all(), SNAPSHOT_E_CORRUPT);
    cr_assert_not(store_is_damaged(rig.store));
    cr_assert_eq(send_all(), SNAPSHOT_E_CORRUPT);
    cr_assert(store_is_damaged(rig.store));
}

Test(hidden_rows, in_the_history_are_detected)
{
    hidden_row_expect(rig.store->trees.rev);
}

/* Deletes the nth row, which to a search is the same as a page that hides it, or puts it back.
 * Returns false if the tree has no such row. */
static bool row_toggle(MDB_dbi tree, size_t nth, bool hides)
{
    static uint8_t key_bytes[PACK_KEY_BYTES_MAX];
    static uint8_t row_bytes[BLOCK_TREE_BYTES_MIN];
    static MDB_val key;
    static MDB_val row;
    MDB_txn *txn;
    MDB_cursor *cursor;
    int rc = MDB_SUCCESS;
    cr_assert_eq(mdb_txn_begin(rig.store->env, nullptr, 0, &txn), MDB_SUCCESS);
    cr_assert_eq(mdb_cursor_open(txn, tree, &cursor), MDB_SUCCESS);
    for (size_t i = 0; hides && i <= nth && rc == MDB_SUCCESS; i++)
        rc = mdb_cursor_get(cursor, &key, &row, MDB_NEXT);
    if (rc == MDB_SUCCESS && hides) {
        key.mv_data = memcpy(key_bytes, key.mv_data, key.mv_size);
        row.mv_data = memcpy(row_bytes, row.mv_data, row.mv_size);
        cr_assert_eq(mdb_cursor_del(cursor, 0), MDB_SUCCESS);
    } else if (rc == MDB_SUCCESS) {
        cr_assert_eq(mdb_put(txn, tree, &key, &row, MDB_NOOVERWRITE), MDB_SUCCESS);
    }
    cr_assert_eq(mdb_txn_commit(txn), MDB_SUCCESS);
    return rc == MDB_SUCCESS;
}

/* Returns how many reads of a version fail. The others must be right. */
static size_t failed_read_count(void)
{
    struct kv *kv;
    struct kv_view *view;
    struct arena arena;
    size_t count = 0;
    arena_init(&arena, 1 << 20);
    cr_assert_eq(kv_open(&kv, rig.store, 1), KV_OK);
    cr_assert_eq(kv_view_open(kv, &view), KV_OK);
    for (size_t i = 0; i < model.record_count; i++) {
        const struct kv_record *want = &model.records[i];
        struct kv_record got;
        bool found;
        enum kv_err err = kv_view_get(view, want->key, want->mod.main, true, &arena, &got, &found);
        cr_assert(err == KV_E_CORRUPT || (err == KV_OK && found && got.checksum == want->checksum));
        count += err != KV_OK;
    }
    kv_view_close(view);
    kv_close(kv);
    arena_done(&arena);
    return count;
}

/* Hides each summary and each block in turn. Row 0 is the tree's total. */
static void hidden_blocks_expect(bool is_in_keys)
{
    size_t nth = 1;
    for (;; nth++) {
        MDB_dbi tree = is_in_keys ? rig.store->trees.key.blocks : rig.store->trees.rev;
        cr_assert(scrub_all() == STORE_OK && failed_read_count() == 0);
        if (!row_toggle(tree, nth, true))
            break;
        cr_assert_gt(failed_read_count(), 0, "row %zu", nth);
        cr_assert_eq(scrub_all(), STORE_E_CORRUPT, "row %zu", nth);
        if (!is_in_keys) { /* copies are made from the records alone */
            cr_assert_eq(export_all(), SNAPSHOT_E_CORRUPT, "row %zu", nth);
            cr_assert_eq(send_all(), SNAPSHOT_E_CORRUPT, "row %zu", nth);
        }
        row_toggle(tree, nth, false);
        store_rig_reopen(&rig);
    }
    cr_assert_gt(nth, 4, "the tree must have several blocks");
}

Test(hidden_rows, every_summary_and_block_of_the_history_is_missed)
{
    hidden_blocks_expect(false);
}

Test(hidden_rows, every_summary_and_block_of_the_key_index_is_missed)
{
    hidden_blocks_expect(true);
}

Test(hidden_rows, in_a_table_are_detected)
{
    hidden_row_expect(rig.store->trees.table);
}

/* The tree is intact, so only the key's history shows the gap. */
Test(hidden_rows, a_missing_version_is_detected)
{
    store_rig_lose_record(&rig, model.revision / 2);
    cr_assert_eq(scrub_all(), STORE_E_CORRUPT);
}

static void on_fault(enum store_fault fault)
{
    _exit(1 + (int)fault);
}

/* The cluster may need this member, so only the scrub's module may decide to stop it. */
Test(hidden_rows, a_page_that_makes_lmdb_fault_does_not_end_the_process)
{
    const struct store_fault_handler_options options = { .dir_fd = -1, .on_fault = on_fault };
    cr_assert(store_fault_handler_install(&options));
    store_rig_zero_leaf(&rig, rig.store->trees.rev);
    cr_assert_eq(scrub_all(), STORE_E_CORRUPT);
    cr_assert(store_is_damaged(rig.store));
    cr_assert_eq(send_all(), SNAPSHOT_E_CORRUPT);
}
