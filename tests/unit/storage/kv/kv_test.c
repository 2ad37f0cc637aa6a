#include <criterion/criterion.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "storage/kv/changes.h"
#include "storage/kv/internal.h"
#include "tests/support/kv_model.h"
#include "tests/support/kv_rig.h"
#include "tests/support/record_expect.h"

static int64_t version_of(struct kv_rig *r, const char *key)
{
    struct kv_view *view;
    struct kv_record got;
    bool found;
    cr_assert_eq(kv_view_open(r->kv, &view), KV_OK);
    cr_assert_eq(kv_view_get(view, slice_of_text(key), INT64_MAX, false, &r->arena, &got, &found),
                 KV_OK);
    kv_view_close(view);
    return found ? got.version : 0;
}

static void put(struct kv_rig *r, const char *key, const char *value, int64_t main)
{
    struct kv_record record = { .key = slice_of_text(key),
                                .value = slice_of_text(value),
                                .mod = { .main = main },
                                .create_revision = main,
                                .version = version_of(r, key) + 1 };
    kv_rig_insert(r, &record);
}

static void del(struct kv_rig *r, const char *key, int64_t main)
{
    struct kv_record record = { .key = slice_of_text(key),
                                .mod = { .main = main },
                                .tombstone = true };
    kv_rig_insert(r, &record);
}

/* ---- checks against the model ---- */

static void assert_same(const struct kv_record *got, const struct kv_record *want, bool has_value)
{
    cr_assert(slice_equal(got->key, want->key));
    struct kv_record counted = *want; /* derive the size and sum from the model's value */
    counted.value_bytes = (uint32_t)want->value.size;
    counted.checksum = kv_record_checksum(want);
    record_expect_metadata(got, &counted);
    if (has_value)
        cr_assert(slice_equal(got->value, want->value));
}

static void check_get(struct kv_rig *r, struct kv_view *view, const struct kv_model *m,
                      struct slice key, int64_t revision, bool want_value)
{
    const struct kv_record *want = kv_model_get(m, key, revision);
    struct kv_record got;
    bool found;
    cr_assert_eq(kv_view_get(view, key, revision, want_value, &r->arena, &got, &found), KV_OK);
    cr_assert_eq(found, want && !want->tombstone);
    /* Compaction may have removed a tombstone. */
    if (found)
        assert_same(&got, want, want_value);
    else if (got.mod.main > 0)
        assert_same(&got, want, false);
}

/* Records from a scan whose values are loaded in one batch, and their expected contents. */
struct deferred {
    struct kv_batch batch;
    const struct kv_record *wants[KV_BATCH_MAX];
};

static void deferred_check(struct deferred *l, struct kv_rig *r, struct kv_view *view)
{
    cr_assert_eq(kv_batch_load(view, &r->arena, &l->batch), KV_OK);
    for (size_t i = 0; i < l->batch.count; i++)
        assert_same(&l->batch.records[i], l->wants[i], true);
    l->batch.count = 0;
}

static void deferred_add(struct deferred *l, struct kv_rig *r, struct kv_cursor *c,
                         const struct kv_record *want)
{
    l->wants[l->batch.count] = want;
    cr_assert_eq(kv_cursor_value_defer(c, &r->arena, &l->batch), KV_OK);
}

