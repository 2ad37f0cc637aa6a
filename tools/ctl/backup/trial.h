/* trial.h: starts a server on a restored data directory and waits until it responds. */
#ifndef TOOLS_CTL_BACKUP_TRIAL_H
#define TOOLS_CTL_BACKUP_TRIAL_H

#include "base/assert.h"
#include "tools/ctl/cli/run.h"

#define TRIAL_NAME    "drill"
#define TRIAL_PEER    "http://localhost:2380"
#define TRIAL_CLUSTER TRIAL_NAME "=" TRIAL_PEER

/* `data_dir` must belong to a single-member cluster named TRIAL_NAME. The server is always stopped
 * before this returns. To ensure that, it installs handlers for SIGINT, SIGTERM and SIGHUP, which
 * then no longer terminate the program. */
bool trial_run(const struct ctl *ctl, const char *data_dir, struct ctl_error *ret_error) MUST_USE;

#endif
