/* watcher.h: opens a watcher (client/watcher.h) with a client of its own. */
#ifndef TOOLS_CTL_CLI_WATCHER_H
#define TOOLS_CTL_CLI_WATCHER_H

#include "client/watcher.h"
#include "tools/ctl/cli/run.h"

enum { CTL_WATCH_COUNT_MAX = 1024 };

bool ctl_watcher_open(const struct ctl *ctl, struct client_watcher **ret_watcher,
                      struct ctl_error *ret_error) MUST_USE;

#endif
