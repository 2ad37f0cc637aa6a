/* The fence, restores and standbys agree on which timelines are superseded and which is current. */
#include "server/backup/format/timelines.h"

#include <criterion/criterion.h>
#include <stdio.h>

#include "server/backup/archiver/claim.h"
#include "server/backup/archiver/internal.h"
#include "server/backup/repository/kind.h"
#include "server/backup/standby/archive_cursor.h"
#include "tests/support/archive_rig.h"

enum { FORK = 20, MANY = 70 };
enum reason { CONTINUED, PROMOTED, PREEMPTED, RESTORED };

static struct archive_rig rig;
static struct timeline_id first;
static uint64_t now_ms;

static void setup(void)
{
    archive_rig_begin(&rig);
    archive_rig_log(&rig, FORK, 1);
    archive_rig_base(&rig, 1);
    archive_rig_log(&rig, 10, 1);
    first = rig.timeline;
}

static void teardown(void)
{
    archive_rig_end(&rig);
}

TestSuite(timelines, .init = setup, .fini = teardown);

static struct timeline_id record_add(struct timeline_id parent, enum reason reason, uint64_t index)
{
    now_ms += 10000;
    rig.timeline = parent;
    archive_rig_fork(&rig, (struct timeline_record){ .began_ms = now_ms,
                                                     .parent_index = index,
                                                     .continues = reason == CONTINUED,
                                                     .is_failover = reason == PROMOTED,
                                                     .is_preempted = reason == PREEMPTED });
    return rig.timeline;
}

static struct timeline_id timeline_add(struct timeline_id parent, enum reason reason,
                                       uint64_t index)
{
    record_add(parent, reason, index);
    archive_rig_base(&rig, now_ms);
    archive_rig_log(&rig, 1, now_ms);
    return rig.timeline;
}

static bool is_superseded(struct timeline_id id)
{
    struct error error = { 0 };
    bool result;
    cr_assert(timelines_check_superseded(rig.repository, &id, &result, &error), "%s",
              error.message);
    return result;
}

static void expect_successor(struct timeline_id id, struct timeline_id expected)
{
    struct error error = { 0 };
    struct timeline_record successor;
    bool has_successor;
    cr_assert(is_superseded(id));
    cr_assert(timelines_find_successor(rig.repository, &id, &successor, &has_successor, &error));
    cr_assert(has_successor);
    cr_assert_str_eq(successor.id.name, expected.name);
}

static void expect_current(struct timeline_id expected)
{
    struct error error = { 0 };
    struct catalog catalog;
    struct archive_cursor history;
    cr_assert_not(is_superseded(expected));
    archive_rig_catalog(&rig, &catalog);
    cr_assert_str_eq(catalog.timeline.id.name, expected.name, "a restore");
    catalog_done(&catalog);
    cr_assert_eq(archive_cursor_find(rig.repository, first.cluster_id, (struct history_id){ 0 },
                                     (struct raft_pos){ 1, 100 }, &history, &error),
                 ARCHIVE_CURSOR_OK, "%s", error.message);
    cr_assert_str_eq(history.timeline.name, expected.name, "a standby");
}

Test(timelines, slow_a_promotion_supersedes_continuations_at_any_index)
{
    struct timeline_id promoted = timeline_add(first, PROMOTED, FORK);
    for (uint64_t index = FORK - 1; index <= FORK + 1; index++) {
        expect_successor(timeline_add(first, CONTINUED, index), promoted);
        expect_current(promoted);
    }
}

Test(timelines, slow_many_continuations_do_not_hide_a_promotion)
{
    struct timeline_id promoted = timeline_add(first, PROMOTED, FORK);
    struct timeline_id last = first;
    for (int i = 0; i < MANY; i++)
        last = record_add(last, CONTINUED, FORK);
    last = timeline_add(last, CONTINUED, FORK);
    expect_successor(last, promoted);
    expect_current(promoted);
}

Test(timelines, a_promotion_supersedes_siblings_of_its_parent)
{
    struct timeline_id left = timeline_add(first, CONTINUED, FORK);
    struct timeline_id promoted = timeline_add(left, PROMOTED, FORK);
    expect_successor(timeline_add(first, CONTINUED, FORK), promoted);
    expect_current(promoted);
}

Test(timelines, only_one_promotion_from_an_incarnation_wins)
{
    struct timeline_id continued = timeline_add(first, CONTINUED, FORK);
    struct timeline_id winner = timeline_add(continued, PROMOTED, FORK);
    expect_successor(timeline_add(first, PROMOTED, FORK), winner);
    struct timeline_id loser = timeline_add(continued, PREEMPTED, FORK);
    expect_successor(timeline_add(loser, CONTINUED, FORK), winner);
    expect_current(winner);
}

