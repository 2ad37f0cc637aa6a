#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/range_response.h"
#include "state/keyspace/key_range.h"
#include "state/keyspace/range.h"
#include "tests/support/kv_model.h"
#include "tests/support/request_maker.h"
#include "tests/support/store_rig.h"

static struct store_rig store;
static struct kv *kv;
static struct arena arena;
static struct kv_model *model;
static struct kv_view *view;

enum { CHANGES = 1500, COMPACTED = 100 };

static void setup(void)
{
    store_rig_init(&store);
    cr_assert_eq(store_rig_open(&store), STORE_OK);
    cr_assert_eq(kv_open(&kv, store.store, 2), KV_OK);
    arena_init(&arena, 16 << 20);
    model = kv_model_new(5);
    for (int i = 0; i < CHANGES; i++) {
        cr_assert_eq(kv_insert(kv, kv_model_change(model)), KV_OK);
        if (i != CHANGES / 2)
            continue;
        kv_model_end_revision(model);
        cr_assert(kv_freeze(kv));
        struct store_flush flush = store_rig_flush_of(&store, kv_frozen(kv), NULL, 0);
        flush.state.revision = kv_model_revision(model);
        cr_assert_eq(store_rig_flush(&store, &flush), STORE_OK);
        kv_flushed(kv);
    }
    kv_model_end_revision(model);
    cr_assert_eq(kv_view_open(kv, &view), KV_OK);
}

static void done(void)
{
    kv_view_close(view);
    kv_model_free(model);
    kv_close(kv);
    store_rig_done(&store);
    arena_done(&arena);
}

TestSuite(range, .init = setup, .fini = done);

/* Returns a context that alternates between running on the event loop and in a job. */
static struct range_context context(void)
{
    static bool on_loop;
    on_loop = !on_loop;
    return (struct range_context){ .view = view,
                                   .on_loop = on_loop,
                                   .arena = &arena,
                                   .revision = kv_model_revision(model),
                                   .compact_revision = COMPACTED,
                                   .steps_max = UINT64_MAX };
}

static enum range_outcome run(struct range_context c, const Etcdserverpb__RangeRequest *r,
                              Etcdserverpb__RangeResponse **ret_response,
                              enum etcd_error *ret_error)
{
    enum kv_err kv_err = KV_OK;
    return range_execute(&c, r, ret_response, ret_error, &kv_err);
}

/* ---- the reference model ---- */

static const Etcdserverpb__RangeRequest *query; /* global because qsort passes no context */

static int64_t number_of(const struct kv_record *r)
{
    switch (query->sort_target) {
    case ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VERSION:
        return r->version;
    case ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__CREATE:
        return r->create_revision;
    case ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__MOD:
        return r->mod.main;
    case ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__KEY:
    case ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE:
    case _ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET_IS_INT_SIZE:
        break;
    }
    return 0;
}

static int order_of(const void *a, const void *b)
{
    const struct kv_record *x = *(const struct kv_record *const *)a;
    const struct kv_record *y = *(const struct kv_record *const *)b;
    int order = number_of(x) < number_of(y) ? -1 : number_of(x) > number_of(y);
    if (query->sort_target == ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__KEY)
        order = slice_compare(x->key, y->key);
    if (query->sort_target == ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE)
        order = slice_compare(x->value, y->value);
    if (query->sort_order == ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND)
        order = -order;
    return order;
}

static bool is_filtered(const struct kv_record *r)
{
    return (query->min_mod_revision && r->mod.main < query->min_mod_revision) ||
           (query->max_mod_revision && r->mod.main > query->max_mod_revision) ||
           (query->min_create_revision && r->create_revision < query->min_create_revision) ||
           (query->max_create_revision && r->create_revision > query->max_create_revision);
}

static bool has_filters(void)
{
    return query->min_mod_revision || query->max_mod_revision || query->min_create_revision ||
           query->max_create_revision;
}

struct expected {
    const struct kv_record *records[KV_MODEL_KEYS];
    size_t count;
    size_t total;
    bool more;
};

/* Follows etcd: fetch the range (limited early if there is no sort order or filter), then filter,
 * sort and apply the limit. */