static void check_range(struct kv_rig *r, struct kv_view *view, const struct kv_model *m,
                        const struct kv_range *range, size_t values_every)
{
    struct kv_cursor *c;
    cr_assert_eq(kv_cursor_open(view, range, &r->arena, &c), KV_OK);
    struct kv_record got;
    bool found;
    size_t step = 0;
    struct deferred deferred = { .batch.count = 0 };
    for (size_t k = 0; k < KV_MODEL_KEYS; k++) {
        const struct kv_record *want = kv_model_get(m, m->keys[k], range->revision);
        if (!want || want->tombstone || slice_compare(m->keys[k], range->start) < 0 ||
            (!range->end_is_open && slice_compare(m->keys[k], range->end) >= 0))
            continue;
        cr_assert_eq(kv_cursor_next(c, &got, &found), KV_OK);
        cr_assert(found);
        cr_assert_eq(got.value.size, 0);
        assert_same(&got, want, false);
        if (step++ % values_every == 0) {
            cr_assert_eq(kv_cursor_value(c, &r->arena, &got), KV_OK);
            assert_same(&got, want, true);
        }
        deferred_add(&deferred, r, c, want);
        if (deferred.batch.count == KV_BATCH_MAX)
            deferred_check(&deferred, r, view);
    }
    for (int i = 0; i < 2; i++) {
        cr_assert_eq(kv_cursor_next(c, &got, &found), KV_OK);
        cr_assert_not(found, "the cursor must stay at the end");
    }
    deferred_check(&deferred, r, view);
    kv_cursor_close(c);
}

/* Checks counting on and off the loop, with and without a step limit. */
static void check_count(struct kv_view *view, struct kv_model *m, const struct kv_range *range)
{
    uint64_t want = 0;
    for (size_t k = 0; k < KV_MODEL_KEYS; k++) {
        const struct kv_record *r = kv_model_get(m, m->keys[k], range->revision);
        want += r && !r->tombstone && slice_compare(m->keys[k], range->start) >= 0 &&
                (range->end_is_open || slice_compare(m->keys[k], range->end) < 0);
    }
    int64_t unflushed;
    cr_assert(kv_view_count_unflushed(view, range, UINT64_MAX, &unflushed));
    for (int i = 0; i < 6; i++) {
        struct kv_counting counting = { .on_loop = i % 3 == 0,
                                        .unflushed = i % 3 == 1 ? &unflushed : NULL,
                                        .steps_left =
                                            i < 3 ? UINT64_MAX : prng_below(&m->prng, 60) };
        uint64_t steps_max = counting.steps_left;
        uint64_t count = 0;
        bool known = false;
        cr_assert_eq(kv_view_count(view, range, &counting, &count, &known), KV_OK);
        cr_assert_leq(counting.steps_left, steps_max);
        cr_assert(known || i >= 3);
        cr_assert(!known || count == want, "%lu, not %lu, at %ld", count, want, range->revision);
    }
}

/* Checks that, from any uncompacted revision, every change appears once and in order. */
static void check_changes(struct kv_rig *r, struct kv_view *view, const struct kv_model *m,
                          int64_t first, int64_t last)
{
    struct kv_changes changes;
    struct kv_record got;
    bool found;
    kv_changes_begin(&changes, view, first, last);
    changes.defers_values = first % 2 == 0;
    for (size_t i = 0; i < m->change_count && m->changes[i].mod.main <= last; i++) {
        if (m->changes[i].mod.main < first)
            continue;
        cr_assert_eq(kv_changes_next(&changes, &r->arena, &got, &found), KV_OK);
        cr_assert(found, "%ld of %ld to %ld", m->changes[i].mod.main, first, last);
        if (changes.defers_values)
            cr_assert_eq(kv_changes_load(&changes, &r->arena, &got), KV_OK);
        assert_same(&got, &m->changes[i], true);
    }
    for (int i = 0; i < 2; i++) {
        cr_assert_eq(kv_changes_next(&changes, &r->arena, &got, &found), KV_OK);
        cr_assert_not(found);
    }
}

