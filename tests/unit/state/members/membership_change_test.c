#include <criterion/criterion.h>
#include <stdio.h>

#include "state/members/membership_change.h"

/* W: a learner that was added as a voter. */
enum {
    W = 0x100,
    V = RAFT_VOTER,
    OUT = RAFT_VOTER_OUTGOING,
    L = RAFT_LEARNER,
    MEMBERS = 6,
    CHANGES = 5
};

/* The roles of members 1..MEMBERS, or 0 for a nonmember. Started members have a disk. */
struct roles {
    unsigned of[MEMBERS];
};

static struct membership_member member_of(uint64_t id, unsigned roles)
{
    static char names[16][8];
    static char urls[16][24];
    snprintf(names[id], sizeof names[id], "n%d", (int)id);
    snprintf(urls[id], sizeof urls[id], "http://h%d:1", (int)id);
    return (struct membership_member){
        .id = id,
        .name = names[id],
        .peer = { 1, { urls[id] } },
        .client = { 1, { "http://c:1" } },
        .has_incarnation = true,
        .incarnation = { (uint8_t)id },
        .roles = roles == W ? (unsigned)RAFT_LEARNER : roles,
        .auto_promote = roles == W ? AUTO_PROMOTE_HIDDEN : AUTO_PROMOTE_NO,
    };
}

static void fill(struct membership *m, struct roles roles)
{
    membership_init(m);
    for (uint64_t id = 1; id <= MEMBERS; id++) {
        struct membership_member member = member_of(id, roles.of[id - 1]);
        if (member.roles != 0)
            cr_assert_eq(membership_put(m, &member), MEMBERSHIP_OK);
    }
}

static void roles_equal(const struct membership *m, struct roles want, const char *rule)
{
    for (uint64_t id = 1; id <= MEMBERS; id++) {
        const struct membership_member *member = membership_by_id(m, id);
        cr_assert_eq(member ? member->roles : 0, want.of[id - 1], "%s: member %d", rule, (int)id);
    }
}

struct row {
    const char *rule;
    struct roles present;
    struct member_change changes[CHANGES]; /* terminated by ID 0 */
    enum etcd_error error;
    struct roles next;  /* after the change */
    struct roles final; /* after leaving the joint config */
};

#define PEER(url) \
    {             \
        1,        \
        {         \
            url   \
        }         \
    }
