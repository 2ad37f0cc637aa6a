/* conversion.h: what a restart with this version means for nodes whose store has the previous
 * format. Each converts it before it serves (storage/convert/convert.h).
 *
 * A node reports its format, but not which version is installed on its machine, so these functions
 * assume that it is this one. Nodes that do not respond are left out.
 *
 * Thread: main; blocking. */
#ifndef TOOLS_CTL_CLUSTER_CONVERSION_H
#define TOOLS_CTL_CLUSTER_CONVERSION_H

#include "tools/ctl/cli/run.h"

/* Fails if a member, or one of these comma-separated standby endpoints, lacks the disk space. */
bool conversion_check_space(const struct ctl *ctl, struct slice standbys, struct error *error)
    MUST_USE;

/* Returns how long the member's conversion may take on the slowest disk, or 0 if it needs none. */
uint64_t conversion_ms_max(const struct ctl *ctl, uint64_t member_id);

#endif