static void check_view(struct kv_rig *r, struct kv_view *view, struct kv_model *m, int64_t oldest,
                       int64_t newest)
{
    struct prng *p = &m->prng;
    for (int i = 0; i < 6; i++) {
        int64_t revision = oldest + (int64_t)prng_below(p, (uint64_t)(newest - oldest) + 1);
        arena_reset(&r->arena);
        check_get(r, view, m, kv_model_key(m), revision, i % 2 == 0);
        struct kv_range range = { .start = i == 0 ? slice_of(NULL, 0) : kv_model_key(m),
                                  .end = kv_model_key(m),
                                  .end_is_open = i % 3 == 0,
                                  .revision = revision };
        check_range(r, view, m, &range, 1 + prng_below(p, 3));
        check_count(view, m, &range);
    }
    int64_t compact = oldest + (int64_t)prng_below(p, (uint64_t)(newest - oldest) + 1);
    check_changes(r, view, m, compact, newest);
    uint64_t hash;
    cr_assert_eq(kv_view_hash(view, compact, newest, NULL, &hash), KV_OK);
    cr_assert_eq(hash, kv_model_hash(m, compact, newest));
}

static void check_now(struct kv_rig *r, struct kv_model *m, int64_t oldest)
{
    struct kv_view *view;
    cr_assert_eq(kv_view_open(r->kv, &view), KV_OK);
    check_view(r, view, m, oldest, kv_model_revision(m));
    kv_view_close(view);
}

/* Simulates a restart, replaying the unpublished changes as the log would. */
static void restart(struct kv_rig *r, struct kv_model *m)
{
    kv_close(r->kv);
    store_rig_reopen(&r->store);
    cr_assert_eq(kv_open(&r->kv, r->store.store, KV_RIG_VIEWS), KV_OK);
    for (size_t i = 0; i < m->change_count; i++) {
        if (m->changes[i].mod.main > r->store.state.revision)
            kv_rig_insert(r, &m->changes[i]);
    }
}

/* A view that stays open while the data changes. */
struct held {
    struct kv_view *view;
    int64_t oldest;
    int64_t newest;
};

static void held_check(struct held *h, struct kv_rig *r, struct kv_model *m)
{
    if (!h->view)
        return;
    check_view(r, h->view, m, h->oldest, h->newest);
    kv_view_close(h->view);
    h->view = NULL;
}

static void run_seed(uint64_t seed)
{
    struct kv_rig r;
    kv_rig_init(&r);
    struct kv_model *m = kv_model_new(seed);
    struct held held = { 0 };
    int64_t compact = 1;
    for (int step = 0; step < 900; step++) {
        for (uint64_t i = prng_below(&m->prng, 6); i > 0; i--)
            kv_rig_insert(&r, kv_model_change(m));
        kv_model_end_revision(m);
        int64_t newest = kv_model_revision(m);
        switch (prng_below(&m->prng, 30)) {
        case 0 ... 2:
            IGNORE(kv_rig_freeze(&r, newest), "two memtables may be frozen already");
            break;
        case 3 ... 4:
            if (kv_frozen(r.kv)) {
                int64_t published = r.frozen_to[0];
                if (prng_below(&m->prng, 2) == 0 && published > compact)
                    compact += (int64_t)prng_below(&m->prng, (uint64_t)(published - compact));
                kv_rig_publish(&r, published, compact);
                check_now(&r, m, compact);
                kv_rig_drop_flushed(&r);
            }
            break;
        case 5:
            if (!held.view) {
                cr_assert_eq(kv_view_open(r.kv, &held.view), KV_OK);
                held.oldest = compact;
                held.newest = newest;
            }
            break;
        case 6:
            held_check(&held, &r, m);
            break;
        case 7:
            held_check(&held, &r, m);
            restart(&r, m);
            break;
        }
        check_now(&r, m, compact);
    }
    held_check(&held, &r, m);
    kv_rig_done(&r);
    kv_model_free(m);
}

Test(kv, slow_matches_a_model_over_random_steps)
{
    for (uint64_t seed = 1; seed <= 3; seed++)
        run_seed(seed);
}

/* ---- cases ---- */

