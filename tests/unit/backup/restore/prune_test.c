#include "backup/restore/prune.h"

#include <criterion/criterion.h>
#include <stdio.h>

#include "backup/format/meta.h"
#include "backup/format/verification.h"
#include "backup/repository/kind.h"
#include "backup/restore/merge.h"
#include "tests/support/archive_rig.h"

#define DAY_MS ((uint64_t)24 * 60 * 60 * 1000)

static struct archive_rig rig;

/* Creates five days of archive, each with a base backup followed by two segments of ten entries. */
static void setup(void)
{
    archive_rig_begin(&rig);
    archive_rig_log(&rig, 1, DAY_MS);
    for (uint64_t day = 1; day <= 5; day++) {
        archive_rig_base(&rig, day * DAY_MS);
        archive_rig_log(&rig, 10, day * DAY_MS + 1000);
        archive_rig_log(&rig, 10, day * DAY_MS + 2000);
    }
}

static void teardown(void)
{
    archive_rig_end(&rig);
}

TestSuite(prune, .init = setup, .fini = teardown);

static struct prune_result prune(uint64_t window_ms, uint64_t now_ms, bool is_dry)
{
    struct catalog catalog;
    struct prune_result result;
    struct error error = { 0 };
    archive_rig_catalog(&rig, &catalog);
    const struct prune_options options = { .catalog = &catalog,
                                           .worker_pool = rig.worker_pool,
                                           .rules = { .window_ms = window_ms },
                                           .now_ms = now_ms,
                                           .is_dry = is_dry };
    cr_assert(prune_run(&options, &result, &error), "%s", error.message);
    catalog_done(&catalog);
    return result;
}

static void restore_point_add(const char *name, int64_t revision)
{
    struct restore_point restore_point = { .revision = revision };
    struct error error = { 0 };
    memcpy(restore_point.name, name, strlen(name) + 1);
    cr_assert_eq(restore_point_put(rig.repository, &rig.timeline, &restore_point, &error), FETCH_OK,
                 "%s", error.message);
}

static void expect(const char *directory, const char *names)
{
    cr_assert_str_eq(archive_rig_names(&rig, directory), names);
}

#define BASE(revision, id) revision "/manifest " revision "/rows-" id "-000000 "
#define BASES                      \
    BASE("1", "00000000000003e9")  \
    BASE("21", "00000000000003fd") \
    BASE("41", "0000000000000411") BASE("61", "0000000000000425") BASE("81", "0000000000000439")

Test(prune, keeps_what_the_recovery_window_needs)
{
    struct prune_result result = prune(DAY_MS, 99 * DAY_MS, true);
    cr_assert_eq(result.bases_removed, 3);
    expect("base", BASES); /* a dry run only counts */
    result = prune(DAY_MS, 99 * DAY_MS, false);
    cr_assert_eq(result.bases_removed, 3);
    cr_assert_eq(result.since_ms, 4 * DAY_MS);
    expect("base", BASE("61", "0000000000000425") BASE("81", "0000000000000439"));
    expect("log", "62.seg 72.seg 82.seg 92.seg ");
    result = prune(DAY_MS, 99 * DAY_MS, false);
    cr_assert_eq(result.objects_removed, 0);
}

Test(prune, keeps_what_a_restore_point_needs)
{
    restore_point_add("deploy", 25); /* in the first segment after the base backup at 21 */
    restore_point_add("state", 41);
    prune(0, 99 * DAY_MS, false);
    expect("base", BASE("21", "00000000000003fd") BASE("41", "0000000000000411")
                       BASE("81", "0000000000000439"));
    expect("log", "22.seg 82.seg 92.seg ");
}

Test(prune, keeps_the_segment_that_begins_or_ends_at_a_restore_point)
{
    const struct restore_point indexed = { .name = "index", .revision = 72, .index = 72 };
    struct error error = { 0 };
    cr_assert_eq(restore_point_put(rig.repository, &rig.timeline, &indexed, &error), FETCH_OK, "%s",
                 error.message);
    restore_point_add("first", 32);
    restore_point_add("last", 51);
    prune(0, 99 * DAY_MS, false);
    expect("log", "22.seg 32.seg 42.seg 62.seg 72.seg 82.seg 92.seg ");
}