Test(timelines, a_promoted_cluster_continues_and_fails_back)
{
    struct timeline_id promoted = timeline_add(first, PROMOTED, FORK);
    struct timeline_id continued = timeline_add(promoted, CONTINUED, FORK);
    expect_current(continued);
    struct timeline_id back = timeline_add(continued, PROMOTED, FORK);
    expect_successor(continued, back);
    expect_current(back);
}

Test(timelines, slow_a_restore_of_a_superseded_timeline_becomes_current)
{
    timeline_add(first, PROMOTED, FORK);
    for (uint64_t index = FORK - 1; index <= FORK + 1; index++) {
        struct timeline_id restored = timeline_add(first, RESTORED, index);
        expect_current(restored);
        expect_current(timeline_add(restored, CONTINUED, index));
    }
}

Test(timelines, a_restore_stays_current_when_the_old_cluster_continues)
{
    struct timeline_id restored = timeline_add(first, RESTORED, FORK);
    cr_assert_not(is_superseded(timeline_add(first, CONTINUED, FORK)),
                  "a restore fences no cluster");
    expect_current(restored);
}

Test(timelines, a_promotion_without_a_base_backup_is_reported)
{
    struct catalog catalog;
    char planted[REPOSITORY_NAME_BYTES_MAX];
    struct timeline_id promoted = record_add(first, PROMOTED, FORK);
    timeline_add(first, CONTINUED, FORK);
    snprintf(planted, sizeof planted, "%.16s/z/timeline", timeline_id_text(&first).text);
    cr_assert_eq(repository_put(rig.repository, planted, REPOSITORY_IF_ABSENT, slice_of_text("x")),
                 REPOSITORY_OK);
    archive_rig_catalog(&rig, &catalog);
    cr_assert_str_eq(catalog.timeline.id.name, first.name);
    cr_assert_str_eq(catalog.newer.name, promoted.name);
    catalog_done(&catalog);
}

Test(timelines, an_empty_continuation_does_not_hide_the_later_log_of_its_parent)
{
    struct error error = { 0 };
    struct archive_cursor history;
    record_add(first, CONTINUED, FORK);
    record_add(first, CONTINUED, FORK);
    cr_assert_eq(archive_cursor_find(rig.repository, first.cluster_id, (struct history_id){ 0 },
                                     (struct raft_pos){ 1, FORK }, &history, &error),
                 ARCHIVE_CURSOR_OK, "%s", error.message);
    cr_assert_str_eq(history.timeline.name, first.name);
    cr_assert_eq(archive_cursor_check_end(&history, FORK, &error), ARCHIVE_CURSOR_END_AHEAD);
    expect_current(timeline_add(first, CONTINUED, FORK));
}

static struct timeline_id promotion_add(struct timeline_id parent, const char *instead_of)
{
    now_ms += 10000;
    rig.timeline = parent;
    archive_rig_fork(&rig,
                     (struct timeline_record){ .began_ms = now_ms,
                                               .parent_index = FORK,
                                               .is_failover = true,
                                               .first_term = claim_first_term(1, instead_of) });
    return rig.timeline;
}

Test(timelines, an_overruled_promotion_loses_whenever_its_record_appears)
{
    struct timeline_id continued = record_add(first, CONTINUED, FORK);
    struct timeline_id before = promotion_add(first, "");
    struct timeline_id winner = promotion_add(continued, "s1");
    struct timeline_id after = promotion_add(continued, "");
    cr_assert_not(is_superseded(winner));
    expect_successor(before, winner);
    expect_successor(after, winner);
}

/* Adds a timeline of the second archive, starting at entry FORK + 10, where `first` ends. */
static struct timeline_id other_archive_add(struct timeline_id parent, bool continues)
{
    rig.timeline = parent;
    archive_rig_fork(&rig, (struct timeline_record){ .began_ms = 50000,
                                                     .parent_index = FORK + 10,
                                                     .continues = continues,
                                                     .archive = 1 });
    archive_rig_log(&rig, 1, 50000);
    archive_rig_base(&rig, 50000);
    return rig.timeline;
}

static void first_extend(void)
{
    rig.timeline = first;
    rig.index = FORK + 10;
    archive_rig_log(&rig, 5, 60000);
}

