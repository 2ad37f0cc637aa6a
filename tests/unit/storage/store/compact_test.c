#include <criterion/criterion.h>
#include <stdlib.h>

#include "storage/store/access.h"
#include "tests/support/store_model.h"

static struct store_rig rig;
static struct store_model model;
static struct memtable *memtable;
static uint64_t debt_max = UINT64_MAX;

static void setup(void)
{
    store_rig_init(&rig);
    store_model_init(&model, 11);
    cr_assert_eq(store_rig_open(&rig), STORE_OK, "%s", rig.error.message);
    memtable = memtable_new(hash_seed_fixed(1));
}

static void teardown(void)
{
    memtable_unref(memtable);
    store_model_done(&model);
    store_rig_done(&rig);
}

TestSuite(store_compact, .init = setup, .fini = teardown);

/* Flushes the memtable and compacts. Returns true if compaction is still pending. */
static bool flush(int64_t compact_revision, uint64_t rows_max)
{
    enum { FLUSHES_MAX = 10000 }; /* per test, which would otherwise loop forever */
    static int flushes;
    cr_assert_lt(++flushes, FLUSHES_MAX, "the compaction does not finish");
    struct store_flush f = store_rig_flush_of(&rig, memtable, NULL, 0);
    f.state.revision = model.revision;
    f.state.compact_revision = compact_revision;
    f.compact_rows_max = rows_max;
    f.sweep_bytes_max = rows_max == UINT64_MAX ? 0 : (rows_max / 4 + 1) * 2048;
    f.debt_max = debt_max;
    cr_assert_eq(store_rig_flush(&rig, &f), STORE_OK);
    memtable_unref(memtable);
    memtable = memtable_new(hash_seed_fixed(1));
    return f.compaction_pending;
}

static void compact(int64_t revision)
{
    cr_assert_not(flush(revision, UINT64_MAX));
    cr_assert_eq(store_published(rig.store)->compacted_revision, revision);
    store_model_compact(&model, revision);
    store_model_expect(&model, &rig);
}

static void random_compactions_expect(void)
{
    int64_t compacted = 0;
    for (int round = 0; round < 20; round++) {
        for (uint64_t i = prng_below(&model.prng, 60); i > 0; i--)
            store_model_change(&model, memtable);
        if (prng_below(&model.prng, 3) > 0)
            compacted +=
                (int64_t)prng_below(&model.prng, (uint64_t)(model.revision - compacted + 1));
        compact(compacted);
        if (round % 4 == 0)
            store_rig_reopen(&rig);
    }
    compact(model.revision);
    compact(model.revision); /* repeating it changes nothing */
}

/* Otherwise memory would fill up, and writes stall, while compaction waits for the disk. */
Test(store_compact, a_slow_compaction_yields_to_the_next_flush_but_keeps_up_with_writes)
{
    for (int i = 0; i < 500; i++)
        store_model_change(&model, memtable);
    compact(0);
    int64_t revision = model.revision;
    rig.io.tick_us = 50000; /* a slice ends after five steps */
    debt_max = 0;
    cr_assert(flush(revision, UINT64_MAX));
    for (int i = 0; i < 1000; i++)
        store_model_change(&model, memtable);
    compact(revision);
}

Test(store_compact, keeps_up_with_flushes_that_exceed_its_slice)
{
    enum { CHANGES = 300 };
    debt_max = 0;
    for (int round = 0; round < 10; round++) {
        int64_t revision = model.revision;
        for (int i = 0; i < CHANGES; i++)
            store_model_change(&model, memtable);
        flush(revision, 4);
        cr_assert_leq(revision - store_published(rig.store)->compacted_revision, CHANGES);
    }
}

Test(store_compact, repays_its_debt_with_every_flush)
{
    for (int i = 0; i < 300; i++)
        store_model_change(&model, memtable);
    struct store_flush f = store_rig_flush_of(&rig, memtable, NULL, 0);
    f.state.revision = f.state.compact_revision = model.revision;
    f.compact_rows_max = 20;
    f.debt_max = UINT64_MAX;
    for (uint64_t debt = UINT64_MAX; debt > 0; debt = store_compaction_debt(rig.store)) {
        cr_assert_eq(store_rig_flush(&rig, &f), STORE_OK);
        cr_assert_lt(store_compaction_debt(rig.store), debt);
        f.memtable = NULL;
    }
    cr_assert_eq(store_published(rig.store)->compacted_revision, model.revision);
}

