/* Tests where a standby continues reading the archive after another cluster was promoted. */
#include "server/standby/archive_cursor.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <unistd.h>

#include "tests/support/archive_rig.h"

enum { FORK = 20, NEW_TERM = 1000001 };

static struct archive_rig rig;
static struct timeline_id old, new;

/* The old cluster writes ten more entries after the fork. */
static void setup(void)
{
    archive_rig_begin(&rig);
    for (int i = 0; i < 3; i++)
        archive_rig_log(&rig, 10, 1);
    old = rig.timeline;
    archive_rig_fork(&rig, (struct timeline_record){ .began_ms = 2000000,
                                                     .parent_index = FORK,
                                                     .parent_term = 1,
                                                     .parent_hash = 99,
                                                     .epoch = 1,
                                                     .reason = EPOCH_PROMOTION });
    new = rig.timeline;
    rig.term = NEW_TERM;
    archive_rig_log(&rig, 10, 1);
    archive_rig_log(&rig, 10, 1);
}

static void teardown(void)
{
    archive_rig_end(&rig);
}

TestSuite(archive_cursor, .init = setup, .fini = teardown);

static enum cursor_err find(struct raft_pos at, struct archive_cursor *ret_history)
{
    struct error error = { 0 };
    return archive_cursor_find(rig.repository, old.cluster_id, (struct lineage){ 0 }, at,
                               ret_history, &error);
}

Test(archive_cursor, follows_the_log_across_the_fork)
{
    static const struct {
        const char *rule;
        struct raft_pos at;
        enum cursor_err err;
        const struct timeline_id *timeline;
        uint64_t first_index, last_index;
    } rows[] = {
        { "before the fork, the old timeline applies", { 1, 5 }, ARCHIVE_CURSOR_OK, &old, 1, FORK },
        { "up to the fork", { 1, 19 }, ARCHIVE_CURSOR_OK, &old, 11, FORK },
        { "after the fork, the new timeline applies",
          { 1, FORK },
          ARCHIVE_CURSOR_OK,
          &new,
          21,
          UINT64_MAX },
        { "the old cluster's later entries have diverged",
          { 1, 25 },
          ARCHIVE_CURSOR_DIVERGED,
          NULL,
          0,
          0 },
        { "the new cluster's entries have not",
          { NEW_TERM, 25 },
          ARCHIVE_CURSOR_OK,
          &new,
          21,
          UINT64_MAX },
        { "the end", { NEW_TERM, 40 }, ARCHIVE_CURSOR_OK, &new, 41, UINT64_MAX },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct archive_cursor history = {};
        cr_assert_eq(find(rows[i].at, &history), rows[i].err, "%s", rows[i].rule);
        if (rows[i].err != ARCHIVE_CURSOR_OK)
            continue;
        cr_assert_str_eq(history.timeline.name, rows[i].timeline->name, "%s", rows[i].rule);
        cr_assert_eq(history.file.first_index, rows[i].first_index, "%s", rows[i].rule);
        cr_assert_eq(history.last_index, rows[i].last_index, "%s", rows[i].rule);
    }
}

/* This saves a returning member from rereading the log that it already has. */
Test(archive_cursor, reports_the_fork_point)
{
    struct archive_cursor history = {};
    cr_assert_eq(find((struct raft_pos){ 1, 5 }, &history), ARCHIVE_CURSOR_OK);
    cr_assert_eq(history.matches[0].index, FORK);
    cr_assert_eq(history.matches[0].term, 1);
    cr_assert_eq(find((struct raft_pos){ 1, FORK }, &history), ARCHIVE_CURSOR_OK);
    cr_assert_eq(history.fork_index, FORK);
    cr_assert_eq(history.fork_hash, 99);
}

Test(archive_cursor, reports_a_log_that_was_pruned)
{
    struct archive_cursor history = {};
    cr_assert_eq(repository_remove(rig.repository, path_segment(&old, 1).text), REPOSITORY_OK);
    cr_assert_eq(find((struct raft_pos){ 1, 5 }, &history), ARCHIVE_CURSOR_GONE);
    cr_assert_eq(find((struct raft_pos){ 1, 10 }, &history), ARCHIVE_CURSOR_OK);
}

/* Once encryption has been turned on, the same holds for the unsigned records before that. */
Test(archive_cursor, the_log_of_a_timeline_with_an_unusable_record_is_gone)
{
    cr_assert_eq(repository_put(rig.repository, path_timeline_object(&old).text, REPOSITORY_REPLACE,
                                slice_of_text("junk")),
                 REPOSITORY_OK);
    struct archive_cursor cursor = {};
    cr_assert_eq(find((struct raft_pos){ 1, 5 }, &cursor), ARCHIVE_CURSOR_GONE);
    cr_assert(cursor.match_count == 1 && cursor.matches[0].index == FORK);
    cr_assert_eq(find((struct raft_pos){ 1, FORK }, &cursor), ARCHIVE_CURSOR_OK);
}