static struct expected expect(void)
{
    struct expected e = { .count = 0 };
    struct key_range keys = key_range_of(query->key, query->range_end);
    int64_t revision = query->revision > 0 ? query->revision : kv_model_revision(model);
    size_t limit = query->limit > 0 ? (size_t)query->limit : SIZE_MAX - 1;
    bool limits_early =
        query->sort_order == ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__NONE && !has_filters();
    for (size_t i = 0; i < KV_MODEL_KEYS; i++) {
        const struct kv_record *r = kv_model_get(model, model->keys[i], revision);
        if (!r || r->tombstone || !key_range_has(&keys, r->key))
            continue;
        e.total++;
        if (!is_filtered(r) && (!limits_early || e.count < limit + 1))
            e.records[e.count++] = r;
    }
    qsort(e.records, e.count, sizeof e.records[0], order_of);
    e.more = e.count > limit;
    e.count = e.more ? limit : e.count;
    if (query->count_only) {
        e.count = 0;
        e.more = false;
    }
    return e;
}

/* Records with equal sort keys may come in any order, so this compares only the sort target. */
static void assert_kv(const Mvccpb__KeyValue *got, const struct kv_record *want)
{
    struct kv_record key = { .key = slice_of_pb(got->key),
                             .value = slice_of_pb(got->value),
                             .mod = { .main = got->mod_revision },
                             .create_revision = got->create_revision,
                             .version = got->version };
    const struct kv_record *a = &key;
    if (query->sort_target == ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE && query->keys_only)
        return;
    cr_assert_eq(order_of(&a, &want), 0);
}

static void assert_is_current(const Mvccpb__KeyValue *got)
{
    int64_t revision = query->revision > 0 ? query->revision : kv_model_revision(model);
    const struct kv_record *r = kv_model_get(model, slice_of_pb(got->key), revision);
    cr_assert(r && !r->tombstone && !is_filtered(r));
    cr_assert_eq(got->mod_revision, r->mod.main);
    cr_assert_eq(got->create_revision, r->create_revision);
    cr_assert_eq(got->version, r->version);
    cr_assert_eq(got->lease, r->lease);
    cr_assert(
        slice_equal(slice_of_pb(got->value), query->keys_only ? slice_of(NULL, 0) : r->value));
}

static int64_t any_revision(struct prng *prng)
{
    return prng_below(prng, 3) ? 0 : (int64_t)prng_below(prng, CHANGES);
}

static Etcdserverpb__RangeRequest *any_range(struct prng *prng)
{
    Etcdserverpb__RangeRequest *r = make_range(&arena, "", NULL);
    struct slice start = kv_model_key(model);
    struct slice end = kv_model_key(model);
    r->key = (ProtobufCBinaryData){ start.size, (uint8_t *)start.data };
    uint64_t shape = prng_below(prng, 4);
    if (shape == 0)
        r->range_end = make_bytes(MAKE_NO_END);
    else if (shape > 1)
        r->range_end = (ProtobufCBinaryData){ end.size, (uint8_t *)end.data };
    int64_t newest = kv_model_revision(model);
    r->revision = prng_below(prng, 2)
                      ? 0
                      : COMPACTED + (int64_t)prng_below(prng, (uint64_t)newest - COMPACTED + 1);
    if (prng_below(prng, 8) == 0)
        r->revision = -(int64_t)prng_below(prng, 5);
    r->limit = prng_below(prng, 2) ? 0 : (int64_t)prng_below(prng, 20) - 2;
    r->sort_order = (Etcdserverpb__RangeRequest__SortOrder)prng_below(prng, 3);
    r->sort_target = (Etcdserverpb__RangeRequest__SortTarget)prng_below(prng, 5);
    r->keys_only = prng_below(prng, 3) == 0;
    r->count_only = prng_below(prng, 6) == 0;
    if (prng_below(prng, 3) == 0) {
        r->min_mod_revision = any_revision(prng);
        r->max_mod_revision = any_revision(prng);
        r->min_create_revision = any_revision(prng);
        r->max_create_revision = any_revision(prng);
    }
    return r;
}

/* The first chunk announces the size of a gRPC message, so it must be exact. */
Test(range, a_split_response_measures_what_it_leaves_out)
{
    struct prng prng = prng_seeded(4);
    size_t splits = 0;
    for (int i = 0; i < 400; i++) {
        arena_reset(&arena);
        Etcdserverpb__RangeRequest *r = any_range(&prng);
        r->sort_target = ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__KEY;
        r->sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__ASCEND;
        struct range_split split = { .bytes_max = 1 + prng_below(&prng, 2000),
                                     .measures_rest = true };
        struct range_context c = context();
        Etcdserverpb__RangeResponse *whole;
        Etcdserverpb__RangeResponse *first;
        enum etcd_error error;
        cr_assert_eq(run(c, r, &whole, &error), RANGE_DONE, "run %d", i);
        c.split = &split;
        cr_assert_eq(run(c, r, &first, &error), RANGE_DONE, "run %d", i);
        cr_assert_eq(range_response_size(first) + split.rest_bytes, range_response_size(whole),
                     "run %d", i);
        cr_assert_eq(first->count, whole->count, "run %d", i);
        cr_assert_eq(first->more, whole->more, "run %d", i);
        cr_assert_eq(split.next_key.size > 0, first->n_kvs < whole->n_kvs, "run %d", i);
        if (split.next_key.size == 0)
            continue;
        splits++;
        cr_assert_gt(first->n_kvs, 0, "run %d", i);
        cr_assert(slice_equal(split.next_key, slice_of_pb(whole->kvs[first->n_kvs]->key)), "run %d",
                  i);
    }
    cr_assert_gt(splits, 40);
}

