/* restart_check.h: finds a reason not to restart a member now: a voter that is down or lagging.
 *
 * Thread: any; no state. */
#ifndef TOOLS_CTL_CLUSTER_RESTART_CHECK_H
#define TOOLS_CTL_CLUSTER_RESTART_CHECK_H

#include "operations.pb-c.h"

enum restart_check_type {
    RESTART_CHECK_OK,
    RESTART_CHECK_BEHIND, /* transient */
    RESTART_CHECK_DOWN,   /* no contact with the leader; also briefly true after a start */
};

struct restart_check {
    enum restart_check_type type;
    char text[256]; /* "n3 is down" */
};

/* If several voters are unhealthy, reports one that is down in preference to one that is
 * lagging. A member that is to be promoted counts as an unhealthy voter. Any other learner matters
 * only if it has just been restarted; restarted_id is 0 for none. */
struct restart_check restart_check_of(const Holdfastpb__ClusterStateResponse *state,
                                      uint64_t restarted_id);

#endif
