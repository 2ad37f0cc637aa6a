#include <criterion/criterion.h>
#include <stdio.h>

#include "proto/pb_arena.h"
#include "proto/watch_response.h"
#include "server/watch/batch.h"
#include "tests/support/machine_rig.h"

enum { RANGES = 5000, PUTS = 4, STEPS = 100, BUCKETS = 16 };

static struct machine_rig rig;
static struct range_index ranges_index;
static struct hub_range ranges[RANGES];
static char ends[RANGES][8];
static struct kv_view *view;
static struct watch_batch batch;

/* Revision 2 puts PUTS keys, all of which are in every range. */
static void setup(void)
{
    static struct range_node *buckets[BUCKETS];
    static const char *const keys[PUTS] = { "b", "c", "d", "e" };
    machine_rig_init(&rig);
    range_index_init(&ranges_index, buckets, BUCKETS, hash_seed_fixed(42));
    make_txn *txn = make_txn_empty(&rig.arena);
    for (int i = 0; i < PUTS; i++)
        make_then(&rig.arena, txn, make_op_put(&rig.arena, keys[i], "v"));
    bool succeeded;
    cr_assert_eq(machine_rig_txn(&rig, txn, &succeeded), ETCD_OK);
    cr_assert_eq(kv_view_open(rig.kv, &view), KV_OK);
}

static void done(void)
{
    watch_batch_done(&batch);
    kv_view_close(view);
    machine_rig_done(&rig);
}

TestSuite(watch_batch, .init = setup, .fini = done);

static void begin(int range_count, uint32_t kind, uint64_t matches_max)
{
    for (int i = 0; i < range_count; i++) {
        snprintf(ends[i], sizeof ends[i], "z%04d", i % RANGES);
        ranges[i].node.range =
            (struct key_range){ .start = slice_of_text("a"), .end = slice_of_text(ends[i]) };
        ranges[i].node.kind = kind;
        range_index_add(&ranges_index, &ranges[i].node);
    }
    watch_batch_init(&batch, &(struct watch_batch_options){ .records_max = UINT64_MAX,
                                                            .matches_max = matches_max,
                                                            .bytes_max = SIZE_MAX,
                                                            .range_bytes_max = SIZE_MAX,
                                                            .memory_max = 64 << 20 });
    watch_batch_begin(&batch, &ranges_index, view, 2, 2, 0);
}

static int fills_until_done(void)
{
    int fills = 1;
    enum watch_batch_result result;
    while ((result = watch_batch_fill(&batch, STEPS)) == WATCH_BATCH_MORE)
        fills++;
    cr_assert_eq(result, WATCH_BATCH_DONE);
    return fills;
}

Test(watch_batch, each_matching_range_is_a_step)
{
    begin(RANGES, 0, UINT64_MAX);
    cr_assert_geq(fills_until_done(), RANGES * PUTS / STEPS);
    for (int i = 0; i < RANGES; i++)
        cr_assert_eq(ranges[i].event_count, PUTS);
}

Test(watch_batch, a_range_that_filters_the_event_is_a_step_too)
{
    begin(RANGES, HUB_NO_PUTS, UINT64_MAX);
    cr_assert_geq(fills_until_done(), RANGES * PUTS / STEPS);
    cr_assert_null(watch_batch_take(&batch));
}

Test(watch_batch, the_range_at_which_it_paused_may_be_removed)
{
    begin(RANGES, HUB_NO_PUTS, UINT64_MAX);
    struct hub_range *last = &ranges[RANGES - 1];
    last->node.kind = 0;
    cr_assert_eq(watch_batch_fill(&batch, STEPS), WATCH_BATCH_MORE);
    for (int i = 0; i < 2 * STEPS; i++) {
        range_index_remove(&ranges_index, &ranges[i].node);
        memset(ends[i], 0xff, sizeof ends[i]);
    }
    fills_until_done();
    cr_assert_eq(last->event_count, PUTS);
}

/* Revisions 3 to 12 put the keys "x" and "y" in turn. Range 0 covers the first, and 1 the second.
 */
static void begin_two_keys(void)
{
    static const char *const keys[] = { "x", "y" };
    kv_view_close(view);
    for (int i = 0; i < 10; i++) {
        make_txn *txn = make_txn_empty(&rig.arena);
        make_then(&rig.arena, txn, make_op_put(&rig.arena, keys[i % 2], "v"));
        bool succeeded;
        cr_assert_eq(machine_rig_txn(&rig, txn, &succeeded), ETCD_OK);
    }
    cr_assert_eq(kv_view_open(rig.kv, &view), KV_OK);
    begin(0, 0, UINT64_MAX);
    for (int i = 0; i < 2; i++) {
        ranges[i].node.range = key_range_point(slice_of_text(keys[i]));
        range_index_add(&ranges_index, &ranges[i].node);
    }
    watch_batch_begin(&batch, &ranges_index, view, 3, 12, 0);
}

