/* Files that an attacker plants in a repository must not hide or outrank valid ones. */
#include <criterion/criterion.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/format/meta.h"
#include "backup/format/restore_point.h"
#include "backup/format/series.h"
#include "backup/format/timelines.h"
#include "backup/format/verification.h"
#include "backup/repository/kind.h"
#include "backup/restore/recovery_target.h"
#include "backup/restore/redo.h"
#include "tests/support/archive_rig.h"

static struct archive_rig rig;
static struct catalog catalog;
static struct base base;
static struct error error;

/* A base backup at entry 10, and segments that begin at 1, 11, 21 and 31. */
static void setup(void)
{
    archive_rig_begin(&rig);
    archive_rig_log(&rig, 10, 1000);
    base = archive_rig_base(&rig, 1000);
    for (int i = 0; i < 3; i++)
        archive_rig_log(&rig, 10, 1000);
}

static void teardown(void)
{
    catalog_done(&catalog);
    archive_rig_end(&rig);
}

TestSuite(planted, .init = setup, .fini = teardown);

static void plant(struct object_path name)
{
    cr_assert_eq(
        repository_put(rig.repository, name.text, REPOSITORY_IF_ABSENT, slice_of_text("junk")),
        REPOSITORY_OK);
}

static void inflate(struct object_path name)
{
    char path[1024];
    snprintf(path, sizeof path, "%s/%s", rig.root, name.text);
    cr_assert_eq(truncate(path, 64 << 20), 0);
}

static void expect_too_large(enum fetch_err err)
{
    cr_assert_eq(err, FETCH_DAMAGED, "%s", error.message);
    cr_assert_not_null(strstr(error.message, "at most"), "%s", error.message);
}

Test(planted, oversized_objects_are_not_read)
{
    struct repository *r = rig.repository;
    const struct path_log bundle = { 1, 20 }, single = { 1, 0 };
    struct timeline_record timeline;
    struct base read;
    struct segment head;
    uint8_t *bytes;
    size_t size;
    plant(path_log(&rig.timeline, bundle));
    inflate(path_log(&rig.timeline, bundle));
    inflate(path_log(&rig.timeline, single)); /* its header stays valid */
    inflate(path_timeline_object(&rig.timeline));
    inflate(path_base_manifest(&rig.timeline, 10));
    inflate(base_file_name(&base, 0));
    expect_too_large(fetch_log(r, &rig.timeline, bundle, &head, &bytes, &size, &error));
    expect_too_large(fetch_log(r, &rig.timeline, single, &head, &bytes, &size, &error));
    expect_too_large(fetch_timeline(r, &rig.timeline, &timeline, &error));
    expect_too_large(fetch_base(r, &rig.timeline, 10, &read, &error));
    expect_too_large(fetch_base_rows(r, &base, 0, &bytes, &size, &error));
}

static void expect_log_is_complete(void)
{
    for (uint64_t index = 1; index <= 40; index++) {
        struct path_log file;
        struct segment head;
        archive_rig_catalog(&rig, &catalog);
        cr_assert_eq(catalog_end(&catalog).index, 40);
        cr_assert_eq(catalog_log_locate(&catalog, index, &file, &head), FETCH_OK, "%d", (int)index);
        cr_assert_eq(head.last.index, (index + 9) / 10 * 10);
        catalog_done(&catalog);
    }
}

Test(planted, a_bundle_does_not_hide_the_end_of_the_log)
{
    plant(path_log(&rig.timeline, (struct path_log){ 1, 999 }));
    plant(path_log(&rig.timeline, (struct path_log){ 2, 998 }));
    expect_log_is_complete();
}

Test(planted, files_inside_the_log_displace_nothing)
{
    plant(path_log(&rig.timeline, (struct path_log){ 5, 25 }));
    plant(path_segment(&rig.timeline, 27));
    plant(path_segment(&rig.timeline, 28));
    expect_log_is_complete();
}

Test(planted, slow_directories_do_not_hide_a_timeline)
{
    char path[256];
    for (int i = 0; i < 1030; i++) { /* bypass the repository to avoid its fsyncs */
        int size = snprintf(path, sizeof path, "%s/0000000000000abc/0%04d", rig.root, i);
        cr_assert_eq(mkdir(path, 0700), 0);
        snprintf(path + size, sizeof path - (size_t)size, "/x");
        cr_assert_eq(mknod(path, S_IFREG | 0600, 0), 0);
    }
    archive_rig_catalog(&rig, &catalog);
    cr_assert_str_eq(catalog.timeline.id.name, rig.timeline.name);
}

