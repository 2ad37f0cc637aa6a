/* restart_check.h: what speaks against a restart of a member: a voter that is down, or that has not
 * caught up with the others.
 *
 * Thread: any; no state. */
#ifndef TOOLS_CTL_CLUSTER_RESTART_CHECK_H
#define TOOLS_CTL_CLUSTER_RESTART_CHECK_H

#include "operations.pb-c.h"

enum restart_check_type {
    RESTART_CHECK_NOTHING,
    RESTART_CHECK_BEHIND, /* ends by itself */
    RESTART_CHECK_DOWN,   /* its leader has not heard from it; so it looks for a moment after its
                             start */
};

struct restart_check {
    enum restart_check_type type;
    char text[256]; /* "n3 is down" */
};

/* Of several members that are not well, a member that is down comes first. */
struct restart_check restart_check_of(const Holdfastpb__ClusterStateResponse *state);

#endif