Test(store_compact, matches_the_model)
{
    random_compactions_expect();
}

Test(store_compact, matches_the_model_with_small_transactions)
{
    store_rig_close(&rig);
    rig.options.dirty_bytes_max = 64 << 10;
    cr_assert_eq(store_rig_open(&rig), STORE_OK);
    random_compactions_expect();
}

/* etcd issues 18089 and 19179: a watcher that starts at the compact revision must see the
 * delete. */
Test(store_compact, keeps_a_tombstone_at_the_compact_revision)
{
    struct slice key = model.keys[0];
    store_model_put(&model, memtable, key);    /* revision 2 */
    store_model_delete(&model, memtable, key); /* 3 */
    store_model_put(&model, memtable, key);    /* 4 */
    store_model_delete(&model, memtable, key); /* 5 */
    store_model_put(&model, memtable, model.keys[1]);
    static const struct {
        int64_t compact;
        size_t left;
    } rows[] = { { 1, 5 }, { 2, 5 }, { 3, 4 }, { 4, 3 }, { 5, 2 }, { 6, 1 } };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        compact(rows[i].compact);
        cr_assert_eq(model.record_count, rows[i].left, "at %d", (int)rows[i].compact);
    }
}

/* Each flush continues where the previous one stopped. */
Test(store_compact, proceeds_incrementally)
{
    for (int i = 0; i < 300; i++)
        store_model_change(&model, memtable);
    int64_t end = model.revision - 20;
    int rounds = 1;
    int64_t before = 0;
    while (flush(end, 10)) {
        const struct store_state *state = store_published(rig.store);
        cr_assert_geq(state->compacted_revision, before);
        cr_assert_lt(state->compacted_revision, end);
        cr_assert_eq(state->compact_revision, end);
        before = state->compacted_revision;
        rounds++;
    }
    cr_assert_gt(before, 0, "partial progress must be published");
    cr_assert_gt(rounds, 25);
    cr_assert_eq(store_published(rig.store)->compacted_revision, end);
    store_model_compact(&model, end);
    store_model_expect(&model, &rig);
}

Test(store_compact, counts_a_long_key_as_many_rows)
{
    enum { KEYS = 8 };
    static uint8_t keys[KEYS][200 << 10];
    for (int i = 0; i < KEYS; i++) {
        memset(keys[i], 'a' + i, sizeof keys[i]);
        struct kv_revision mod = { .main = ++model.revision };
        struct kv_record record =
            store_rig_record(slice_of(keys[i], sizeof keys[i]), slice_of_text("v"), mod);
        cr_assert(memtable_insert(memtable, &record));
    }
    int flushes = 1;
    while (flush(model.revision, 100))
        flushes++;
    cr_assert_geq(flushes, KEYS);
    cr_assert_eq(store_published(rig.store)->compacted_revision, model.revision);
}

/* Checks that after a sweep is interrupted at any point, the next one removes the rest. */
static void interrupted_expect(int rounds, void (*interrupt)(int64_t end))
{
    for (int i = 0; i < 40; i++)
        store_model_change(&model, memtable);
    int64_t end = model.revision - 5;
    bool pending = true;
    for (int i = 0; i < rounds && pending; i++)
        pending = flush(end, 6);
    interrupt(end);
    compact(end);
}

static void restart(int64_t end)
{
    (void)end;
    store_rig_reopen(&rig);
}

Test(store_compact, resumes_after_a_restart)
{
    for (int rounds = 1; rounds < 30; rounds++)
        interrupted_expect(rounds, restart);
}

/* Holds compaction at a revision in the middle of the sweep, as a snapshot would. */
static void hold_at_midpoint(int64_t end)
{
    int64_t compacted = store_published(rig.store)->compacted_revision;
    struct store_pin pin = { .revision = compacted + (end - compacted) / 2 + 1,
                             .index = INT64_MAX,
                             .until_ms = UINT64_MAX };
    list_init(&pin.link);
    cr_assert(store_pin_add(rig.store, &pin));
    cr_assert_not(flush(end, UINT64_MAX));
    cr_assert_leq(store_published(rig.store)->compacted_revision, pin.revision - 1);
    store_pin_remove(rig.store, &pin);
}

