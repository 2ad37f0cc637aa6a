#include "backup/restore/verify.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/support/archive_rig.h"

#define DAY_MS ((uint64_t)24 * 60 * 60 * 1000)

static struct archive_rig rig;
static struct base bases[2];

static void setup(void)
{
    archive_rig_begin(&rig);
    archive_rig_log(&rig, 5, DAY_MS);
    bases[0] = archive_rig_base(&rig, DAY_MS);
    archive_rig_log(&rig, 5, 2 * DAY_MS);
    archive_rig_log(&rig, 5, 2 * DAY_MS);
    bases[1] = archive_rig_base(&rig, 3 * DAY_MS);
    archive_rig_log(&rig, 5, 3 * DAY_MS);
}

static void teardown(void)
{
    archive_rig_end(&rig);
}

TestSuite(verify, .init = setup, .fini = teardown);

static char problems[4096];
static struct damage_check *running; /* NULL: nothing is recorded */

static void on_problem(void *owner, const char *text)
{
    (void)owner;
    size_t size = strlen(problems);
    snprintf(problems + size, sizeof problems - size, "%s\n", text);
}

static void on_progress(void *owner, uint64_t bytes, uint64_t total)
{
    (void)owner;
    cr_assert_leq(bytes, total);
}

static struct verify_result verify_catalog(struct catalog *catalog, uint64_t window_ms,
                                           struct sample sample)
{
    struct verify_result result;
    struct error error = { 0 };
    const struct verify_options options = { .catalog = catalog,
                                            .worker_pool = rig.worker_pool,
                                            .sample = sample,
                                            .window_ms = window_ms,
                                            .damage = running,
                                            .problem = on_problem,
                                            .progress = on_progress };
    problems[0] = '\0';
    cr_assert(verify_run(&options, &result, &error), "%s", error.message);
    return result;
}

static struct verify_result verify_sample(uint64_t window_ms, struct sample sample)
{
    struct catalog catalog;
    archive_rig_catalog(&rig, &catalog);
    struct verify_result result = verify_catalog(&catalog, window_ms, sample);
    catalog_done(&catalog);
    return result;
}

static struct verify_result verify(uint64_t window_ms)
{
    return verify_sample(window_ms, (struct sample){ .days = 1 });
}

/* Flips a bit in the middle of the object. */
static void damage(struct object_path name)
{
    uint8_t *bytes;
    size_t size;
    cr_assert_eq(repository_get_whole(rig.repository, name.text, 1 << 20, &bytes, &size),
                 REPOSITORY_OK);
    bytes[size / 2] ^= 1;
    cr_assert_eq(
        repository_put(rig.repository, name.text, REPOSITORY_REPLACE, slice_of(bytes, size)),
        REPOSITORY_OK);
    free(bytes);
}

Test(verify, an_intact_archive_has_no_problems)
{
    struct verify_result result = verify(14 * DAY_MS);
    cr_assert_str_eq(problems, "");
    cr_assert_eq(result.objects, 6);
    cr_assert_eq(result.since_ms, DAY_MS);
}

Test(verify, reports_a_damaged_file_and_the_remaining_window)
{
    damage(path_segment(&rig.timeline, 11));
    struct verify_result result = verify(14 * DAY_MS);
    cr_assert_eq(result.problems, 2, "%s", problems);
    cr_assert_not_null(strstr(problems, "log/999999999999/9999/9988-00000000000000000011.seg: "),
                       "%s", problems);
    cr_assert_not_null(strstr(problems, "is missing entries 11 to 15"), "%s", problems);
    cr_assert_eq(result.since_ms, 3 * DAY_MS);
}

Test(verify, a_missing_segment_is_a_problem_only_within_the_window)
{
    cr_assert_eq(repository_remove(rig.repository, path_segment(&rig.timeline, 6).text),
                 REPOSITORY_OK);
    cr_assert_eq(verify(2 * DAY_MS).problems, 1, "%s", problems);
    cr_assert_eq(verify(DAY_MS).problems, 1, "%s",
                 problems); /* day 2 needs the first base backup */
    cr_assert_eq(verify(0).problems, 0, "%s", problems);
}