Test(prune, keeps_the_entries_between_a_restore_points_revision_and_its_index)
{
    const struct restore_point restore_point = { .name = "users", .revision = 21, .index = 35 };
    struct error error = { 0 };
    cr_assert_eq(restore_point_put(rig.repository, &rig.timeline, &restore_point, &error), FETCH_OK,
                 "%s", error.message);
    prune(0, 99 * DAY_MS, false);
    expect("base", BASE("21", "00000000000003fd") BASE("81", "0000000000000439"));
    expect("log", "22.seg 32.seg 82.seg 92.seg ");
}

/* Without revisions, the restore point could be anywhere before the next base backup. */
Test(prune, keeps_what_a_restore_point_needs_in_a_log_without_revisions)
{
    rig.omits_revisions = true;
    for (uint64_t day = 6; day <= 8; day++) {
        archive_rig_log(&rig, 10, day * DAY_MS);
        archive_rig_base(&rig, day * DAY_MS);
    }
    restore_point_add("deploy", 105);
    prune(0, 99 * DAY_MS, false);
    expect("base", BASE("81", "0000000000000439") BASE("131", "000000000000046b"));
    expect("log", "82.seg 92.seg 102.seg 122.seg ");
}

Test(prune, removes_the_leftovers_of_abandoned_uploads)
{
    static const uint64_t indexes[] = { 30, 95, 96 };
    prune(99 * DAY_MS, 99 * DAY_MS, false);
    for (size_t i = 0; i < sizeof indexes / sizeof indexes[0]; i++)
        cr_assert_eq(repository_put(rig.repository,
                                    path_base_file(&rig.timeline, indexes[i], "rows-1-000000").text,
                                    REPOSITORY_IF_ABSENT, slice_of_text("rows")),
                     REPOSITORY_OK);
    /* An unreadable manifest is kept, because a newer version may be able to read it. */
    cr_assert_eq(repository_put(rig.repository, path_base_manifest(&rig.timeline, 94).text,
                                REPOSITORY_IF_ABSENT, slice_of_text("unknown")),
                 REPOSITORY_OK);
    cr_assert_eq(prune(99 * DAY_MS, 99 * DAY_MS, false).objects_removed, 2);
    expect("base", BASES "94/manifest 96/rows-1-000000 "); /* the last may still be uploading */
}

static void restore_point_remove(const char *name)
{
    cr_assert_eq(repository_remove(rig.repository, path_restore_point(&rig.timeline, name).text),
                 REPOSITORY_OK);
}

Test(prune, returns_to_old_log_only_when_a_restore_point_is_deleted)
{
    const struct restore_point point = { .name = "deploy", .revision = 25, .index = 25 };
    struct error error;
    cr_assert_eq(restore_point_put(rig.repository, &rig.timeline, &point, &error), FETCH_OK);
    prune(DAY_MS, 99 * DAY_MS, false);
    cr_assert_eq(repository_put(rig.repository, path_segment(&rig.timeline, 5).text,
                                REPOSITORY_IF_ABSENT, slice_of_text("not looked at")),
                 REPOSITORY_OK);
    archive_rig_base(&rig, 6 * DAY_MS);
    archive_rig_log(&rig, 10, 6 * DAY_MS + 2000);
    prune(DAY_MS, 99 * DAY_MS, false);
    expect("log", "5.seg 22.seg 82.seg 92.seg 102.seg ");
    restore_point_remove("deploy");
    prune(DAY_MS, 99 * DAY_MS, false);
    expect("log", "82.seg 92.seg 102.seg ");
}

Test(prune, keeps_the_last_verification)
{
    prune(99 * DAY_MS, 99 * DAY_MS, false);
    for (uint64_t i = 1; i <= 3; i++)
        cr_assert_eq(verification_put(rig.repository, &rig.timeline, i * DAY_MS, 0), REPOSITORY_OK);
    uint64_t verified_ms;
    cr_assert_eq(prune(99 * DAY_MS, 99 * DAY_MS, false).objects_removed, 2);
    cr_assert_eq(verification_find(rig.repository, &rig.timeline, &verified_ms), REPOSITORY_OK);
    cr_assert_eq(verified_ms, 3 * DAY_MS);
    expect("verifications", "259200000 ");
}

