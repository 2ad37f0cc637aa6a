/* Where a follower of the archive goes on, when another cluster has taken over. */
#include "server/standby/course.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <unistd.h>

#include "tests/support/archive_rig.h"

enum { FORK = 20, NEW_TERM = 1000001 };

static struct archive_rig rig;
static struct place_line old, new;

/* The old cluster has written ten more entries behind the fork, and then begun one more line. */
static void setup(void)
{
    archive_rig_begin(&rig);
    for (int i = 0; i < 3; i++)
        archive_rig_log(&rig, 10, 1);
    old = rig.line;
    archive_rig_fork(&rig, (struct line){ .began_ms = 2000000,
                                          .parent_index = FORK,
                                          .parent_term = 1,
                                          .parent_hash = 99,
                                          .first_term = NEW_TERM,
                                          .takes_over = true });
    new = rig.line;
    rig.term = NEW_TERM;
    archive_rig_log(&rig, 10, 1);
    archive_rig_log(&rig, 10, 1);
    rig.line = old;
    archive_rig_fork(&rig,
                     (struct line){ .began_ms = 3000000, .parent_index = 30, .continues = true });
}

static void teardown(void)
{
    archive_rig_end(&rig);
}

TestSuite(course, .init = setup, .fini = teardown);

static enum course_err find(struct raft_pos at, struct course *ret_course)
{
    char detail[BACKUP_DETAIL_BYTES] = "";
    return course_find(rig.repository, old.cluster_id, (struct history_id){ 0 }, at, ret_course,
                       detail);
}

Test(course, leads_over_the_fork)
{
    static const struct {
        const char *rule;
        struct raft_pos at;
        enum course_err err;
        const struct place_line *line;
        uint64_t first_index, last_index;
    } rows[] = {
        { "before the fork, the old line counts", { 1, 5 }, COURSE_OK, &old, 1, FORK },
        { "up to the fork", { 1, 19 }, COURSE_OK, &old, 11, FORK },
        { "and behind it the new one", { 1, FORK }, COURSE_OK, &new, 21, UINT64_MAX },
        { "what the old cluster has written since", { 1, 25 }, COURSE_STRAYED, NULL, 0, 0 },
        { "and the new one", { NEW_TERM, 25 }, COURSE_OK, &new, 21, UINT64_MAX },
        { "the end", { NEW_TERM, 40 }, COURSE_OK, &new, 41, UINT64_MAX },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct course course;
        cr_assert_eq(find(rows[i].at, &course), rows[i].err, "%s", rows[i].rule);
        if (rows[i].err != COURSE_OK)
            continue;
        cr_assert_str_eq(course.line.name, rows[i].line->name, "%s", rows[i].rule);
        cr_assert_eq(course.file.first_index, rows[i].first_index, "%s", rows[i].rule);
        cr_assert_eq(course.last_index, rows[i].last_index, "%s", rows[i].rule);
    }
}

/* So a member that comes back need not read what it has. */
Test(course, names_the_fork)
{
    struct course course;
    cr_assert_eq(find((struct raft_pos){ 1, 5 }, &course), COURSE_OK);
    cr_assert_eq(course.known[0].index, FORK);
    cr_assert_eq(course.known[0].term, 1);
    cr_assert_eq(find((struct raft_pos){ 1, FORK }, &course), COURSE_OK);
    cr_assert_eq(course.fork_index, FORK);
    cr_assert_eq(course.fork_hash, 99);
}

Test(course, says_when_the_log_is_gone)
{
    struct course course;
    cr_assert_eq(repository_remove(rig.repository, place_segment(&old, 1).text), REPOSITORY_OK);
    cr_assert_eq(find((struct raft_pos){ 1, 5 }, &course), COURSE_GONE);
    cr_assert_eq(find((struct raft_pos){ 1, 10 }, &course), COURSE_OK);
}

Test(course, says_when_a_line_ends_before_the_fork)
{
    struct course course;
    for (uint64_t first = 11; first <= 21; first += 10)
        cr_assert_eq(repository_remove(rig.repository, place_segment(&old, first).text),
                     REPOSITORY_OK);
    cr_assert_eq(find((struct raft_pos){ 1, 10 }, &course), COURSE_OK,
                 "there is nothing to copy yet");
    rig.line = new;
    archive_rig_base(&rig, 2000000);
    cr_assert_eq(find((struct raft_pos){ 1, 10 }, &course), COURSE_GONE);
    cr_assert_eq(find((struct raft_pos){ 1, 5 }, &course), COURSE_OK);
}

/* Its clock was ahead of the next leader's. */
Test(course, passes_a_line_that_its_leader_has_left)
{
    struct course course;
    rig.line = old;
    archive_rig_fork(&rig, (struct line){ .began_ms = 9000000,
                                          .parent_index = FORK,
                                          .parent_term = 1,
                                          .first_term = NEW_TERM,
                                          .takes_over = true });
    cr_assert_eq(find((struct raft_pos){ NEW_TERM, 25 }, &course), COURSE_OK);
    cr_assert_str_eq(course.line.name, new.name);
    rig.term = NEW_TERM;
    archive_rig_log(&rig, 10, 1); /* it was not left */
    cr_assert_eq(find((struct raft_pos){ NEW_TERM, 25 }, &course), COURSE_OK);
    cr_assert_str_eq(course.line.name, rig.line.name);
}

static enum course_end end_check(uint64_t index)
{
    struct course course;
    char detail[BACKUP_DETAIL_BYTES];
    if (find((struct raft_pos){ NEW_TERM, index }, &course) != COURSE_OK)
        return COURSE_END_UNKNOWN;
    return course_check_end(&course, index, detail);
}

static void plant(struct place_log file)
{
    cr_assert_eq(repository_put(rig.repository, place_log(&new, file).text, REPOSITORY_IF_ABSENT,
                                slice_of_text("junk")),
                 REPOSITORY_OK);
}

Test(course, the_end_is_unknown_while_a_damaged_file_may_lie_beyond_it)
{
    static const struct place_log files[] = { { 41, 0 }, { 99, 0 }, { 21, 99 }, { 0, 99 } };
    plant((struct place_log){ .first_index = 25 });
    cr_assert_eq(end_check(30), COURSE_END_AHEAD);
    cr_assert_eq(end_check(40), COURSE_END_REACHED);
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        plant(files[i]);
        cr_assert_eq(end_check(40), COURSE_END_UNKNOWN, "file %zu", i);
        cr_assert_eq(repository_remove(rig.repository, place_log(&new, files[i]).text),
                     REPOSITORY_OK);
    }
}

Test(course, an_error_does_not_prove_that_a_later_timeline_has_no_base_backup)
{
    struct course course;
    char link[1024];
    for (uint64_t first = 11; first <= 21; first += 10)
        cr_assert_eq(repository_remove(rig.repository, place_segment(&old, first).text),
                     REPOSITORY_OK);
    snprintf(link, sizeof link, "%s/%s/base", rig.root, place_line_text(&new).text);
    cr_assert_eq(symlink("nowhere", link), 0);
    cr_assert_eq(find((struct raft_pos){ 1, 10 }, &course), COURSE_FAILED);
}
