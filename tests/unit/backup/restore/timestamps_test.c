#include "backup/restore/timestamps.h"

#include <criterion/criterion.h>

#include "backup/restore/recovery_target.h"
#include "tests/support/archive_rig.h"

enum { MINUTE_MS = 60000 };

static struct archive_rig rig;
static struct catalog catalog;
static struct error error;

static void setup(void)
{
    archive_rig_begin(&rig);
}

static void teardown(void)
{
    catalog_done(&catalog);
    archive_rig_end(&rig);
}

TestSuite(timestamps, .init = setup, .fini = teardown);

/* Creates a base backup at entry 10, and then a segment of ten entries for each time up to a 0. */
static void archive_make(uint64_t base_minute, const uint64_t *minutes)
{
    archive_rig_log(&rig, 10, MINUTE_MS);
    archive_rig_base(&rig, base_minute * MINUTE_MS);
    for (; *minutes > 0; minutes++)
        archive_rig_log(&rig, 10, *minutes * MINUTE_MS);
    archive_rig_catalog(&rig, &catalog);
}

static uint64_t last_doubtful(uint64_t index, uint64_t entry_minute, uint64_t minute)
{
    uint64_t last;
    cr_assert(timestamps_scan_after(&catalog, &rig.worker_pool, index, entry_minute * MINUTE_MS,
                                    minute * MINUTE_MS, &last, &error),
              "%s", error.message);
    return last;
}

Test(timestamps, finds_the_entries_that_a_fast_clock_would_hide)
{
    archive_make(1, (const uint64_t[]){ 2, 63, 5, 6, 70, 0 });
    cr_assert_eq(last_doubtful(11, 2, 1), 0);
    cr_assert_eq(last_doubtful(21, 63, 4), 30); /* they were written between minutes 2 and 5 */
    cr_assert_eq(last_doubtful(21, 63, 5), 40);
    cr_assert_eq(last_doubtful(21, 63, 62), 50);
    cr_assert_eq(last_doubtful(51, 70, 64), 0);
}

Test(timestamps, finds_later_timestamps_before_an_entry)
{
    struct timestamps_before before;
    archive_make(1, (const uint64_t[]){ 62, 63, 64, 5, 66, 0 });
    cr_assert(
        timestamps_scan_before(&catalog, &rig.worker_pool, 55, 62 * MINUTE_MS, &before, &error));
    cr_assert_eq(before.newest_ms, 64 * MINUTE_MS);
    cr_assert_eq(before.revision, 20);
}

Test(timestamps, a_first_base_backup_from_a_fast_clock_does_not_hide_its_timeline)
{
    archive_make(62, (const uint64_t[]){ 63, 4, 5, 70, 0 });
    cr_assert(timestamps_timeline_has(&catalog, 4 * MINUTE_MS));
    cr_assert_not(timestamps_timeline_has(&catalog, 3 * MINUTE_MS));
}

Test(timestamps, finds_later_timestamps_before_a_fork)
{
    struct timestamps_before before;
    archive_make(1, (const uint64_t[]){ 62, 63, 64, 65, 0 });
    catalog_done(&catalog);
    archive_rig_fork(&rig, (struct timeline_record){ .parent_index = 35 });
    archive_rig_fork(&rig, (struct timeline_record){ .parent_index = 35 });
    archive_rig_base(&rig, 5 * MINUTE_MS);
    archive_rig_log(&rig, 10, 6 * MINUTE_MS);
    archive_rig_catalog(&rig, &catalog);
    cr_assert(
        timestamps_scan_before(&catalog, &rig.worker_pool, 35, 62 * MINUTE_MS, &before, &error),
        "%s", error.message);
    cr_assert_eq(before.newest_ms, 64 * MINUTE_MS, "entries after the fork do not count");
    cr_assert_eq(before.revision, 20);
    cr_assert(before.is_in_ancestor);
}

static uint32_t timeline_at(uint64_t minute, uint64_t now_minute)
{
    struct recovery_target target = { .kind = RECOVERY_TARGET_TIME,
                                      .wall_ms = minute * MINUTE_MS,
                                      .now_ms = now_minute * MINUTE_MS };
    catalog_done(&catalog);
    archive_rig_catalog(&rig, &catalog);
    cr_assert(recovery_target_timeline_find(&target, &catalog));
    return timeline_number(&catalog.timeline.id);
}

Test(timestamps, a_restore_that_is_stamped_in_the_future_may_precede_any_time)
{
    archive_make(1, (const uint64_t[]){ 2, 3, 0 });
    archive_rig_fork(&rig, (struct timeline_record){ .parent_index = 30,
                                                     .reason = EPOCH_RESTORE,
                                                     .began_ms = 64 * MINUTE_MS });
    archive_rig_base(&rig, 64 * MINUTE_MS);
    cr_assert_eq(timeline_at(5, 70), 1, "the parent was current at that time");
    cr_assert_eq(timeline_at(5, 6), 2);
}
