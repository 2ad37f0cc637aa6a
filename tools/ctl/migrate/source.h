/* source.h: the other cluster, which --from names: its clients are to move here. */
#ifndef TOOLS_CTL_MIGRATE_SOURCE_H
#define TOOLS_CTL_MIGRATE_SOURCE_H

#include "maintenance.pb-c.h"
#include "tools/ctl/cli/run.h"

extern const struct flag ctl_from_flag, ctl_from_user_flag, ctl_from_password_flag,
    ctl_from_cacert_flag, ctl_from_cert_flag, ctl_from_key_flag;

/* The same run, but with the endpoints of --from, and its user and certificates. */
bool ctl_source_of(const struct ctl *ctl, struct ctl *ret_source, struct ctl_error *ret_error)
    MUST_USE;

/* The newest revision of a cluster, confirmed by its majority. */
bool ctl_revision_get(struct client *client, int64_t *ret_revision, struct client_error *ret_error)
    MUST_USE;

/* To be printed before writes to --from are stopped: how they go on if the command does not get to
 * its end, by a failure, Ctrl-C or a lost terminal. */
void ctl_writes_stop_announce(const struct ctl *ctl);

/* Stops writes to the cluster by an alarm: NOSPACE, all but deletes; MOVED, all. Sets *ret_revision
 * to the last revision that a writer can have seen. May be repeated after a failure. */
bool ctl_writes_stop(struct client *client, Etcdserverpb__AlarmType type, int64_t *ret_revision,
                     struct client_error *ret_error) MUST_USE;

#endif
