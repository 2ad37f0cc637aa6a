/* A damaged page header hides rows whose checksums are all intact. No copy may be made then. */
#include <criterion/criterion.h>
#include <unistd.h>

#include "storage/snapshot/export.h"
#include "storage/store/fault_handler.h"
#include "storage/store/scrub.h"
#include "storage/store/write.h"
#include "storage/tree/rev.h"
#include "tests/support/snapshot_rig.h"
#include "tests/support/store_model.h"

static struct store_rig rig;
static struct store_model model;

/* Every change is a record of one row, and all but the last are superseded. */
static void setup(void)
{
    store_rig_init(&rig);
    store_model_init(&model, 7);
    cr_assert_eq(store_rig_open(&rig), STORE_OK);
    struct memtable *memtable = memtable_new(hash_seed_fixed(1));
    model.value_bytes_max = 100;
    for (int i = 0; i < 200; i++) {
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

Test(hidden_rows, in_a_table_are_detected)
{
    hidden_row_expect(rig.store->trees.table);
}

/* The tree's row count is right, so only the key's history shows the gap. */
Test(hidden_rows, a_missing_version_is_detected)
{
    MDB_txn *txn;
    const struct kv_revision missing = { .main = model.revision / 2 };
    cr_assert_eq(mdb_txn_begin(rig.store->env, NULL, 0, &txn), MDB_SUCCESS);
    cr_assert_eq(rev_tree_remove(txn, rig.store->trees.rev, missing), STORE_OK);
    cr_assert_eq(mdb_txn_commit(txn), MDB_SUCCESS);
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
