/* standby_method.h: the RPC that reports on a standby and gives it orders. */
#ifndef TOOLS_CTL_CLI_STANDBY_METHOD_H
#define TOOLS_CTL_CLI_STANDBY_METHOD_H

#include "client/methods.h"
#include "operations.pb-c.h"

extern const struct client_method standby_method;

#endif
