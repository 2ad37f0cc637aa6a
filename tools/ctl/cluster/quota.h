/* quota.h: the calls that read and change the quotas of prefixes (proto/quota.proto).
 *
 * Errors: struct ctl_error, with a hint if the cluster is too old or the user is not root. */
#ifndef TOOLS_CTL_CLUSTER_QUOTA_H
#define TOOLS_CTL_CLUSTER_QUOTA_H

#include "quota.pb-c.h"
#include "tools/ctl/cli/run.h"

/* Both return a response in the arena, or NULL. */
const Holdfastpb__QuotasResponse *ctl_quotas_get(struct client *client, struct arena *arena,
                                                 struct ctl_error *ret_error) MUST_USE;
const Holdfastpb__QuotaSetResponse *ctl_quota_set(struct client *client,
                                                  const Holdfastpb__QuotaSetRequest *request,
                                                  struct arena *arena, struct ctl_error *ret_error)
    MUST_USE;

#endif
