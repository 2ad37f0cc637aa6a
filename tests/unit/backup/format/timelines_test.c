/* Tests the chain of timeline records, and the heartbeats of a timeline. */
#include "backup/format/timelines.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/format/heartbeat.h"
#include "server/archiver/successor.h"
#include "state/members/epoch.h"
#include "tests/support/archive_rig.h"

static struct archive_rig rig;
static struct timeline_id first, second;
static struct error error;

/* Timeline 2 forks from timeline 1 after entry 20, and timeline 1 goes on to entry 30. */
static void setup(void)
{
    archive_rig_begin(&rig);
    first = rig.timeline;
    archive_rig_log(&rig, 20, 1);
    archive_rig_base(&rig, 1);
    archive_rig_log(&rig, 10, 1);
    archive_rig_fork(&rig, (struct timeline_record){ .parent_index = 20, .epoch = 1 });
    second = rig.timeline;
}

static void teardown(void)
{
    archive_rig_end(&rig);
}

TestSuite(timelines, .init = setup, .fini = teardown);

static struct timeline_head head_read(void)
{
    struct timeline_head head;
    cr_assert(timelines_head(rig.repository, ARCHIVE_RIG_CLUSTER, &head, &error));
    return head;
}

static void plant(struct object_path name, struct slice bytes)
{
    cr_assert_eq(repository_put(rig.repository, name.text, REPOSITORY_REPLACE, bytes),
                 REPOSITORY_OK);
}

Test(timelines, one_of_two_competitors_gets_the_number)
{
    const struct timeline_head head = head_read();
    struct timeline_record rivals[2] = { head.current, head.current };
    for (uint32_t i = 0; i < 2; i++) {
        timeline_name(&rivals[i], timelines_next(&head, 0), i);
        cr_assert(timelines_append(rig.repository, &rivals[i], &error));
    }
    cr_assert_str_eq(head_read().current.id.name, rivals[0].id.name);
    cr_assert_eq(fetch_timeline(rig.repository, &rivals[1].id, &rivals[0], &error), FETCH_DAMAGED);
    cr_assert_eq(timelines_next(&head, 7), 8, "numbers are not reused after a rollback");
}

Test(timelines, a_new_timeline_ends_at_its_fork_until_it_has_a_log)
{
    const struct timeline_record current = head_read().current;
    struct timeline_end end;
    cr_assert(timelines_new_end_find(rig.repository, &current, &end, &error));
    cr_assert(end.is_empty && end.pos.index == 20);
    archive_rig_log(&rig, 5, 1);
    cr_assert(timelines_new_end_find(rig.repository, &current, &end, &error));
    cr_assert(!end.is_empty && end.pos.index == 25);
}

Test(timelines, an_entry_is_held_by_the_newest_ancestor_that_forked_before_it)
{
    static const struct {
        uint64_t index;
        uint32_t holder, child;
    } rows[] = { { 19, 1, 2 }, { 20, 2, 3 }, { 24, 2, 3 }, { 25, 3, 0 } };
    archive_rig_fork(&rig, (struct timeline_record){ .parent_index = 25 });
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct timeline_record child, t = head_read().current;
        cr_assert_eq(timelines_locate(rig.repository, &t, rows[i].index, &child, &error), FETCH_OK);
        cr_assert(t.number == rows[i].holder && child.number == rows[i].child, "row %zu", i);
    }
}

Test(timelines, only_valid_files_show_that_there_was_a_later_timeline)
{
    struct timeline_id later;
    plant(path_segment(&second, 21), slice_of_text("junk"));
    cr_assert(timelines_later_find(rig.repository, ARCHIVE_RIG_CLUSTER, 1, &later, &error));
    cr_assert_eq(timeline_number(&later), 0);
    archive_rig_base(&rig, 1);
    for (uint32_t known = 0; known < 3; known++) {
        cr_assert(timelines_later_find(rig.repository, ARCHIVE_RIG_CLUSTER, known, &later, &error));
        cr_assert_eq(timeline_number(&later), known < 2 ? 2 : 0);
    }
}

Test(timelines, readers_do_not_skip_a_file_that_is_not_the_record_of_its_number)
{
    uint8_t *copy;
    size_t size;
    struct catalog c;
    cr_assert_eq(repository_get_whole(rig.repository, path_timeline_object(&first).text, 1 << 16,
                                      &copy, &size),
                 REPOSITORY_OK);
    const struct slice files[] = { slice_of_text("junk"), slice_of(copy, size) };
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        plant(path_record(ARCHIVE_RIG_CLUSTER, 3), files[i]);
        const struct timeline_head head = head_read();
        cr_assert(head.current.number == 2 && head.number_max == 3);
        cr_assert_not(catalog_open(&c, rig.repository, "", "", &error));
        cr_assert(strstr(error.message, "timelines/99999996-00000003"), "%s", error.message);
        catalog_done(&c);
    }
    cr_assert(catalog_open(&c, rig.repository, "", "1", &error));
    catalog_done(&c);
    free(copy);
}

