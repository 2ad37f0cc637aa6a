/* Tests the conditions that make a restart unsafe. */
#include "tools/ctl/cluster/restart_check.h"

#include <criterion/criterion.h>

enum { MEMBERS = 3 };

static Holdfastpb__MemberState members[MEMBERS];
static Holdfastpb__MemberState *pointers[MEMBERS];

static Holdfastpb__ClusterStateResponse healthy_cluster(void)
{
    static char names[MEMBERS][3] = { "n1", "n2", "n3" };
    Holdfastpb__ClusterStateResponse state = HOLDFASTPB__CLUSTER_STATE_RESPONSE__INIT;
    for (size_t i = 0; i < MEMBERS; i++) {
        holdfastpb__member_state__init(&members[i]);
        members[i].id = i + 1;
        members[i].name = names[i];
        members[i].votes = members[i].is_up = members[i].is_caught_up = true;
        pointers[i] = &members[i];
    }
    state.members = pointers;
    state.n_members = MEMBERS;
    return state;
}

Test(restart_check, a_lagging_member_is_not_reported_as_down)
{
    const Holdfastpb__ClusterStateResponse state = healthy_cluster();
    cr_assert_eq(restart_check_of(&state, 0).type, RESTART_CHECK_OK);
    members[2].is_caught_up = false;
    members[2].entries_behind = 2000;
    struct restart_check restart_check = restart_check_of(&state, 0);
    cr_assert_eq(restart_check.type, RESTART_CHECK_BEHIND);
    cr_assert_str_eq(restart_check.text, "n3 is behind the others (2000 entries)");
}

Test(restart_check, a_member_that_is_down_is_reported_first)
{
    const Holdfastpb__ClusterStateResponse state = healthy_cluster();
    members[1].is_up = members[1].is_caught_up = false;
    members[0].is_caught_up = members[2].is_caught_up = false;
    struct restart_check restart_check = restart_check_of(&state, 0);
    cr_assert_eq(restart_check.type, RESTART_CHECK_DOWN);
    cr_assert_str_eq(restart_check.text, "n2 is down");
}

Test(restart_check, learners_may_be_behind)
{
    const Holdfastpb__ClusterStateResponse state = healthy_cluster();
    members[1].votes = members[1].is_up = false;
    cr_assert_eq(restart_check_of(&state, 0).type, RESTART_CHECK_OK);
}

Test(restart_check, a_learner_counts_if_it_was_restarted_or_is_to_be_promoted)
{
    const Holdfastpb__ClusterStateResponse state = healthy_cluster();
    members[1].votes = members[1].is_up = false;
    cr_assert_eq(restart_check_of(&state, members[1].id).type, RESTART_CHECK_DOWN);
    members[1].is_up = members[1].auto_promote = true;
    cr_assert_str_eq(restart_check_of(&state, 0).text, "n2 is not a voter yet");
}
