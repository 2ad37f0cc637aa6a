/* Tests who may append to the chain of timeline records, and who is fenced. */
#include "server/archiver/chain_rule.h"

#include <criterion/criterion.h>

#include "state/members/epoch.h"

enum { HISTORY = 0xaa, OTHER_HISTORY = 0xbb, PARENT = 10, OWN = 20, RIVAL = 30, FORK = 100 };

static struct timeline_record record(uint64_t history, uint64_t epoch, uint32_t number)
{
    struct timeline_record t = { .history = history, .epoch = epoch, .applied_index = FORK };
    timeline_name(&t, number, (uint32_t)epoch);
    return t;
}

/* A cluster that has recorded timeline 5. */
static struct chain_view running(void)
{
    const struct timeline_record own = record(HISTORY, OWN, 5);
    struct chain_view v = { .own.lineage = { HISTORY, OWN, 5, 0 },
                            .last_index = 2 * FORK,
                            .timeline = timeline_id_text(&own.id),
                            .has_timeline = true,
                            .decides = true };
    epoch_set_add(&v.own.chain, HISTORY, PARENT);
    epoch_set_add(&v.own.chain, HISTORY, OWN);
    return v;
}

/* A new epoch that has forked from timeline 5. */
static struct chain_view forked(enum epoch_reason reason)
{
    const struct timeline_record parent = record(HISTORY, PARENT, 5);
    return (struct chain_view){ .own = { .lineage = { HISTORY, OWN, 5, 1 },
                                         .reason = reason,
                                         .fork = { epoch_first_term(PARENT), FORK } },
                                .last_index = 2 * FORK,
                                .timeline = timeline_id_text(&parent.id),
                                .decides = true };
}

static const struct chain_evidence none = { .has_marker = false };
static const struct chain_evidence all = { .has_marker = true, .heartbeat.number = 1 };

static enum chain_verdict judge(struct chain_view v, struct timeline_record current)
{
    const struct timeline_head head = { .current = current, .number_max = current.number };
    v.compared = current.number;
    return chain_rule(&v, &head, &all);
}

static enum chain_verdict judge_below_junk(struct chain_view v, struct timeline_record current,
                                           uint32_t number)
{
    const struct timeline_head head = { current, number, { .message = "junk" } };
    v.compared = current.number;
    return chain_rule(&v, &head, &all);
}

Test(chain_rule, a_running_cluster_is_fenced_by_any_later_record_of_its_history)
{
    cr_assert_eq(judge(running(), record(HISTORY, OWN, 5)), CHAIN_CURRENT);
    cr_assert_eq(judge(running(), record(HISTORY, RIVAL, 6)), CHAIN_SUPERSEDED);
    cr_assert_eq(judge(running(), record(HISTORY, PARENT, 6)), CHAIN_SUPERSEDED);
    struct chain_view v = running();
    v.needs_timeline = true;
    v.supersedes = 6;
    cr_assert_eq(judge(v, record(HISTORY, RIVAL, 6)), CHAIN_SUPERSEDED, "a stale flag is harmless");
    cr_assert_eq(judge(v, record(HISTORY, OWN, 5)), CHAIN_START);
}

Test(chain_rule, another_history_fences_a_serving_cluster_only_as_its_successor)
{
    struct timeline_record other = record(OTHER_HISTORY, OWN, 6);
    struct chain_view fresh = { .own.lineage = { HISTORY, 0, 0, 1 }, .decides = true };
    cr_assert_eq(judge(fresh, other), CHAIN_SUPERSEDED, "it has not served yet");
    struct chain_view forced = forked(EPOCH_FORCE);
    forced.has_writes = true; /* while it could not reach the repository */
    cr_assert_eq(judge(forced, other), CHAIN_SUPERSEDED);
    fresh.has_writes = true;
    cr_assert_eq(judge(fresh, other), CHAIN_UNRELATED);
    fresh.supersedes = 6;
    cr_assert_eq(judge(fresh, other), CHAIN_START);
    cr_assert_eq(judge(running(), other), CHAIN_UNRELATED);
    epoch_set_add(&other.chain, HISTORY, OWN);
    cr_assert_eq(judge(running(), other), CHAIN_SUPERSEDED, "the operator has named this cluster");
    const struct chain_view v = running();
    const struct chain_evidence expired = { .lost_number = 6, .lost_history = OTHER_HISTORY };
    cr_assert_eq(chain_rule(&v, &(struct timeline_head){ .number_max = 0 }, &expired),
                 CHAIN_SUPERSEDED);
}