/* One leader hit a gap and restarted the log after it. The next leader filled the gap. */
Test(verify, a_filled_gap_is_not_a_problem)
{
    rig.checksum = 0;
    archive_rig_log(&rig, 5, 3 * DAY_MS);
    cr_assert_eq(verify(14 * DAY_MS).problems, 0, "%s", problems);
    rig.checksum = 1;
    archive_rig_log(&rig, 5, 3 * DAY_MS);
    cr_assert_eq(verify(14 * DAY_MS).problems, 1, "%s", problems);
}

Test(verify, a_damaged_base_backup_is_not_restorable)
{
    damage(path_base_manifest(&rig.timeline, bases[0].pos.index));
    cr_assert_eq(verify(14 * DAY_MS).problems, 1, "%s", problems);
    damage(path_base_manifest(&rig.timeline, bases[0].pos.index)); /* undo the damage */
    damage(base_file_name(&bases[0], 0));
    struct verify_result result = verify(14 * DAY_MS);
    cr_assert_eq(result.problems, 1, "%s", problems);
    cr_assert_eq(result.since_ms, 3 * DAY_MS);
}

/* ---- sampling ---- */

static struct verify_result check(void)
{
    return verify_sample(14 * DAY_MS, (struct sample){ .days = 0 });
}

/* The first base backup has one segment before it and two after it. The second has one after it. */
Test(verify, the_newest_base_backup_is_sampled_daily_and_others_once_per_cycle)
{
    enum { DAYS = 7 };
    const size_t objects[DAYS] = { 2, 2, 6, 2, 2, 2, 2 };
    for (uint64_t day = DAYS; day < 3 * DAYS; day++) {
        const struct sample sample = { .days = DAYS, .wall_ms = day * DAY_MS + 1 };
        struct verify_result result = verify_sample(14 * DAY_MS, sample);
        cr_assert_eq(result.objects, objects[day % DAYS], "day %d: %zu", (int)day, result.objects);
        cr_assert_eq(result.problems, 0, "%s", problems);
        cr_assert_eq(result.since_ms, DAY_MS);
    }
}

Test(verify, a_damaged_file_is_found_on_the_day_it_is_sampled)
{
    damage(path_segment(&rig.timeline, 11));
    cr_assert_eq(check().problems, 0, "%s", problems);
    cr_assert_eq(verify_sample(14 * DAY_MS, (struct sample){ 7, 10 * DAY_MS }).problems, 0);
    cr_assert_eq(verify_sample(14 * DAY_MS, (struct sample){ 7, 9 * DAY_MS }).problems, 2);
}

static void lose(struct object_path name)
{
    cr_assert_eq(repository_remove(rig.repository, name.text), REPOSITORY_OK);
}

Test(verify, a_check_finds_missing_files)
{
    struct verify_result result = check();
    cr_assert_eq(result.problems, 0, "%s", problems);
    cr_assert_eq(result.objects, 0);
    cr_assert_eq(result.since_ms, DAY_MS);
    lose(base_file_name(&bases[1], 0));
    cr_assert_eq(check().problems, 1, "%s", problems);
    cr_assert_not_null(strstr(problems, "-000000: the file is missing"), "%s", problems);
    lose(path_segment(&rig.timeline, 11));
    cr_assert_eq(check().problems, 2, "%s", problems);
    cr_assert_not_null(strstr(problems, "is missing entries 11 to 15"), "%s", problems);
}

/* `backup prune` removes a base backup after the check has started. */
Test(verify, a_check_does_not_report_files_that_are_being_pruned)
{
    struct catalog catalog;
    archive_rig_catalog(&rig, &catalog);
    lose(path_base_manifest(&rig.timeline, bases[0].pos.index));
    lose(base_file_name(&bases[0], 0));
    struct verify_result result =
        verify_catalog(&catalog, 14 * DAY_MS, (struct sample){ .days = 0 });
    catalog_done(&catalog);
    cr_assert_eq(result.problems, 0, "%s", problems);
    cr_assert_eq(result.since_ms, 3 * DAY_MS);
}