static void expect_restore_refused(struct timeline_id copied)
{
    struct error error = { 0 };
    struct catalog catalog;
    cr_assert_not(catalog_open(&catalog, rig.repository, "", "", &error));
    cr_assert(strstr(error.message, copied.name) && strstr(error.message, "--timeline"), "%s",
              error.message);
    catalog_done(&catalog);
    cr_assert(catalog_open(&catalog, rig.repository, "", first.name, &error), "%s", error.message);
    catalog_done(&catalog);
}

static bool leader_warns(struct timeline_id id)
{
    struct repository_job repository_job = { .repository = rig.repository };
    struct scan_result found;
    cr_assert(
        scan_timeline(&repository_job, &id, &(struct scan_target){ .new_segments = 0 }, &found));
    return error_is_set(&found.why_not_current);
}

Test(timelines, a_copy_from_another_archive_is_refused)
{
    struct error error;
    struct archive_cursor history;
    cr_assert_not(leader_warns(first));
    struct timeline_id copied =
        other_archive_add((struct timeline_id){ first.cluster_id, "0" }, false);
    first_extend();
    expect_restore_refused(copied);
    cr_assert_eq(archive_cursor_find(rig.repository, first.cluster_id, (struct history_id){ 0 },
                                     (struct raft_pos){ 1, 100 }, &history, &error),
                 ARCHIVE_CURSOR_FAILED);
    cr_assert(leader_warns(first));
    cr_assert_eq(repository_remove(rig.repository, path_timeline_object(&copied).text),
                 REPOSITORY_OK);
    expect_restore_refused(copied);
}

static struct timeline_id restore_add(uint32_t archive)
{
    now_ms += 10000;
    rig.timeline = first;
    archive_rig_fork(&rig, (struct timeline_record){
                               .began_ms = now_ms, .parent_index = FORK, .archive = archive });
    return rig.timeline;
}

/* The second restore undoes the first, whose log is longer. Each has a timeline in both archives.
 */
Test(timelines, an_empty_copy_does_not_revive_an_undone_restore)
{
    struct error error;
    struct archive_cursor history;
    struct timeline_id undone = restore_add(1);
    archive_rig_base(&rig, now_ms);
    archive_rig_log(&rig, 30, now_ms);
    timeline_add(first, RESTORED, FORK);
    restore_add(1);
    expect_restore_refused(undone);
    cr_assert_eq(archive_cursor_find(rig.repository, first.cluster_id, (struct history_id){ 0 },
                                     (struct raft_pos){ 1, 5 }, &history, &error),
                 ARCHIVE_CURSOR_FAILED);
}

/* The new timeline's parent is in another repository, and is older than `first`. */
Test(timelines, a_repository_may_change_its_position_in_the_list)
{
    struct timeline_id moved =
        other_archive_add((struct timeline_id){ first.cluster_id, "0" }, true);
    expect_current(moved);
    cr_assert_not(leader_warns(moved));
}

Test(timelines, the_leader_warns_of_a_restore_that_has_become_current)
{
    timeline_add(first, RESTORED, FORK);
    cr_assert(leader_warns(first));
}

static const struct repository_kind *real_kind;
static size_t listings;

static enum repository_err counted_list(struct repository *r, const char *prefix, const char *after,
                                        repository_visit_fn *visit, void *owner)
{
    listings++;
    return real_kind->list(r, prefix, after, visit, owner);
}

/* Each listing may read the whole directory, so one per subdirectory would be quadratic. */
Test(timelines, planted_directories_cost_no_extra_listings)
{
    char name[REPOSITORY_NAME_BYTES_MAX];
    struct timeline_id promoted = timeline_add(first, PROMOTED, FORK);
    for (int i = 0; i < MANY; i++) {
        snprintf(name, sizeof name, "%.16s/0-%d/x", timeline_id_text(&first).text, i);
        cr_assert_eq(repository_put(rig.repository, name, REPOSITORY_REPLACE, slice_of_text("x")),
                     REPOSITORY_OK);
    }
    real_kind = rig.repository->kind;
    struct repository_kind counted = *real_kind;
    counted.list = counted_list;
    rig.repository->kind = &counted;
    cr_expect(is_superseded(first));
    cr_expect_eq(listings, 0);
    counted.list_dirs = NULL; /* like an exec: repository */
    cr_expect(is_superseded(first));
    cr_expect_eq(listings, 1);
    counted.list_page_objects = 2; /* like S3, which skips the rest of both timelines */
    cr_expect(is_superseded(first));
    cr_expect_eq(listings, 1 + 3);
    rig.repository->kind = real_kind;
    expect_successor(first, promoted);
}