/* The next chunk would have a limit of 0, which means none. */
Test(range, a_sorted_response_is_not_split_at_its_limit)
{
    Etcdserverpb__RangeRequest *r = make_range(&arena, "", NULL);
    r->range_end = make_bytes(MAKE_NO_END);
    r->sort_target = ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__MOD;
    r->limit = 1;
    struct range_split split = { .bytes_max = 1 };
    struct range_context c = context();
    c.split = &split;
    Etcdserverpb__RangeResponse *got;
    enum etcd_error error;
    cr_assert_eq(run(c, r, &got, &error), RANGE_DONE);
    cr_assert(got->n_kvs == 1 && got->more);
    cr_assert_eq(split.next_key.size, 0);
}

Test(range, slow_options_agree_with_the_model)
{
    struct prng prng = prng_seeded(3);
    size_t kvs = 0;
    for (int i = 0; i < 4000; i++) {
        arena_reset(&arena);
        Etcdserverpb__RangeRequest *r = any_range(&prng);
        query = r;
        struct expected want = expect();
        Etcdserverpb__RangeResponse *got;
        enum etcd_error error;
        cr_assert_eq(run(context(), r, &got, &error), RANGE_DONE, "run %d", i);
        cr_assert_eq(got->count, (int64_t)want.total, "run %d", i);
        cr_assert_eq(got->n_kvs, want.count, "run %d", i);
        cr_assert_eq(got->more, want.more, "run %d", i);
        cr_assert_eq(got->header->revision, kv_model_revision(model));
        for (size_t k = 0; k < want.count; k++) {
            assert_kv(got->kvs[k], want.records[k]);
            assert_is_current(got->kvs[k]);
        }
        kvs += want.count;
    }
    cr_assert_gt(kvs, 4000);
}

Test(range, revisions_are_checked_in_etcds_order)
{
    int64_t newest = kv_model_revision(model);
    const struct {
        int64_t revision;
        enum etcd_error error;
    } rows[] = {
        { newest + 1, ETCD_E_FUTURE_REVISION },
        { INT64_MAX, ETCD_E_FUTURE_REVISION },
        { newest, ETCD_OK },
        { COMPACTED, ETCD_OK },
        { COMPACTED - 1, ETCD_E_COMPACTED },
        { 1, ETCD_E_COMPACTED },
        { 0, ETCD_OK },
        { -1, ETCD_OK },
        { INT64_MIN, ETCD_OK },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        Etcdserverpb__RangeRequest *r = make_range(&arena, "a", i % 2 ? MAKE_NO_END : NULL);
        r->revision = rows[i].revision;
        Etcdserverpb__RangeResponse *got;
        enum etcd_error error;
        cr_assert_eq(run(context(), r, &got, &error),
                     rows[i].error == ETCD_OK ? RANGE_DONE : RANGE_REFUSED);
        cr_assert_eq(error, rows[i].error, "row %zu", i);
    }
}

/* Keys after the page are counted but not visited. */
Test(range, a_limited_range_visits_only_its_page)
{
    Etcdserverpb__RangeRequest *r = make_range(&arena, "\x01", MAKE_NO_END);
    query = r;
    size_t total = expect().total;
    cr_assert_gt(total, 8);
    Etcdserverpb__RangeResponse *got;
    enum etcd_error error;
    for (int i = 0; i < 4; i++) {
        struct range_context c = context();
        r->limit = i < 2 ? 3 : 0;
        r->count_only = i >= 2;
        c.steps_max = i < 2 ? 5 : 1; /* the range, the page and the next key */
        cr_assert_eq(run(c, r, &got, &error), RANGE_DONE);
        cr_assert_eq(got->n_kvs, i < 2 ? 3 : 0);
        cr_assert_eq(got->more, i < 2);
        cr_assert_eq(got->count, (int64_t)total);
        c.steps_max--;
        cr_assert_eq(run(c, r, &got, &error), RANGE_NO_STEPS);
    }
}