/* The segment comes from a different history. */
Test(verify, a_check_compares_the_checksums_of_adjacent_segments)
{
    rig.checksum = 1;
    archive_rig_log(&rig, 5, 3 * DAY_MS);
    cr_assert_eq(check().problems, 1, "%s", problems);
    cr_assert_not_null(strstr(problems, "does not continue"), "%s", problems);
}

Test(verify, the_window_ends_at_the_first_gap_after_an_intact_base_backup)
{
    for (uint64_t day = 4; day <= 6; day++)
        archive_rig_log(&rig, 5, day * DAY_MS);
    lose(path_segment(&rig.timeline, 11));
    cr_assert_eq(check().until_ms, 6 * DAY_MS);
    lose(path_segment(&rig.timeline, 26));
    cr_assert_eq(check().until_ms, 4 * DAY_MS);
    lose(base_file_name(&bases[1], 0));
    cr_assert_eq(check().until_ms, 2 * DAY_MS);
    lose(base_file_name(&bases[0], 0));
    cr_assert_eq(check().until_ms, 0);
}

/* Appends entries that are stamped `early_ms` before the newest base backup. */
static uint64_t end_after_early_entries(uint64_t early_ms)
{
    struct catalog catalog;
    archive_rig_log(&rig, 5, 4 * DAY_MS - early_ms);
    archive_rig_catalog(&rig, &catalog);
    uint64_t end_ms = catalog_end(&catalog).wall_ms;
    catalog_done(&catalog);
    cr_assert_eq(check().until_ms, end_ms);
    return end_ms;
}

Test(verify, a_write_in_flight_during_a_base_backup_does_not_shorten_the_window)
{
    archive_rig_base(&rig, 4 * DAY_MS);
    cr_assert_eq(end_after_early_entries(69), 4 * DAY_MS);
}

Test(verify, a_base_backup_from_a_fast_clock_does_not_extend_the_window)
{
    archive_rig_base(&rig, 4 * DAY_MS);
    cr_assert_eq(end_after_early_entries(DAY_MS), 3 * DAY_MS);
}

/* ---- gaps next to base backups ---- */

Test(verify, the_first_segment_after_a_base_backup_is_needed)
{
    lose(path_segment(&rig.timeline, 1));
    cr_assert_eq(check().problems, 0, "%s", problems);
    lose(path_segment(&rig.timeline, 6));
    struct verify_result result = check();
    cr_assert_str_eq(problems, "the log is missing entries 6 to 10\n");
    cr_assert_eq(result.since_ms, 3 * DAY_MS);
}

Test(verify, a_gap_after_the_newest_base_backup_is_a_problem_in_any_window)
{
    archive_rig_log(&rig, 5, 4 * DAY_MS);
    for (uint64_t index = 1; index <= 16; index += 5)
        lose(path_segment(&rig.timeline, index));
    struct verify_result result = verify(0);
    cr_assert_str_eq(problems, "the log is missing entries 16 to 20\n");
    cr_assert_eq(result.since_ms, 0);
    cr_assert_eq(result.until_ms, 3 * DAY_MS);
}

Test(verify, a_log_that_ends_before_a_base_backup_shortens_the_window)
{
    lose(path_segment(&rig.timeline, 11));
    lose(path_segment(&rig.timeline, 16));
    struct verify_result result = verify_sample(14 * DAY_MS, (struct sample){ 0, 3 * DAY_MS });
    cr_assert_str_eq(problems, ""); /* the segment may still be uploading */
    cr_assert_eq(result.since_ms, 3 * DAY_MS);
    verify_sample(14 * DAY_MS, (struct sample){ 0, 4 * DAY_MS });
    cr_assert_str_eq(problems, "the log is missing entries 11 to 15\n");
}

