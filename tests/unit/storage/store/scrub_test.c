/* Damage that leaves every checksum valid. damage_test.c covers bit flips. */
#include "storage/store/scrub.h"

#include <criterion/criterion.h>

#include "storage/store/write.h"
#include "storage/tree/count.h"
#include "tests/support/store_model.h"

static struct store_rig rig;
static struct store_model model;
static struct store_scrub scrub;

/* Compacts a little at a time, so that the scrub sees compactions in progress. */
static void change(void)
{
    struct memtable *memtable = memtable_new(hash_seed_fixed(1));
    for (int i = 0; i < 10; i++)
        store_model_change(&model, memtable);
    struct store_flush flush = store_rig_flush_of(&rig, memtable, NULL, 0);
    flush.state.revision = model.revision;
    flush.state.compact_revision = model.revision - 8;
    flush.compact_rows_max = 50;
    flush.sweep_bytes_max = 26 << 10;
    flush.debt_max = UINT64_MAX;
    cr_assert_eq(store_rig_flush(&rig, &flush), STORE_OK);
    memtable_unref(memtable);
}

static void setup(void)
{
    store_rig_init(&rig);
    store_model_init(&model, 5);
    cr_assert_eq(store_rig_open(&rig), STORE_OK);
    for (int i = 0; i < 5; i++)
        change();
}

static void teardown(void)
{
    store_scrub_done(&scrub);
    store_model_done(&model);
    store_rig_done(&rig);
}

TestSuite(store_scrub, .init = setup, .fini = teardown);

static enum store_err pass(void)
{
    enum store_err err = STORE_OK;
    store_scrub_done(&scrub);
    while (err == STORE_OK && scrub.phase != STORE_SCRUB_COMPLETE)
        err = store_scrub_step(rig.store, &scrub, 2000);
    return err;
}

static MDB_txn *writer(void)
{
    MDB_txn *txn;
    cr_assert_eq(mdb_txn_begin(rig.store->env, NULL, 0, &txn), MDB_SUCCESS);
    return txn;
}

Test(store_scrub, finds_nothing_in_a_store_that_changes_between_its_steps)
{
    for (int i = 0; i < 40; i++) {
        change();
        if (scrub.phase == STORE_SCRUB_COMPLETE)
            store_scrub_done(&scrub);
        cr_assert_eq(store_scrub_step(rig.store, &scrub, 30000), STORE_OK);
    }
    cr_assert_eq(pass(), STORE_OK);
}

Test(store_scrub, finds_a_key_without_its_record)
{
    struct memtable *memtable = memtable_new(hash_seed_fixed(1));
    store_model_put(&model, memtable, slice_of_text("orphan"));
    struct store_flush flush = store_rig_flush_of(&rig, memtable, NULL, 0);
    flush.state.revision = model.revision;
    cr_assert_eq(store_rig_flush(&rig, &flush), STORE_OK);
    memtable_unref(memtable);
    store_rig_lose_record(&rig, model.revision);
    cr_assert_eq(pass(), STORE_E_CORRUPT);
    cr_assert_eq(scrub.phase, STORE_SCRUB_KEYS);
}

Test(store_scrub, finds_records_without_their_keys)
{
    MDB_txn *txn = writer();
    struct key_index *index = &rig.store->trees.key;
    cr_assert_eq(mdb_drop(txn, index->delta, 0), MDB_SUCCESS);
    cr_assert_eq(mdb_drop(txn, index->blocks, 0), MDB_SUCCESS);
    cr_assert_eq(key_index_open(txn, MDB_CREATE, index), STORE_OK);
    cr_assert_eq(mdb_txn_commit(txn), MDB_SUCCESS);
    cr_assert_eq(pass(), STORE_E_CORRUPT);
    cr_assert_eq(scrub.phase, STORE_SCRUB_RECORDS);
}

Test(store_scrub, finds_wrong_counts_until_they_are_rebuilt)
{
    MDB_txn *txn = writer();
    cr_assert_eq(count_tree_reset(txn, rig.store->trees.count), STORE_OK);
    cr_assert_eq(mdb_txn_commit(txn), MDB_SUCCESS);
    cr_assert_eq(pass(), STORE_E_CORRUPT);
    cr_assert_eq(store_counts_rebuild(rig.store), STORE_OK);
    cr_assert_eq(pass(), STORE_OK);
    change();
    cr_assert_eq(pass(), STORE_OK);
}
