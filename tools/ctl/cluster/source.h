/* source.h: the source cluster of a migration or switchover, given by --from. */
#ifndef TOOLS_CTL_CLUSTER_SOURCE_H
#define TOOLS_CTL_CLUSTER_SOURCE_H

#include "maintenance.pb-c.h"
#include "tools/ctl/cli/run.h"

extern const struct flag ctl_from_flag, ctl_from_user_flag, ctl_from_password_flag,
    ctl_from_cacert_flag, ctl_from_cert_flag, ctl_from_key_flag;

/* Copies `ctl`, substituting the endpoints, user and certificates of the --from flags. */
bool ctl_source_of(const struct ctl *ctl, struct ctl *ret_source, struct ctl_error *ret_error)
    MUST_USE;

/* Reads a cluster's current revision with a linearizable read. */
bool ctl_revision_get(struct client *client, int64_t *ret_revision, struct client_error *ret_error)
    MUST_USE;

/* The same, for the cluster at --endpoints. */
bool ctl_revision_read(const struct ctl *ctl, int64_t *ret_revision, struct ctl_error *ret_error)
    MUST_USE;

/* Raises an alarm that stops all writes, and sets *ret_revision to the revision at which it took
 * effect. Safe to retry. */
bool ctl_writes_stop(struct client *client, Etcdserverpb__AlarmType type, int64_t *ret_revision,
                     struct client_error *ret_error) MUST_USE;

#endif
