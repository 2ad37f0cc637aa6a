/* Tests which archived entries a surviving member replays, and when it cannot. */
#include "server/standby/remainder.h"

#include <criterion/criterion.h>

#include "state/members/epoch.h"
#include "tests/support/archive_rig.h"

static struct archive_rig rig;
static struct error error;
static uint64_t history = ARCHIVE_RIG_HISTORY;

/* Entries 1 to 20 have term 1, and entries 21 to 40 term 3. Each segment has ten. */
static void setup(void)
{
    archive_rig_begin(&rig);
    for (int i = 0; i < 4; i++) {
        rig.term = rig.base_term = i < 2 ? 1 : 3;
        archive_rig_log(&rig, 10, 1);
    }
}

static void teardown(void)
{
    archive_rig_end(&rig);
}

TestSuite(remainder, .init = setup, .fini = teardown);

static uint64_t commit = 5;

struct outcome {
    enum remainder_err err;
    uint64_t from_index; /* after which the replay starts */
    uint64_t to_index;
};

/* The member has applied entry 5. After entry 20, its entries have last.term. */
static struct outcome replay(struct raft_pos last)
{
    uint64_t terms[64];
    struct local_log log = { .cluster_id = rig.timeline.cluster_id,
                             .history = history,
                             .applied = { 1, 5 },
                             .commit = commit,
                             .terms = terms };
    for (uint64_t index = 6; index <= last.index; index++)
        terms[log.count++] = index <= 20 ? 1 : last.term;
    struct remainder m = { .log = &log };
    struct pending_segment p = { 0 };
    enum remainder_err err = remainder_check(&m, rig.repository, &error);
    if (err == REMAINDER_OK)
        err = remainder_find(&m, rig.repository, &error);
    uint64_t from_index = m.at.index;
    while (err == REMAINDER_OK) {
        err = remainder_read(&m, rig.repository, &p, &error);
        pending_segment_drop(&p);
    }
    return (struct outcome){ err, from_index, m.at.index };
}

#define EXPECT(term, index, wanted, from, to)                                                   \
    do {                                                                                        \
        struct outcome o = replay((struct raft_pos){ term, index });                            \
        cr_assert(o.err == (wanted) && o.from_index == (from) && o.to_index == (to),            \
                  "result %d, entries %d to %d: %s", o.err, (int)o.from_index, (int)o.to_index, \
                  error.message);                                                               \
    } while (0)

static void segment_remove(uint64_t first_index)
{
    cr_assert_eq(repository_remove(rig.repository, path_segment(&rig.timeline, first_index).text),
                 REPOSITORY_OK);
}

Test(remainder, starts_after_the_last_local_entry)
{
    EXPECT(1, 5, REMAINDER_END, 5, 40);
    EXPECT(1, 20, REMAINDER_END, 20, 40);
    EXPECT(3, 25, REMAINDER_END, 25, 40);
}

Test(remainder, is_empty_for_a_log_that_has_the_end)
{
    EXPECT(3, 40, REMAINDER_END, 40, 40);
    EXPECT(3, 50, REMAINDER_END, 40, 40);
}

Test(remainder, replaces_a_conflicting_tail_of_any_length)
{
    EXPECT(2, 25, REMAINDER_END, 5, 40);
    EXPECT(2, 50, REMAINDER_END, 5, 40);
}

Test(remainder, never_replaces_committed_entries)
{
    commit = 22;
    cr_assert_eq(replay((struct raft_pos){ 2, 25 }).err, REMAINDER_UNUSABLE);
    cr_assert_eq(replay((struct raft_pos){ 2, 50 }).err, REMAINDER_UNUSABLE);
    cr_assert_eq(replay((struct raft_pos){ 4, 25 }).err, REMAINDER_UNUSABLE);
    EXPECT(3, 25, REMAINDER_END, 25, 40);
}

Test(remainder, a_gap_matters_only_after_the_local_log)
{
    segment_remove(11);
    EXPECT(3, 25, REMAINDER_END, 25, 40);
    EXPECT(1, 8, REMAINDER_UNUSABLE, 8, 10);
}

Test(remainder, reports_a_base_backup_beyond_the_log)
{
    archive_rig_base(&rig, 1);
    segment_remove(31);
    EXPECT(3, 25, REMAINDER_UNUSABLE, 25, 30);
    EXPECT(3, 40, REMAINDER_END, 40, 40);
}

Test(remainder, reports_an_unreadable_last_segment)
{
    cr_assert_eq(repository_put(rig.repository, path_segment(&rig.timeline, 41).text,
                                REPOSITORY_IF_ABSENT, slice_of_text("junk")),
                 REPOSITORY_OK);
    EXPECT(3, 40, REMAINDER_UNUSABLE, 40, 40);
}

Test(remainder, crosses_timelines_of_the_same_epoch)
{
    archive_rig_fork(
        &rig, (struct timeline_record){
                  .began_ms = 2000000, .parent_index = 35, .parent_term = 3, .continues = true });
    EXPECT(1, 20, REMAINDER_END, 20, 35);
    archive_rig_log(&rig, 10, 1);
    EXPECT(1, 20, REMAINDER_END, 20, 45);
}

Test(remainder, stays_within_the_epoch_of_the_last_entry)
{
    EXPECT(EPOCH_TERMS + 1, 21, REMAINDER_FOREIGN, 0, 0);
}

Test(remainder, stays_within_the_history)
{
    history++;
    EXPECT(1, 20, REMAINDER_FOREIGN, 0, 0);
}