Test(planted, a_manifest_does_not_outrank_the_newest_base_backup)
{
    struct base newest;
    plant(path_base_manifest(&rig.timeline, 999));
    cr_assert_eq(fetch_base_newest(rig.repository, &rig.timeline, UINT64_MAX, &newest, &error),
                 FETCH_OK);
    cr_assert_eq(newest.pos.index, 10);
    cr_assert_eq(fetch_base_newest(rig.repository, &rig.timeline, 10, &newest, &error),
                 FETCH_ABSENT);
}

Test(planted, a_copied_restore_point_does_not_outrank_the_original)
{
    struct recovery_target target;
    char from[1024], to[1024];
    const struct timeline_id other = { .cluster_id = 1, .name = "other" };
    struct restore_point restore_point = { .name = "m", .revision = 20 };
    cr_assert_eq(restore_point_put(rig.repository, &rig.timeline, &restore_point, &error),
                 FETCH_OK);
    archive_rig_fork(&rig, (struct timeline_record){ .parent_index = 40, .began_ms = 5000 });
    archive_rig_base(&rig, 5000);
    archive_rig_catalog(&rig, &catalog);
    restore_point.revision = 41;
    cr_assert_eq(restore_point_put(rig.repository, &other, &restore_point, &error), FETCH_OK);
    snprintf(from, sizeof from, "%s/%s", rig.root, path_dir(&other, "restore-points").text);
    snprintf(to, sizeof to, "%s/%s", rig.root, path_dir(&rig.timeline, "restore-points").text);
    cr_assert_eq(rename(from, to), 0);
    cr_assert(recovery_target_restore_point_find("m", &catalog, &target));
    cr_assert_eq(target.revision, 20);
}

Test(planted, malformed_names_are_not_records)
{
    uint64_t value = 0;
    cr_assert_eq(verification_put(rig.repository, &rig.timeline, 7, 0), REPOSITORY_OK);
    plant(path_verification(&rig.timeline, UINT64_MAX));
    cr_assert_eq(verification_find(rig.repository, &rig.timeline, &value), REPOSITORY_OK);
    cr_assert_eq(value, 7);
    plant(path_numbered(&rig.timeline, META_WINDOW, UINT64_MAX));
    cr_assert_eq(meta_write(rig.repository, &rig.timeline, META_WINDOW, 8), REPOSITORY_OK);
    cr_assert_eq(meta_read(rig.repository, &rig.timeline, META_WINDOW, &value), REPOSITORY_OK);
    cr_assert_eq(value, 8);
}

static void bundles_plant(uint64_t count)
{
    char path[1024];
    plant(path_log(&rig.timeline, (struct path_log){ 1, 100 }));
    for (uint64_t i = 1; i < count; i++) { /* bypass the repository to avoid its fsyncs */
        snprintf(path, sizeof path, "%s/%s", rig.root,
                 path_log(&rig.timeline, (struct path_log){ 1, 100 + i }).text);
        cr_assert_eq(mknod(path, S_IFREG | 0600, 0), 0);
    }
}

Test(planted, too_many_damaged_files_fail_the_listing)
{
    bundles_plant(1025);
    cr_assert_not(catalog_open(&catalog, rig.repository, "", "", &error));
    cr_assert_not_null(strstr(error.message, "more than 1024 damaged"), "%s", error.message);
}

static size_t get_count;

static enum repository_err counted_get(struct repository *r, const char *name, uint64_t offset,
                                       uint8_t *to, size_t size, struct repository_got *ret_got)
{
    get_count++;
    return repository_file_kind.get(r, name, offset, to, size, ret_got);
}

Test(planted, damaged_bundles_cost_a_linear_number_of_requests)
{
    static struct repository_kind counted;
    counted = repository_file_kind;
    counted.get = counted_get;
    rig.repository->kind = &counted;
    for (uint64_t i = 0; i < 30; i++)
        plant(path_log(&rig.timeline, (struct path_log){ 2 + i, 100 + i }));
    archive_rig_catalog(&rig, &catalog);
    cr_assert_eq(catalog_end(&catalog).index, 40);
    cr_assert_lt(get_count, 2 * 30 + 20); /* includes the search for the last valid header */
}