Test(prune, keeps_the_last_drill)
{
    uint64_t drilled_ms;
    for (uint64_t i = 1; i <= 4; i++)
        cr_assert_eq(verification_put(rig.repository, &rig.timeline, i, i <= 2 ? 700 : 0),
                     REPOSITORY_OK);
    prune(99 * DAY_MS, 99 * DAY_MS, false);
    expect("verifications", "2 4 ");
    cr_assert_eq(verification_find_drill(rig.repository, &rig.timeline, &drilled_ms),
                 REPOSITORY_OK);
    cr_assert_eq(drilled_ms, 2);
}

Test(prune, a_timestamp_in_the_future_expires_nothing)
{
    archive_rig_log(&rig, 1, 9000 * DAY_MS); /* a leader whose clock was wrong */
    cr_assert_eq(prune(14 * DAY_MS, 6 * DAY_MS, false).bases_removed, 0);
}

Test(prune, a_damaged_restore_point_blocks_pruning)
{
    struct catalog catalog;
    struct prune_result result;
    struct error error = { 0 };
    cr_assert_eq(repository_put(rig.repository, path_restore_point(&rig.timeline, "bad").text,
                                REPOSITORY_IF_ABSENT, slice_of_text("nothing")),
                 REPOSITORY_OK);
    archive_rig_catalog(&rig, &catalog);
    const struct prune_options options = { .catalog = &catalog,
                                           .worker_pool = rig.worker_pool,
                                           .now_ms = 99 * DAY_MS };
    cr_assert_not(prune_run(&options, &result, &error));
    cr_assert_not_null(strstr(error.message, "restore-points/bad"), "%s", error.message);
    expect("base", BASES);
    catalog_done(&catalog);
}

/* ---- refusals ---- */

/* Runs a prune. Returns the error message, or "" on success. */
static const char *attempt(struct prune_options options)
{
    static struct error error;
    struct catalog catalog;
    struct prune_result result;
    archive_rig_catalog(&rig, &catalog);
    options.catalog = &catalog;
    options.worker_pool = rig.worker_pool;
    options.now_ms = 99 * DAY_MS;
    bool ok = prune_run(&options, &result, &error);
    catalog_done(&catalog);
    return ok ? "" : error.message;
}

Test(prune, an_open_incident_extends_the_window_for_a_limited_time)
{
    cr_assert_eq(meta_write(rig.repository, &rig.timeline, META_INCIDENT, 2 * DAY_MS + 500),
                 REPOSITORY_OK);
    struct prune_result result = prune(DAY_MS, 6 * DAY_MS, true);
    cr_assert(result.is_held);
    cr_assert_eq(result.since_ms, 2 * DAY_MS);
    cr_assert(prune(DAY_MS, 33 * DAY_MS, true).is_held, "only the pruner's clock has advanced");
    rig.stored_ms = 33 * DAY_MS;
    archive_rig_log(&rig, 1, 5 * DAY_MS + 3000);
    cr_assert_eq(prune(DAY_MS, 33 * DAY_MS, true).since_ms, 4 * DAY_MS);
    cr_assert_eq(meta_write(rig.repository, &rig.timeline, META_INCIDENT, 0), REPOSITORY_OK);
    cr_assert_eq(prune(DAY_MS, 6 * DAY_MS, true).since_ms, 4 * DAY_MS);
}

Test(prune, shortening_the_window_requires_force)
{
    struct prune_options options = { .rules.window_ms = 20 * DAY_MS,
                                     .first_rules.window_ms = 14 * DAY_MS };
    prune(30 * DAY_MS, 99 * DAY_MS, false);
    cr_assert_not_null(strstr(attempt(options), "previous window of 720h"));
    options.rules.window_ms = DAY_MS;
    options.is_forced = true;
    cr_assert_str_eq(attempt(options), "");
    options.is_forced = false;
    cr_assert_str_eq(attempt(options), "");
    expect("window", "1 2 ");
}

/* ---- a repository in which some objects are still locked ---- */

static struct repository_kind locked;

static enum repository_err locked_remove(struct repository *r, const char *name)
{
    if (strstr(name, "/manifest") != NULL || strstr(name, "12.seg") != NULL)
        return repository_fail(r, REPOSITORY_E_LOCKED, "%s is locked", name);
    return repository_file_kind.remove(r, name);
}

