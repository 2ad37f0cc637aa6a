#include <criterion/criterion.h>
#include <signal.h>

#include "base/assert.h"
#include "storage/store/access.h"
#include "tests/support/store_model.h"

static struct store_rig rig;
static struct store_model model;
static uint64_t index_last;

static void setup(void)
{
    store_rig_init(&rig);
    store_model_init(&model, 7);
    cr_assert_eq(store_rig_open(&rig), STORE_OK, "%s", rig.error.message);
}

static void teardown(void)
{
    store_model_done(&model);
    store_rig_done(&rig);
}

TestSuite(store_flush, .init = setup, .fini = teardown);

/* Flushes one memtable of random changes with one log entry, and returns the result. */
static enum store_err changes_flush(size_t changes)
{
    struct memtable *memtable = memtable_new(hash_seed_fixed(1));
    for (size_t i = 0; i < changes; i++)
        store_model_change(&model, memtable);
    for (size_t i = 0; i < changes / 3; i++)
        rows_model_change(&model.rows, memtable, (int64_t)index_last + 1);
    struct raft_entry entry =
        store_rig_entry((struct raft_pos){ .term = 1, .index = ++index_last }, 50);
    struct store_flush flush = store_rig_flush_of(&rig, memtable, &entry, 1);
    flush.state.revision = model.revision;
    flush.state.state_hash = (uint64_t)model.revision * 3;
    enum store_err err = store_rig_flush(&rig, &flush);
    block_unref(entry.block);
    memtable_unref(memtable);
    return err;
}

static void dirty_bytes_max_set(uint64_t bytes)
{
    store_rig_close(&rig);
    rig.options.dirty_bytes_max = bytes;
    cr_assert_eq(store_rig_open(&rig), STORE_OK, "%s", rig.error.message);
}

static size_t transaction_count(void)
{
    MDB_envinfo info;
    cr_assert_eq(mdb_env_info(store_handles(rig.store).env, &info), 0);
    return info.me_last_txnid;
}

static void random_flushes_expect(void)
{
    for (int round = 0; round < 25; round++) {
        cr_assert_eq(changes_flush(prng_below(&model.prng, 80)), STORE_OK);
        store_model_expect(&model, &rig);
        cr_assert_eq(store_published(rig.store)->revision, model.revision);
        cr_assert_eq(store_published(rig.store)->applied.index, index_last);
        if (round % 5 == 0) {
            store_rig_reopen(&rig);
            cr_assert_eq(rig.state.revision, model.revision);
            cr_assert_eq(rig.state.state_hash, (uint64_t)model.revision * 3);
            store_model_expect(&model, &rig);
        }
    }
}

Test(store_flush, matches_the_model_with_one_transaction_per_flush)
{
    random_flushes_expect();
    cr_assert_leq(transaction_count(), 1 + 25);
}

Test(store_flush, matches_the_model_with_small_transactions)
{
    dirty_bytes_max_set(64 << 10);
    random_flushes_expect();
    cr_assert_gt(transaction_count(), 3 * 25);
}

/* The bound applies to dirty pages, which are estimated here from the growth of the file. */
Test(store_flush, keeps_transactions_bounded)
{
    enum { MAX = 256 << 10 };
    dirty_bytes_max_set(MAX);
    model.value_bytes_max = 40000;
    size_t before = transaction_count();
    cr_assert_eq(changes_flush(400), STORE_OK);
    uint64_t file_bytes = store_usage(rig.store).file_bytes;
    size_t count = transaction_count() - before;
    cr_assert_leq(file_bytes / count, MAX, "%zu transactions", count);
    cr_assert_leq(count, 4 + 4 * file_bytes / MAX,
                  "transactions must not be much smaller than the bound");
    store_model_expect(&model, &rig);
}