Test(chain_rule, a_record_from_beyond_the_log_is_that_of_another_copy)
{
    struct timeline_record later = record(HISTORY, OWN, 6);
    later.applied_index = running().last_index;
    cr_assert_eq(judge(running(), later), CHAIN_START);
    later.applied_index++;
    cr_assert_eq(judge(running(), later), CHAIN_DIVERGED);
    cr_assert_eq(judge_below_junk(running(), later, 7), CHAIN_DIVERGED);
    cr_assert_eq(judge(forked(EPOCH_RESTORE), later), CHAIN_DIVERGED);
}

Test(chain_rule, a_timeline_of_the_same_epoch_is_read_before_it_is_adopted_or_replaced)
{
    const struct timeline_head head = { .current = record(HISTORY, OWN, 5), .number_max = 5 };
    struct chain_view v = running();
    cr_assert_eq(chain_rule(&v, &head, &none), CHAIN_CURRENT);
    v.needs_timeline = true;
    cr_assert_eq(chain_rule(&v, &head, &none), CHAIN_COMPARE);
    v = forked(EPOCH_RESTORE);
    v.own.lineage.timeline = 4;
    cr_assert_eq(chain_rule(&v, &head, &none), CHAIN_COMPARE);
}

Test(chain_rule, a_later_timeline_without_a_record_has_to_be_named)
{
    const struct timeline_head head = { .current = record(HISTORY, OWN, 5), .number_max = 5 };
    const struct chain_evidence lost = { .lost_number = 6 };
    struct chain_view v = running();
    v.supersedes = 6;
    cr_assert_eq(chain_rule(&v, &head, &lost), CHAIN_SUPERSEDED, "a stale flag is harmless");
    v.own.fence.supersedes = 6;
    cr_assert_eq(chain_rule(&v, &head, &lost), CHAIN_NEW_EPOCH);
    v = forked(EPOCH_PROMOTION);
    cr_assert_eq(chain_rule(&v, &head, &lost), CHAIN_SUPERSEDED);
    v.supersedes = 6;
    cr_assert_eq(chain_rule(&v, &head, &lost), CHAIN_START);
}

Test(chain_rule, only_a_promotion_supersedes_a_live_parent)
{
    const struct timeline_record parent = record(HISTORY, PARENT, 7);
    cr_assert_eq(judge(forked(EPOCH_PROMOTION), parent), CHAIN_START);
    cr_assert_eq(judge(forked(EPOCH_RESTORE), parent), CHAIN_START_IF_DEAD);
    cr_assert_eq(judge(forked(EPOCH_FORCE), parent), CHAIN_START_IF_DEAD);
    cr_assert_eq(judge(forked(EPOCH_RESTORE), (struct timeline_record){ 0 }), CHAIN_START);
}

Test(chain_rule, forking_from_a_superseded_timeline_takes_its_successors_number)
{
    for (enum epoch_reason reason = EPOCH_RESTORE; reason < EPOCH_REASON_COUNT; reason++) {
        struct chain_view v = forked(reason);
        cr_assert_eq(judge(v, record(HISTORY, RIVAL, 6)), CHAIN_SUPERSEDED);
        v.supersedes = 6;
        cr_assert_eq(judge(v, record(HISTORY, RIVAL, 6)), CHAIN_START);
        cr_assert_eq(judge(v, record(HISTORY, RIVAL, 7)), CHAIN_SUPERSEDED);
    }
}

