#include "tools/ctl/cluster/restart_check.h"

#include <inttypes.h>
#include <stdio.h>

#include "tools/ctl/cluster/state.h"

struct restart_check restart_check_of(const Holdfastpb__ClusterStateResponse *state,
                                      uint64_t restarted_id)
{
    struct restart_check restart_check = { .type = RESTART_CHECK_OK };
    for (size_t i = 0; i < state->n_members && restart_check.type != RESTART_CHECK_DOWN; i++) {
        const Holdfastpb__MemberState *m = state->members[i];
        if (m->votes ? ctl_state_is_healthy(m)
                     : !m->auto_promote && (m->id != restarted_id || m->is_up))
            continue;
        restart_check.type = m->is_up ? RESTART_CHECK_BEHIND : RESTART_CHECK_DOWN;
        if (m->is_up && !m->votes)
            snprintf(restart_check.text, sizeof restart_check.text, "%s is not a voter yet",
                     ctl_state_name(m));
        else if (m->is_up)
            snprintf(restart_check.text, sizeof restart_check.text,
                     "%s is behind the others (%" PRIu64 " entries)", ctl_state_name(m),
                     m->entries_behind);
        else
            snprintf(restart_check.text, sizeof restart_check.text, "%s is down",
                     ctl_state_name(m));
    }
    if (restart_check.type == RESTART_CHECK_OK && state->witness && state->witness->is_in_use) {
        restart_check.type = RESTART_CHECK_BEHIND;
        snprintf(restart_check.text, sizeof restart_check.text,
                 "the cluster still depends on one site");
    }
    return restart_check;
}
