/* Tests recurring checks of an archive that reaches back beyond their horizon. */
#include "backup/restore/scrub.h"

#include <criterion/criterion.h>
#include <stdio.h>

#include "backup/repository/kind.h"
#include "backup/restore/merge.h"
#include "tests/support/archive_rig.h"

#define DAY_MS ((uint64_t)24 * 60 * 60 * 1000)

/* Day n has the entries up to 10 n, and then a base backup. The first 19 are beyond the horizon. */
enum { DAYS = 76, WINDOW_DAYS = 2, OLD_DAYS = DAYS - WINDOW_DAYS - 55 };

static struct archive_rig rig;
static struct repository_kind tiered;
static uint64_t today, cold_before;
static bool keeps_small_files_warm;
static atomic_size_t reads;
static char problems[4096];
static struct verify_result recent;
static struct scrub_result older;

static bool is_cold(const char *name)
{
    uint64_t index;
    if (strstr(name, "/restore-points/") != NULL)
        return cold_before > 0 && !keeps_small_files_warm;
    if (keeps_small_files_warm && path_parse_base(name, &index))
        return false;
    return (path_parse_segment(name, &index) || path_parse_base_file(name, &index)) &&
           index < cold_before;
}

static enum repository_err tiered_get(struct repository *r, const char *name, uint64_t offset,
                                      uint8_t *to, size_t size, struct repository_got *ret_got)
{
    reads++;
    return is_cold(name) ? repository_fail(r, REPOSITORY_E_COLD, "%s is in cold storage", name)
                         : repository_file_kind.get(r, name, offset, to, size, ret_got);
}

static void days_add(int count)
{
    while (count-- > 0) {
        archive_rig_log(&rig, 10, ++today * DAY_MS);
        archive_rig_base(&rig, today * DAY_MS);
    }
}

static void point_add(struct restore_point point)
{
    struct error error;
    cr_assert_eq(restore_point_put(rig.repository, &rig.timeline, &point, &error), FETCH_OK);
}

static void setup(void)
{
    archive_rig_begin(&rig);
    days_add(DAYS);
    point_add((struct restore_point){ .name = "indexed", .revision = 35, .index = 35 });
    point_add((struct restore_point){ .name = "revision", .revision = 36 });
    tiered = repository_file_kind;
    tiered.get = tiered_get;
    rig.handles[0]->kind = rig.handles[1]->kind = &tiered;
}

static void teardown(void)
{
    archive_rig_end(&rig);
}

TestSuite(scrub, .init = setup, .fini = teardown);

static void on_problem(void *owner, const char *text)
{
    (void)owner;
    size_t size = strlen(problems);
    snprintf(problems + size, sizeof problems - size, "%s\n", text);
}

static void nightly(void)
{
    struct catalog catalog;
    struct error error = { 0 };
    struct verify_options options = { .catalog = &catalog,
                                      .worker_pool = rig.worker_pool,
                                      .sample = { 7, today * DAY_MS },
                                      .window_ms = WINDOW_DAYS * DAY_MS,
                                      .problem = on_problem };
    problems[0] = '\0';
    reads = 0;
    bool ok =
        catalog_open(&catalog, rig.repository, "", "", &error) &&
        verify_horizon_load(&catalog, options.window_ms, today * DAY_MS, &options.old_index) &&
        verify_run(&options, &recent, &error) && scrub_run(&options, &older, &error);
    cr_assert(ok, "%s", error.message);
    cr_assert_leq(older.bases, SCRUB_STEPS);
    catalog_done(&catalog);
}

/* Runs until the end of the history or a problem. Returns the number of older base backups read. */
static size_t pass(void)
{
    size_t bases = 0, runs = 0;
    do {
        cr_assert_lt(runs++, DAYS);
        nightly();
        bases += older.bases;
    } while (!older.is_complete && problems[0] == '\0');
    return bases;
}

static void fail_over(void)
{
    archive_rig_fork(&rig, (struct timeline_record){ .parent_index = rig.index });
    days_add(1);
}

Test(scrub, a_run_costs_no_more_when_the_archive_is_older)
{
    nightly();
    size_t before = reads;
    days_add(70);
    nightly();
    cr_assert_leq(reads, before + 1); /* the position */
    cr_assert_str_eq(problems, "");
    cr_assert_eq(recent.points_unchecked, 2);
}

Test(scrub, each_pass_reads_all_older_history_even_across_a_failover)
{
    cr_assert_eq(pass(), OLD_DAYS);
    nightly();
    fail_over();
    cr_assert_eq(pass(), OLD_DAYS - SCRUB_STEPS);
    cr_assert_eq(pass(), DAYS);
    cr_assert_str_eq(problems, "");
}

Test(scrub, reports_the_broken_restore_points_of_an_earlier_timeline_in_every_run)
{
    cr_assert_eq(repository_remove(rig.repository, path_segment(&rig.timeline, 31).text),
                 REPOSITORY_OK);
    point_add((struct restore_point){ .name = "baseless", .revision = 5, .index = 5 });
    fail_over();
    pass();
    nightly();
    cr_assert_eq(older.read.problems, 3, "%s", problems);
    cr_assert(strstr(problems, "/indexed: ") && strstr(problems, "/revision: ") &&
              strstr(problems, "/baseless: "));
}

Test(scrub, finds_a_damaged_file)
{
    struct object_path name = path_segment(&rig.timeline, 61);
    cr_assert_eq(repository_put(rig.repository, name.text, REPOSITORY_REPLACE, slice_of_text("x")),
                 REPOSITORY_OK);
    pass();
    cr_assert(strstr(problems, name.text), "%s", problems);
}

Test(scrub, reads_a_bundle_that_spans_several_base_backups)
{
    struct error error;
    struct merge merge = merge_begin(&rig.timeline, 1, 4);
    for (int round = 0; round < 2; round++)
        cr_assert(merge_run(&merge, rig.repository, rig.index, rig.index, &error));
    cr_assert_null(strstr(archive_rig_names(&rig, "log"), " 31.seg"));
    cr_assert_eq(pass(), OLD_DAYS);
    cr_assert_str_eq(problems, "");
}

Test(scrub, cold_storage_is_a_problem_only_within_the_window)
{
    point_add((struct restore_point){ .name = "recent", .revision = 505, .index = 505 });
    for (int round = 0; round < 2; round++) {
        keeps_small_files_warm = round == 1;
        cold_before = 10 * (DAYS - WINDOW_DAYS);
        pass();
        cr_assert_str_eq(problems, "");
        cr_assert(recent.cold_index > 0 && older.read.cold_index > 0);
        cr_assert_eq(recent.points_unchecked, 3);
        cr_assert_eq(recent.since_ms, (DAYS - WINDOW_DAYS) * DAY_MS);
        cold_before += 2;
        nightly();
        cr_assert(strstr(problems, "cold storage"), "%s", problems);
    }
}