Test(prune, locked_objects_are_left_for_a_later_run)
{
    locked = repository_file_kind;
    locked.remove = locked_remove;
    for (size_t i = 0; i < rig.worker_pool.handle_count; i++)
        rig.handles[i]->kind = &locked;
    char base_names[4096];
    snprintf(base_names, sizeof base_names, "%s", archive_rig_names(&rig, "base"));
    struct prune_result result = prune(DAY_MS, 9 * DAY_MS, false);
    cr_assert_gt(result.objects_locked, result.bases_removed);
    cr_assert_gt(result.objects_removed, 1);
    cr_assert_str_eq(archive_rig_names(&rig, "base"), base_names); /* no manifest lost its files */
    for (size_t i = 0; i < rig.worker_pool.handle_count; i++)
        rig.handles[i]->kind = &repository_file_kind;
    cr_assert_eq(prune(DAY_MS, 9 * DAY_MS, false).objects_removed,
                 result.objects_locked + result.bases_removed);
}

Test(prune, a_planted_name_does_not_make_a_needed_segment_look_old)
{
    archive_rig_log(&rig, 10, 6 * DAY_MS);
    rig.index -= 5; /* a base backup in the middle of the segment that begins at 102 */
    archive_rig_base(&rig, 7 * DAY_MS);
    rig.index += 5;
    archive_rig_log(&rig, 10, 9 * DAY_MS);
    for (uint64_t index = 103; index <= 104; index++)
        cr_assert_eq(repository_put(rig.repository, path_segment(&rig.timeline, index).text,
                                    REPOSITORY_IF_ABSENT, slice_of_text("planted")),
                     REPOSITORY_OK);
    prune(DAY_MS, 99 * DAY_MS, false);
    expect("log", "102.seg 104.seg 112.seg ");
}

Test(prune, a_damaged_base_backup_replaces_nothing)
{
    struct object_path rows = path_base_file(&rig.timeline, 81, "rows-0000000000000439-000000");
    cr_assert_eq(
        repository_put(rig.repository, rows.text, REPOSITORY_REPLACE, slice_of_text("junk")),
        REPOSITORY_OK);
    cr_assert_not_null(strstr(attempt((struct prune_options){ .is_forced = true }), rows.text));
    expect("base", BASES);
    expect("log", "1.seg 2.seg 12.seg 22.seg 32.seg 42.seg 52.seg 62.seg 72.seg 82.seg 92.seg ");
}

/* The older base backup stays too, but is no substitute once the log between them is gone. */
Test(prune, keeps_the_log_that_leads_to_a_damaged_base_backup)
{
    restore_point_add("older", 21);
    restore_point_add("damaged", 41);
    struct object_path rows = path_base_file(&rig.timeline, 41, "rows-0000000000000411-000000");
    cr_assert_eq(repository_remove(rig.repository, rows.text), REPOSITORY_OK);
    cr_assert_not_null(strstr(attempt((struct prune_options){ .is_forced = true }), "41/manifest"));
    expect("log", "1.seg 2.seg 12.seg 22.seg 32.seg 42.seg 52.seg 62.seg 72.seg 82.seg 92.seg ");
}

Test(prune, an_alias_of_a_manifest_does_not_remove_its_base_backup)
{
    struct object_path alias = path_base_file(&rig.timeline, 61, "x/manifest");
    cr_assert_eq(
        repository_put(rig.repository, alias.text, REPOSITORY_IF_ABSENT, slice_of_text("x")),
        REPOSITORY_OK);
    prune(DAY_MS, 99 * DAY_MS, false);
    expect("base", BASE("61", "0000000000000425") "61/x/manifest " BASE("81", "0000000000000439"));
}

Test(prune, refuses_a_catalog_with_duplicates_or_out_of_order)
{
    for (size_t fault = 0; fault < 4; fault++) {
        struct catalog catalog;
        struct prune_result result;
        struct error error = { 0 };
        archive_rig_catalog(&rig, &catalog);
        if (fault < 2)
            catalog.bases[2] = catalog.bases[3 + fault];
        else
            catalog.segments[1] = catalog.segments[fault];
        const struct prune_options options = { .catalog = &catalog,
                                               .worker_pool = rig.worker_pool,
                                               .now_ms = 99 * DAY_MS };
        cr_assert_not(prune_run(&options, &result, &error));
        cr_assert_not_null(strstr(error.message, "not sorted"), "%s", error.message);
        expect("base", BASES);
        catalog_done(&catalog);
    }
}