Test(store_flush, transactions_are_bounded_by_the_compressed_size)
{
    static const uint8_t zeros[40000];
    struct memtable *memtable = memtable_new(hash_seed_fixed(1));
    struct raft_entry entry = store_rig_entry((struct raft_pos){ .term = 1, .index = 1 }, 5);
    dirty_bytes_max_set(256 << 10);
    for (int64_t main = 2; main <= 100; main++) {
        uint8_t key = (uint8_t)main;
        struct kv_record record = store_rig_record(slice_of(&key, 1), slice_of(zeros, sizeof zeros),
                                                   (struct kv_revision){ main, 0 });
        cr_assert(memtable_insert(memtable, &record));
    }
    struct store_flush flush = store_rig_flush_of(&rig, memtable, &entry, 1);
    flush.state.revision = 100;
    size_t before = transaction_count();
    cr_assert_eq(store_rig_flush(&rig, &flush), STORE_OK);
    cr_assert_eq(transaction_count() - before, 1);
    block_unref(entry.block);
    memtable_unref(memtable);
}

Test(store_flush, publishes_the_callers_state)
{
    static const char membership[] = "some members";
    struct raft_entry entry = store_rig_entry((struct raft_pos){ .term = 3, .index = 1 }, 5);
    struct store_flush flush = store_rig_flush_of(&rig, NULL, &entry, 1);
    uint8_t view[sizeof membership];
    memcpy(view, membership, sizeof view);
    flush.state.membership = slice_of(view, sizeof view);
    flush.state.revision = 12;
    flush.state.feature_level = 4;
    flush.state.state_hash = 99;
    flush.state.compact_revision = 10;
    flush.state.compacted_revision = 11;               /* ignored: the store sets this */
    flush.state.log_start = (struct raft_pos){ 3, 1 }; /* likewise */
    rig.io.now_us = 100;
    cr_assert_eq(store_rig_flush(&rig, &flush), STORE_OK);
    memset(view, 0, sizeof view); /* need not outlive the flush */
    block_unref(entry.block);
    for (int again = 0; again < 2; again++) {
        const struct store_state *state = store_published(rig.store);
        cr_assert(slice_equal(state->membership, slice_of(membership, sizeof membership)));
        cr_assert_eq(state->revision, 12);
        cr_assert_eq(state->feature_level, 4);
        cr_assert_eq(state->state_hash, 99);
        cr_assert_eq(state->compact_revision, 10);
        cr_assert_eq(state->compacted_revision, 10, "there was nothing to compact");
        cr_assert_eq(state->applied.term, 3);
        cr_assert_eq(state->log_start.index, 0);
        cr_assert_eq(state->term_start_count, 1);
        store_rig_reopen(&rig);
    }
    for (int same = 0; same < 2; same++) { /* an unchanged membership stays valid */
        flush = store_rig_flush_of(&rig, NULL, NULL, 0);
        cr_assert_eq(store_rig_flush(&rig, &flush), STORE_OK);
        cr_assert(slice_equal(store_published(rig.store)->membership,
                              slice_of(membership, sizeof membership)));
    }
}

/* A read transaction that started earlier keeps its view. */
Test(store_flush, is_visible_to_new_readers_immediately)
{
    struct store_handles handles = store_handles(rig.store);
    MDB_txn *before;
    struct store_visible visible;
    cr_assert_eq(mdb_txn_begin(handles.env, NULL, MDB_RDONLY, &before), 0);
    cr_assert_eq(changes_flush(10), STORE_OK);
    cr_assert_eq(store_visible_get(rig.store, before, &visible), STORE_OK);
    cr_assert_eq(visible.revision, 1);
    mdb_txn_reset(before);
    cr_assert_eq(mdb_txn_renew(before), 0);
    cr_assert_eq(store_visible_get(rig.store, before, &visible), STORE_OK);
    cr_assert_eq(visible.revision, 11);
    mdb_txn_abort(before);
}

