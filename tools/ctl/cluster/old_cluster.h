/* old_cluster.h: checks the old cluster before a promotion, and fences it afterwards.
 *
 * Thread:   the command's; every function blocks. */
#ifndef TOOLS_CTL_CLUSTER_OLD_CLUSTER_H
#define TOOLS_CTL_CLUSTER_OLD_CLUSTER_H

#include "cluster.pb-c.h"
#include "tools/ctl/cli/run.h"

/* Returns the member list of the standby at --endpoints, which is the old cluster's until the
 * standby is promoted, or NULL on failure. The read is not linearizable. */
Etcdserverpb__MemberListResponse *old_cluster_members(const struct ctl *ctl, struct arena *arena,
                                                      struct ctl_error *ret_error);

/* Returns false, naming the member in the error, if any of these members still responds. */
bool old_cluster_is_down(const struct ctl *ctl, const Etcdserverpb__MemberListResponse *list,
                         struct ctl_error *ret_error);

/* After the promotion, raises the MOVED alarm through any old member that responds. Returns
 * whether one has confirmed that. `old` may be NULL. */
bool old_cluster_fence(const struct ctl *ctl, const Etcdserverpb__MemberListResponse *old);

#endif
