/* discovery.h: finds the endpoints in DNS (--discovery-srv), as etcdctl does.
 *
 * Thread: at the start of a run. */
#ifndef TOOLS_CTL_CLI_DISCOVERY_H
#define TOOLS_CTL_CLI_DISCOVERY_H

#include "tools/ctl/cli/run.h"

/* With --discovery-srv, the servers of the records of etcd-client become the endpoints. */
bool ctl_discovery_choose(struct ctl *ctl, struct ctl_error *ret_error);

#endif