/* Returns all keys at a revision, formatted as "a@2 b@3 ". */
static const char *keys_at(struct kv_rig *r, int64_t revision)
{
    static char text[200];
    text[0] = '\0';
    struct kv_view *view;
    struct kv_cursor *c;
    cr_assert_eq(kv_view_open(r->kv, &view), KV_OK);
    struct kv_range range = { .end_is_open = true, .revision = revision };
    cr_assert_eq(kv_cursor_open(view, &range, &r->arena, &c), KV_OK);
    struct kv_record got;
    bool found;
    for (size_t size = 0;;) {
        cr_assert_eq(kv_cursor_next(c, &got, &found), KV_OK);
        if (!found)
            break;
        size += (size_t)snprintf(text + size, sizeof text - size, "%.*s@%d ", (int)got.key.size,
                                 (const char *)got.key.data, (int)got.mod.main);
    }
    kv_cursor_close(c);
    kv_view_close(view);
    return text;
}

Test(kv, newer_changes_hide_older_ones_across_memtables_and_store)
{
    struct kv_rig r;
    kv_rig_init(&r);
    put(&r, "a", "1", 2);
    put(&r, "b", "1", 3);
    put(&r, "c", "1", 4);
    cr_assert(kv_rig_freeze(&r, 4));
    kv_rig_publish(&r, 4, 0);
    kv_rig_drop_flushed(&r);
    del(&r, "a", 5);
    put(&r, "c", "2", 6);
    cr_assert(kv_rig_freeze(&r, 6));
    put(&r, "a", "2", 7);
    del(&r, "b", 8);
    cr_assert(kv_rig_freeze(&r, 8));
    put(&r, "d", "1", 9);
    cr_assert_str_eq(keys_at(&r, 1), "");
    cr_assert_str_eq(keys_at(&r, 3), "a@2 b@3 ");
    cr_assert_str_eq(keys_at(&r, 4), "a@2 b@3 c@4 ");
    cr_assert_str_eq(keys_at(&r, 5), "b@3 c@4 ");
    cr_assert_str_eq(keys_at(&r, 6), "b@3 c@6 ");
    cr_assert_str_eq(keys_at(&r, 7), "a@7 b@3 c@6 ");
    cr_assert_str_eq(keys_at(&r, 8), "a@7 c@6 ");
    cr_assert_str_eq(keys_at(&r, 9), "a@7 c@6 d@9 ");
    cr_assert_not(kv_rig_freeze(&r, 9), "two memtables are frozen already");
    kv_rig_done(&r);
}

/* A flush interrupted between its transactions leaves rows that must stay invisible (I3). */
Test(kv, rows_above_the_published_revision_are_invisible)
{
    struct kv_rig r;
    kv_rig_init(&r);
    put(&r, "a", "1", 2);
    put(&r, "a", "2", 3);
    put(&r, "b", "1", 4);
    cr_assert(kv_rig_freeze(&r, 4));
    kv_rig_publish(&r, 2, 0); /* all three rows are written */
    kv_rig_drop_flushed(&r);
    cr_assert_str_eq(keys_at(&r, 9), "a@2 ");
    struct kv_view *view;
    cr_assert_eq(kv_view_open(r.kv, &view), KV_OK);
    struct kv_record got;
    bool found;
    cr_assert_eq(kv_view_get(view, slice_of_text("b"), 9, true, &r.arena, &got, &found), KV_OK);
    cr_assert_not(found);
    cr_assert_eq(got.mod.main, 0);
    cr_assert_eq(kv_view_get(view, slice_of_text("a"), 9, true, &r.arena, &got, &found), KV_OK);
    cr_assert(found && slice_equal(got.value, slice_of_text("1")));
    kv_view_close(view);
    kv_rig_done(&r);
}

