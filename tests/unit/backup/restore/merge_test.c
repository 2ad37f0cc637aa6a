/* Tests merging segments into bundles. The log must stay complete wherever a merge is
 * interrupted. */
#include "backup/restore/merge.h"

#include <criterion/criterion.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "backup/format/bundle.h"
#include "backup/repository/kind.h"
#include "backup/restore/verify.h"
#include "tests/support/archive_rig.h"

#define DAY_MS ((uint64_t)24 * 60 * 60 * 1000)

enum { FILE_SEGMENTS = 4, SEGMENTS = 15, ENTRIES = 3 };

static struct archive_rig rig;

static void setup(void)
{
    archive_rig_begin(&rig);
    archive_rig_log(&rig, 1, DAY_MS);
    archive_rig_base(&rig, DAY_MS);
    for (int i = 1; i < SEGMENTS; i++)
        archive_rig_log(&rig, ENTRIES, DAY_MS + 1000);
}

static void teardown(void)
{
    archive_rig_end(&rig);
}

TestSuite(merge, .init = setup, .fini = teardown);

/* ---- a repository that fails after N changes, to simulate a crash ---- */

static atomic_int changes_left;
static struct repository_kind faulty;

static enum repository_err faulty_commit(struct repository_put *put)
{
    if (atomic_fetch_sub(&changes_left, 1) <= 0)
        return repository_fail(put->repository, REPOSITORY_E_UNAVAILABLE, "unreachable");
    return repository_file_kind.put_commit(put);
}

static enum repository_err faulty_remove(struct repository *r, const char *name)
{
    if (atomic_fetch_sub(&changes_left, 1) <= 0)
        return repository_fail(r, REPOSITORY_E_UNAVAILABLE, "unreachable");
    return repository_file_kind.remove(r, name);
}

static void changes_allow(int count)
{
    faulty = repository_file_kind;
    faulty.put_commit = faulty_commit;
    faulty.remove = faulty_remove;
    atomic_store(&changes_left, count);
    for (size_t i = 0; i < rig.worker_pool.handle_count; i++)
        rig.handles[i]->kind = &faulty;
}

/* ---- merging ---- */

static bool merge(struct catalog *catalog, struct merge_result *ret_result)
{
    struct error error;
    const struct merge_options options = { .catalog = catalog,
                                           .worker_pool = rig.worker_pool,
                                           .segments_max = FILE_SEGMENTS };
    return merge_run(&options, ret_result, &error);
}

static void on_problem(void *owner, const char *text)
{
    cr_assert_fail("%s: %s", (const char *)owner, text);
}

static void on_progress(void *owner, uint64_t bytes, uint64_t total)
{
    (void)owner, (void)bytes, (void)total;
}

/* Verifies that the log is complete and unchanged. */
static void log_expect(struct catalog *catalog, const char *when)
{
    struct verify_result result;
    struct error error = { 0 };
    const struct verify_options options = { .catalog = catalog,
                                            .worker_pool = rig.worker_pool,
                                            .sample = { .days = 1 },
                                            .window_ms = 99 * DAY_MS,
                                            .problem = on_problem,
                                            .progress = on_progress,
                                            .owner = (void *)(uintptr_t)when };
    cr_assert(verify_run(&options, &result, &error), "%s: %s", when, error.message);
    cr_assert_eq(result.since_ms, DAY_MS, "%s", when);
    cr_assert_eq(catalog_end(catalog).index, rig.index, "%s", when);
    cr_assert_eq(catalog->last.checksum, rig.checksum, "%s", when);
}

static void merged_expect(void)
{
    cr_assert_str_eq(archive_rig_names(&rig, "bundles"),
                     "1-00000000000000000010.tar 11-00000000000000000022.tar ");
    cr_assert_str_eq(archive_rig_names(&rig, "log"),
                     "23.seg 26.seg 29.seg 32.seg 35.seg 38.seg 41.seg ");
}

Test(merge, the_newest_segments_are_not_bundled)
{
    struct catalog catalog;
    struct merge_result result;
    archive_rig_catalog(&rig, &catalog);
    cr_assert(merge(&catalog, &result));
    cr_assert_eq(result.files, 2);
    cr_assert_eq(result.segments, 8);
    merged_expect();
    cr_assert(merge(&catalog, &result));
    cr_assert_eq(result.files, 0);
    log_expect(&catalog, "at the end");
    catalog_done(&catalog);
}