Test(chain_rule, a_new_history_must_name_the_one_that_it_replaces)
{
    struct chain_view v = { .own.lineage = { HISTORY, 0, 0, 1 }, .decides = true };
    cr_assert_eq(judge(v, record(OTHER_HISTORY, 0, 1)), CHAIN_SUPERSEDED);
    v.start_over = (struct start_over){ OTHER_HISTORY, 1 };
    cr_assert_eq(judge(v, record(OTHER_HISTORY, RIVAL, 3)), CHAIN_SUPERSEDED, "it was restored");
    cr_assert_eq(judge(v, record(OTHER_HISTORY, 0, 1)), CHAIN_START);
    cr_assert_eq(judge(v, record(0xcc, 0, 2)), CHAIN_SUPERSEDED);
}

Test(chain_rule, a_rollback_alone_fences_no_cluster)
{
    struct chain_view v = running();
    const struct timeline_head tie = { .current = record(HISTORY, RIVAL, 5), .number_max = 5 };
    cr_assert_eq(judge(v, (struct timeline_record){ 0 }), CHAIN_START);
    cr_assert_eq(judge(v, record(HISTORY, PARENT, 4)), CHAIN_START);
    cr_assert_eq(chain_rule(&v, &tie, &none), CHAIN_START, "that record had lost the race");
    cr_assert_eq(chain_rule(&v, &tie, &all), CHAIN_SUPERSEDED);
    v.own.lineage.timeline = 6;
    cr_assert_eq(judge(v, record(HISTORY, OWN, 5)), CHAIN_CONFIRM);
}

Test(chain_rule, a_cluster_that_started_after_a_rollback_is_not_superseded)
{
    cr_assert_eq(judge(running(), record(HISTORY, RIVAL, 4)), CHAIN_SUPERSEDED);
    cr_assert_eq(judge(running(), record(OTHER_HISTORY, PARENT, 1)), CHAIN_UNRELATED);
}

Test(chain_rule, a_clone_does_not_take_a_live_original_for_a_rollback)
{
    struct chain_view v = running();
    v.own.reason = EPOCH_RESTORE;
    cr_assert_eq(judge(v, record(HISTORY, PARENT, 4)), CHAIN_START_IF_DEAD);
}

Test(chain_rule, only_a_recovery_target_gives_up_archived_writes)
{
    struct chain_view v = forked(EPOCH_FORCE);
    const struct timeline_record parent = record(HISTORY, PARENT, 5);
    struct timeline_end end = { .pos = v.own.fork, .revision = 50 };
    v.own.departure = v.own.fork;
    cr_assert_eq(chain_rule_if_dead(&v, &parent, &end), CHAIN_START);
    end.pos.index++;
    cr_assert_eq(chain_rule_if_dead(&v, &parent, &end), CHAIN_SUPERSEDED);
    end.pos = (struct raft_pos){ v.own.fork.term + 1, FORK - 10 };
    cr_assert_eq(chain_rule_if_dead(&v, &parent, &end), CHAIN_SUPERSEDED,
                 "a deposed leader's log is longer");
    v.own.reason = EPOCH_RESTORE;
    v.own.restored_revision = 49;
    cr_assert_eq(chain_rule_if_dead(&v, &parent, &end), CHAIN_START);
    v.was_restored_to_latest = true;
    cr_assert_eq(chain_rule_if_dead(&v, &parent, &end), CHAIN_SUPERSEDED);
    v.own.restored_revision = 50;
    cr_assert_eq(chain_rule_if_dead(&v, &parent, &end), CHAIN_START);
    v.restores_itself = true;
    end.pos = (struct raft_pos){ v.own.fork.term, FORK + 1 };
    cr_assert_eq(chain_rule_if_dead(&v, &parent, &end), CHAIN_SUPERSEDED, "it may delete a user");
    end.pos = v.own.fork;
    cr_assert_eq(chain_rule_if_dead(&v, &parent, &end), CHAIN_START);
}