Test(kv, tombstone_is_returned_but_not_found)
{
    struct kv_rig r;
    kv_rig_init(&r);
    put(&r, "a", "1", 2);
    del(&r, "a", 3);
    for (int i = 0; i < 2; i++) {
        struct kv_view *view;
        struct kv_record got;
        bool found = true;
        cr_assert_eq(kv_view_open(r.kv, &view), KV_OK);
        cr_assert_eq(kv_view_get(view, slice_of_text("a"), 3, true, &r.arena, &got, &found), KV_OK);
        cr_assert_not(found);
        cr_assert(got.tombstone && got.mod.main == 3);
        kv_view_close(view);
        cr_assert(i == 1 || kv_rig_freeze(&r, 3));
        kv_rig_publish(&r, 3, 0);
        if (i == 0)
            kv_rig_drop_flushed(&r);
    }
    kv_rig_done(&r);
}

Test(kv, views_are_bounded_and_reused)
{
    struct kv_rig r;
    kv_rig_init(&r);
    struct kv_view *views[KV_RIG_VIEWS];
    struct kv_view *extra;
    for (int round = 0; round < 2; round++) {
        for (int i = 0; i < KV_RIG_VIEWS; i++)
            cr_assert_eq(kv_view_open(r.kv, &views[i]), KV_OK);
        cr_assert_eq(kv_view_open(r.kv, &extra), KV_E_BUSY);
        cr_assert_eq(kv_reader_count(r.kv), KV_RIG_VIEWS);
        for (int i = 0; i < KV_RIG_VIEWS; i++)
            kv_view_close(views[i]);
        cr_assert_eq(kv_reader_count(r.kv), 0);
    }
    kv_view_close(NULL);
    struct kv *kv;
    cr_assert_eq(kv_open(&kv, r.store.store, 1000), KV_E_BUSY, "more views than reader slots");
    kv_rig_done(&r);
    kv_close(NULL);
}

Test(kv, memory_is_accounted_through_freeze_flush_and_trim)
{
    struct kv_rig r;
    kv_rig_init(&r);
    size_t empty = kv_active_bytes(r.kv);
    cr_assert_eq(kv_memtable_bytes(r.kv), empty);
    cr_assert_leq(empty, 64 * 1024);
    put(&r, "a", "1", 2);
    size_t full = kv_active_bytes(r.kv);
    cr_assert_gt(full, empty);
    cr_assert_null(kv_frozen(r.kv));
    cr_assert(kv_rig_freeze(&r, 2));
    cr_assert_eq(kv_active_bytes(r.kv), empty);
    cr_assert_eq(kv_memtable_bytes(r.kv), full + empty);
    cr_assert_eq(memtable_count(kv_frozen(r.kv)), 1);
    kv_rig_publish(&r, 2, 0);
    kv_rig_drop_flushed(&r);
    cr_assert_eq(kv_memtable_bytes(r.kv), empty);
    cr_assert_gt(kv_pool_bytes(r.kv), 0, "the flushed memtable's chunks are pooled");
    while (kv_trim(r.kv, KV_POOL_BYTES_MAX))
        cr_assert_gt(kv_pool_bytes(r.kv), 0);
    cr_assert_eq(kv_pool_bytes(r.kv), 0, "small chunks are not kept");
    kv_rig_done(&r);
}

/* With many versions of one key in both a memtable and the store, the cursor steps first and then
 * seeks. */
Test(kv, hot_key_does_not_hide_its_neighbours)
{
    struct kv_rig r;
    kv_rig_init(&r);
    put(&r, "a", "1", 2);
    put(&r, "z", "1", 3);
    for (int64_t main = 4; main < 200; main++) {
        put(&r, "hot", "1", main);
        if (main == 100) {
            cr_assert(kv_rig_freeze(&r, main));
            kv_rig_publish(&r, main, 0);
            kv_rig_drop_flushed(&r);
        }
    }
    cr_assert_str_eq(keys_at(&r, 3), "a@2 z@3 ");
    cr_assert_str_eq(keys_at(&r, 50), "a@2 hot@50 z@3 ");
    cr_assert_str_eq(keys_at(&r, 150), "a@2 hot@150 z@3 ");
    cr_assert_str_eq(keys_at(&r, 900), "a@2 hot@199 z@3 ");
    kv_rig_done(&r);
}

