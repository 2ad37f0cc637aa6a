/* Whichever parts of a repository are hidden, a standby must never follow or copy an earlier
 * history. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "server/backup/restore/initial_copy.h"
#include "server/backup/standby/archive_cursor.h"
#include "server/members/epoch.h"
#include "tests/support/archive_rig.h"

enum { STEPS_MAX = 4, PARTS = 3, ENTRIES = 10, NONE = -1 };

#define CLAIMED_EPOCH    (2 * EPOCH_STRIDE)
#define PREEMPTING_EPOCH (3 * EPOCH_STRIDE)

enum kind { END, BOOTSTRAP, RESTORE, PROMOTION, PREEMPTED, FORCE, GAP };

/* One timeline. A scenario lists them in their true order, regardless of their timestamps and
 * terms. */
struct step {
    enum kind kind;
    int parent;
    uint64_t epoch;
    uint64_t began_s;
};

static struct archive_rig rig;
static struct timeline_id timeline_ids[STEPS_MAX];
/* the position of a standby that has the whole timeline */
static struct history_pos ends[STEPS_MAX];
static struct history_pos bases[STEPS_MAX];
static const struct step *steps;
static int count;

static struct history_id history_of(const struct step *step)
{
    struct history_id id = step->parent == NONE ? (struct history_id){ 0 } : ends[step->parent].id;
    if (step->kind == FORCE)
        id.forced_ms = step->began_s * 1000;
    if (step->kind == FORCE || step->kind == GAP)
        return id;
    return (struct history_id){ .began_ms = step->began_s * 1000,
                                .source_ms = id.began_ms,
                                .first_term = step->epoch * EPOCH_TERMS + 1,
                                .is_promoted = step->kind == PROMOTION || step->kind == PREEMPTED };
}

/* Each timeline forks off the end of its parent, and has a base backup halfway. */
static void timeline_add(int i)
{
    const struct step *step = &steps[i];
    struct raft_pos fork = step->parent == NONE ? (struct raft_pos){ 0 } : ends[step->parent].pos;
    rig.term = rig.base_term = step->epoch * EPOCH_TERMS + 1;
    struct timeline_record timeline = { .began_ms = step->began_s * 1000,
                                        .parent_index = fork.index,
                                        .parent_term = fork.term,
                                        .first_term = rig.term,
                                        .is_failover = step->kind == PROMOTION,
                                        .is_preempted = step->kind == PREEMPTED,
                                        .continues = step->kind == FORCE || step->kind == GAP,
                                        .history = history_of(step) };
    if (step->parent != NONE)
        rig.timeline = timeline_ids[step->parent];
    archive_rig_fork(&rig, timeline);
    if (step->kind == GAP)
        rig.index += ENTRIES;
    archive_rig_log(&rig, ENTRIES, 1);
    bases[i] = (struct history_pos){ timeline.history, archive_rig_base(&rig, 1).pos };
    archive_rig_log(&rig, ENTRIES, 1);
    timeline_ids[i] = rig.timeline;
    ends[i] = (struct history_pos){ timeline.history, { rig.term, rig.index } };
}

static void part_toggle(int part)
{
    static const char *const names[PARTS] = { "timeline", "log", "base" };
    char shown[512], hidden[512];
    snprintf(shown, sizeof shown, "%s/%s/%s", rig.root,
             timeline_id_text(&timeline_ids[part / PARTS]).text, names[part % PARTS]);
    snprintf(hidden, sizeof hidden, "%s/hidden-%d", rig.root, part);
    cr_assert(rename(shown, hidden) == 0 || rename(hidden, shown) == 0);
}

static bool is_history_of(const struct history_id *id, int i)
{
    uint8_t a[HISTORY_ID_BYTES], b[HISTORY_ID_BYTES];
    history_id_encode(id, a);
    history_id_encode(&ends[i].id, b);
    return memcmp(a, b, sizeof a) == 0;
}

static bool may_follow(int own, unsigned hidden)
{
    struct archive_cursor history = { 0 };
    struct error error;
    if (archive_cursor_find(rig.repository, rig.timeline.cluster_id, ends[own].id, ends[own].pos,
                            &history, &error) == ARCHIVE_CURSOR_FAILED)
        return false;
    bool is_forward = false;
    for (int i = own; i < count; i++)
        is_forward |= is_history_of(&history.history, i) && steps[i].kind != PREEMPTED;
    if (!is_forward)
        cr_assert_fail("a standby of timeline %d follows an earlier history; hidden: %#x", own,
                       hidden);
    return true;
}