Test(verify, a_timestamp_in_the_future_hides_no_gap)
{
    archive_rig_log(&rig, 5, 900 * DAY_MS);
    lose(path_segment(&rig.timeline, 6));
    struct verify_result result = verify_sample(14 * DAY_MS, (struct sample){ 0, 4 * DAY_MS });
    cr_assert_eq(result.problems, 1, "%s", problems);
    cr_assert_eq(result.ambiguous_from_ms, 4 * DAY_MS);
    cr_assert_eq(result.ambiguous_to_ms, 900 * DAY_MS);
}

Test(verify, reports_the_times_that_a_wrong_clock_made_ambiguous)
{
    cr_assert_eq(check().ambiguous_to_ms, 0);
    archive_rig_log(&rig, 5, 5 * DAY_MS);
    archive_rig_log(&rig, 5, 4 * DAY_MS);
    cr_assert_eq(check().ambiguous_from_ms, 4 * DAY_MS);
    cr_assert_eq(check().ambiguous_to_ms, 5 * DAY_MS);
}

Test(verify, a_timeline_without_a_base_backup_continues_its_parent)
{
    archive_rig_fork(&rig, (struct timeline_record){ .parent_index = 20, .began_ms = 4 * DAY_MS });
    archive_rig_log(&rig, 1, 4 * DAY_MS);
    cr_assert_eq(check().problems, 0, "%s", problems);
    cr_assert_eq(check().until_ms, 4 * DAY_MS);
}

/* ---- restore points ---- */

static bool is_restorable(uint64_t index, int64_t revision)
{
    struct catalog catalog;
    struct error error = { 0 };
    const struct restore_point point = { .index = index, .revision = revision };
    archive_rig_catalog(&rig, &catalog);
    bool is = verify_restore_point(&catalog, &rig.worker_pool, &point, &error);
    catalog_done(&catalog);
    cr_assert(is || error_is_set(&error));
    return is;
}

Test(verify, a_restore_point_needs_a_base_backup_and_the_log_after_it)
{
    cr_assert(is_restorable(20, 20) && is_restorable(12, 12) && is_restorable(0, 12));
    cr_assert_not(is_restorable(21, 21) || is_restorable(0, 21));
    cr_assert_not(is_restorable(4, 4) || is_restorable(0, 4));
    cr_assert_not(is_restorable(12, 3), "a position in another history");
    lose(path_segment(&rig.timeline, 6));
    cr_assert_not(is_restorable(12, 12) || is_restorable(0, 12));
    cr_assert(is_restorable(5, 5) && is_restorable(20, 20));
    lose(base_file_name(&bases[1], 0));
    cr_assert_not(is_restorable(20, 20));
}

Test(verify, a_restore_point_reveals_that_the_last_segment_is_missing)
{
    struct error error;
    const struct restore_point point = { .name = "m", .index = 20, .revision = 20 };
    cr_assert_eq(restore_point_put(rig.repository, &rig.timeline, &point, &error), FETCH_OK);
    cr_assert_eq(check().problems, 0, "%s", problems);
    lose(path_segment(&rig.timeline, 16));
    cr_assert_eq(check().problems, 1, "%s", problems);
    cr_assert_not_null(strstr(problems, "restore-points/m: "), "%s", problems);
}

Test(verify, a_restore_point_is_not_given_up_for_a_problem_that_may_have_a_remedy)
{
    struct error error;
    const struct restore_point point = { .name = "m", .index = 12, .revision = 12 };
    cr_assert_eq(restore_point_put(rig.repository, &rig.timeline, &point, &error), FETCH_OK);
    lose(path_segment(&rig.timeline, 6));
    cr_assert_gt(check().problems, 1, "%s", problems);
    cr_assert_not_null(strstr(problems, "restore-points/m: "), "%s", problems);
    cr_assert_null(strstr(problems, "remove it"), "%s", problems);
}

/* ---- the damage record ---- */

static const struct sample listing = { .days = 0 }, everything = { .days = 1 };

