#include <criterion/criterion.h>
#include <stdio.h>

#include "state/members/membership_change.h"

enum { REMOVED_MS = 1000 };

static const struct membership_urls old_url = { 1, { "http://h3:1" } };
static struct membership m;

static enum etcd_error change(struct member_change what)
{
    return membership_change(&m, &what, 1, RAFT_MEMBERS_MAX, &m);
}

/* Leaves n1 and n2, after the operator has removed n3, which had two URLs. */
static void setup(void)
{
    struct error error;
    membership_init(&m);
    cr_assert_eq(membership_parse_initial(
                     &m, "n1=http://h1:1,n2=http://h2:1,n3=http://h3:1,n3=http://h3:0", "", &error),
                 MEMBERSHIP_OK);
    cr_assert_eq(change((struct member_change){ .type = MEMBER_REMOVE,
                                                .id = membership_by_name(&m, "n3")->id,
                                                .removed_ms = REMOVED_MS }),
                 ETCD_OK);
}

static void teardown(void)
{
    membership_done(&m);
}

TestSuite(ban, .init = setup, .fini = teardown);

static bool is_banned(const struct membership *in)
{
    return bans_exclude(&in->bans, (struct applicant){ .peer = &old_url });
}

Test(ban, who_may_come_to_the_url_of_a_removed_member)
{
    static const struct {
        const char *rule;
        struct applicant applicant;
        bool is_excluded;
    } rows[] = {
        { "the same node", { .peer = &old_url }, true },
        { "as a spare", { .peer = &old_url, .is_spare = true }, true },
        { "added before the removal", { .peer = &old_url, .added_ms = REMOVED_MS }, true },
        { "added after it", { .peer = &old_url, .added_ms = REMOVED_MS + 1 }, false },
        { "in place of a successor with its name", { .peer = &old_url, .replaces = "n3" }, true },
        { "another member that lost its disk", { .peer = &old_url, .replaces = "n2" }, false },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        cr_assert_eq(bans_exclude(&m.bans, rows[i].applicant), rows[i].is_excluded, "%s",
                     rows[i].rule);
}

Test(ban, the_leader_adds_it_only_for_the_operator)
{
    struct member_change add = {
        .type = MEMBER_ADD_LEARNER, .id = 9, .peer = old_url, .is_self_joined = true
    };
    cr_assert_eq(change(add), ETCD_E_MEMBER_BANNED);
    add.is_self_joined = false;
    cr_assert_eq(change(add), ETCD_OK);
    cr_assert_eq(change((struct member_change){ .type = MEMBER_DROP, .id = 9 }), ETCD_OK);
    cr_assert_not(is_banned(&m));
}

Test(ban, a_member_that_takes_over_the_url_is_not_banned)
{
    cr_assert_eq(change((struct member_change){
                     .type = MEMBER_SET_PEER_URLS, .id = m.members[0].id, .peer = old_url }),
                 ETCD_OK);
    cr_assert_not(is_banned(&m));
}

Test(ban, a_successor_cluster_keeps_the_bans_except_on_its_own_members)
{
    struct membership next;
    struct error error;
    membership_init(&next);
    cr_assert_eq(membership_parse_initial(&next, "s1=http://s1:1", "", &error), MEMBERSHIP_OK);
    membership_inherit(&next, &m);
    cr_assert(is_banned(&next));
    cr_assert_not(bans_exclude(&next.bans, (struct applicant){ .peer = &m.members[0].peer }));
    cr_assert_eq(membership_parse_initial(&next, "n3=http://h3:1", "", &error), MEMBERSHIP_OK);
    membership_inherit(&next, &m);
    cr_assert_not(is_banned(&next));
    membership_done(&next);
}

Test(ban, a_full_list_is_encoded_and_forgets_the_oldest)
{
    for (uint64_t id = 1; id <= BANS_MAX; id++) {
        char url[32];
        snprintf(url, sizeof url, "http://new:%d", (int)id);
        cr_assert(is_banned(&m));
        cr_assert_eq(change((struct member_change){
                         .type = MEMBER_ADD_LEARNER, .id = id, .peer = { 1, { url } } }),
                     ETCD_OK);
        cr_assert_eq(
            change((struct member_change){
                .type = MEMBER_REMOVE, .id = id, .removed_ms = id, .is_by_spare = id % 2 }),
            ETCD_OK);
    }
    cr_assert_not(is_banned(&m));

    const struct bans before = m.bans;
    struct arena a;
    struct slice bytes;
    arena_init(&a, 1 << 20);
    cr_assert(membership_encode(&m, &a, &bytes));
    cr_assert_eq(membership_decode(&m, bytes), MEMBERSHIP_OK);
    cr_assert_eq(m.bans.count, BANS_MAX);
    for (uint32_t i = 0; i < BANS_MAX; i++) {
        const struct ban *got = &m.bans.list[i], *want = &before.list[i];
        cr_assert(got->url_hash == want->url_hash && got->name_hash == want->name_hash &&
                  got->since_ms == want->since_ms && got->allows_spare == want->allows_spare);
    }
    arena_done(&a);
}