static bool may_copy(const struct history_pos *base, int own, unsigned hidden)
{
    if (!history_pos_is_later(base, &ends[own]))
        return false;
    bool is_forward = false;
    for (int i = own + 1; i < count; i++)
        is_forward |= is_history_of(&base->id, i) && base->pos.index == bases[i].pos.index &&
                      steps[i].kind != PREEMPTED;
    if (!is_forward)
        cr_assert_fail("a standby of timeline %d copies an earlier history; hidden: %#x", own,
                       hidden);
    return true;
}

static void decisions_check(unsigned hidden)
{
    struct catalog c;
    struct history_pos base = { 0 };
    struct error error;
    if (catalog_open_newest(&c, rig.repository, "", &error))
        base = initial_copy_newest_base(&c);
    catalog_done(&c);
    for (int own = 0; own < count; own++) {
        if (steps[own].kind == PREEMPTED) /* no standby ever has its data */
            continue;
        bool follows = may_follow(own, hidden), copies = may_copy(&base, own, hidden);
        if (hidden == 0)
            cr_assert(follows && (copies || own == count - 1),
                      "a standby of timeline %d is stuck in an intact repository", own);
    }
}

/* Visits the subsets in Gray code order, so that each differs from the last by one rename. */
static void scenario_check(const struct step scenario[STEPS_MAX])
{
    archive_rig_begin(&rig);
    cr_assert_eq(repository_remove(rig.repository, path_timeline_object(&rig.timeline).text),
                 REPOSITORY_OK);
    steps = scenario;
    for (count = 0; count < STEPS_MAX && scenario[count].kind != END; count++)
        timeline_add(count);
    for (unsigned i = 0; i < 1u << (count * PARTS); i++) {
        if (i > 0)
            part_toggle(__builtin_ctz(i));
        decisions_check(i ^ (i >> 1));
    }
    archive_rig_end(&rig);
}

#define SCENARIO(name, ...)                                                                  \
    Test(order, name)                                                                        \
    {                                                                                        \
        scenario_check((struct step[STEPS_MAX]){ { BOOTSTRAP, NONE, 0, 10 }, __VA_ARGS__ }); \
    }

SCENARIO(undone_promotion, { PROMOTION, 0, CLAIMED_EPOCH, 20 }, { RESTORE, 0, 1, 30 })
SCENARIO(sibling_restores, { RESTORE, 0, 1, 20 }, { GAP, 1, 1, 30 }, { RESTORE, 0, 1, 40 })
SCENARIO(promotion_after_a_restore, { RESTORE, 0, 1, 20 }, { PROMOTION, 0, CLAIMED_EPOCH, 30 })
SCENARIO(promotion_that_overrules_one_with_a_later_clock, { PROMOTION, 0, CLAIMED_EPOCH, 30 },
         { PROMOTION, 0, PREEMPTING_EPOCH, 20 })
SCENARIO(preempted_promotion, { PREEMPTED, 0, 9, 30 }, { PROMOTION, 0, 5, 20 })
SCENARIO(gaps, { GAP, 0, 0, 20 }, { GAP, 1, 0, 30 })
SCENARIO(forced_twice, { FORCE, 0, 9, 20 }, { FORCE, 0, 5, 30 })
SCENARIO(forced_after_a_promotion, { FORCE, 0, 9, 30 }, { PROMOTION, 0, CLAIMED_EPOCH, 20 })

Test(order, a_bootstrap_is_not_the_successor_of_any_history)
{
    const struct history_id old = { .began_ms = 1000, .first_term = 1 };
    const struct history_id new = { .began_ms = 2000, .first_term = 1 };
    cr_assert_eq(history_compare(&new, &old), HISTORY_NOT_LATER);
    cr_assert_eq(history_compare(&old, &new), HISTORY_NOT_LATER);
}

Test(order, an_abandoned_incarnation_does_not_outrank_a_later_forced_restart)
{
    const struct history_id forced = { .began_ms = 1000, .first_term = 1, .forced_ms = 4000 };
    struct history_id restored = { .began_ms = 2000, .source_ms = 1000, .first_term = EPOCH_TERMS };
    const struct history_id its_promotion = {
        .began_ms = 3000, .source_ms = 2000, .first_term = 2 * EPOCH_TERMS, .is_promoted = true
    };
    cr_assert_eq(history_compare(&restored, &forced), HISTORY_NOT_LATER);
    cr_assert_eq(history_compare(&its_promotion, &forced), HISTORY_NOT_LATER);
    cr_assert_eq(history_compare(&forced, &restored), HISTORY_NOT_LATER);
    restored.forced_ms = 5000;
    cr_assert_eq(history_compare(&restored, &forced), HISTORY_LATER);
}