/* The base backup claims to precede the window, but contains changes from within it. */
Test(prune, a_base_backup_from_a_slow_clock_does_not_shorten_the_window)
{
    archive_rig_log(&rig, 10, 7 * DAY_MS);
    archive_rig_base(&rig, 6 * DAY_MS - 1);
    archive_rig_log(&rig, 10, 7 * DAY_MS);
    cr_assert_eq(prune(DAY_MS, 99 * DAY_MS, true).since_ms, 5 * DAY_MS);
}

/* ---- bundles ---- */

static void on_progress(void *is_finished, const char *what, uint64_t bytes, uint64_t total)
{
    cr_assert_leq(bytes, total);
    *(bool *)is_finished = strcmp(what, "log") == 0 && bytes == total;
}

Test(prune, removes_every_copy_of_expired_log)
{
    struct error error;
    bool is_finished = false;
    struct merge merge = merge_begin(&rig.timeline, 1, 4);
    for (int i = 0; i < 11; i++) {
        archive_rig_log(&rig, 10, 6 * DAY_MS);
        if (rig.index == 171)
            archive_rig_base(&rig, 6 * DAY_MS);
    }
    cr_assert(merge_run(&merge, rig.repository, rig.index, 0, &error), "%s", error.message);
    cr_assert(strstr(archive_rig_names(&rig, "bundles"),
                     "1-00000000000000000031.tar 1-00000000000000000151.tar "));
    cr_assert_str_eq(
        attempt((struct prune_options){ .progress = on_progress, .owner = &is_finished }), "");
    expect("bundles", "152-00000000000000000191.tar ");
    expect("log", "172.seg 182.seg 192.seg 202.seg ");
    cr_assert(is_finished);
}

/* ---- unattended runs ---- */

Test(prune, a_wrong_clock_that_the_leader_shares_expires_nothing)
{
    rig.stored_ms = 6 * DAY_MS;
    archive_rig_log(&rig, 1, 900 * DAY_MS);
    struct prune_result result = prune(14 * DAY_MS, 900 * DAY_MS, false);
    cr_assert(result.has_clock_conflict);
    expect("base", BASES);
}

Test(prune, correcting_a_slow_clock_expires_nothing_that_is_recent)
{
    for (uint64_t day = 6; day <= 9; day++) {
        rig.stored_ms = (90 + day) * DAY_MS;
        archive_rig_base(&rig, day * DAY_MS);
        archive_rig_log(&rig, 10, day * DAY_MS);
    }
    archive_rig_log(&rig, 1, 99 * DAY_MS);
    cr_assert_eq(prune(2 * DAY_MS, 99 * DAY_MS, false).since_ms, 7 * DAY_MS);
}

Test(prune, a_wrong_clock_in_the_store_expires_nothing)
{
    rig.stored_ms = 900 * DAY_MS;
    archive_rig_log(&rig, 1, 6 * DAY_MS);
    cr_assert_eq(prune(14 * DAY_MS, 900 * DAY_MS, false).bases_removed, 0);
}

static void days_add(uint64_t first, uint64_t last)
{
    for (uint64_t day = first; day <= last; day++) {
        archive_rig_log(&rig, 10, day * DAY_MS);
        archive_rig_base(&rig, day * DAY_MS);
    }
}

Test(prune, a_superseded_cluster_does_not_expire_its_successors_history)
{
    const struct archive_rig superseded = rig;
    archive_rig_fork(&rig, (struct timeline_record){ .parent_index = 25, .began_ms = 5 * DAY_MS });
    rig = superseded;
    days_add(20, 22);
    cr_assert_eq(prune(DAY_MS, 99 * DAY_MS, false).since_ms, 4 * DAY_MS);
    expect("log", "22.seg 62.seg 72.seg 82.seg 92.seg 102.seg 112.seg 122.seg ");
}

static const struct prune_options scheduled = { .is_default = { true, true, true, true } };

Test(prune, the_recorded_policy_binds_other_pruners_and_later_timelines)
{
    cr_assert_str_eq(attempt((struct prune_options){ .rules.days = 9 }), "");
    cr_assert_str_eq(attempt(scheduled), "");
    cr_assert(strstr(attempt((struct prune_options){ .rules.days = 2 }), "the previous 9;"));
    expect("base", BASES);
    archive_rig_fork(&rig, (struct timeline_record){ .parent_index = 101, .began_ms = 6 * DAY_MS });
    days_add(6, 8);
    cr_assert_str_eq(attempt(scheduled), "");
    cr_assert(strstr(archive_rig_names(&rig, "base"), "111/manifest"));
}