Test(store_compact, resumes_after_a_snapshot_hold)
{
    for (int rounds = 1; rounds < 30; rounds++)
        interrupted_expect(rounds, hold_at_midpoint);
}

/* The first compaction leaves the tombstone at its own revision to the second, which may start
 * after any number of steps. */
Test(store_compact, can_be_extended_midway)
{
    for (int steps = 1; steps < 20; steps++) {
        store_model_put(&model, memtable, model.keys[0]);
        store_model_delete(&model, memtable, model.keys[0]);
        int64_t end = model.revision;
        for (int i = 0; i < steps; i++)
            flush(end, 1);
        store_model_put(&model, memtable, model.keys[1]);
        compact(end + 1);
    }
}

/* A sweep may cover less than a revision, which counts as compacted only when all its keys are
 * done. */
Test(store_compact, progress_advances_by_whole_revisions)
{
    for (int round = 0; round < 3; round++) {
        model.revision++;
        for (uint32_t sub = 0; sub < 50; sub++) {
            struct kv_record record =
                store_rig_record(model.keys[sub], slice_of_text("v"),
                                 (struct kv_revision){ .main = model.revision, .sub = sub });
            record.version = 1 + round;
            record.checksum = kv_record_checksum(&record);
            model.records[model.record_count++] = record;
            cr_assert(memtable_insert(memtable, &record));
        }
    }
    int64_t seen = 0;
    while (flush(4, 1)) {
        int64_t compacted = store_published(rig.store)->compacted_revision;
        cr_assert(compacted == seen || compacted == seen + 1 || seen == 0);
        seen = compacted;
    }
    cr_assert_eq(seen, 3);
    cr_assert_eq(store_published(rig.store)->compacted_revision, 4);
    store_model_compact(&model, 4);
    store_model_expect(&model, &rig);
}

/* A compaction may be requested again after a crash, when its rows are already deleted. */
Test(store_compact, is_idempotent)
{
    for (int i = 0; i < 200; i++)
        store_model_change(&model, memtable);
    cr_assert_not(flush(0, UINT64_MAX));
    struct store_state before = *store_published(rig.store);
    int64_t end = model.revision - 7;
    compact(end);
    struct store_flush f = store_rig_flush_of(&rig, NULL, NULL, 0);
    f.state.compact_revision = end;
    cr_assert_eq(store_rig_flush(&rig, &f), STORE_OK);
    store_model_expect(&model, &rig);
    cr_assert_gt(end, before.compacted_revision);
}

Test(store_compact, frees_pages)
{
    for (int i = 0; i < 3000; i++)
        store_model_put(&model, memtable, model.keys[(unsigned)i % 8]);
    cr_assert_not(flush(0, UINT64_MAX));
    uint64_t before = store_usage(rig.store).in_use_bytes;
    compact(model.revision);
    cr_assert_lt(store_usage(rig.store).in_use_bytes, before / 4);
}

static void rev_row_damage(int64_t main)
{
    enum { IN_KEY = 44 }; /* of the longer keys */
    store_rig_flip_record(&rig, (struct kv_revision){ .main = main }, IN_KEY);
}

/* A wrong key in the row would cause another key's history to be removed. */
Test(store_compact, stops_at_a_damaged_row_and_removes_nothing)
{
    for (int i = 0; i < 50; i++)
        store_model_put(&model, memtable, model.keys[(unsigned)i % 8]);
    cr_assert_not(flush(0, UINT64_MAX));
    rev_row_damage(32);
    struct store_flush f = store_rig_flush_of(&rig, NULL, NULL, 0);
    f.state.compact_revision = 40;
    cr_assert_eq(store_rig_flush(&rig, &f), STORE_E_CORRUPT);
    cr_assert_eq(store_rig_flush(&rig, &f), STORE_E_CORRUPT, "later flushes must fail too");
    cr_assert_eq(store_published(rig.store)->compact_revision, 0);
    store_rig_reopen(&rig);
    cr_assert_eq(rig.state.compacted_revision, 0);
    rev_row_damage(32); /* undo the damage */
    store_model_expect(&model, &rig);
}
