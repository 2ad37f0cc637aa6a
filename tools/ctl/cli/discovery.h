/* discovery.h: finds the endpoints in DNS (--discovery-srv), as etcdctl does.
 *
 * Thread: main, at startup. */
#ifndef TOOLS_CTL_CLI_DISCOVERY_H
#define TOOLS_CTL_CLI_DISCOVERY_H

#include "tools/ctl/cli/run.h"

/* With --discovery-srv, replaces the endpoints with the targets of the etcd-client SRV records. */
bool ctl_discovery_choose(struct ctl *ctl, struct ctl_error *ret_error);

#endif
