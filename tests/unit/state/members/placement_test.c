#include "state/members/placement.h"

#include <criterion/criterion.h>

enum { A, B, C, D, E, MS = 1000, ALL = 0xffff, NOBODY = 99 };

static struct placement_matrix uniform(uint32_t count, uint32_t rtt_us, uint32_t disk_us)
{
    struct placement_matrix m = { .count = count, .stall_us = 1000 * MS };
    for (uint32_t i = 0; i < count; i++) {
        m.members[i] = (struct placement_member){
            .id = i + 1, .votes = true, .source = PLACEMENT_REPORTED, .disk_us = disk_us
        };
        for (uint32_t j = 0; j < count; j++)
            m.rtt_us[i][j] = i == j ? 0 : rtt_us;
    }
    return m;
}

static void set_link(struct placement_matrix *m, uint32_t a, uint32_t b, uint32_t rtt_us)
{
    m->rtt_us[a][b] = m->rtt_us[b][a] = rtt_us;
}

static uint32_t neighbours(const struct placement_matrix *m, uint32_t member)
{
    uint32_t set = 0;
    for (uint32_t i = 0; i < m->count; i++)
        set |= (uint32_t)(m->rtt_us[member][i] != PLACEMENT_BROKEN) << i;
    return set;
}

/* A leader gets reports only from the members that it reaches. */
static struct placement_verdict judge(const struct placement_matrix *truth, uint32_t leader)
{
    struct placement_matrix m = *truth;
    for (uint32_t i = 0; i < m.count; i++) {
        if (m.rtt_us[leader][i] != PLACEMENT_BROKEN)
            continue;
        m.members[i].source = PLACEMENT_SILENT;
        if (!(neighbours(truth, leader) & neighbours(truth, i)))
            m.members[i].disk_us = 0;
        for (uint32_t j = 0; j < i; j++)
            if (m.rtt_us[leader][j] == PLACEMENT_BROKEN)
                set_link(&m, i, j, PLACEMENT_UNKNOWN);
    }
    struct placement_verdict v;
    placement_judge(&m, leader, ALL, 0, &v);
    return v;
}

#define EXPECT_MOVE(m, from, to, cause, needed)       \
    do {                                              \
        struct placement_verdict v_ = judge(m, from); \
        cr_assert_eq(v_.successor, to);               \
        cr_assert_eq(v_.causes[to], cause);           \
        cr_assert_eq(v_.is_needed, needed);           \
    } while (0)
#define EXPECT_STAY(m, leader) EXPECT_MOVE(m, leader, leader, PLACEMENT_NONE, false)

Test(placement, a_lone_leader_of_five_gives_way_to_a_distant_pair)
{
    struct placement_matrix m = uniform(5, 60 * MS, MS);
    struct placement_matrix near = uniform(5, 2 * MS, MS);
    for (uint32_t i = A; i <= E; i++)
        m.members[i].zone = near.members[i].zone = 1 + i / 2;
    set_link(&m, A, B, 100);
    set_link(&m, C, D, 100);
    EXPECT_MOVE(&m, E, A, PLACEMENT_ZONE, false);
    EXPECT_STAY(&m, C);
    EXPECT_STAY(&near, E);
    m.members[E].priority = 1;
    EXPECT_STAY(&m, E);
}

Test(placement, the_same_fault_everywhere_moves_nothing)
{
    static const uint32_t figures_us[] = { 0, 100, 30 * MS, 200 * MS, 3000 * MS, 60000 * MS };
    for (uint32_t count = 1; count <= RAFT_MEMBERS_MAX; count++) {
        for (uint32_t i = 0; i < 36; i++) {
            struct placement_matrix m = uniform(count, figures_us[i / 6], figures_us[i % 6]);
            EXPECT_STAY(&m, A);
            cr_assert_eq(placement_degradation(&m, A), PLACEMENT_NONE);
        }
    }
}

Test(placement, a_successor_is_twice_as_fast_and_20_ms_faster)
{
    struct placement_matrix m = uniform(3, 1 * MS, 1 * MS);
    m.members[A].disk_us = 21 * MS;
    EXPECT_STAY(&m, A);
    m.members[A].disk_us = 22 * MS;
    EXPECT_MOVE(&m, A, B, PLACEMENT_DISK, false);
    m = uniform(3, 1 * MS, 99 * MS);
    m.members[A].disk_us = 199 * MS;
    EXPECT_STAY(&m, A);
    m.members[A].disk_us = 200 * MS;
    EXPECT_MOVE(&m, A, B, PLACEMENT_DISK, false);
    EXPECT_STAY(&m, B);
    cr_assert_eq(placement_degradation(&m, A), PLACEMENT_DISK);
    m.members[A].is_idle = true;
    cr_assert_eq(placement_degradation(&m, A), PLACEMENT_NONE);
}