/* Returns the extra steps that the model's long keys cost, beyond one for the range and one per
 * live key. */
static uint64_t steps_of_long_keys(const Etcdserverpb__RangeRequest *r)
{
    struct key_range keys = key_range_of(r->key, r->range_end);
    struct kv_range range = range_of_keys(&keys, kv_model_revision(model));
    struct kv_cursor *cursor;
    uint64_t steps = 0;
    cr_assert_eq(kv_cursor_open(view, &range, &arena, &cursor), KV_OK);
    for (bool found = true; found;) {
        struct kv_record record;
        cr_assert_eq(kv_cursor_next(cursor, &record, &found), KV_OK);
        steps += kv_cursor_take_steps(cursor) + (found && record.tombstone);
    }
    kv_cursor_close(cursor);
    return steps;
}

Test(range, steps_and_memory_are_bounded)
{
    Etcdserverpb__RangeRequest *r = make_range(&arena, "\x01", MAKE_NO_END);
    query = r;
    size_t total = expect().total;
    cr_assert_gt(total, 4);
    Etcdserverpb__RangeResponse *got;
    enum etcd_error error;
    for (uint64_t steps = 0; steps <= total; steps++) {
        struct range_context c = context();
        c.steps_max = steps;
        cr_assert_eq(run(c, r, &got, &error), RANGE_NO_STEPS);
    }
    struct range_context c = context();
    c.steps_max = total + 1 + steps_of_long_keys(r);
    cr_assert_eq(run(c, r, &got, &error), RANGE_DONE);
    c.steps_max = 0;
    cr_assert_eq(run(c, make_range(&arena, "a", NULL), &got, &error), RANGE_NO_STEPS);
    for (size_t bytes = 0; bytes < 64 << 10; bytes += 500) {
        struct arena small;
        arena_init(&small, bytes);
        c = context();
        c.arena = &small;
        enum range_outcome outcome = run(c, r, &got, &error);
        cr_assert(outcome == RANGE_TOO_LARGE || outcome == RANGE_DONE);
        arena_done(&small);
    }
}

/* A job counts unflushed keys by iterating over them, with no limit on the steps. */
Test(range, a_job_counts_any_number_of_unflushed_keys)
{
    enum { KEYS = 40000 };
    int64_t revision = kv_model_revision(model);
    kv_view_close(view);
    for (int i = 0; i < KEYS; i++) {
        char key[24];
        snprintf(key, sizeof key, "zz-many-%06d", i);
        revision++;
        struct kv_record record = { .key = slice_of_text(key),
                                    .mod = { .main = revision },
                                    .create_revision = revision,
                                    .version = 1 };
        cr_assert_eq(kv_insert(kv, &record), KV_OK);
    }
    cr_assert_eq(kv_view_open(kv, &view), KV_OK);
    Etcdserverpb__RangeRequest *r = make_range(&arena, "zz-many-", "zz-many.");
    r->limit = 1;
    struct range_context c = context();
    c.revision = revision;
    c.on_loop = false;
    Etcdserverpb__RangeResponse *response;
    enum etcd_error error;
    cr_assert_eq(run(c, r, &response, &error), RANGE_DONE);
    cr_assert_eq(response->count, KEYS);
    cr_assert_eq(response->n_kvs, 1);

    /* With the loop's help, it takes hardly any. */
    int64_t unflushed;
    c.unflushed = &unflushed;
    c.steps_max = 16;
    r->revision = revision - 3;
    cr_assert(range_count_unflushed(view, revision, r, &unflushed));
    cr_assert_eq(run(c, r, &response, &error), RANGE_DONE);
    cr_assert_eq(response->count, KEYS - 3);
}

/* ---- ranges larger than one batch ---- */

enum { LONG_KEYS = 3 * KV_BATCH_MAX };

static struct slice long_key(uint32_t number)
{
    static char key[24];
    snprintf(key, sizeof key, "zz-long-%06u", number);
    return slice_of_text(key);
}

/* Puts keys whose value equals the key. In the first half they alternate between the store and the
 * memtable, and in the second half all are in the store. */
