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

/* What keeps an old cluster that shows no sign of life from serving clients. */
enum old_cluster_state : uint8_t {
    OLD_CLUSTER_UNKNOWN, /* perhaps nothing: it may merely be cut off */
    OLD_CLUSTER_LEASED,  /* its lease, once the promotion has waited that out */
    OLD_CLUSTER_FENCED,
};

/* Fails if one of these members responds to this machine, even with a denial, or serves the chosen
 * standby (`ctl`), another of its group or one in --endpoints (`group`), or if the cluster still
 * writes to its repository. That takes up to a heartbeat timeout to rule out, unless
 * `without_archive` skips it. */
bool old_cluster_check(const struct ctl *ctl, const struct ctl *group,
                       const Etcdserverpb__MemberListResponse *list, bool without_archive,
                       enum old_cluster_state *ret_state, struct ctl_error *ret_error) MUST_USE;

/* After the promotion, raises the MOVED alarm through any old member that responds. Returns
 * whether one has confirmed that. `old` may be NULL. */
bool old_cluster_fence(const struct ctl *ctl, const Etcdserverpb__MemberListResponse *old);

#endif