/* The next run finishes the work. */
Test(merge, slow_an_interrupted_run_leaves_a_complete_log)
{
    bool is_done = false;
    for (int changes = 0; !is_done; changes++) {
        char when[64];
        struct catalog catalog;
        struct merge_result result;
        snprintf(when, sizeof when, "after %d changes", changes);
        archive_rig_catalog(&rig, &catalog);
        changes_allow(changes);
        is_done = merge(&catalog, &result);
        log_expect(&catalog, when); /* the stale catalog of a concurrent reader */
        catalog_done(&catalog);
        archive_rig_catalog(&rig, &catalog);
        log_expect(&catalog, when);
        changes_allow(99);
        cr_assert(merge(&catalog, &result), "%s", when);
        catalog_done(&catalog);
        merged_expect();
        teardown();
        setup();
    }
}

/* A bundle that does not match the segments must not replace them. */
Test(merge, a_damaged_bundle_replaces_nothing)
{
    struct catalog catalog;
    struct merge_result result;
    const struct path_log log = { 1, 10 };
    archive_rig_catalog(&rig, &catalog);
    cr_assert_eq(repository_put(rig.repository, path_log(&rig.timeline, log).text,
                                REPOSITORY_IF_ABSENT, slice_of_text("nothing")),
                 REPOSITORY_OK);
    cr_assert_not(merge(&catalog, &result));
    cr_assert_eq(strncmp(archive_rig_names(&rig, "log"), "1.seg 2.seg 5.seg 8.seg 11.seg ", 31), 0);
    catalog_done(&catalog);
}

static void on_counted_problem(void *owner, const char *text)
{
    cr_assert_not_null(strstr(text, "bundles/"), "%s", text);
    (*(int *)owner)++;
}

/* A run was interrupted before it removed the segments that it had bundled. */
Test(merge, leftover_segments_substitute_for_a_damaged_bundle)
{
    char path[1024];
    struct error error;
    int problems = 0;
    struct catalog catalog;
    struct merge_result merged;
    struct verify_result result;
    archive_rig_catalog(&rig, &catalog);
    changes_allow(1);
    cr_assert_not(merge(&catalog, &merged));
    changes_allow(99);
    snprintf(path, sizeof path, "%s/%s", rig.root,
             path_log(&rig.timeline, (struct path_log){ 1, 10 }).text);
    cr_assert_eq(truncate(path, 700), 0);
    const struct verify_options options = { .catalog = &catalog,
                                            .worker_pool = rig.worker_pool,
                                            .sample = { .days = 1 },
                                            .window_ms = 99 * DAY_MS,
                                            .problem = on_counted_problem,
                                            .progress = on_progress,
                                            .owner = &problems };
    cr_assert(catalog_log_list(&catalog));
    cr_assert(verify_run(&options, &result, &error), "%s", error.message);
    cr_assert_eq(problems, 1);
    cr_assert_eq(result.since_ms, DAY_MS);
    cr_assert_eq(catalog_end(&catalog).index, rig.index);
    catalog_done(&catalog);
}

/* Fails reads of the first segment transiently, while concurrent reads of the others succeed. */
static enum repository_err faulty_get(struct repository *r, const char *name, uint64_t offset,
                                      uint8_t *to, size_t size, struct repository_got *ret_got)
{
    if (strcmp(name, path_segment(&rig.timeline, 1).text) == 0)
        return repository_fail(r, REPOSITORY_E_UNAVAILABLE, "unreachable");
    return repository_file_kind.get(r, name, offset, to, size, ret_got);
}