Test(planted, creating_an_existing_object_succeeds_only_with_the_same_bytes)
{
    char path[256];
    struct repository *r = rig.repository;
    const struct slice ours = slice_of_text("ours");
    cr_assert_eq(repository_create(r, "a", ours), REPOSITORY_OK);
    cr_assert_eq(repository_create(r, "a", ours), REPOSITORY_OK);
    cr_assert_eq(repository_create(r, "a", slice_of_text("mine")), REPOSITORY_E_EXISTS);
    cr_assert_eq(repository_create(r, "a", slice_of_text("our")), REPOSITORY_E_EXISTS);
    cr_assert_eq(repository_create(r, "a/b", ours), REPOSITORY_E_OBSTRUCTED);
    snprintf(path, sizeof path, "%s/directory", rig.root);
    cr_assert_eq(mkdir(path, 0700), 0);
    cr_assert_eq(repository_create(r, "directory", ours), REPOSITORY_E_OBSTRUCTED);
    snprintf(path, sizeof path, "%s/link", rig.root);
    cr_assert_eq(symlink("a", path), 0);
    cr_assert_eq(repository_create(r, "link", ours), REPOSITORY_E_OBSTRUCTED);
}

Test(planted, a_replaced_staging_directory_does_not_stop_puts)
{
    char path[256];
    snprintf(path, sizeof path, "%s/.unfinished", rig.root);
    cr_assert_eq(rmdir(path), 0);
    cr_assert_eq(mkdir(path, 0700), 0);
    archive_rig_log(&rig, 1, 1000);
}

Test(planted, a_bundle_name_that_overflows_hides_nothing)
{
    struct object_path name = path_dir(&rig.timeline, "bundles");
    size_t size = strlen(name.text);
    snprintf(name.text + size, sizeof name.text - size,
             "%s00000000000000000011-99999999999999999999.tar", series_key(UINT64_MAX).text);
    plant(name);
    archive_rig_catalog(&rig, &catalog);
    cr_assert_eq(catalog_end(&catalog).index, 40);
}

Test(planted, a_hard_link_does_not_make_an_existing_object_look_like_ours)
{
    struct repository_put *put;
    char pattern[128], other[128];
    glob_t found;
    struct object_path name = path_segment(&rig.timeline, 41);
    plant(name);
    cr_assert_eq(repository_put_stage(rig.repository, name.text, REPOSITORY_IF_ABSENT,
                                      slice_of_text(""), &put),
                 REPOSITORY_OK);
    snprintf(pattern, sizeof pattern, "%s/.unfinished/*", rig.root);
    snprintf(other, sizeof other, "%s/other", rig.root);
    cr_assert_eq(glob(pattern, 0, NULL, &found), 0);
    cr_assert_eq(link(found.gl_pathv[0], other), 0);
    globfree(&found);
    cr_assert_eq(repository_put_commit(put), REPOSITORY_E_EXISTS);
}

Test(planted, a_damaged_restore_point_does_not_hide_the_others)
{
    struct recovery_target target;
    const struct restore_point keep = { .name = "keep", .revision = 20 };
    cr_assert_eq(restore_point_put(rig.repository, &rig.timeline, &keep, &error), FETCH_OK);
    cr_assert_eq(repository_put(rig.repository, path_restore_point(&rig.timeline, "x").text,
                                REPOSITORY_IF_ABSENT, slice_of_text("junk")),
                 REPOSITORY_OK);
    archive_rig_catalog(&rig, &catalog);
    cr_assert(recovery_target_restore_point_find("keep", &catalog, &target), "%s",
              catalog.error->message);
    cr_assert_eq(target.revision, 20);
    cr_assert_not(recovery_target_restore_point_find("x", &catalog, &target));
    cr_assert_not_null(strstr(catalog.error->message, "restore-points/x"), "%s",
                       catalog.error->message);
}