Test(prune, the_policy_survives_an_unreadable_timeline_record)
{
    cr_assert_str_eq(attempt((struct prune_options){ .rules.days = 9 }), "");
    const struct object_path record = path_timeline_object(&rig.timeline);
    archive_rig_fork(&rig, (struct timeline_record){ .parent_index = 101, .began_ms = 6 * DAY_MS });
    cr_assert_eq(
        repository_put(rig.repository, record.text, REPOSITORY_REPLACE, slice_of_text("x")),
        REPOSITORY_OK);
    days_add(6, 8);
    cr_assert_str_eq(attempt(scheduled), "");
    cr_assert(strstr(archive_rig_names(&rig, "base"), "111/manifest"));
}

Test(prune, clearing_an_earlier_timeline_leaves_the_policy_of_the_current_one)
{
    struct catalog old;
    struct prune_result result;
    struct error error;
    cr_assert_str_eq(attempt((struct prune_options){ .rules.days = 9 }), "");
    archive_rig_catalog(&rig, &old);
    archive_rig_fork(&rig, (struct timeline_record){ .parent_index = 101, .began_ms = 6 * DAY_MS });
    days_add(6, 8);
    const struct prune_options clear = {
        .catalog = &old, .worker_pool = rig.worker_pool, .now_ms = 99 * DAY_MS, .is_forced = true
    };
    cr_assert(prune_run(&clear, &result, &error), "%s", error.message);
    catalog_done(&old);
    cr_assert_str_eq(attempt(scheduled), "");
    cr_assert(strstr(archive_rig_names(&rig, "base"), "111/manifest"));
}

static enum repository_err cold_get(struct repository *r, const char *name, uint64_t offset,
                                    uint8_t *to, size_t size, struct repository_got *ret_got)
{
    return strstr(name, "0021/rows-")
               ? repository_fail(r, REPOSITORY_E_COLD, "%s is cold", name)
               : repository_file_kind.get(r, name, offset, to, size, ret_got);
}

Test(prune, a_cold_base_backup_keeps_only_what_precedes_it)
{
    static struct repository_kind cold;
    cold = repository_file_kind;
    cold.get = cold_get;
    rig.handles[0]->kind = rig.handles[1]->kind = &cold;
    restore_point_add("deploy", 25);
    cr_assert_str_eq(attempt((struct prune_options){ .rules.window_ms = DAY_MS }), "");
    expect("base", BASE("1", "00000000000003e9") BASE("21", "00000000000003fd")
                       BASE("61", "0000000000000425") BASE("81", "0000000000000439"));
    expect("log", "1.seg 2.seg 12.seg 22.seg 62.seg 72.seg 82.seg 92.seg ");
}

static _Atomic int old_reads;

static enum repository_err unread_get(struct repository *r, const char *name, uint64_t offset,
                                      uint8_t *to, size_t size, struct repository_got *ret_got)
{
    old_reads += strstr(name, "0092.seg") != NULL;
    return repository_file_kind.get(r, name, offset, to, size, ret_got);
}

Test(prune, the_search_for_a_readable_segment_ends_near_the_window)
{
    static struct repository_kind unread;
    rig.index += 2 * SEGMENT_ENTRIES_MAX;
    for (uint64_t day = 10; day < 20; day++) {
        archive_rig_base(&rig, day * DAY_MS);
        archive_rig_log(&rig, 1, day * DAY_MS);
        cr_assert_eq(repository_put(rig.repository, path_segment(&rig.timeline, rig.index).text,
                                    REPOSITORY_REPLACE, slice_of_text("unreadable")),
                     REPOSITORY_OK);
    }
    archive_rig_log(&rig, 1, 20 * DAY_MS);
    unread = repository_file_kind;
    unread.get = unread_get;
    rig.handles[0]->kind = rig.handles[1]->kind = &unread;
    cr_assert_str_eq(attempt((struct prune_options){ .is_forced = true }), "");
    cr_assert_null(strstr(archive_rig_names(&rig, "log"), "92.seg"));
    cr_assert_eq(old_reads, 1); /* for its timestamps */
}