Test(timelines, a_lost_record_does_not_make_its_parent_current)
{
    struct catalog c;
    struct timeline_record current;
    archive_rig_log(&rig, 10, 1);
    cr_assert_eq(repository_remove(rig.repository, path_timeline_object(&second).text),
                 REPOSITORY_OK);
    cr_assert_not(timelines_current(rig.repository, ARCHIVE_RIG_CLUSTER, &current, &error));
    cr_assert_not(catalog_open(&c, rig.repository, "", "", &error));
    catalog_done(&c);
    archive_rig_base(&rig, 1);
    archive_rig_catalog(&rig, &c);
    cr_assert_str_eq(c.timeline.id.name, second.name);
    catalog_done(&c);
}

Test(timelines, a_timeline_without_a_base_backup_inherits_one)
{
    struct catalog c;
    archive_rig_catalog(&rig, &c);
    cr_assert_str_eq(c.timeline.id.name, second.name);
    cr_assert_str_eq(c.bases[0].timeline.name, first.name);
    catalog_done(&c);
}

Test(timelines, only_the_newest_heartbeats_are_kept)
{
    struct heartbeat found, own = { .timeout_ms = 7, .is_lease = true }, next_leader = { 0 };
    for (int i = 0; i < 3; i++)
        cr_assert(heartbeat_put(rig.repository, &second, &own, &error));
    cr_assert(heartbeat_find(rig.repository, &second, &found, &error));
    cr_assert(found.number == 3 && found.timeout_ms == 7 && found.is_lease);
    cr_assert(heartbeat_put(rig.repository, &second, &next_leader, &error));
    cr_assert_eq(next_leader.number, 4);
    plant(path_numbered(&second, "heartbeats", 19), slice_of_text("junk"));
    uint64_t floor = 2; /* an earlier run claims to have removed the first */
    cr_assert(heartbeats_prune(rig.repository, &second, 0, &floor, &error));
    cr_assert_str_eq(archive_rig_names(&rig, "heartbeats"), "1 4 19 ");
    cr_assert_eq(floor, 4);
    floor = 20; /* cannot be true */
    cr_assert(heartbeats_prune(rig.repository, &second, 0, &floor, &error));
    cr_assert_str_eq(archive_rig_names(&rig, "heartbeats"), "4 19 ");
    cr_assert_not(heartbeat_find(rig.repository, &second, &found, &error));
}

Test(timelines, a_heartbeat_outlasts_a_slow_reader)
{
    struct heartbeat own = { .timeout_ms = 7 };
    for (int i = 0; i < 18; i++)
        cr_assert(heartbeat_put(rig.repository, &second, &own, &error));
    cr_assert_eq(strncmp(archive_rig_names(&rig, "heartbeats"), "3 4 5 ", 6), 0);
}

/* The first call of `operation` runs `instead`, as if the heartbeat were removed during it. */
static uint64_t heartbeat_find_racing(const char *operation, const char *instead)
{
    char url[512];
    struct repository *racing;
    struct heartbeat found, own = { .timeout_ms = 7 };
    cr_assert(heartbeat_put(rig.repository, &second, &own, &error));
    snprintf(url, sizeof url,
             "exec:f() { if [ $1 = %s ] && mkdir %s/.raced; then %s; "
             "else examples/backup/store %s \"$@\"; fi; }; f",
             operation, rig.root, instead, rig.root);
    cr_assert_eq(repository_open(&racing, url, &error), REPOSITORY_OK);
    cr_expect(heartbeat_find(racing, &second, &found, &error), "%s", error.message);
    repository_close(racing);
    return found.number;
}

Test(timelines, a_listing_that_misses_both_the_old_and_the_new_heartbeat_is_repeated)
{
    cr_assert_eq(heartbeat_find_racing("list", "true"), 1);
}

Test(timelines, a_heartbeat_that_disappears_during_the_read_is_looked_up_again)
{
    cr_assert_eq(heartbeat_find_racing("get", "echo 100"), 1);
}

static struct successor succeed(uint64_t parent_epoch, int64_t revision)
{
    const struct timeline_head head = head_read();
    struct successor s = { .record = { .id.cluster_id = ARCHIVE_RIG_CLUSTER,
                                       .history = ARCHIVE_RIG_HISTORY,
                                       .epoch = 9,
                                       .parent_index = 25,
                                       .parent_term = epoch_first_term(parent_epoch) + 1,
                                       .first_revision = revision } };
    cr_assert(successor_complete(&s, rig.repository, &head, &error), "%s", error.message);
    return s;
}

