#include "backup/restore/prune_ended.h"

#include <criterion/criterion.h>

#include "backup/format/meta.h"
#include "backup/repository/kind.h"
#include "backup/restore/recovery_target.h"
#include "tests/support/archive_rig.h"

constexpr uint64_t DAY_MS = 24 * 3600 * 1000;

static struct archive_rig rig, first;
static enum ending ending;
static int replays;
static struct prune_ended_result ended;

static void days_add(uint64_t from, uint64_t to)
{
    for (uint64_t day = from; day <= to; day++) {
        archive_rig_base(&rig, day * DAY_MS);
        archive_rig_log(&rig, 10, day * DAY_MS + 1000);
    }
}

static void promote(uint64_t day)
{
    archive_rig_fork(&rig, (struct timeline_record){ .reason = EPOCH_PROMOTION,
                                                     .parent_index = rig.index,
                                                     .began_ms = day * DAY_MS + 2000 });
    archive_rig_log(&rig, 2, day * DAY_MS + 3000);
}

/* The first timeline has days 1 to 3, with base backups at 1, 11 and 21. It ends at entry 31. */
static void setup(void)
{
    archive_rig_begin(&rig);
    archive_rig_log(&rig, 1, DAY_MS);
    days_add(1, 3);
    first = rig;
    promote(3);
    days_add(4, 6);
}

static void teardown(void)
{
    archive_rig_end(&rig);
}

TestSuite(prune_ended, .init = setup, .fini = teardown);

static enum ending ending_find(void *, const struct timeline_record *, uint64_t, struct error *why)
{
    replays++;
    error_set(why, "no space");
    return ending;
}

static bool attempt(struct retention_rules rules, enum expiry expiry, bool is_dry,
                    struct prune_result *ret)
{
    struct catalog catalog;
    struct error error;
    archive_rig_catalog(&rig, &catalog);
    const struct prune_options options = { .catalog = &catalog,
                                           .worker_pool = rig.worker_pool,
                                           .rules = rules,
                                           .now_ms = 99 * DAY_MS,
                                           .is_dry = is_dry,
                                           .is_forced = true };
    const struct prune_ended_options o = { &options, expiry, ending_find, nullptr };
    cr_assert(prune_run(&options, ret, &error), "%s", error.message);
    bool ok = prune_ended_run(&o, ret, &ended, &error);
    catalog_done(&catalog);
    return ok;
}

static size_t prune(uint64_t window_days, uint32_t days, enum expiry expiry)
{
    struct prune_result result;
    cr_assert(attempt((struct retention_rules){ window_days * DAY_MS, days, 0, 0 }, expiry, false,
                      &result));
    return result.objects_removed;
}

static void expect(const struct archive_rig *timeline, size_t bases, const char *log)
{
    size_t count = 0;
    for (const char *at = archive_rig_names(timeline, "base"); (at = strstr(at, "manifest")); at++)
        count++;
    cr_assert_eq(count, bases, "%zu base backups", count);
    cr_assert_str_eq(archive_rig_names(timeline, "log"), log);
}

static bool first_has_expired(void)
{
    return prune_ended_has_expired(rig.repository, &first.timeline, 31);
}

#define WHOLE 3, "1.seg 2.seg 12.seg 22.seg "

Test(prune_ended, an_older_archive_needs_consent_once)
{
    prune(1, 0, EXPIRY_AS_RECORDED);
    expect(&first, WHOLE);
    cr_assert_eq(ended.timelines_waiting, 1);
    prune(9, 0, EXPIRY_ON);
    expect(&first, WHOLE);
    prune(0, 0, EXPIRY_AS_RECORDED);
    expect(&first, 0, "");
}

Test(prune_ended, the_policy_covers_both_timelines_as_one_history)
{
    prune(3, 0, EXPIRY_ON); /* the window begins just after the last base backup of the first */
    expect(&first, WHOLE);
    cr_assert_eq(replays, 0);
    prune(2, 5, EXPIRY_ON);
    expect(&first, 2, "22.seg ");
    cr_assert_eq(prune(2, 5, EXPIRY_ON), 0);
    cr_assert_eq(replays, 1, "nothing more had expired");
    prune(2, 4, EXPIRY_ON);
    expect(&first, 1, "22.seg ");
    cr_assert_not(first_has_expired());
    struct prune_result dry;
    cr_assert(attempt((struct retention_rules){ 2 * DAY_MS, 3, 0, 0 }, EXPIRY_ON, true, &dry));
    cr_assert_eq(prune(2, 3, EXPIRY_ON), dry.objects_removed);
    cr_assert_str_empty(archive_rig_names(&first, "base"));
    expect(&first, 0, "");
    cr_assert(first_has_expired());
    struct timeline_record record;
    struct error error;
    cr_assert_eq(fetch_timeline(rig.repository, &first.timeline, &record, &error), FETCH_OK);
}

Test(prune_ended, a_timeline_that_may_hold_lost_writes_stays)
{
    ending = ENDING_UNKNOWN;
    prune(0, 0, EXPIRY_ON);
    cr_assert(strstr(ended.skipped.message, "no space"));
    ending = ENDING_OTHER;
    cr_assert_eq(meta_write(rig.repository, &first.timeline, META_ENDED, ENDED_EXPIRED),
                 REPOSITORY_OK);
    cr_assert_not(first_has_expired(), "that was planted");
    prune(0, 0, EXPIRY_ON);
    prune(0, 0, EXPIRY_ON);
    cr_assert_eq(replays, 2, "the verdict to keep it is remembered");
    expect(&first, WHOLE);
}