Test(planted, a_timeline_without_a_base_backup_does_not_hide_older_restore_points)
{
    struct recovery_target target;
    const struct restore_point before = { .name = "before", .revision = 20 };
    const struct restore_point between = { .name = "between", .revision = 45 };
    cr_assert_eq(restore_point_put(rig.repository, &rig.timeline, &before, &error), FETCH_OK);
    archive_rig_fork(&rig,
                     (struct timeline_record){ .parent_index = 40, .began_ms = 1900000000000 });
    archive_rig_log(&rig, 10, 2000);
    cr_assert_eq(restore_point_put(rig.repository, &rig.timeline, &between, &error), FETCH_OK);
    archive_rig_fork(&rig,
                     (struct timeline_record){ .parent_index = 50, .began_ms = 1900000001000 });
    archive_rig_base(&rig, 3000);
    archive_rig_catalog(&rig, &catalog);
    cr_assert(recovery_target_restore_point_find("before", &catalog, &target), "%s",
              catalog.error->message);
    cr_assert_str_eq(catalog.timeline.id.name, base.timeline.name);
    catalog_done(&catalog);
    archive_rig_catalog(&rig, &catalog);
    cr_assert(recovery_target_restore_point_find("between", &catalog, &target), "%s",
              catalog.error->message);
    cr_assert_str_eq(catalog.bases[0].timeline.name, base.timeline.name);
}

Test(planted, a_restore_point_is_not_restored_without_its_last_entries)
{
    struct recovery_target target;
    struct plan plan;
    const struct restore_point restore_point = { .name = "m", .revision = 40, .index = 41 };
    cr_assert_eq(restore_point_put(rig.repository, &rig.timeline, &restore_point, &error),
                 FETCH_OK);
    archive_rig_catalog(&rig, &catalog);
    cr_assert(recovery_target_restore_point_find("m", &catalog, &target));
    cr_assert_not(plan_make(&catalog, &target, &plan, &error));
}

Test(planted, a_window_bounds_the_catalog_of_a_long_log)
{
    struct path_log file;
    struct segment head;
    for (int i = 0; i < 40; i++)
        archive_rig_log(&rig, 1, 1000);
    archive_rig_catalog(&rig, &catalog);
    catalog.window = (struct catalog_window){ .from_index = 75, .files_max = 16 };
    cr_assert(catalog_log_list(&catalog), "%s", catalog.error->message);
    cr_assert_leq(catalog.segment_count, 16);
    cr_assert_eq(catalog.last.last.index, 80);
    cr_assert_eq(catalog_log_locate(&catalog, 75, &file, &head), FETCH_OK);
    cr_assert_eq(file.first_index, 75);
    for (uint64_t index = 100; index < 116; index++)
        plant(path_segment(&rig.timeline, index));
    cr_assert_not(catalog_log_list(&catalog));
    cr_assert_not_null(strstr(catalog.error->message, "too many files"), "%s",
                       catalog.error->message);
}

static void expect_window_fails(uint64_t from_index)
{
    struct path_log file;
    struct segment head;
    archive_rig_catalog(&rig, &catalog);
    catalog.window = (struct catalog_window){ .from_index = from_index, .files_max = 16 };
    cr_assert(!catalog_log_list(&catalog) ||
              catalog_log_locate(&catalog, from_index, &file, &head) == FETCH_FAILED);
    cr_assert_not_null(strstr(catalog.error->message, "too many files"), "%s",
                       catalog.error->message);
}

Test(planted, names_do_not_hide_the_files_that_a_window_needs)
{
    struct path_log file;
    struct segment head;
    for (uint64_t index = 22; index < 60; index++)
        if (index != 31)
            plant(path_segment(&rig.timeline, index));
    cr_assert(catalog_open_timeline(&catalog, rig.repository, &rig.timeline,
                                    catalog_window_from(UINT64_MAX), &error));
    cr_assert_eq(catalog.last.last.index, 40);
    catalog.window = catalog_window_from(30);
    cr_assert(catalog_log_list(&catalog));
    cr_assert_eq(catalog_log_locate(&catalog, 30, &file, &head), FETCH_OK);
    cr_assert_eq(file.first_index, 21);
}

Test(planted, names_do_not_evict_the_end_of_the_log_from_a_window)
{
    for (uint64_t index = 100; index < 116; index++)
        plant(path_segment(&rig.timeline, index));
    expect_window_fails(UINT64_MAX);
}

Test(planted, names_do_not_evict_the_segment_in_which_a_window_begins)
{
    archive_rig_log(&rig, 20, 1000);
    archive_rig_log(&rig, 10, 1000);
    for (uint64_t index = 42; index < 58; index++)
        plant(path_segment(&rig.timeline, index));
    expect_window_fails(60);
}