#define ADD_L(n)                                                                \
    {                                                                           \
        .type = MEMBER_ADD_LEARNER, .id = n, .peer = PEER("http://new" #n ":1") \
    }
#define ADD_V(n)                                                              \
    {                                                                         \
        .type = MEMBER_ADD_VOTER, .id = n, .peer = PEER("http://new" #n ":1") \
    }
#define PROMOTE(n)                      \
    {                                   \
        .type = MEMBER_PROMOTE, .id = n \
    }
#define DEMOTE(n)                      \
    {                                  \
        .type = MEMBER_DEMOTE, .id = n \
    }
#define REMOVE(n)                      \
    {                                  \
        .type = MEMBER_REMOVE, .id = n \
    }
#define URLS(n, url)                                             \
    {                                                            \
        .type = MEMBER_SET_PEER_URLS, .id = n, .peer = PEER(url) \
    }

static const struct row rows[] = {
    { "adding a learner is one step",
      { { V, V, V } },
      { ADD_L(4) },
      0,
      { { V, V, V, L } },
      { { 0 } } },
    { "adding a voter is one step",
      { { V, V, V } },
      { ADD_V(4) },
      0,
      { { V, V, V, V } },
      { { 0 } } },
    { "promotion is one step", { { V, L } }, { PROMOTE(2) }, 0, { { V, V } }, { { 0 } } },
    { "demotion is one step", { { V, V } }, { DEMOTE(1) }, 0, { { L, V } }, { { 0 } } },
    { "a removal is one step", { { V, V, V } }, { REMOVE(3) }, 0, { { V, V } }, { { 0 } } },
    { "removing learners is one step",
      { { V, L, L } },
      { REMOVE(2), REMOVE(3) },
      0,
      { { V } },
      { { 0 } } },
    { "replacing a voter is joint",
      { { V, V, V } },
      { REMOVE(1), ADD_V(4) },
      0,
      { { OUT, V | OUT, V | OUT, V } },
      { { 0, V, V, V } } },
    { "adding two voters is joint",
      { { V } },
      { ADD_V(2), ADD_V(3) },
      0,
      { { V | OUT, V, V } },
      { { V, V, V } } },
    { "replacing all voters",
      { { V, V, L, L } },
      { REMOVE(1), DEMOTE(2), PROMOTE(3), PROMOTE(4) },
      0,
      { { OUT, L | OUT, V, V } },
      { { 0, L, V, V } } },
    { "removing a learner while voters change",
      { { V, V, V, L } },
      { REMOVE(4), REMOVE(3), REMOVE(2) },
      0,
      { { V | OUT, OUT, OUT } },
      { { V } } },
    { "only URLs change", { { V, V } }, { URLS(2, "http://other:1") }, 0, { { V, V } }, { { 0 } } },
    { "the member's current URLs",
      { { V, V } },
      { URLS(2, "http://h2:1") },
      0,
      { { V, V } },
      { { 0 } } },

    { "an existing ID", { { V } }, { ADD_V(1) }, ETCD_E_MEMBER_EXIST, { { 0 } }, { { 0 } } },
    { "remove and re-add", { { V, V } }, { REMOVE(2), ADD_V(2) }, ETCD_E_MEMBER_EXIST, {}, {} },
    { "no such member", { { V } }, { REMOVE(2) }, ETCD_E_MEMBER_NOT_FOUND, {}, {} },
    { "no such learner", { { V } }, { PROMOTE(2) }, ETCD_E_MEMBER_NOT_FOUND, {}, {} },
    { "URLs for an unknown member",
      { { V } },
      { URLS(2, "http://x:1") },
      ETCD_E_MEMBER_NOT_FOUND,
      {},
      {} },
    { "promote a voter", { { V } }, { PROMOTE(1) }, ETCD_E_MEMBER_NOT_LEARNER, {}, {} },
    { "another member's URL",
      { { V, V } },
      { URLS(2, "http://h1:1") },
      ETCD_E_PEER_URL_EXIST,
      {},
      {} },
    { "no URL",
      { { V } },
      { { .type = MEMBER_ADD_VOTER, .id = 2 } },
      ETCD_E_MEMBER_BAD_URLS,
      {},
      {} },
    { "not a URL",
      { { V } },
      { { .type = MEMBER_ADD_VOTER, .id = 2, .peer = PEER("h:1") } },
      ETCD_E_MEMBER_BAD_URLS,
      {},
      {} },
    { "too many learners",
      { { V } },
      { ADD_L(2), ADD_L(3), ADD_L(4) },
      ETCD_E_TOO_MANY_LEARNERS,
      {},
      {} },
    { "the last voter", { { V, L } }, { REMOVE(1) }, ETCD_E_NOT_ENOUGH_STARTED, {}, {} },
};

Test(membership_change, each_change_yields_the_expected_configuration)
{
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct row *r = &rows[i];
        struct membership present, next;
        fill(&present, r->present);
        fill(&next, (struct roles){ { V } });
        size_t count = 0;
        while (count < CHANGES && r->changes[count].id != 0)
            count++;
        cr_assert_eq(membership_change(&present, r->changes, count, 2, &next), r->error, "%s",
                     r->rule);
        roles_equal(&present, r->present, r->rule);
        roles_equal(&next, r->error == ETCD_OK ? r->next : (struct roles){ { V } }, r->rule);
        bool is_joint = r->final.of[0] + r->final.of[1] + r->final.of[2] > 0;
        cr_assert_eq(membership_is_joint(&next), is_joint, "%s", r->rule);
        if (is_joint) {
            cr_assert_eq(next.removed_count, r->present.of[3] == L && r->next.of[3] == 0,
                         "%s: an outgoing voter is not yet removed", r->rule);
            cr_assert_eq(membership_leave_joint(&next, &next), MEMBERSHIP_OK);
            roles_equal(&next, r->final, r->rule);
        }
        for (uint64_t id = 1; id <= MEMBERS && r->error == ETCD_OK; id++) {
            bool is_gone = r->present.of[id - 1] != 0 && !membership_by_id(&next, id);
            cr_assert_eq(membership_is_removed(&next, id), is_gone, "%s", r->rule);
        }
        membership_done(&next);
        membership_done(&present);
    }
}

Test(membership_change, both_halves_of_a_joint_config_count_against_the_cap)
{
    struct membership m, next;
    membership_init(&m);
    membership_init(&next);
    for (uint64_t id = 1; id <= 15; id++) {
        struct membership_member member = member_of(id, RAFT_VOTER);
        cr_assert_eq(membership_put(&m, &member), MEMBERSHIP_OK);
    }
    struct member_change changes[] = { REMOVE(1), ADD_V(101), REMOVE(2), ADD_V(102) };
    cr_assert_eq(membership_change(&m, changes, 2, 1, &next), ETCD_OK);
    cr_assert_eq(membership_change(&m, changes, 4, 1, &next), ETCD_E_TOO_MANY_MEMBERS);
    membership_done(&next);
    membership_done(&m);
}

Test(membership_change, a_replacement_is_swapped_in_with_one_change)
{
    struct membership m, next;
    membership_init(&next);
    fill(&m, (struct roles){ { V, V, V } });
    struct member_change add = ADD_L(4);
    add.auto_promote = AUTO_PROMOTE_YES;
    add.replaces = 3;
    cr_assert_eq(membership_change(&m, &add, 1, 0, &next), ETCD_OK, "despite --max-learners");
    cr_assert_eq(membership_by_id(&next, 4)->auto_promote, AUTO_PROMOTE_YES);
    cr_assert_eq(membership_by_id(&next, 4)->replaces, 3);
    struct member_change swap[] = { PROMOTE(4), REMOVE(3) };
    cr_assert_eq(membership_change(&next, swap, 2, 1, &m), ETCD_OK);
    cr_assert(membership_is_joint(&m));
    cr_assert_eq(membership_by_id(&m, 4)->auto_promote, AUTO_PROMOTE_NO);
    cr_assert_eq(membership_by_id(&m, 4)->replaces, 0);
    membership_done(&next);
    membership_done(&m);
}

Test(membership_change, a_future_voter_does_not_count_against_the_learner_cap)
{
    struct membership m, next;
    membership_init(&next);
    fill(&m, (struct roles){ { V, L, W } });
    struct member_change as_voter = ADD_L(4);
    as_voter.auto_promote = AUTO_PROMOTE_HIDDEN;
    cr_assert_eq(membership_change(&m, &as_voter, 1, 1, &next), ETCD_OK);
    struct member_change learner = ADD_L(5);
    cr_assert_eq(membership_change(&m, &learner, 1, 1, &next), ETCD_E_TOO_MANY_LEARNERS);
    membership_done(&next);
    membership_done(&m);
}

/* ---- quorum safety ---- */

struct safe_row {
    const char *rule;
    struct roles present;
    struct roles next;
    uint32_t new_ids; /* bitmap of IDs that have not started */
    uint32_t active;  /* bitmap of active IDs */
    enum etcd_error error;
};

static const struct safe_row safe_rows[] = {
    { "add a fourth, all healthy", { { V, V, V } }, { { V, V, V, V } }, 0x10, 0xe, ETCD_OK },
    { "add a fourth, one down", { { V, V, V } }, { { V, V, V, V } }, 0x10, 0x6, ETCD_E_UNHEALTHY },
    { "add two to three", { { V, V, V } }, { { V, V, V, V, V } }, 0x30, 0xe, ETCD_OK },
    { "add two to two", { { V, V } }, { { V, V, V, V } }, 0x18, 0x6, ETCD_E_NOT_ENOUGH_STARTED },
    { "add a second voter", { { V } }, { { V, V } }, 0x4, 0x2, ETCD_E_NOT_ENOUGH_STARTED },
    { "add a second that votes later", { { V } }, { { V, W } }, 0x4, 0x2, ETCD_OK },
    { "add a third before the second has started",
      { { V, W } },
      { { V, W, W } },
      0xc,
      0x2,
      ETCD_E_NOT_ENOUGH_STARTED },
    { "add a third after the second has started",
      { { V, V } },
      { { V, V, W } },
      0x8,
      0x6,
      ETCD_OK },
    { "promote the second", { { V, W } }, { { V, V } }, 0, 0x6, ETCD_OK },
    { "as in etcd: add a fourth, one down",
      { { V, V, V } },
      { { V, V, V, W } },
      0x10,
      0x6,
      ETCD_E_UNHEALTHY },
    { "promote a running learner next to one voter", { { V, L } }, { { V, V } }, 0, 0x6, ETCD_OK },
    { "add two to one", { { V } }, { { V, V, V } }, 0xc, 0x2, ETCD_E_NOT_ENOUGH_STARTED },
    { "remove the dead member", { { V, V, V } }, { { V, V } }, 0, 0x6, ETCD_OK },
    { "remove a live member while one is down",
      { { V, V, V } },
      { { V, 0, V } },
      0,
      0x6,
      ETCD_E_UNHEALTHY },
    { "remove a live member while one is down and its replacement does not vote yet",
      { { V, V, V, W } },
      { { V, 0, V, W } },
      0,
      0x16,
      ETCD_E_UNHEALTHY },
    { "add a learner, regardless of failures",
      { { V, V, V } },
      { { V, V, V, L } },
      0x10,
      0x2,
      ETCD_OK },
};

static bool is_in_bits(void *owner, uint64_t id)
{
    return *(const uint32_t *)owner >> id & 1;
}

Test(membership_change, a_change_must_preserve_quorum)
{
    for (size_t i = 0; i < sizeof safe_rows / sizeof safe_rows[0]; i++) {
        const struct safe_row *r = &safe_rows[i];
        struct membership present, next;
        fill(&present, r->present);
        fill(&next, r->next);
        for (uint32_t k = 0; k < next.member_count; k++)
            next.members[k].has_incarnation = !(r->new_ids >> next.members[k].id & 1);
        uint32_t active = r->active;
        cr_assert_eq(membership_change_is_safe(&present, &next, 1, is_in_bits, &active), r->error,
                     "%s", r->rule);
        membership_done(&next);
        membership_done(&present);
    }
}

/* ---- applying a configuration ---- */

Test(membership_change, applying_a_config_keeps_published_member_attributes)
{
    struct arena a;
    arena_init(&a, 1 << 20);
    struct membership proposed, m;
    fill(&proposed, (struct roles){ { V, V, L } });
    proposed.members[0].name = "older";
    proposed.members[0].client.count = 0;
    proposed.members[0].has_incarnation = false;
    proposed.members[0].peer.urls[0] = "http://moved:1";
    struct slice payload;
    cr_assert(membership_encode(&proposed, &a, &payload));
    fill(&m, (struct roles){ { V, V, 0, V } });
    m.members[1].name = "";
    m.members[1].client.count = 0;
    m.members[1].has_incarnation = false;
    cr_assert_eq(membership_apply(&m, payload, 42), MEMBERSHIP_OK);
    cr_assert_eq(m.config_index, 42);
    roles_equal(&m, (struct roles){ { V, V, L } }, "the entry determines the members");
    cr_assert_str_eq(m.members[0].name, "n1");
    cr_assert_str_eq(m.members[0].peer.urls[0], "http://moved:1");
    cr_assert_eq(m.members[0].client.count, 1);
    cr_assert(m.members[0].has_incarnation);
    cr_assert_str_eq(m.members[1].name, "n2", "unknown locally, so taken from the entry");
    cr_assert_eq(m.members[1].client.count, 1);
    cr_assert_eq(m.members[1].incarnation[0], 2);
    cr_assert_str_eq(m.members[2].name, "n3");
    static const uint8_t bad[] = { 0xff };
    cr_assert_eq(membership_apply(&m, slice_of(bad, 1), 43), MEMBERSHIP_E_MALFORMED);
    cr_assert_eq(m.config_index, 42);
    membership_done(&m);
    membership_done(&proposed);
    arena_done(&a);
}

/* ---- the witness ---- */

enum { WITNESS = 99 };

static enum etcd_error change_in_place(struct membership *m, enum member_change_type type,
                                       uint64_t id)
{
    struct membership next;
    membership_init(&next);
    const struct member_change change = { .type = type, .id = id };
    enum etcd_error error = membership_change(m, &change, 1, 1, &next);
    if (error == ETCD_OK)
        cr_assert_eq(membership_copy(m, &next), MEMBERSHIP_OK);
    membership_done(&next);
    return error;
}

static void fill_with_witness(struct membership *m, struct roles roles)
{
    fill(m, roles);
    cr_assert_eq(change_in_place(m, MEMBER_ADD_WITNESS, WITNESS), ETCD_E_WITNESS_UNWANTED);
    cr_assert_eq(change_in_place(m, MEMBER_WANT_WITNESS, 1), ETCD_OK);
    cr_assert_eq(change_in_place(m, MEMBER_ADD_WITNESS, WITNESS), ETCD_OK);
    cr_assert_eq(change_in_place(m, MEMBER_ADD_WITNESS, WITNESS + 1), ETCD_E_WITNESS_UNWANTED);
    cr_assert(!membership_is_joint(m) && m->witness.roles == V);
}

Test(membership_change, the_witness_leaves_with_the_second_voter_and_is_still_wanted)
{
    struct membership m, left;
    membership_init(&left);
    fill_with_witness(&m, (struct roles){ { V, V, L } });
    cr_assert_eq(change_in_place(&m, MEMBER_REMOVE, 2), ETCD_OK);
    cr_assert(membership_is_joint(&m) && m.witness.id == WITNESS && m.witness.roles == OUT);
    cr_assert_eq(membership_leave_joint(&m, &left), MEMBERSHIP_OK);
    cr_assert(left.witness.id == 0 && !membership_needs_witness(&left));
    cr_assert_eq(change_in_place(&left, MEMBER_PROMOTE, 3), ETCD_OK);
    cr_assert(membership_needs_witness(&left));
    membership_done(&left);
    membership_done(&m);
}

Test(membership_change, the_witness_also_leaves_with_the_fourth_voter)
{
    struct membership m;
    fill_with_witness(&m, (struct roles){ { V, V, V, V } });
    cr_assert_eq(change_in_place(&m, MEMBER_REMOVE, 4), ETCD_OK);
    cr_assert(m.witness.roles == OUT && m.wants_witness);
    membership_done(&m);
}

Test(membership_change, a_restore_keeps_the_members_but_not_their_disks_or_a_joint_change)
{
    struct membership m, restored;
    membership_init(&restored);
    fill(&m, (struct roles){ { V | OUT, OUT, V, L } });
    m.config_index = 7;
    m.members[0].has_incarnation = m.members[0].is_from_etcd = true;
    cr_assert_eq(membership_restored(&m, &restored), MEMBERSHIP_OK);
    roles_equal(&restored, (struct roles){ { V, 0, V, L } }, "restored");
    cr_assert(membership_is_removed(&restored, 2) && restored.config_index == 0);
    cr_assert_not(restored.members[0].has_incarnation || restored.members[0].is_from_etcd);
    membership_done(&restored);
    membership_done(&m);
}

Test(membership_change, a_member_takes_part_in_one_replacement_at_a_time)
{
    struct membership m, next;
    membership_init(&next);
    fill(&m, (struct roles){ { V, V, L } });
    m.members[2].replaces = 2;
    for (uint64_t id = 1; id <= 3; id++) {
        struct member_change add = ADD_L(4);
        add.replaces = id;
        cr_assert_eq(membership_change(&m, &add, 1, 2, &next),
                     id == 1 ? ETCD_OK : ETCD_E_REPLACEMENT_PENDING);
    }
    struct member_change late = ADD_L(4);
    late.replaces = 9;
    cr_assert_eq(membership_change(&m, &late, 1, 2, &next), ETCD_E_MEMBER_NOT_FOUND);
    late.succeeds = 8;
    late.name = "kept";
    cr_assert_eq(membership_change(&m, &late, 1, 2, &next), ETCD_OK, "a new disk inherits both");
    cr_assert_eq(membership_by_name(&next, "kept")->id, 4);
    membership_done(&next);
    membership_done(&m);
}

Test(membership_change, a_node_that_keeps_joining_never_gets_an_earlier_id)
{
    enum { ROUNDS = 3 * MEMBERSHIP_REMOVED_MAX };
    uint64_t ids[ROUNDS];
    struct membership m;
    struct membership_member joiner = { .name = "j", .peer = { 1, { "http://j:1" } }, .roles = L };
    fill(&m, (struct roles){ { V } });
    for (size_t i = 0; i < ROUNDS; i++) {
        joiner.id = ids[i] = membership_joiner_id(&m, &joiner.peer, joiner.name, 7);
        for (size_t k = 0; k < i; k++)
            cr_assert_neq(ids[i], ids[k]);
        cr_assert(membership_put(&m, &joiner) == MEMBERSHIP_OK && membership_remove(&m, joiner.id));
    }
    membership_done(&m);
}

/* Makes the changes as entry `index`, if the archive allows them. */
static enum etcd_error change_archived(struct membership *m, const struct member_change *changes,
                                       size_t count, uint64_t index, uint64_t archived_index)
{
    struct membership next;
    membership_init(&next);
    cr_assert_eq(membership_change(m, changes, count, 2, &next), ETCD_OK);
    enum etcd_error error = membership_change_is_archived(m, &next, index, archived_index);
    if (error == ETCD_OK)
        cr_assert_eq(membership_leave_joint(&next, m), MEMBERSHIP_OK);
    membership_done(&next);
    return error;
}

Test(membership_change, a_member_votes_only_once_its_peer_urls_are_archived)
{
    struct membership m;
    struct member_change add = ADD_L(4);
    struct member_change promote = { .type = MEMBER_PROMOTE, .id = 5 };
    struct member_change replace[] = { { .type = MEMBER_REMOVE, .id = 4 }, add };
    replace[1].id = 5;
    fill(&m, (struct roles){ { V, V, V } });
    cr_assert_eq(change_archived(&m, &add, 1, 10, 5), ETCD_OK);
    cr_assert_eq(change_archived(&m, replace, 2, 20, 5), ETCD_OK);
    cr_assert_eq(change_archived(&m, &promote, 1, 30, 9), ETCD_E_MEMBER_UNARCHIVED);
    cr_assert_eq(change_archived(&m, &promote, 1, 30, 10), ETCD_OK, "the URLs date from entry 10");
    replace[0].id = 5;
    replace[1].id = promote.id = 6;
    cr_assert_eq(change_archived(&m, replace, 2, 40, 0), ETCD_OK);
    cr_assert_eq(change_archived(&m, &promote, 1, 50, 0), ETCD_OK, "a new disk at a known URL");
    membership_done(&m);
}

Test(membership_change, a_voter_moves_only_once_the_previous_move_is_archived)
{
    struct membership m;
    struct member_change moves[] = {
        { .type = MEMBER_SET_PEER_URLS, .id = 1, .peer = { 1, { "http://moved:1" } } },
        { .type = MEMBER_SET_PEER_URLS, .id = 2, .peer = { 1, { "http://moved:2" } } },
        { .type = MEMBER_SET_PEER_URLS, .id = 3, .peer = { 1, { "http://moved:3" } } },
    };
    fill(&m, (struct roles){ { V, V, V } });
    cr_assert_eq(change_archived(&m, &moves[0], 1, 10, 5), ETCD_OK);
    cr_assert_eq(change_archived(&m, &moves[1], 1, 20, 9), ETCD_E_MEMBER_UNARCHIVED);
    cr_assert_eq(change_archived(&m, &moves[1], 1, 20, 10), ETCD_OK);
    cr_assert_eq(change_archived(&m, &moves[2], 1, 30, UINT64_MAX), ETCD_OK);
    membership_done(&m);
}

static bool is_first_or_second(void *has_witness, uint64_t id)
{
    return id <= 2 || (id == WITNESS && has_witness);
}

Test(membership_change, members_that_never_started_do_not_hold_up_one_that_joined_by_itself)
{
    struct membership m, next;
    membership_init(&next);
    fill(&m, (struct roles){ { V, L, L, L } });
    for (uint32_t i = 1; i < 4; i++)
        m.members[i].auto_promote = AUTO_PROMOTE_HIDDEN;
    m.members[1].is_self_joined = true;
    cr_assert_eq(membership_copy(&next, &m), MEMBERSHIP_OK);
    cr_assert_eq(change_in_place(&next, MEMBER_PROMOTE, 2), ETCD_OK);
    cr_assert_eq(membership_change_is_safe(&m, &next, 1, is_first_or_second, NULL), ETCD_OK);
    membership_done(&next);
    membership_done(&m);
}

Test(membership_change, the_witness_counts_towards_a_safe_change_only_if_it_is_usable)
{
    struct membership m, next;
    fill(&m, (struct roles){ { V, V, V, V } });
    fill_with_witness(&next, (struct roles){ { V, V, V, V } });
    cr_assert_eq(membership_change_is_safe(&m, &next, 1, is_first_or_second, &m), ETCD_OK);
    cr_assert_eq(membership_change_is_safe(&m, &next, 1, is_first_or_second, NULL),
                 ETCD_E_UNHEALTHY);
    cr_assert_eq(membership_change_is_safe(&next, &m, 1, is_first_or_second, &m), ETCD_E_UNHEALTHY,
                 "removing it needs a majority of the members");
    membership_done(&next);
    membership_done(&m);
}
