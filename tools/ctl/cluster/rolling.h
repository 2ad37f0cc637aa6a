/* rolling.h: the step of `rolling-restart` that `apply` takes too.
 *
 * Thread: main; blocking. */
#ifndef TOOLS_CTL_CLUSTER_ROLLING_H
#define TOOLS_CTL_CLUSTER_ROLLING_H

#include "tools/ctl/cli/run.h"

/* Waits for members that are lagging or have only just started, until one may be restarted. */
bool rolling_wait_until_healthy(const struct ctl *ctl, struct ctl_error *ret_error) MUST_USE;

#endif
