/* trial.h: starts a server from a restored data directory, and waits until it answers. */
#ifndef TOOLS_CTL_BACKUP_TRIAL_H
#define TOOLS_CTL_BACKUP_TRIAL_H

#include "base/assert.h"
#include "tools/ctl/cli/run.h"

#define TRIAL_NAME    "drill"
#define TRIAL_PEER    "http://localhost:2380"
#define TRIAL_CLUSTER TRIAL_NAME "=" TRIAL_PEER

/* The directory is that of a cluster's only member, TRIAL_NAME. The server is gone when this
 * returns, also after SIGINT, SIGTERM or SIGHUP, which no longer end the program. */
bool trial_run(const struct ctl *ctl, const char *data_dir, struct ctl_error *ret_error) MUST_USE;

#endif