Test(prune_ended, a_timeline_with_a_second_child_stays)
{
    rig = first;
    promote(7);
    days_add(8, 9);
    prune(0, 0, EXPIRY_ON);
    expect(&first, WHOLE);
}

static void restore_point_add(const struct archive_rig *timeline, uint64_t index)
{
    const struct restore_point point = { .name = "p", .revision = (int64_t)index, .index = index };
    struct error error;
    cr_assert_eq(restore_point_put(rig.repository, &timeline->timeline, &point, &error), FETCH_OK);
}

Test(prune_ended, its_restore_points_stay)
{
    restore_point_add(&first, 5);
    prune(0, 0, EXPIRY_ON);
    expect(&first, 2, "2.seg 22.seg ");
}

Test(prune_ended, a_restore_point_before_the_first_base_backup_of_the_child_keeps_the_fork)
{
    restore_point_add(&rig, 32);
    prune(0, 0, EXPIRY_ON);
    expect(&first, 1, "22.seg ");
}

Test(prune_ended, a_child_without_a_base_backup_keeps_the_fork)
{
    const struct archive_rig second = rig;
    promote(6);
    promote(6);
    days_add(7, 9);
    prune(0, 0, EXPIRY_ON);
    expect(&second, 1, "54.seg ");
    expect(&first, 0, "");
}

Test(prune_ended, an_expired_timeline_does_not_pass_for_the_end_of_its_parent)
{
    const struct archive_rig second = rig;
    struct catalog catalog;
    struct error error;
    restore_point_add(&first, 5);
    promote(6);
    days_add(7, 9);
    prune(0, 0, EXPIRY_ON);
    expect(&second, 0, "");
    cr_assert_not(catalog_open(&catalog, rig.repository, "", second.timeline.name, &error));
    cr_assert(catalog.has_no_base && strstr(error.message, "has expired"), "%s", error.message);
    catalog_done(&catalog);
}

Test(prune_ended, the_search_for_a_restore_point_passes_an_expired_timeline)
{
    struct catalog catalog;
    struct recovery_target target;
    prune(0, 0, EXPIRY_ON);
    archive_rig_catalog(&rig, &catalog);
    cr_assert_not(recovery_target_restore_point_find("typo", &catalog, &target));
    cr_assert(strstr(catalog.error->message, "no restore point"), "%s", catalog.error->message);
    catalog_done(&catalog);
}

static void fenced_base_add(void)
{
    archive_rig_log(&first, 2, 4 * DAY_MS);
    archive_rig_base(&first, 4 * DAY_MS);
}

Test(prune_ended, a_timeline_stays_expired_when_its_fenced_cluster_stores_a_base_backup)
{
    prune(0, 0, EXPIRY_ON);
    fenced_base_add();
    cr_assert(first_has_expired());
}

static enum repository_err cold_get(struct repository *r, const char *name, uint64_t, uint8_t *,
                                    size_t, struct repository_got *)
{
    return repository_fail(r, REPOSITORY_E_COLD, "%s is in cold storage", name);
}

Test(prune_ended, a_cold_restore_point_can_be_located_for_deletion)
{
    struct repository_kind cold = repository_file_kind;
    struct error error;
    restore_point_add(&rig, 32);
    cold.get = cold_get;
    rig.repository->kind = &cold;
    cr_assert_eq(restore_point_locate(rig.repository, &rig.timeline, "p", true, &error), FETCH_OK);
    rig.repository->kind = &repository_file_kind;
}

Test(prune_ended, a_damaged_base_backup_at_the_start_of_the_window_replaces_nothing)
{
    prune(0, 0, EXPIRY_OFF);
    struct catalog catalog;
    archive_rig_catalog(&rig, &catalog);
    cr_assert_eq(repository_remove(rig.repository, base_file_name(catalog.bases, 0).text),
                 REPOSITORY_OK);
    catalog_done(&catalog);
    prune(0, 0, EXPIRY_ON);
    cr_assert(error_is_set(&ended.skipped));
    expect(&first, WHOLE);
}

static atomic_int removals_left;

static enum repository_err failing_remove(struct repository *r, const char *name)
{
    return strstr(name, first.timeline.name) && !strstr(name, "/" META_PRUNED "/") &&
                   removals_left-- <= 0
               ? repository_fail(r, REPOSITORY_E_IO, "unreachable")
               : repository_file_kind.remove(r, name);
}

Test(prune_ended, runs_that_are_interrupted_after_each_removal_complete_it)
{
    struct repository_kind failing = repository_file_kind;
    struct prune_result result;
    fenced_base_add();
    failing.remove = failing_remove;
    rig.handles[0]->kind = rig.handles[1]->kind = &failing;
    int runs = 0;
    do {
        removals_left = 1;
        cr_assert_lt(++runs, 30);
    } while (!attempt((struct retention_rules){}, EXPIRY_ON, false, &result));
    cr_assert_gt(runs, 5);
    rig.handles[0]->kind = rig.handles[1]->kind = &repository_file_kind;
    cr_assert_str_empty(archive_rig_names(&first, "base"));
    expect(&first, 0, "");
}
