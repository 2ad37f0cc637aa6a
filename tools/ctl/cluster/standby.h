/* standby.h: what `standby status`, `standby promote` and `standby switch` share.
 *
 * Thread:   the command's; every function blocks. */
#ifndef TOOLS_CTL_CLUSTER_STANDBY_H
#define TOOLS_CTL_CLUSTER_STANDBY_H

#include "tools/ctl/cli/run.h"
#include "tools/ctl/cli/standby_method.h"

enum {
    STANDBY_LAG_MS_MAX = 5000,
    STANDBY_POLL_MS = 50,
    STANDBY_TIMEOUT_MS = 60000, /* for each step of a promotion or switchover */
};

extern const struct flag standby_instead_of_flag;
extern const char standby_waiting_message[];
extern const char standby_no_auth_message[];

/* Sends the request to a standby or a member. Returns NULL on failure. */
Holdfastpb__StandbyResponse *standby_call(const struct ctl *ctl,
                                          const Holdfastpb__StandbyRequest *request,
                                          struct arena *arena, struct ctl_error *ret_error);

/* Likewise, but fails unless the node is a standby. A NULL request only queries its status. */
Holdfastpb__StandbyResponse *standby_require(const struct ctl *ctl,
                                             const Holdfastpb__StandbyRequest *request,
                                             struct arena *arena, struct ctl_error *ret_error);

/* Copies `ctl` with only one of --endpoints, the standby that is furthest ahead, among those that
 * can be promoted if there are any. The steps of a promotion must all reach the same one. */
void standby_choose(const struct ctl *ctl, struct ctl *ret_chosen);

/* The newest change that a standby has. */
struct standby_received {
    int64_t revision;
    uint64_t wall_ms; /* 0: unknown */
    uint64_t standby_id;
};
struct standby_received standby_received_of(const Holdfastpb__StandbyResponse *r);
void standby_received_print(struct standby_received received); /* ends the line */

#endif