Test(kv, full_arena_reports_out_of_memory)
{
    struct kv_rig r;
    kv_rig_init(&r);
    struct kv_view *view;
    struct kv_cursor *c;
    struct arena tiny;
    arena_init(&tiny, 8);
    struct kv_range range = { .end_is_open = true, .revision = 1 };
    cr_assert_eq(kv_view_open(r.kv, &view), KV_OK);
    cr_assert_eq(kv_cursor_open(view, &range, &tiny, &c), KV_E_NOMEM);
    kv_view_close(view);
    arena_done(&tiny);
    kv_rig_done(&r);
}

/* ---- damage ---- */

/* Flips a bit in the last row of a tree, through LMDB. */
static void damage_last_row(struct kv_rig *r, MDB_dbi dbi, size_t offset_from_end)
{
    MDB_txn *txn;
    MDB_cursor *cursor;
    MDB_val k;
    MDB_val v;
    uint8_t row[4096];
    cr_assert_eq(mdb_txn_begin(r->kv->trees.env, NULL, 0, &txn), 0);
    cr_assert_eq(mdb_cursor_open(txn, dbi, &cursor), 0);
    cr_assert_eq(mdb_cursor_get(cursor, &k, &v, MDB_LAST), 0);
    cr_assert_leq(v.mv_size, sizeof row);
    memcpy(row, v.mv_data, v.mv_size);
    row[v.mv_size - offset_from_end] ^= 0x40;
    v.mv_data = row;
    cr_assert_eq(mdb_cursor_put(cursor, &k, &v, MDB_CURRENT), 0);
    cr_assert_eq(mdb_txn_commit(txn), 0);
}

/* A reused view must not keep cursor positions from its previous transaction. */
Test(kv, reused_view_reads_from_its_current_transaction)
{
    struct kv_rig r;
    kv_rig_init(&r);
    for (int64_t revision = 2; revision < 40; revision++) {
        struct kv_view *view;
        struct kv_record got;
        bool found;
        char key[8];
        snprintf(key, sizeof key, "k%02d", (int)revision);
        put(&r, key, "value", revision);
        cr_assert(kv_rig_freeze(&r, revision));
        kv_rig_publish(&r, revision, 0);
        kv_rig_drop_flushed(&r);
        cr_assert_eq(kv_view_open(r.kv, &view), KV_OK);
        cr_assert_eq(kv_view_get(view, slice_of_text(key), revision, true, &r.arena, &got, &found),
                     KV_OK);
        cr_assert(found && slice_equal(got.value, slice_of_text("value")));
        kv_view_close(view);
    }
    kv_rig_done(&r);
}

Test(kv, damaged_rows_are_reported)
{
    struct kv_rig r;
    kv_rig_init(&r);
    put(&r, "a", "value", 2);
    cr_assert(kv_rig_freeze(&r, 2));
    kv_rig_publish(&r, 2, 0);
    kv_rig_drop_flushed(&r);
    store_rig_flip_record(&r.store, (struct kv_revision){ .main = 2 }, 17); /* in the value */
    struct kv_view *view;
    struct kv_cursor *c;
    struct kv_record got;
    bool found;
    struct slice a = slice_of_text("a");
    cr_assert_eq(kv_view_open(r.kv, &view), KV_OK);
    cr_assert_eq(kv_view_get(view, a, 2, true, &r.arena, &got, &found), KV_E_CORRUPT);
    cr_assert_eq(kv_view_get(view, a, 2, false, &r.arena, &got, &found), KV_OK);
    struct kv_range range = { .end_is_open = true, .revision = 2 };
    cr_assert_eq(kv_cursor_open(view, &range, &r.arena, &c), KV_OK);
    cr_assert_eq(kv_cursor_next(c, &got, &found), KV_OK);
    cr_assert_eq(kv_cursor_value(c, &r.arena, &got), KV_E_CORRUPT);
    struct kv_batch batch = { .count = 0 };
    cr_assert_eq(kv_cursor_value_defer(c, &r.arena, &batch), KV_OK);
    cr_assert_eq(kv_batch_load(view, &r.arena, &batch), KV_E_CORRUPT);
    kv_cursor_close(c);
    kv_view_close(view);
    damage_last_row(&r, r.kv->trees.key.delta, 8);
    cr_assert_eq(kv_view_open(r.kv, &view), KV_OK);
    uint64_t hash;
    cr_assert_eq(kv_view_get(view, a, 2, false, &r.arena, &got, &found), KV_E_CORRUPT);
    cr_assert_eq(kv_cursor_open(view, &range, &r.arena, &c), KV_E_CORRUPT);
    cr_assert_eq(kv_view_hash(view, 0, 2, NULL, &hash), KV_E_CORRUPT);
    kv_view_close(view);
    kv_rig_done(&r);
}