Test(placement, leaves_a_distant_site_unless_the_load_explains_the_delay)
{
    struct placement_matrix m = uniform(3, 60 * MS, MS);
    set_link(&m, B, C, 2 * MS);
    EXPECT_MOVE(&m, A, B, PLACEMENT_LINK, false);
    cr_assert_eq(placement_degradation(&m, A), PLACEMENT_LINK);
    cr_assert_eq(placement_degradation(&m, B), PLACEMENT_NONE);
    struct placement_verdict v;
    placement_judge(&m, A, ALL, 50 * MS, &v);
    cr_assert_eq(v.successor, A);
    placement_judge(&m, A, 1 << C, 0, &v);
    cr_assert_eq(v.successor, C);
}

Test(placement, a_successor_is_faster_even_at_its_worst)
{
    struct placement_matrix m = uniform(3, 200 * MS, MS);
    set_link(&m, B, C, MS);
    m.peak_us[B][C] = m.peak_us[C][B] = 200 * MS;
    EXPECT_STAY(&m, A);
    m.peak_us[B][C] = m.peak_us[C][B] = 100 * MS;
    EXPECT_MOVE(&m, A, B, PLACEMENT_LINK, false);
    m.members[C].disk_peak_us = 200 * MS; /* one slow write says nothing about the links */
    EXPECT_MOVE(&m, A, B, PLACEMENT_LINK, false);

    m = uniform(3, MS, MS);
    m.members[A].disk_us = 200 * MS;
    EXPECT_MOVE(&m, A, B, PLACEMENT_DISK, false);
    m.members[C].disk_peak_us = 200 * MS;
    EXPECT_STAY(&m, A);
}

Test(placement, suspected_loss_counts_against_the_leader_only_if_it_is_on_its_side)
{
    struct placement_matrix m = uniform(3, MS, MS);
    m.peak_us[A][B] = m.peak_us[B][A] = 200 * MS;
    EXPECT_STAY(&m, A);
    placement_assume_loss(&m, A);
    EXPECT_MOVE(&m, A, B, PLACEMENT_LINK, false);

    for (uint32_t count = 3; count <= 5; count += 2) {
        m = uniform(count, MS, MS);
        for (uint32_t i = 0; i < count; i++)
            m.peak_us[i][B] = m.peak_us[B][i] = i == B ? 0 : 200 * MS;
        placement_assume_loss(&m, A);
        EXPECT_STAY(&m, A);
    }
}

Test(placement, priority_decides_among_those_that_are_not_demonstrably_worse)
{
    struct placement_matrix m = uniform(3, MS, MS);
    m.members[B].priority = 1;
    m.members[C].priority = 2;
    m.members[C].disk_us = 15 * MS;
    EXPECT_MOVE(&m, A, C, PLACEMENT_PRIORITY, false);
    m.members[C].disk_us = 200 * MS;
    EXPECT_MOVE(&m, A, B, PLACEMENT_PRIORITY, false);
    EXPECT_MOVE(&m, C, B, PLACEMENT_DISK, false);
    EXPECT_STAY(&m, B);
    m.members[B].is_in_maintenance = true;
    EXPECT_MOVE(&m, B, A, PLACEMENT_MAINTENANCE, false);
    EXPECT_STAY(&m, A);
}

Test(placement, counts_the_members_of_connected_majorities_first)
{
    struct placement_matrix m = uniform(5, MS, MS);
    set_link(&m, A, B, PLACEMENT_BROKEN);
    set_link(&m, C, D, PLACEMENT_BROKEN);
    set_link(&m, C, E, PLACEMENT_BROKEN);
    m.members[A].priority = 1;
    EXPECT_MOVE(&m, A, D, PLACEMENT_REACH, true);
    EXPECT_STAY(&m, D);
}

Test(placement, a_member_in_maintenance_leads_if_only_it_reaches_everyone)
{
    struct placement_matrix m = uniform(3, MS, MS);
    m.members[B].is_in_maintenance = true;
    set_link(&m, A, C, PLACEMENT_BROKEN);
    EXPECT_MOVE(&m, A, B, PLACEMENT_REACH, true);
    EXPECT_STAY(&m, B);
}

Test(placement, a_learner_is_reached_if_that_costs_no_speed)
{
    struct placement_matrix m = uniform(4, MS, MS);
    m.members[D].votes = false;
    set_link(&m, A, D, PLACEMENT_BROKEN);
    EXPECT_MOVE(&m, A, B, PLACEMENT_REACH, false);
    cr_assert_eq(placement_degradation(&m, A), PLACEMENT_REACH);
    m.members[B].disk_us = 200 * MS;
    set_link(&m, C, D, PLACEMENT_BROKEN);
    EXPECT_STAY(&m, A);
}

