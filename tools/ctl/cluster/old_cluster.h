/* old_cluster.h: checks and fences the cluster that a standby followed, around a promotion.
 *
 * Thread:   the command's; every function blocks. */
#ifndef TOOLS_CTL_CLUSTER_OLD_CLUSTER_H
#define TOOLS_CTL_CLUSTER_OLD_CLUSTER_H

#include "cluster.pb-c.h"
#include "tools/ctl/cli/run.h"

/* The members that the standby at --endpoints knows, which are the old cluster's until it is
 * promoted. The read is not linearizable. The caller frees the result; NULL: the call failed. */
Etcdserverpb__MemberListResponse *old_cluster_members(const struct ctl *ctl,
                                                      struct ctl_error *ret_error);

/* False: one of these members still responds, and the error names it. */
bool old_cluster_is_gone(const struct ctl *ctl, const Etcdserverpb__MemberListResponse *list,
                         struct ctl_error *ret_error);

/* After the promotion, raises the MOVED alarm through any old member that responds. Prints a
 * warning if `old` is NULL or a member does not confirm. */
void old_cluster_stop(const struct ctl *ctl, const Etcdserverpb__MemberListResponse *old);

#endif
