/* explain.h: hints for a rejected membership change, for ctl_call.explain. If quorum is the reason,
 * they show how many healthy voters the change would have left. */
#ifndef TOOLS_CTL_CLUSTER_EXPLAIN_H
#define TOOLS_CTL_CLUSTER_EXPLAIN_H

#include "tools/ctl/cli/run.h"

void ctl_explain_member(const struct ctl *ctl, const void *request, const struct ctl_error *error);
void ctl_explain_removal(const struct ctl *ctl, const void *request, const struct ctl_error *error);
void ctl_explain_addition(const struct ctl *ctl, const void *request,
                          const struct ctl_error *error);

#endif