Test(placement, a_hung_leader_goes_only_if_a_quorum_can_work_without_it)
{
    struct placement_matrix m = uniform(3, MS, 3000 * MS);
    m.members[A].disk_us = 7000 * MS;
    EXPECT_MOVE(&m, A, B, PLACEMENT_DISK, true);
    struct placement_verdict v;
    placement_judge(&m, A, 0, 0, &v);
    cr_assert(v.is_needed && v.successor == A, "even without a successor");
    set_link(&m, A, C, PLACEMENT_BROKEN);
    EXPECT_MOVE(&m, A, B, PLACEMENT_DISK, true);
    set_link(&m, B, C, PLACEMENT_BROKEN);
    EXPECT_STAY(&m, A);
    cr_assert_eq(placement_degradation(&m, B), PLACEMENT_NONE, "C is down");

    m = uniform(4, MS, MS);
    m.members[A].disk_us = m.members[B].disk_us = 2000 * MS;
    EXPECT_STAY(&m, A);
    m.has_witness = true;
    EXPECT_MOVE(&m, A, C, PLACEMENT_DISK, true);
}

/* ---- every connectivity graph ---- */

static bool is_majority(const struct placement_matrix *m, uint32_t set)
{
    return (uint32_t)__builtin_popcount(set) > m->count / 2;
}

static bool is_healthy_majority(const struct placement_matrix *m, uint32_t set, uint32_t hung)
{
    for (uint32_t i = 0; i < m->count; i++)
        if ((set >> i & 1) && (i == hung || (set & ~neighbours(m, i))))
            return false;
    return is_majority(m, set);
}

/* Follows the transfers from `leader` to their end. With only_needed, the wait has not ended. */
static uint32_t settle(const struct placement_matrix *m, uint32_t leader, bool only_needed)
{
    for (uint32_t former = 0;;) {
        struct placement_verdict v = judge(m, leader);
        if (v.successor == leader || (only_needed && !v.is_needed))
            return leader;
        former |= 1u << leader;
        leader = v.successor;
        cr_assert_not(former >> leader & 1, "a leader hands back");
        cr_assert(is_majority(m, neighbours(m, leader)), "the successor has no quorum");
    }
}

static void check_graph(const struct placement_matrix *m, uint32_t hung, uint32_t graph)
{
    uint32_t connected = 0;
    bool can_serve_all = false;
    for (uint32_t set = 0; set < 1u << m->count; set++)
        connected |= is_healthy_majority(m, set, hung) ? set : 0;
    for (uint32_t i = 0; i < m->count; i++)
        can_serve_all |= i != hung && !(connected & ~neighbours(m, i));
    for (uint32_t i = 0; i < 2 * m->count; i++) {
        if (!is_majority(m, neighbours(m, i / 2)))
            continue; /* it would lose its quorum */
        uint32_t leader = settle(m, i / 2, i % 2);
        uint32_t served = neighbours(m, leader);
        bool serves_one = false;
        for (uint32_t set = 0; set < 1u << m->count; set++)
            serves_one |= !(set & ~served) && is_healthy_majority(m, set, hung);
        if (connected != 0 &&
            (leader == hung || !serves_one || (can_serve_all && (connected & ~served))))
            cr_assert_fail("%u members, graph %#x, hung %u: from %u to %u", m->count, graph, hung,
                           i / 2, leader);
    }
}

Test(placement, in_every_graph_a_connected_majority_is_served_and_no_leader_hands_back)
{
    for (uint32_t count = 3; count <= 5; count++) {
        for (uint32_t graph = 0; graph < 1u << (count * (count - 1) / 2); graph++) {
            struct placement_matrix m = uniform(count, MS, MS);
            for (uint32_t a = 0, bit = 0; a < count; a++)
                for (uint32_t b = 0; b < a; b++)
                    set_link(&m, a, b, graph >> bit++ & 1 ? MS : PLACEMENT_BROKEN);
            check_graph(&m, NOBODY, graph);
            m.members[B].priority = 1; /* the graphs include all permutations */
            check_graph(&m, NOBODY, graph);
            m.members[A].disk_us = 200 * MS;
            check_graph(&m, NOBODY, graph);
            m.members[A].disk_us = 60000 * MS;
            check_graph(&m, A, graph);
        }
    }
}

Test(placement, a_backlog_behind_a_degraded_disk_is_not_blamed_on_the_leader)
{
    struct placement_matrix m = uniform(5, 20 * MS, 5 * MS);
    m.members[D].backlog_us = 2000 * MS;
    cr_assert(placement_has_backlog(&m, 25 * MS));
    m.members[D].disk_us = 200 * MS;
    cr_assert_not(placement_has_backlog(&m, 25 * MS));
}

Test(placement, a_member_that_is_too_slow_to_lead_must_still_be_served)
{
    struct placement_matrix m = uniform(5, MS, MS);
    set_link(&m, A, B, PLACEMENT_BROKEN);
    m.members[B].disk_us = 3000 * MS;
    cr_assert(judge(&m, A).is_needed);
    m.members[B].disk_us = 4000 * MS;
    cr_assert_not(judge(&m, A).is_needed);
}
