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

enum { FANOUT = 4, SEGMENTS = 23, ENTRIES = 3 };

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

/* The first round bundles, and the second removes copies. */
static bool merge(int rounds)
{
    struct error error;
    struct merge m = merge_begin(&rig.timeline, 1, FANOUT);
    while (rounds-- > 0)
        if (!merge_run(&m, rig.repository, rig.index, rig.index, &error))
            return false;
    return true;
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

static void current_log_expect(const char *when)
{
    struct catalog catalog;
    archive_rig_catalog(&rig, &catalog);
    log_expect(&catalog, when);
    catalog_done(&catalog);
}

static size_t segment_count(void)
{
    size_t count = 0;
    for (const char *at = archive_rig_names(&rig, "log"); (at = strstr(at, ".seg")); at++)
        count++;
    return count;
}

static void file_truncate(struct path_log file, off_t size)
{
    char path[1024];
    snprintf(path, sizeof path, "%s/%s", rig.root, path_log(&rig.timeline, file).text);
    cr_assert_eq(truncate(path, size), 0);
}

Test(merge, copies_are_removed_only_in_a_later_round)
{
    cr_assert(merge(1));
    cr_assert_eq(segment_count(), SEGMENTS);
    current_log_expect("with all copies");
}

Test(merge, two_levels_leave_one_copy_of_the_older_log)
{
    cr_assert(merge(2));
    cr_assert_str_eq(archive_rig_names(&rig, "bundles"),
                     "1-00000000000000000046.tar 47-00000000000000000058.tar ");
    cr_assert_str_eq(archive_rig_names(&rig, "log"),
                     "47.seg 50.seg 53.seg 56.seg 59.seg 62.seg 65.seg ");
    current_log_expect("at the end");
}

/* ---- a repository that lists some segments as large ---- */

static uint64_t large_period;

struct inflation {
    repository_visit_fn *visit;
    void *owner;
};

static bool on_inflated(void *owner, const struct repository_entry *entry)
{
    const struct inflation *inflation = owner;
    struct repository_entry inflated = *entry;
    uint64_t index;
    if (path_parse_segment(entry->name, &index) && index / ENTRIES % large_period == 0)
        inflated.bytes = 70000;
    return inflation->visit(inflation->owner, &inflated);
}

static enum repository_err inflated_list(struct repository *r, const char *prefix,
                                         const char *after, repository_visit_fn *visit, void *owner)
{
    return repository_file_kind.list(r, prefix, after, on_inflated,
                                     &(struct inflation){ visit, owner });
}

Test(merge, a_large_segment_among_small_ones_does_not_split_a_bundle)
{
    faulty = repository_file_kind;
    faulty.list = inflated_list;
    rig.repository->kind = &faulty;
    large_period = 1;
    cr_assert(merge(2));
    cr_assert_str_empty(archive_rig_names(&rig, "bundles"), "each is worth a request");
    large_period = 3;
    cr_assert(merge(2));
    cr_assert_str_eq(archive_rig_names(&rig, "bundles"),
                     "1-00000000000000000046.tar 47-00000000000000000058.tar ");
}

Test(merge, segments_that_the_leader_still_checks_are_kept)
{
    struct error error;
    struct merge m = merge_begin(&rig.timeline, 1, FANOUT);
    for (int i = 0; i < 3; i++)
        cr_assert(merge_run(&m, rig.repository, rig.index, 44, &error));
    cr_assert_eq(segment_count(), SEGMENTS);
    cr_assert(merge_run(&m, rig.repository, rig.index, 47, &error));
    cr_assert_eq(segment_count(), SEGMENTS - FANOUT * FANOUT);
}

Test(merge, slow_an_interrupted_run_leaves_a_complete_log)
{
    bool is_done = false;
    for (int changes = 0; !is_done; changes++) {
        char when[64];
        struct catalog catalog;
        snprintf(when, sizeof when, "after %d changes", changes);
        archive_rig_catalog(&rig, &catalog);
        changes_allow(changes);
        is_done = merge(2);
        log_expect(&catalog, when); /* the stale catalog of a concurrent reader */
        catalog_done(&catalog);
        current_log_expect(when);
        changes_allow(99);
        cr_assert(merge(2), "%s", when);
        cr_assert_not_null(
            strstr(archive_rig_names(&rig, "bundles"), "1-00000000000000000046.tar"));
        current_log_expect(when);
        teardown();
        setup();
    }
}

static int refusals;

static enum repository_err denied_remove(struct repository *r, const char *name)
{
    refusals++;
    return repository_fail(r, REPOSITORY_E_DENIED, "cannot remove %s", name);
}

Test(merge, a_refused_removal_is_not_repeated)
{
    changes_allow(99);
    faulty.remove = denied_remove;
    for (int i = 0; i < FANOUT * FANOUT; i++)
        archive_rig_log(&rig, ENTRIES, DAY_MS + 1000);
    cr_assert(merge(4));
    cr_assert_eq(refusals, 1);
}

Test(merge, a_damaged_bundle_replaces_nothing)
{
    const struct path_log log = { 1, 10 };
    cr_assert_eq(repository_create(rig.repository, path_log(&rig.timeline, log).text,
                                   slice_of_text("nothing")),
                 REPOSITORY_OK);
    cr_assert(merge(2));
    cr_assert_eq(strncmp(archive_rig_names(&rig, "log"), "1.seg 2.seg 5.seg 8.seg ", 24), 0);
}

static void on_counted_problem(void *owner, const char *text)
{
    cr_assert_not_null(strstr(text, "bundles/"), "%s", text);
    (*(int *)owner)++;
}

Test(merge, smaller_copies_substitute_for_damaged_bundles)
{
    struct error error;
    int problems = 0;
    struct catalog catalog;
    struct verify_result result;
    cr_assert(merge(1));
    file_truncate((struct path_log){ 1, 46 }, 700);
    file_truncate((struct path_log){ 11, 22 }, 700);
    archive_rig_catalog(&rig, &catalog);
    const struct verify_options options = { .catalog = &catalog,
                                            .worker_pool = rig.worker_pool,
                                            .sample = { .days = 1 },
                                            .window_ms = 99 * DAY_MS,
                                            .problem = on_counted_problem,
                                            .progress = on_progress,
                                            .owner = &problems };
    cr_assert(verify_run(&options, &result, &error), "%s", error.message);
    cr_assert_geq(problems, 1);
    cr_assert_eq(result.since_ms, DAY_MS);
    cr_assert_eq(catalog_end(&catalog).index, rig.index);
    catalog_done(&catalog);
}

static enum repository_err faulty_get(struct repository *r, const char *name, uint64_t offset,
                                      uint8_t *to, size_t size, struct repository_got *ret_got)
{
    if (strcmp(name, path_segment(&rig.timeline, 1).text) == 0)
        return repository_fail(r, REPOSITORY_E_UNAVAILABLE, "unreachable");
    return repository_file_kind.get(r, name, offset, to, size, ret_got);
}

Test(merge, a_segment_that_could_not_be_read_is_kept)
{
    changes_allow(99);
    faulty.get = faulty_get;
    cr_assert_not(merge(2));
    cr_assert_eq(segment_count(), SEGMENTS);
}

Test(merge, a_damaged_segment_does_not_stop_the_bundling)
{
    file_truncate((struct path_log){ 8, 0 }, 0);
    cr_assert(merge(2));
    cr_assert_str_eq(archive_rig_names(&rig, "log"), "8.seg 59.seg 62.seg 65.seg ");
}

Test(merge, a_reader_finds_segments_that_were_merged_concurrently)
{
    struct catalog before;
    archive_rig_catalog(&rig, &before);
    cr_assert(merge(2));
    log_expect(&before, "with the stale listing");
    catalog_done(&before);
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
    bundle_plant(2, 10, true);
    cr_assert(merge(2));
    cr_assert_not_null(strstr(archive_rig_names(&rig, "log"), "1.seg 2.seg 5.seg 8.seg "));
}

/* Members cannot tell which of the two decrypts. */
Test(merge, a_valid_bundle_that_differs_from_a_segment_replaces_nothing)
{
    struct error error;
    struct merge m = merge_begin(&rig.timeline, 1, FANOUT);
    cr_assert(merge_run(&m, rig.repository, rig.index, rig.index, &error));
    file_truncate((struct path_log){ 20, 0 }, 10);
    cr_assert(merge_run(&m, rig.repository, rig.index, rig.index, &error));
    cr_assert_eq(segment_count(), SEGMENTS);
}

Test(merge, a_planted_bundle_does_not_replace_the_newest_segments)
{
    bundle_plant(59, 67, false);
    cr_assert(merge(3));
    cr_assert_not_null(strstr(archive_rig_names(&rig, "log"), "59.seg 62.seg 65.seg "));
}

Test(merge, damage_in_a_bundle_matters_only_to_readers_of_that_segment)
{
    const struct path_log file = { 2, 10 };
    struct segment head;
    struct error error;
    uint8_t *entries;
    size_t size;
    bundle_plant(2, 10, true);
    cr_assert_eq(
        fetch_log_from(rig.repository, &rig.timeline, file, 4, &head, &entries, &size, &error),
        FETCH_DAMAGED);
    cr_assert_eq(
        fetch_log_from(rig.repository, &rig.timeline, file, 6, &head, &entries, &size, &error),
        FETCH_OK);
    cr_assert_eq(head.first_index, 5);
    free(entries);
}
