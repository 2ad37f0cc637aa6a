/* region.h: tells which of --endpoints and --standby-endpoints is the primary cluster. Every
 * failover swaps them, and nobody should have to edit a context during one.
 *
 * Thread: main, at startup; blocking. */
#ifndef TOOLS_CTL_CLI_REGION_H
#define TOOLS_CTL_CLI_REGION_H

#include "tools/ctl/cli/run.h"

/* Whether the comma-separated list has this endpoint, with or without a scheme. */
bool region_has(struct slice list, struct slice endpoint);

/* Swaps the two lists if the latest membership that any node reports is in --standby-endpoints. */
bool ctl_region_choose(struct ctl *ctl, struct ctl_error *ret_error) MUST_USE;

/* Swaps them regardless, so that a command addresses the standbys. Does nothing without any. */
bool ctl_region_swap(struct ctl *ctl, struct ctl_error *ret_error) MUST_USE;

#endif