static struct damage_record recorded(struct sample sample)
{
    static uint64_t now_ms;
    struct damage_check check;
    struct damage_record record;
    damage_check_begin(&check, rig.repository, ARCHIVE_RIG_CLUSTER, timeline_number(&rig.timeline),
                       ++now_ms);
    running = &check;
    verify_sample(14 * DAY_MS, sample);
    running = NULL;
    cr_assert_eq(damage_check_end(&check, rig.repository, &record), REPOSITORY_OK);
    cr_assert_eq(damage_load(rig.repository, ARCHIVE_RIG_CLUSTER, &record), REPOSITORY_OK);
    return record;
}

Test(verify, a_failure_stands_until_a_check_as_deep_has_passed)
{
    cr_assert_eq(recorded(everything).version, 0);
    damage(base_file_name(&bases[1], 0));
    struct damage_record record = recorded(everything);
    cr_assert(damage_needs_base(&record, 1, bases[1].pos.index));
    cr_assert_eq(recorded(everything).version, 1, "the same finding needs no new version");
    cr_assert_eq(recorded(listing).version, 1);
    const struct base next = archive_rig_base(&rig, 4 * DAY_MS);
    cr_assert_not(damage_needs_base(&record, 1, next.pos.index));
    cr_assert_eq(recorded(listing).version, 1);
    record = recorded(everything);
    cr_assert(record.latest.depth == DEPTH_NONE && record.count == 1);
    damage(base_file_name(&bases[1], 0)); /* flips the bit back */
    cr_assert_eq(recorded((struct sample){ 7, 6 * DAY_MS }).count, 1, "not in that day's sample");
    cr_assert_eq(recorded((struct sample){ 7, 11 * DAY_MS }).count, 0);
}

Test(verify, only_damage_after_the_newest_base_backup_fails_the_latest_state)
{
    damage(path_segment(&rig.timeline, 11));
    struct damage_record record = recorded(everything);
    cr_assert(record.latest.depth == DEPTH_NONE && record.count == 1);
    cr_assert(record.ranges[0].first_index == 11 && record.ranges[0].last_index == 15);
    damage(path_segment(&rig.timeline, 16));
    cr_assert_neq(recorded(everything).latest.depth, DEPTH_NONE);
}

Test(verify, a_new_timeline_does_not_resolve_the_damage_of_its_parent)
{
    damage(base_file_name(&bases[1], 0));
    recorded(everything);
    archive_rig_fork(&rig, (struct timeline_record){ .parent_index = rig.index });
    archive_rig_base(&rig, 4 * DAY_MS);
    cr_assert_neq(recorded(listing).latest.depth, DEPTH_NONE);
    const struct damage_record record = recorded(everything);
    cr_assert(record.latest.depth == DEPTH_NONE && record.count == 1);
}

Test(verify, a_check_does_not_resolve_what_was_found_after_it_began)
{
    struct damage_check early;
    struct damage_record record;
    damage_check_begin(&early, rig.repository, ARCHIVE_RIG_CLUSTER, 1, 1);
    damage_examined_latest(&early, 1, DEPTH_REPLAY);
    damage(base_file_name(&bases[1], 0));
    recorded(everything);
    cr_assert_eq(damage_check_end(&early, rig.repository, &record), REPOSITORY_OK);
    cr_assert(record.latest.depth == DEPTH_CONTENT && record.count == 1);
}

Test(verify, a_verification_replaces_a_planted_damage_record)
{
    static const char *const texts[] = { "junk", "3 1 0 5", "9 1 0 5 1\n",
                                         "3 1 0 18446744073709551615 1\n4 77 1 2 1\n" };
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        cr_assert_eq(repository_create(rig.repository,
                                       path_damage(ARCHIVE_RIG_CLUSTER, 10 * (i + 1)).text,
                                       slice_of_text(texts[i])),
                     REPOSITORY_OK);
        cr_assert_neq(recorded(listing).latest.depth, DEPTH_NONE, "%s", texts[i]);
        const struct damage_record record = recorded(everything);
        cr_assert(record.latest.depth == DEPTH_NONE && record.count == 0, "%s", texts[i]);
    }
}
