/* control.h: connects to a local member through its control socket instead of --endpoints.
 *
 * The socket gives root full access, regardless of the state of certificates, users and quorum.
 *
 * Thread: main, at startup. */
#ifndef TOOLS_CTL_CLI_CONTROL_H
#define TOOLS_CTL_CLI_CONTROL_H

#include "tools/ctl/cli/run.h"

/* Makes the control socket the only endpoint if --socket is given, or if this user may connect to
 * default_path (NULL: none), and no flag names an endpoint or a user. */
bool ctl_control_choose(struct ctl *ctl, const char *default_path, struct ctl_error *ret_error);

#endif