Test(prune, a_planted_policy_expires_nothing)
{
    struct prune_options options = scheduled;
    options.rules.window_ms = 14 * DAY_MS;
    cr_assert_eq(meta_write(rig.repository, &rig.timeline, META_WINDOW, 0), REPOSITORY_OK);
    cr_assert_str_eq(attempt(options), "");
    expect("base", BASES);
}

static void on_verified(void *round, const char *what, uint64_t bytes, uint64_t total)
{
    (void)what, (void)bytes, (void)total;
    if (*(int *)round == 0)
        restore_point_add("late", 25);
    else
        prune(30 * DAY_MS, 99 * DAY_MS, false);
}

Test(prune, notices_a_restore_point_or_a_policy_that_arrives_during_the_run)
{
    for (int round = 0; round < 2; round++) {
        const struct prune_options options = { .progress = on_verified, .owner = &round };
        cr_assert(strstr(attempt(options), "changed meanwhile"));
        expect("base", BASES);
    }
}

static void on_verified_replace(void *, const char *, uint64_t, uint64_t)
{
    restore_point_remove("early");
    restore_point_add("late", 25);
}

Test(prune, notices_a_restore_point_that_replaces_another_during_the_run)
{
    restore_point_add("early", 95);
    cr_assert(strstr(attempt((struct prune_options){ .progress = on_verified_replace }),
                     "changed meanwhile"));
    expect("base", BASES);
}

/* Runs a whole second pruner between two steps of the first. */
static void on_step(void *steps_left, const char *what, uint64_t bytes, uint64_t total)
{
    (void)bytes, (void)total;
    if (strcmp(what, "log") != 0 && (*(int *)steps_left)-- == 0)
        prune(DAY_MS, 99 * DAY_MS, false);
}

Test(prune, two_pruners_keep_what_one_would)
{
    for (int step = 0, left = -1; left < 0; step++) {
        left = step;
        restore_point_add("deploy", 25);
        cr_assert_str_eq(attempt((struct prune_options){
                             .rules.window_ms = DAY_MS, .progress = on_step, .owner = &left }),
                         "");
        expect("base", BASE("21", "00000000000003fd") BASE("61", "0000000000000425")
                           BASE("81", "0000000000000439"));
        expect("log", "22.seg 62.seg 72.seg 82.seg 92.seg ");
        teardown();
        setup();
    }
}

Test(prune, keeps_the_log_of_a_restore_point_whose_manifest_is_unreadable)
{
    restore_point_add("deploy", 15);
    cr_assert_eq(repository_put(rig.repository, path_base_manifest(&rig.timeline, 1).text,
                                REPOSITORY_REPLACE, slice_of_text("unknown")),
                 REPOSITORY_OK);
    prune(0, 99 * DAY_MS, false);
    expect("log", "1.seg 2.seg 12.seg 82.seg 92.seg ");
}

static enum repository_err denied_remove(struct repository *r, const char *name)
{
    return repository_fail(r, REPOSITORY_E_DENIED, "cannot remove %s", name);
}

Test(prune, finds_out_whether_it_may_delete)
{
    const struct catalog catalog = { .repository = rig.repository, .timeline.id = rig.timeline };
    cr_assert_not(prune_is_denied(&catalog));
    locked = repository_file_kind;
    locked.remove = denied_remove;
    rig.repository->kind = &locked;
    cr_assert(prune_is_denied(&catalog));
}

Test(prune, is_due_after_the_first_window_and_then_after_each_run)
{
    const struct timeline_record timeline = { .id = rig.timeline, .began_ms = DAY_MS };
    prune(30 * DAY_MS, 20 * DAY_MS, true);
    cr_assert_eq(meta_prune_due_ms(rig.repository, &timeline), 15 * DAY_MS);
    for (uint64_t day = 20; day <= 40; day += 10) {
        prune(30 * DAY_MS, day * DAY_MS, false);
        cr_assert_eq(meta_prune_due_ms(rig.repository, &timeline), (day < 31 ? 31 : day) * DAY_MS);
    }
    expect("pruned", "2 3 ");
}

Test(prune, works_after_three_years_of_daily_restore_points)
{
    for (int day = 0; day < 3 * 365; day++) {
        char name[RESTORE_POINT_NAME_BYTES];
        snprintf(name, sizeof name, "day-%d", day);
        restore_point_add(name, 2);
    }
    prune(DAY_MS, 6 * DAY_MS, true);
}