Test(archive_cursor, reports_a_timeline_that_ends_before_the_fork)
{
    struct archive_cursor history = {};
    for (uint64_t first = 11; first <= 21; first += 10)
        cr_assert_eq(repository_remove(rig.repository, path_segment(&old, first).text),
                     REPOSITORY_OK);
    cr_assert_eq(find((struct raft_pos){ 1, 10 }, &history), ARCHIVE_CURSOR_OK,
                 "there is nothing to copy yet");
    rig.timeline = new;
    archive_rig_base(&rig, 2000000);
    cr_assert_eq(find((struct raft_pos){ 1, 10 }, &history), ARCHIVE_CURSOR_GONE);
    cr_assert_eq(find((struct raft_pos){ 1, 5 }, &history), ARCHIVE_CURSOR_OK);
}

Test(archive_cursor, reports_a_base_backup_beyond_the_end_of_the_log)
{
    struct archive_cursor history = {};
    rig.timeline = new;
    rig.index = FORK + 30;
    archive_rig_base(&rig, 2000000);
    cr_assert_eq(find((struct raft_pos){ NEW_TERM, FORK + 20 }, &history), ARCHIVE_CURSOR_OK);
    cr_assert_eq(history.base_index, FORK + 30);
    cr_assert_eq(find((struct raft_pos){ NEW_TERM, FORK + 30 }, &history), ARCHIVE_CURSOR_OK);
    cr_assert_eq(history.base_index, 0);
}

static bool matches(struct raft_pos at, enum cursor_err err, struct raft_pos pos)
{
    struct archive_cursor cursor = {};
    cr_assert_eq(find(at, &cursor), err);
    for (uint32_t i = 0; i < cursor.match_count; i++)
        if (cursor.matches[i].index == pos.index && cursor.matches[i].term == pos.term)
            return true;
    return false;
}

static bool gap_matches(struct raft_pos at, struct raft_pos pos)
{
    return matches(at, ARCHIVE_CURSOR_GONE, pos);
}

Test(archive_cursor, a_base_backup_after_a_gap_is_a_match_point)
{
    const struct raft_pos in_gap = { NEW_TERM, FORK + 25 }, base = { NEW_TERM, FORK + 30 };
    rig.index = base.index;
    rig.base_term = base.term;
    archive_rig_base(&rig, 2000000);
    cr_assert(matches(in_gap, ARCHIVE_CURSOR_OK, base), "before the log resumes");
    rig.term++; /* so that only the base backup has the term of its last entry */
    archive_rig_log(&rig, 10, 1);
    cr_assert(matches(in_gap, ARCHIVE_CURSOR_GONE, base));
}

Test(archive_cursor, a_base_backup_beyond_the_fork_is_no_match_point)
{
    rig.timeline = old;
    rig.term = 1;
    rig.index = FORK + 10;
    archive_rig_base(&rig, 2000000);
    cr_assert_eq(repository_remove(rig.repository, path_segment(&old, 1).text), REPOSITORY_OK);
    cr_assert_not(gap_matches((struct raft_pos){ 1, 5 }, (struct raft_pos){ 1, FORK + 10 }));
}

/* The sibling's terms are lower, so only the epoch shows that the standby is not on its path. */
Test(archive_cursor, a_superseded_epoch_has_diverged_wherever_its_successor_forks)
{
    struct archive_cursor cursor = {};
    rig.timeline = old;
    archive_rig_fork(&rig,
                     (struct timeline_record){ .parent_index = 30, .parent_term = 1, .epoch = 7 });
    cr_assert_eq(find((struct raft_pos){ 1, 25 }, &cursor), ARCHIVE_CURSOR_OK);
    for (uint64_t index = 25; index <= 35; index += 5)
        cr_assert_eq(find((struct raft_pos){ NEW_TERM, index }, &cursor), ARCHIVE_CURSOR_DIVERGED);
}

Test(archive_cursor, refuses_another_history_and_an_earlier_epoch)
{
    static const struct lineage own[] = { { 99, 0, 1, 0 }, { ARCHIVE_RIG_HISTORY, 5, 3, 0 } };
    struct archive_cursor cursor = {};
    struct error error;
    for (size_t i = 0; i < sizeof own / sizeof own[0]; i++)
        cr_assert_eq(archive_cursor_find(rig.repository, old.cluster_id, own[i],
                                         (struct raft_pos){ 1, 5 }, &cursor, &error),
                     ARCHIVE_CURSOR_FAILED);
}