Test(kv, cancelled_hash_returns_immediately)
{
    struct kv_rig r;
    kv_rig_init(&r);
    put(&r, "a", "value", 2);
    struct kv_view *view;
    atomic_bool is_cancelled = true;
    uint64_t hash;
    cr_assert_eq(kv_view_open(r.kv, &view), KV_OK);
    cr_assert_eq(kv_view_hash(view, 0, 2, &is_cancelled, &hash), KV_OK);
    cr_assert_eq(hash, 0, "nothing must have been read");
    kv_view_close(view);
    kv_rig_done(&r);
}

/* The key row and the rev row are each valid, but describe different records. */
Test(kv, mismatched_key_and_rev_rows_are_corruption)
{
    struct kv_rig r;
    kv_rig_init(&r);
    put(&r, "a", "value", 2);
    cr_assert(kv_rig_freeze(&r, 2));
    kv_rig_publish(&r, 2, 0);
    kv_rig_drop_flushed(&r);
    struct kv_view *view;
    struct kv_record got;
    bool found;
    struct slice a = slice_of_text("a");
    cr_assert_eq(kv_view_open(r.kv, &view), KV_OK);
    cr_assert_eq(kv_view_get(view, a, 2, true, &r.arena, &got, &found), KV_OK);
    kv_view_close(view);
    MDB_txn *txn;
    uint64_t next_layer_id = 1;
    got.checksum ^= 1;
    cr_assert_eq(mdb_txn_begin(r.kv->trees.env, NULL, 0, &txn), 0);
    struct key_tree_writer writer;
    size_t row_bytes;
    bool is_adjacent;
    cr_assert_eq(key_tree_writer_open(&writer, txn, r.kv->trees.key.delta), STORE_OK);
    cr_assert_eq(key_tree_put(&writer, &got, 1, &next_layer_id, &row_bytes, &is_adjacent),
                 STORE_OK);
    key_tree_writer_close(&writer);
    cr_assert_eq(mdb_txn_commit(txn), 0);
    cr_assert_eq(kv_view_open(r.kv, &view), KV_OK);
    cr_assert_eq(kv_view_get(view, a, 2, true, &r.arena, &got, &found), KV_E_CORRUPT);
    kv_view_close(view);
    kv_rig_done(&r);
}

Test(kv, errors_have_messages_and_map_from_store_errors)
{
    cr_assert_str_eq(kv_strerror(KV_OK), "ok");
    cr_assert_str_eq(kv_strerror(KV_E_CORRUPT), "a row in the store has a bad checksum");
    static const struct {
        enum store_err store;
        enum kv_err kv;
    } cases[] = { { STORE_OK, KV_OK },
                  { STORE_E_NOMEM, KV_E_NOMEM },
                  { STORE_E_CORRUPT, KV_E_CORRUPT },
                  { STORE_E_IO, KV_E_IO },
                  { STORE_E_VERSION, KV_E_IO } };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        cr_assert_eq(kv_err_of_store(cases[i].store), cases[i].kv);
}
