/* modules.h: the modules that make up a member, for node_options.modules. */
#ifndef SERVER_DAEMON_MODULES_H
#define SERVER_DAEMON_MODULES_H

#include "server/node/replica/module.h"

extern const struct node_module *const daemon_modules[]; /* NULL-terminated */

#endif
