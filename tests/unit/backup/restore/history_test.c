/* Catalogs that inherit from their timeline's ancestors, and what verification and pruning make of
 * them. The simulator replays such histories (tests/sim/operator/restorable.c). */
#include <criterion/criterion.h>
#include <inttypes.h>

#include "backup/restore/prune.h"
#include "backup/restore/redo.h"
#include "backup/restore/verify.h"
#include "base/buffer.h"
#include "tests/support/archive_rig.h"

constexpr uint64_t HOUR_MS = 3600000;

static struct archive_rig rig;
static struct catalog catalog;
static struct error error;

/* Base backups at entries 10 and 30, and segments from 1, 11, 21 and 31 to 40. */
static void begin(void)
{
    archive_rig_begin(&rig);
    for (uint64_t hour = 1; hour <= 4; hour++) {
        archive_rig_log(&rig, 10, hour * HOUR_MS);
        if (hour % 2 == 1)
            archive_rig_base(&rig, hour * HOUR_MS);
    }
}

static void end(void)
{
    catalog_done(&catalog);
    archive_rig_end(&rig);
}

TestSuite(history, .init = begin, .fini = end);

static void fork_at(uint64_t index, uint64_t hour)
{
    archive_rig_fork(&rig,
                     (struct timeline_record){ .parent_index = index, .began_ms = hour * HOUR_MS });
}

static void catalog_reopen(void)
{
    catalog_done(&catalog);
    cr_assert(catalog_open(&catalog, rig.repository, "", "", &error), "%s", error.message);
}

/* Returns the files that a restore reads, each as "timeline:first entry". */
static const char *files_to(struct recovery_target target)
{
    static char text[256];
    struct buffer all = buffer_text(text, sizeof text);
    struct plan plan;
    catalog_reopen();
    cr_assert(recovery_target_timeline_find(&target, &catalog) &&
                  plan_make(&catalog, &target, &plan, &error),
              "%s", error.message);
    buffer_add_format(&all, "base %u:%" PRIu64, timeline_number(&plan.base->timeline),
                      plan.base->pos.index);
    for (size_t i = 0; i < catalog.segment_count; i++) {
        const struct path_log file = catalog.segments[i].file;
        if (file.first_index > plan.base->pos.index)
            buffer_add_format(&all, " %u:%" PRIu64,
                              timeline_number(catalog_timeline_of(&catalog, file)),
                              file.first_index);
    }
    return text;
}

static const char *files(void)
{
    return files_to((struct recovery_target){ .kind = RECOVERY_TARGET_LATEST });
}

static void on_problem(void *, const char *text)
{
    error_set(&error, "%s", text);
}

static struct verify_result verify(void)
{
    struct verify_result result;
    const struct verify_options options = { .catalog = &catalog,
                                            .worker_pool = rig.worker_pool,
                                            .sample = { .days = 1, .wall_ms = 100 * HOUR_MS },
                                            .window_ms = 100 * HOUR_MS,
                                            .problem = on_problem };
    catalog_reopen();
    cr_assert(catalog_extend(&catalog, CATALOG_ALL) && verify_run(&options, &result, &error));
    return result;
}

static void prune(uint64_t window_hours)
{
    struct prune_result result;
    const struct prune_options options = { .catalog = &catalog,
                                           .worker_pool = rig.worker_pool,
                                           .rules.window_ms = window_hours * HOUR_MS,
                                           .now_ms = 100 * HOUR_MS,
                                           .is_forced = true };
    catalog_reopen();
    cr_assert(prune_run(&options, &result, &error), "%s", error.message);
}

Test(history, each_ancestor_ends_at_its_fork)
{
    fork_at(25, 5);
    archive_rig_log(&rig, 5, 5 * HOUR_MS);
    archive_rig_log(&rig, 5, 6 * HOUR_MS);
    fork_at(30, 7);
    archive_rig_log(&rig, 2, 7 * HOUR_MS);
    cr_assert_str_eq(files(), "base 1:10 1:11 1:21 2:26 3:31");
    cr_assert_eq(catalog_end(&catalog).index, 32);
    const struct verify_result result = verify();
    cr_assert_eq(result.problems, 0, "%s", error.message);
    cr_assert_eq(result.since_ms, HOUR_MS);
    cr_assert_eq(result.until_ms, 7 * HOUR_MS);
}

Test(history, the_earliest_fork_counts)
{
    fork_at(35, 5);
    archive_rig_log(&rig, 5, 5 * HOUR_MS);
    fork_at(15, 6);
    cr_assert_str_eq(files(), "base 1:10 1:11");
    cr_assert_eq(catalog_end(&catalog).index, 15);
    prune(0);
    cr_assert_str_eq(files(), "base 1:10 1:11");
}

Test(history, a_base_backup_of_a_later_term_than_the_fork_is_not_inherited)
{
    rig.base_term = 3;
    archive_rig_base(&rig, 4 * HOUR_MS);
    archive_rig_fork(&rig, (struct timeline_record){ .parent_index = 40, .parent_term = 2 });
    cr_assert_str_eq(files(), "base 1:30 1:31");
}

Test(history, a_name_before_the_start_of_a_timeline_hides_nothing)
{
    fork_at(40, 5);
    archive_rig_log(&rig, 5, 5 * HOUR_MS);
    cr_assert_eq(repository_create(rig.repository, path_segment(&rig.timeline, 2).text,
                                   slice_of_text("junk")),
                 REPOSITORY_OK);
    cr_assert_str_eq(files(), "base 1:30 1:31 2:41");
}

Test(history, a_gap_at_the_fork_is_a_problem)
{
    fork_at(45, 5);
    archive_rig_log(&rig, 5, 5 * HOUR_MS);
    cr_assert_eq(verify().problems, 1);
    cr_assert_str_eq(error.message, "the log is missing entries 41 to 45");
}

Test(history, the_ancestors_are_not_read_once_there_is_a_base_backup)
{
    fork_at(40, 5);
    archive_rig_log(&rig, 5, 5 * HOUR_MS);
    archive_rig_base(&rig, 6 * HOUR_MS);
    cr_assert_str_eq(files(), "base 2:45");
    cr_assert_eq(catalog.ancestor_count, 0);
}

Test(history, the_log_before_the_first_base_backup_stays_for_the_window)
{
    const struct recovery_target target = { .kind = RECOVERY_TARGET_REVISION, .revision = 43 };
    fork_at(40, 5);
    archive_rig_log(&rig, 5, 5 * HOUR_MS);
    archive_rig_log(&rig, 5, 6 * HOUR_MS);
    archive_rig_base(&rig, 7 * HOUR_MS);
    archive_rig_log(&rig, 5, 8 * HOUR_MS);
    prune(4);
    cr_assert_str_eq(files_to(target), "base 1:30 1:31 2:41 2:46 2:51");

    const struct restore_point point = { .name = "early", .revision = 43, .index = 43 };
    cr_assert_eq(restore_point_put(rig.repository, &rig.timeline, &point, &error), FETCH_OK);
    prune(0);
    cr_assert_str_eq(files_to(target), "base 1:30 1:31 2:41 2:51");
    cr_assert_eq(verify().problems, 0, "%s", error.message);

    cr_assert_eq(repository_remove(rig.repository, path_restore_point(&rig.timeline, "early").text),
                 REPOSITORY_OK);
    prune(0);
    cr_assert_str_eq(archive_rig_names(&rig, "log"), "51.seg ");
}
