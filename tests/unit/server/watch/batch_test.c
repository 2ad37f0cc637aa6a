#include <criterion/criterion.h>
#include <stdio.h>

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