Test(chain_rule, an_unmounted_repository_gets_no_record)
{
    const struct timeline_head empty = { .number_max = 0 };
    struct chain_view v = running();
    cr_assert_eq(chain_rule(&v, &empty, &none), CHAIN_UNKNOWN);
    v.own.fence = (struct fence){ .index = FORK, .is_lift_requested = true };
    cr_assert_eq(chain_rule(&v, &empty, &none), CHAIN_UNKNOWN);
    v = forked(EPOCH_RESTORE);
    cr_assert_eq(chain_rule(&v, &empty, &none), CHAIN_UNKNOWN);
    v.own.lineage.timeline = 0;
    cr_assert_eq(chain_rule(&v, &empty, &none), CHAIN_START, "it has never been archived");
}

Test(chain_rule, a_fence_outlives_the_record_and_the_cluster_that_caused_it)
{
    const struct timeline_record heads[] = { { .number = 0 },
                                             record(HISTORY, PARENT, 4),
                                             record(HISTORY, OWN, 5) };
    struct chain_view v = running();
    v.own.fence = (struct fence){ .index = FORK, .successor = 6, .is_lift_requested = true };
    for (size_t i = 0; i < sizeof heads / sizeof *heads; i++) {
        v.own.fence.supersedes = 0;
        cr_assert_eq(judge(v, heads[i]), CHAIN_REFUSED);
        v.own.fence.supersedes = 6;
        cr_assert_eq(judge(v, heads[i]), CHAIN_NEW_EPOCH);
    }
    v = forked(EPOCH_FORCE);
    v.own.fence = (struct fence){ .index = FORK, .successor = 5, .is_lift_requested = true };
    cr_assert_eq(judge(v, record(HISTORY, PARENT, 5)), CHAIN_REFUSED);
    v.own.fence.supersedes = 5;
    cr_assert_eq(judge(v, record(HISTORY, PARENT, 5)), CHAIN_START);
}

Test(chain_rule, a_leader_adopts_the_record_of_its_own_cluster)
{
    struct timeline_record own = record(HISTORY, OWN, 6);
    cr_assert_eq(judge(forked(EPOCH_PROMOTION), own), CHAIN_ADOPT);
    own.applied_index = FORK - 1;
    cr_assert_eq(judge(forked(EPOCH_PROMOTION), own), CHAIN_START, "its fork is too early");
    cr_assert_eq(judge(running(), own), CHAIN_START, "it does not continue the slot's timeline");
    own.continues = true;
    own.parent = running().timeline;
    cr_assert_eq(judge(running(), own), CHAIN_ADOPT);
}

Test(chain_rule, a_fenced_cluster_appends_only_on_request)
{
    struct chain_view v = running();
    v.own.fence.index = FORK;
    v.needs_timeline = true;
    cr_assert_eq(judge(v, record(HISTORY, OWN, 5)), CHAIN_FENCED);
    cr_assert_eq(judge(v, record(HISTORY, PARENT, 4)), CHAIN_FENCED);
    cr_assert_eq(judge(v, (struct timeline_record){ 0 }), CHAIN_FENCED);
    v.needs_timeline = false;
    v.own.fence.is_lift_requested = true;
    cr_assert_eq(judge(v, record(HISTORY, OWN, 5)), CHAIN_CONFIRM);
    cr_assert_eq(judge(v, record(HISTORY, RIVAL, 6)), CHAIN_SUPERSEDED, "the switchover has won");
    v.own.fence.supersedes = 6;
    cr_assert_eq(judge(v, record(HISTORY, RIVAL, 6)), CHAIN_NEW_EPOCH);
}

