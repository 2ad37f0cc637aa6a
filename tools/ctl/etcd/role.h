/* role.h: prints a role, for `role get` and `user get --detail`. */
#ifndef TOOLS_CTL_ETCD_ROLE_H
#define TOOLS_CTL_ETCD_ROLE_H

#include "tools/ctl/cli/show.h"

#include "auth.pb-c.h"

void ctl_print_role(const struct ctl *ctl, const char *name,
                    const Etcdserverpb__AuthRoleGetResponse *r);

#endif