Test(watch_batch, a_range_gets_no_events_that_its_watchers_already_have)
{
    begin_two_keys();
    ranges[1].first = 10;
    fills_until_done();
    cr_assert(ranges[0].event_count == 5 && ranges[1].event_count == 2);
    cr_assert_eq(batch.bytes, ranges[0].bytes + ranges[1].bytes);
}

Test(watch_batch, each_range_has_its_own_limit)
{
    enum { EVENT_BYTES = 16 };
    begin_two_keys();
    batch.options.range_bytes_max = 3 * EVENT_BYTES;
    fills_until_done();
    cr_assert_eq(ranges[0].events[0]->bytes.size, EVENT_BYTES);
    cr_assert(ranges[0].event_count == 3 && ranges[1].event_count == 2);
    cr_assert_eq(batch.revision, 7);
}

Test(watch_batch, matches_have_a_limit)
{
    begin(RANGES, 0, RANGES);
    cr_assert_eq(watch_batch_fill(&batch, UINT64_MAX), WATCH_BATCH_FULL);
    cr_assert_eq(batch.matches, RANGES + 1);
}

Test(watch_batch, filtered_matches_count_toward_the_limit)
{
    begin(RANGES, HUB_NO_PUTS, RANGES);
    cr_assert_eq(watch_batch_fill(&batch, UINT64_MAX), WATCH_BATCH_FULL);
    cr_assert_eq(batch.matches, RANGES + 1);
}

Test(watch_batch, a_single_range_filters_any_number_of_events)
{
    begin(1, HUB_NO_PUTS, 1);
    fills_until_done();
}

Test(watch_batch, a_single_range_gets_any_number_of_events)
{
    begin(1, 0, 1);
    fills_until_done();
    cr_assert_eq(ranges[0].event_count, PUTS);
}

/* ---- large values ---- */

enum { LARGE_BYTES = 2 * HUB_LARGE_EVENT_BYTES, VERSIONS = 3 };

/* Version 0 is the value from setup. */
static const char *value_of(int version)
{
    static char values[VERSIONS][LARGE_BYTES + 1];
    return version == 0 ? "v" : memset(values[version - 1], 'a' + version, LARGE_BYTES);
}

/* Puts each version of "b" and then deletes it. The flushed versions are stored compressed. */
static void fill_large(int flushed, size_t borrowed_bytes_max)
{
    kv_view_close(view);
    for (int version = 1; version <= VERSIONS + 1; version++) {
        make_txn *txn = make_txn_empty(&rig.arena);
        make_then(&rig.arena, txn,
                  version <= VERSIONS ? make_op_put(&rig.arena, "b", value_of(version))
                                      : make_op_delete(&rig.arena, "b", "c"));
        bool succeeded;
        cr_assert_eq(machine_rig_txn(&rig, txn, &succeeded), ETCD_OK);
        if (version == flushed)
            machine_rig_flush(&rig);
    }
    cr_assert_eq(kv_view_open(rig.kv, &view), KV_OK);
    begin(1, HUB_PREV_KV, UINT64_MAX);
    batch.options.borrowed_bytes_max = borrowed_bytes_max;
    watch_batch_begin(&batch, &ranges_index, view, 3, 3 + VERSIONS, 0);
    fills_until_done();
    cr_assert_eq(ranges[0].event_count, VERSIONS + 1);
}

static void expect_version(int i, struct slice packed)
{
    const Etcdserverpb__WatchResponse *r = (const Etcdserverpb__WatchResponse *)pb_arena_unpack(
        &rig.arena, &etcdserverpb__watch_response__descriptor, packed);
    cr_assert(r && r->n_events == 1);
    const char *value = i < VERSIONS ? value_of(i + 1) : "";
    cr_assert(slice_equal(slice_of_pb(r->events[0]->kv->value), slice_of_text(value)));
    cr_assert(slice_equal(slice_of_pb(r->events[0]->prev_kv->value), slice_of_text(value_of(i))));
}

static void expect_copies(void)
{
    for (int i = 0; i <= VERSIONS; i++) {
        uint8_t to[3 * LARGE_BYTES];
        expect_version(i, slice_of(to, (size_t)(hub_event_copy(to, ranges[0].events[i]) - to)));
    }
}

Test(watch_batch, large_values_are_borrowed_until_the_batch_is_detached)
{
    fill_large(0, SIZE_MAX);
    cr_assert_eq(batch.borrowed_bytes / LARGE_BYTES, 2 * VERSIONS);
    expect_copies();
    watch_batch_detach(&batch);
    for (int i = 0; i <= VERSIONS; i++)
        expect_version(i, ranges[0].events[i]->bytes);
    expect_copies();
}

Test(watch_batch, decompressed_values_are_not_borrowed)
{
    fill_large(VERSIONS - 1, SIZE_MAX);
    cr_assert_eq(batch.borrowed_bytes / LARGE_BYTES, 2);
    expect_copies();
}

Test(watch_batch, borrowing_has_a_limit)
{
    fill_large(0, LARGE_BYTES);
    cr_assert_eq(batch.borrowed_bytes, LARGE_BYTES);
    expect_copies();
}
