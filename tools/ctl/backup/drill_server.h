/* drill_server.h: starts a server on a restored data directory and waits until it responds. */
#ifndef TOOLS_CTL_BACKUP_DRILL_SERVER_H
#define TOOLS_CTL_BACKUP_DRILL_SERVER_H

#include "base/assert.h"
#include "tools/ctl/cli/run.h"

#define DRILL_NAME    "drill"
#define DRILL_PEER    "http://localhost:2380"
#define DRILL_CLUSTER DRILL_NAME "=" DRILL_PEER

/* `data_dir` must belong to a single-member cluster named DRILL_NAME. The server is always stopped
 * before this returns. To ensure that, it installs handlers for SIGINT, SIGTERM and SIGHUP, which
 * then no longer terminate the program. */
bool drill_probe(const struct ctl *ctl, const char *data_dir, struct ctl_error *ret_error) MUST_USE;

#endif
