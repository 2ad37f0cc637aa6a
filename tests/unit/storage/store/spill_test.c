/* A spill writes changes that are not published yet, and that are written again after a crash. */
#include <criterion/criterion.h>

#include "storage/store/access.h"
#include "tests/support/store_rig.h"

/* Flushes the changes of one key from `first` to `last`. */
static void changes_flush(struct store_rig *rig, int64_t first, int64_t last, int64_t published)
{
    struct memtable *memtable = memtable_new(hash_seed_fixed(1));
    for (int64_t revision = first; revision <= last; revision++) {
        struct kv_record record = store_rig_record(slice_of_text("key"), slice_of_text("value"),
                                                   (struct kv_revision){ .main = revision });
        cr_assert(memtable_insert(memtable, &record));
    }
    struct store_flush flush = store_rig_flush_of(rig, memtable, nullptr, 0);
    flush.state.revision = published;
    cr_assert_eq(store_rig_flush(rig, &flush), STORE_OK);
    memtable_unref(memtable);
}

/* These are too few rows for a block, so they go to the delta, whose runs must not overlap. */
Test(store_spill, a_repeated_change_is_in_the_delta_once)
{
    struct store_rig rig;
    store_rig_init(&rig);
    cr_assert_eq(store_rig_open(&rig), STORE_OK);
    changes_flush(&rig, 2, 3, 2);
    store_rig_reopen(&rig);
    changes_flush(&rig, 3, 3, 3);
    struct store_handles handles = store_handles(rig.store);
    struct key_tree_cursor *cursor;
    struct kv_record record;
    bool found;
    MDB_txn *txn;
    cr_assert_eq(mdb_txn_begin(handles.env, nullptr, MDB_RDONLY, &txn), MDB_SUCCESS);
    cr_assert_eq(key_tree_cursor_open(txn, handles.key.delta, 3, true, &cursor), STORE_OK);
    cr_assert_eq(key_tree_cursor_seek(cursor, (struct slice){}, &record, &found), STORE_OK);
    for (int64_t revision = 3; revision >= 2; revision--) {
        cr_assert(found && record.mod.main == revision);
        cr_assert_eq(key_tree_cursor_next(cursor, &record, &found), STORE_OK);
    }
    cr_assert_not(found);
    key_tree_cursor_close(cursor);
    mdb_txn_abort(txn);
    store_rig_done(&rig);
}
