/* explain.h: explains why a change of the members was refused, and what to do instead. If the
 * quorum is the reason: how many healthy voters the change would have left. For ctl_call.explain.
 */
#ifndef TOOLS_CTL_CLUSTER_EXPLAIN_H
#define TOOLS_CTL_CLUSTER_EXPLAIN_H

#include "tools/ctl/cli/run.h"

void ctl_explain_member(const struct ctl *ctl, const void *request, const struct ctl_error *error);
void ctl_explain_removal(const struct ctl *ctl, const void *request, const struct ctl_error *error);
void ctl_explain_addition(const struct ctl *ctl, const void *request,
                          const struct ctl_error *error);

#endif
