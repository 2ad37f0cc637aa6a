/* control.h: calls a member on this machine by its control socket instead of --endpoints.
 *
 * On that socket root may do everything, whatever has happened to certificates, users and quorum.
 * Thread: at the start of a run. */
#ifndef TOOLS_CTL_CLI_CONTROL_H
#define TOOLS_CTL_CLI_CONTROL_H

#include "tools/ctl/cli/run.h"

/* With --socket, or if root names neither an endpoint nor a user and the service of the package
 * runs here, the socket becomes the only endpoint. */
bool ctl_control_choose(struct ctl *ctl, struct ctl_error *ret_error);

#endif