static enum archive_cursor_end end_check(uint64_t index)
{
    struct archive_cursor history = {};
    struct error error;
    if (find((struct raft_pos){ NEW_TERM, index }, &history) != ARCHIVE_CURSOR_OK)
        return ARCHIVE_CURSOR_END_UNKNOWN;
    return archive_cursor_check_end(&history, index, &error);
}

static void plant(struct path_log file)
{
    cr_assert_eq(repository_put(rig.repository, path_log(&new, file).text, REPOSITORY_IF_ABSENT,
                                slice_of_text("junk")),
                 REPOSITORY_OK);
}

Test(archive_cursor, the_end_is_unknown_while_a_damaged_file_may_lie_beyond_it)
{
    static const struct path_log files[] = { { 41, 0 }, { 99, 0 }, { 21, 99 }, { 0, 99 } };
    plant((struct path_log){ .first_index = 25 });
    cr_assert_eq(end_check(30), ARCHIVE_CURSOR_END_AHEAD);
    cr_assert_eq(end_check(40), ARCHIVE_CURSOR_END_REACHED);
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        plant(files[i]);
        cr_assert_eq(end_check(40), ARCHIVE_CURSOR_END_UNKNOWN, "file %zu", i);
        cr_assert_eq(repository_remove(rig.repository, path_log(&new, files[i]).text),
                     REPOSITORY_OK);
    }
}

Test(archive_cursor, the_end_of_a_gap_is_a_match_point)
{
    const struct raft_pos at = { NEW_TERM, 40 }, first = { NEW_TERM + 1, 51 };
    rig.index = 50;
    rig.term = first.term;
    archive_rig_log(&rig, 10, 1);
    rig.term++;
    archive_rig_log(&rig, 10, 1);
    cr_assert(gap_matches(at, first));
    cr_assert(gap_matches(at, (struct raft_pos){ first.term, 50 }));
    cr_assert_not(gap_matches(at, (struct raft_pos){ NEW_TERM, 50 }), "it may be uncommitted");
    plant((struct path_log){ .first_index = 45 });
    cr_assert(gap_matches(at, first), "a damaged file must not hide it");
}

Test(archive_cursor, the_end_of_a_gap_beyond_the_fork_is_no_match_point)
{
    cr_assert_eq(repository_remove(rig.repository, path_segment(&old, 11).text), REPOSITORY_OK);
    cr_assert_not(gap_matches((struct raft_pos){ 1, 10 }, (struct raft_pos){ 1, FORK + 1 }));
}

Test(archive_cursor, the_end_of_a_damaged_file_is_a_match_point_up_to_the_fork)
{
    for (uint64_t last_index = FORK - 1; last_index <= FORK; last_index++) {
        struct archive_cursor cursor = { .timeline = old,
                                         .file.first_index = 11,
                                         .last_index = last_index };
        archive_cursor_on_damage(rig.repository, &cursor);
        cr_assert_eq(cursor.match_count, last_index == FORK);
        cr_assert_eq(cursor.matches[0].index, last_index == FORK ? FORK : 0);
    }
}

Test(archive_cursor, an_error_does_not_prove_that_a_later_timeline_has_no_base_backup)
{
    struct archive_cursor history = {};
    char link[1024];
    for (uint64_t first = 11; first <= 21; first += 10)
        cr_assert_eq(repository_remove(rig.repository, path_segment(&old, first).text),
                     REPOSITORY_OK);
    snprintf(link, sizeof link, "%s/%s/base", rig.root, timeline_id_text(&new).text);
    cr_assert_eq(symlink("nowhere", link), 0);
    cr_assert_eq(find((struct raft_pos){ 1, 10 }, &history), ARCHIVE_CURSOR_FAILED);
}

Test(archive_cursor, an_epoch_that_awaits_its_record_is_no_rollback)
{
    struct lineage own = { ARCHIVE_RIG_HISTORY, .epoch = 2, .timeline = 2, .unrecorded = 1 };
    const struct raft_pos at = { NEW_TERM, FORK + 1 };
    struct archive_cursor cursor = {};
    struct error error;
    cr_assert_eq(archive_cursor_find(rig.repository, old.cluster_id, own, at, &cursor, &error),
                 ARCHIVE_CURSOR_FAILED);
    cr_assert(strstr(error.message, "no record of that yet"), "%s", error.message);
    own.timeline = 3; /* a record that the standby knows of is missing too */
    cr_assert_eq(archive_cursor_find(rig.repository, old.cluster_id, own, at, &cursor, &error),
                 ARCHIVE_CURSOR_FAILED);
    cr_assert(strstr(error.message, "rolled back"), "%s", error.message);
}