Test(chain_rule, an_unreadable_record_neither_raises_nor_hides_a_fence)
{
    struct chain_view v = forked(EPOCH_PROMOTION);
    cr_assert_eq(judge_below_junk(running(), record(HISTORY, OWN, 5), 6), CHAIN_UNKNOWN);
    cr_assert_eq(judge_below_junk(running(), record(HISTORY, RIVAL, 6), 7), CHAIN_SUPERSEDED);
    cr_assert_eq(judge_below_junk(running(), record(HISTORY, PARENT, 4), 5), CHAIN_START);
    cr_assert_eq(judge_below_junk(v, record(HISTORY, PARENT, 4), 5), CHAIN_UNKNOWN);
    v.supersedes = 5;
    cr_assert_eq(judge_below_junk(v, record(HISTORY, PARENT, 4), 5), CHAIN_START);
}

Test(chain_rule, a_second_repository_follows_the_first)
{
    struct chain_view v = running();
    v.decides = false;
    const struct timeline_head rival = { .current = record(HISTORY, RIVAL, 9), .number_max = 9 };
    const struct chain_evidence secondary = { .heartbeat = { .number = 1, .is_secondary = true } };
    cr_assert_eq(chain_rule(&v, &rival, &secondary), CHAIN_UNKNOWN);
    cr_assert_eq(judge(v, record(HISTORY, PARENT, 4)), CHAIN_UNKNOWN);
    v.is_confirmed = true;
    cr_assert_eq(chain_rule(&v, &rival, &secondary), CHAIN_UNKNOWN, "the first does not know it");
    cr_assert_eq(judge(v, record(HISTORY, PARENT, 4)), CHAIN_START);
    v.own.fence.index = FORK;
    cr_assert_eq(judge(v, record(HISTORY, RIVAL, 9)), CHAIN_FENCED);
}

Test(chain_rule, a_clone_leaves_the_second_repository_to_its_original)
{
    const struct timeline_head parent = { .current = record(HISTORY, PARENT, 5), .number_max = 5 };
    const struct chain_evidence secondary = { .heartbeat = { .number = 1, .is_secondary = true } };
    struct chain_view v = forked(EPOCH_PROMOTION);
    v.decides = false;
    cr_assert_eq(chain_rule(&v, &parent, &secondary), CHAIN_START, "the first may be lost");
    cr_assert_eq(chain_rule(&v, &parent, &all), CHAIN_UNKNOWN,
                 "it is the first one of that cluster");
    v.own.reason = EPOCH_RESTORE;
    v.own.restored_revision = 10;
    v.own.lineage.unrecorded = 0;
    v.is_confirmed = true;
    cr_assert_eq(chain_rule(&v, &parent, &secondary), CHAIN_START_IF_DEAD);
    cr_assert_eq(chain_rule_if_dead(&v, &parent.current, &(struct timeline_end){ .revision = 10 }),
                 CHAIN_START);
    cr_assert_eq(chain_rule_if_dead(&v, &parent.current, &(struct timeline_end){ .revision = 11 }),
                 CHAIN_UNKNOWN);
    v.supersedes_name = parent.current.id.name;
    cr_assert_eq(chain_rule(&v, &parent, &all), CHAIN_START_IF_DEAD);
    cr_assert_eq(chain_rule_if_dead(&v, &parent.current, &(struct timeline_end){ .revision = 11 }),
                 CHAIN_START);
}

Test(chain_rule, a_name_does_not_cover_another_timeline_with_that_number)
{
    const struct timeline_record rival = record(HISTORY, RIVAL, 6);
    struct chain_view v = forked(EPOCH_FORCE);
    v.supersedes_name = "00000006-of-the-second-repository";
    cr_assert_eq(judge(v, rival), CHAIN_SUPERSEDED);
    v.supersedes_name = rival.id.name;
    cr_assert_eq(judge(v, rival), CHAIN_START);
}