Test(merge, a_segment_that_could_not_be_read_is_kept)
{
    struct repository *handles[FILE_SEGMENTS] = { rig.handles[0], rig.handles[1] };
    char url[128], path[1024];
    struct error error;
    struct catalog catalog;
    struct merge_result result;
    snprintf(url, sizeof url, "file://%s", rig.root);
    snprintf(path, sizeof path, "%s/%s", rig.root, path_segment(&rig.timeline, 8).text);
    cr_assert_eq(truncate(path, 0), 0); /* the bundle ends before this segment */
    archive_rig_catalog(&rig, &catalog);
    for (size_t i = 2; i < FILE_SEGMENTS; i++)
        cr_assert_eq(repository_open(&handles[i], url, &error), REPOSITORY_OK);
    faulty = repository_file_kind;
    faulty.get = faulty_get;
    for (size_t i = 0; i < FILE_SEGMENTS; i++)
        handles[i]->kind = &faulty;
    rig.worker_pool.handles = handles;
    rig.worker_pool.handle_count = FILE_SEGMENTS;
    bool is_done = merge(&catalog, &result);
    cr_assert_eq(strncmp(archive_rig_names(&rig, "log"), "1.seg 2.seg 5.seg 8.seg ", 24), 0, "%s",
                 archive_rig_names(&rig, "log"));
    cr_assert_not(is_done);
    catalog_done(&catalog);
    for (size_t i = 2; i < FILE_SEGMENTS; i++)
        repository_close(handles[i]);
}

/* This happens when `backup prune` runs concurrently with a restore. */
Test(merge, a_reader_finds_segments_that_were_merged_concurrently)
{
    struct catalog before, catalog;
    struct merge_result result;
    archive_rig_catalog(&rig, &before);
    archive_rig_catalog(&rig, &catalog);
    cr_assert(merge(&catalog, &result));
    log_expect(&before, "with the stale listing");
    catalog_done(&before);
    catalog_done(&catalog);
}

/* Plants a bundle with copies of the segments from `first` to `last`, which requires no key. */
static void bundle_plant(uint64_t first, uint64_t last, bool corrupts_first_body)
{
    struct bundle merged = { 0 };
    struct error error;
    for (uint64_t index = first; index < last; index += ENTRIES) {
        struct segment segment;
        uint8_t *bytes;
        size_t size;
        cr_assert_eq(fetch_log_file(rig.repository, &rig.timeline, (struct path_log){ index, 0 },
                                    &segment, &bytes, &size, &error),
                     FETCH_OK);
        bytes[size - 1] ^= corrupts_first_body && index == first;
        cr_assert(bundle_add(&merged, &segment, slice_of(bytes, size)));
        free(bytes);
    }
    cr_assert(bundle_end(&merged));
    cr_assert_eq(repository_create(rig.repository,
                                   path_log(&rig.timeline, (struct path_log){ first, last }).text,
                                   buffer_slice(&merged.file)),
                 REPOSITORY_OK);
    bundle_done(&merged);
}

Test(merge, a_bundle_with_valid_headers_and_a_damaged_body_replaces_nothing)
{
    struct catalog catalog;
    struct merge_result result;
    bundle_plant(2, 10, true);
    archive_rig_catalog(&rig, &catalog);
    cr_assert_not(merge(&catalog, &result));
    cr_assert_not_null(strstr(archive_rig_names(&rig, "log"), "1.seg 2.seg 5.seg 8.seg "));
    catalog_done(&catalog);
}

Test(merge, a_planted_bundle_does_not_replace_the_newest_segments)
{
    struct catalog catalog;
    struct merge_result result;
    bundle_plant(35, 43, false);
    archive_rig_catalog(&rig, &catalog);
    cr_assert(merge(&catalog, &result));
    cr_assert_not_null(strstr(archive_rig_names(&rig, "log"), "35.seg 38.seg 41.seg "));
    catalog_done(&catalog);
}

Test(merge, planted_names_do_not_count_among_the_newest)
{
    static const uint64_t indexes[] = { 39, 40, 1000, 1001, 1002 };
    struct catalog catalog;
    struct merge_result result;
    bundle_plant(35, 43, false);
    for (size_t i = 0; i < sizeof indexes / sizeof indexes[0]; i++)
        cr_assert_eq(repository_put(rig.repository, path_segment(&rig.timeline, indexes[i]).text,
                                    REPOSITORY_IF_ABSENT, slice_of_text("junk")),
                     REPOSITORY_OK);
    archive_rig_catalog(&rig, &catalog);
    cr_assert(merge(&catalog, &result));
    const char *names = archive_rig_names(&rig, "log");
    cr_assert_not_null(strstr(names, "32.seg 35.seg 38.seg 39.seg 40.seg 41.seg "), "%s", names);
    catalog_done(&catalog);
}