/* Repeats the same flush from the same published state, as after a crash just before publishing. */
Test(store_flush, is_idempotent)
{
    dirty_bytes_max_set(64 << 10);
    cr_assert_eq(changes_flush(60), STORE_OK);
    struct store_state state = *store_published(rig.store);
    struct memtable *memtable = memtable_new(hash_seed_fixed(1));
    for (int i = 0; i < 100; i++)
        store_model_change(&model, memtable);
    for (int again = 0; again < 3; again++) {
        struct store_flush flush = store_rig_flush_of(&rig, memtable, NULL, 0);
        flush.state = state;
        flush.state.revision = model.revision;
        cr_assert_eq(store_rig_flush(&rig, &flush), STORE_OK);
        store_model_expect(&model, &rig);
    }
    memtable_unref(memtable);
}

Test(store_flush, fails_permanently_when_the_map_is_full)
{
    store_rig_done(&rig);
    store_rig_init(&rig);
    rig.options.map_bytes = 512 << 10;
    rig.options.dirty_bytes_max = 64 << 10;
    cr_assert_eq(store_rig_open(&rig), STORE_OK, "%s", rig.error.message);
    cr_assert_eq(changes_flush(20), STORE_OK);
    struct store_state state = *store_published(rig.store);
    cr_assert_eq(changes_flush(2000), STORE_E_NOSPACE);
    size_t transactions = transaction_count();
    index_last--;
    struct store_flush flush = store_rig_flush_of(&rig, NULL, NULL, 0);
    cr_assert_eq(store_rig_flush(&rig, &flush), STORE_E_NOSPACE,
                 "even though this flush would fit");
    cr_assert_eq(transaction_count(), transactions, "nothing may be written after a failure");
    cr_assert_eq(store_published(rig.store)->revision, state.revision);
    cr_assert_eq(store_published(rig.store)->applied.index, state.applied.index);
    store_rig_reopen(&rig);
    cr_assert_eq(rig.state.revision, state.revision);
    store_model_expect(&model, &rig);
}

Test(store_flush, counts_bytes_in_use)
{
    struct store_usage before = store_usage(rig.store);
    cr_assert_eq(changes_flush(500), STORE_OK);
    struct store_usage after = store_usage(rig.store);
    cr_assert_gt(after.file_bytes, before.file_bytes);
    cr_assert_gt(after.in_use_bytes, before.in_use_bytes);
    cr_assert_leq(after.in_use_bytes, after.file_bytes);
}

/* Compaction does not free the log, so a quota that counted it could block writes permanently. */
Test(store_flush, log_does_not_count_as_in_use)
{
    enum { ENTRIES = 20, ENTRY_BYTES = 20000 };
    struct raft_entry entries[ENTRIES];
    for (uint64_t i = 0; i < ENTRIES; i++)
        entries[i] = store_rig_entry((struct raft_pos){ .term = 1, .index = i + 1 }, ENTRY_BYTES);
    struct store_usage before = store_usage(rig.store);
    struct store_flush flush = store_rig_flush_of(&rig, NULL, entries, ENTRIES);
    cr_assert_eq(store_rig_flush(&rig, &flush), STORE_OK);
    struct store_usage after = store_usage(rig.store);
    cr_assert_gt(after.log_bytes, before.log_bytes + ENTRIES * ENTRY_BYTES);
    cr_assert_lt(after.in_use_bytes, before.in_use_bytes + ENTRY_BYTES);
    cr_assert_lt(after.file_bytes, before.file_bytes + 2 * ENTRY_BYTES);
    for (size_t i = 0; i < ENTRIES; i++)
        block_unref(entries[i].block);
}

Test(store_flush, aborts_if_entries_are_not_consecutive, .signal = SIGABRT)
{
    struct raft_entry entry = store_rig_entry((struct raft_pos){ .term = 1, .index = 2 }, 5);
    struct store_flush flush = store_rig_flush_of(&rig, NULL, &entry, 1);
    IGNORE(store_rig_flush(&rig, &flush), "it does not return");
}