Test(timelines, a_successor_starts_above_the_revisions_of_the_timeline_that_it_gives_up)
{
    const int64_t bump = (int64_t)SUCCESSION_REVISION_BUMP;
    cr_assert_eq(succeed(1, 25).record.first_revision, 25, "a switchover keeps its revisions");
    cr_assert_str_eq(succeed(0, 25).record.parent.text, timeline_id_text(&first).text);
    cr_assert_eq(succeed(0, 25).record.first_revision, bump + 25);
    rig.index = (uint64_t)bump + 20;
    archive_rig_log(&rig, 10, 1);
    cr_assert_eq(succeed(0, bump + 25).record.first_revision, 2 * bump + 25);
}

/* Returns the record of a cluster that left epoch 1 before it could adopt the record of that. */
static struct timeline_record succeed_unadopted(uint64_t departure_index)
{
    const struct timeline_head head = head_read();
    struct successor s = { .record = { .id.cluster_id = ARCHIVE_RIG_CLUSTER,
                                       .history = ARCHIVE_RIG_HISTORY,
                                       .epoch = 9,
                                       .parent_index = departure_index,
                                       .parent_term = epoch_first_term(0) + 1,
                                       .fork = { .term = epoch_first_term(1) + 1, .index = 28 } } };
    cr_assert(successor_complete(&s, rig.repository, &head, &error), "%s", error.message);
    return s.record;
}

Test(timelines, a_record_that_names_too_early_a_fork_is_no_parent)
{
    struct timeline_record t = succeed_unadopted(20);
    cr_assert_str_eq(t.parent.text, timeline_id_text(&second).text);
    cr_assert_eq(t.parent_index, 28);
    t = succeed_unadopted(25);
    cr_assert_str_eq(t.parent.text, timeline_id_text(&first).text);
    cr_assert_eq(t.parent_index, 25);
    cr_assert_eq(t.fork.index, 28);
}

Test(timelines, a_record_remembers_the_epochs_that_it_supersedes)
{
    struct successor s = succeed(0, 25);
    s.record.epoch = 8;
    epoch_set_add(&s.record.chain, ARCHIVE_RIG_HISTORY, 8);
    cr_assert(timelines_append(rig.repository, &s.record, &error));
    s = succeed(0, 25);
    cr_assert(epoch_set_has(&s.record.chain, ARCHIVE_RIG_HISTORY, 8));
    cr_assert(epoch_set_has(&s.record.chain, ARCHIVE_RIG_HISTORY, 9));
    cr_assert_not(epoch_set_has(&s.record.chain, ARCHIVE_RIG_HISTORY, 7));
    cr_assert_not(epoch_set_has(&s.record.chain, ARCHIVE_RIG_HISTORY + 1, 8));
}

Test(timelines, a_record_lists_no_epochs_of_another_repository)
{
    const struct timeline_head heads[] = { { .number_max = 0 }, head_read() };
    for (size_t i = 0; i < sizeof heads / sizeof *heads; i++) {
        struct successor s = { .record = { .id.cluster_id = ARCHIVE_RIG_CLUSTER,
                                           .history = ARCHIVE_RIG_HISTORY,
                                           .epoch = 9 },
                               .known = 2 };
        epoch_set_add(&s.record.chain, ARCHIVE_RIG_HISTORY, 8);
        cr_assert(successor_complete(&s, rig.repository, &heads[i], &error));
        cr_assert_not(epoch_set_has(&s.record.chain, ARCHIVE_RIG_HISTORY, 8));
    }
}

Test(timelines, a_start_over_does_not_hide_the_revisions_of_a_history)
{
    struct timeline_record other = { .id.cluster_id = ARCHIVE_RIG_CLUSTER,
                                     .history = ARCHIVE_RIG_HISTORY + 1 };
    timeline_name(&other, head_read().number_max + 1, 0);
    cr_assert(timelines_append(rig.repository, &other, &error));
    cr_assert_eq(succeed(0, 25).record.first_revision, (int64_t)SUCCESSION_REVISION_BUMP + 25);
}

Test(timelines, a_lease_outlasts_a_successor_that_never_ran)
{
    struct heartbeat heartbeat = { .timeout_ms = 7, .is_lease = true };
    cr_assert_eq(succeed(1, 0).wait_ms, 0);
    cr_assert(heartbeat_put(rig.repository, &second, &heartbeat, &error));
    struct successor s = succeed(1, 0);
    cr_assert_eq(s.wait_ms, 7);
    s.record.epoch = 8;
    cr_assert(timelines_append(rig.repository, &s.record, &error));
    cr_assert_eq(succeed(1, 0).wait_ms, 7);
}