static int64_t long_keys_put(void)
{
    int64_t revision = kv_model_revision(model);
    kv_view_close(view);
    for (int pass = 0; pass < 2; pass++) {
        for (uint32_t i = 0; i < LONG_KEYS; i++) {
            if ((i % 2 == 0 || i > LONG_KEYS / 2) != (pass == 0))
                continue;
            struct kv_record record =
                store_rig_record(long_key(i), long_key(i), (struct kv_revision){ ++revision, 0 });
            cr_assert_eq(kv_insert(kv, &record), KV_OK);
        }
        if (pass == 1)
            break;
        cr_assert(kv_freeze(kv));
        struct store_flush flush = store_rig_flush_of(&store, kv_frozen(kv), NULL, 0);
        flush.state.revision = revision;
        cr_assert_eq(store_rig_flush(&store, &flush), STORE_OK);
        kv_flushed(kv);
    }
    cr_assert_eq(kv_view_open(kv, &view), KV_OK);
    return revision;
}

Test(range, a_multi_batch_range_is_correct_for_any_limit)
{
    static const size_t limits[] = { 0,
                                     1,
                                     KV_BATCH_MAX - 1,
                                     KV_BATCH_MAX,
                                     KV_BATCH_MAX + 1,
                                     2 * KV_BATCH_MAX,
                                     LONG_KEYS - 1,
                                     LONG_KEYS,
                                     LONG_KEYS + 1 };
    int64_t revision = long_keys_put();
    Etcdserverpb__RangeRequest *r = make_range(&arena, "zz-long-", "zz-long.");
    for (size_t l = 0; l < sizeof limits / sizeof limits[0]; l++) {
        r->limit = (int64_t)limits[l];
        size_t wanted = limits[l] == 0 || limits[l] > LONG_KEYS ? LONG_KEYS : limits[l];
        struct range_context c = context();
        c.revision = revision;
        Etcdserverpb__RangeResponse *got;
        enum etcd_error error;
        cr_assert_eq(run(c, r, &got, &error), RANGE_DONE);
        cr_assert_eq(got->count, LONG_KEYS);
        cr_assert_eq(got->more, wanted < LONG_KEYS);
        cr_assert_eq(got->n_kvs, wanted);
        for (uint32_t i = 0; i < wanted; i++) {
            cr_assert(slice_equal(slice_of_pb(got->kvs[i]->key), long_key(i)));
            cr_assert(slice_equal(slice_of_pb(got->kvs[i]->value), long_key(i)));
        }
    }
}

/* ---- a limit after a sort ---- */

/* The values differ only in their last byte, and many of them tie. */
static int64_t similar_values_put(void)
{
    enum { KEYS = 1000 };
    static uint8_t value[1000];
    int64_t revision = kv_model_revision(model);
    kv_view_close(view);
    for (uint32_t i = 0; i < KEYS; i++) {
        value[sizeof value - 1] = (uint8_t)(i * 13);
        struct kv_record record =
            store_rig_record(long_key(i * 7 % KEYS), slice_of(value, sizeof value),
                             (struct kv_revision){ ++revision, 0 });
        cr_assert_eq(kv_insert(kv, &record), KV_OK);
    }
    cr_assert_eq(kv_view_open(kv, &view), KV_OK);
    return revision;
}

Test(range, a_sort_with_a_limit_needs_memory_only_for_its_result)
{
    struct range_context c = context();
    c.revision = similar_values_put();
    c.view = view;
    Etcdserverpb__RangeRequest *r = make_range(&arena, "zz-long-", "zz-long.");
    r->min_mod_revision = c.revision - 900;
    for (uint32_t i = 0; i < 5 * 3 * 2; i++) {
        Etcdserverpb__RangeResponse *all;
        Etcdserverpb__RangeResponse *got;
        enum etcd_error error;
        r->sort_target = (Etcdserverpb__RangeRequest__SortTarget)(i % 5);
        r->sort_order = (Etcdserverpb__RangeRequest__SortOrder)(i % 3);
        r->limit = 0;
        c.visible_changes = i % 2; /* in the middle of a transaction */
        c.arena = &arena;
        cr_assert_eq(run(c, r, &all, &error), RANGE_DONE);
        struct arena small = { .bytes_max = 16 << 10 };
        c.arena = &small;
        r->limit = 10;
        cr_assert_eq(run(c, r, &got, &error), RANGE_DONE, "run %u", i);
        cr_assert(got->n_kvs == 10 && got->more && got->count == all->count, "run %u", i);
        for (size_t k = 0; k < got->n_kvs; k++)
            cr_assert_eq(got->kvs[k]->mod_revision, all->kvs[k]->mod_revision, "run %u", i);
        r->limit = INT64_MAX;
        cr_assert_eq(run(c, r, &got, &error), RANGE_TOO_LARGE, "run %u", i);
        arena_done(&small);
    }
}
