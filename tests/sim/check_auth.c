/* Checks that a member never authorises requests with users and roles older than those it has
 * already enforced. A member that starts blank or damaged must reach the newest state that any
 * member had enforced by then (server/node/auth_state.h). */
#include <inttypes.h>

#include "state/keyspace/users.h"
#include "tests/sim/check_internal.h"
#include "tests/sim/exempt.h"

void check_auth_state(struct sim_host *h, const struct node_debug_state *node, bool is_first)
{
    struct sim_check *check = h->sim->check;
    struct check_auth_floor *floor = &check->auth_floors[h->index];
    const struct node *n = sim_host_node(h);
    if (exempt_if(check->timeline_count > 1, EXEMPT_AUTH_AFTER_FAILOVER))
        return; /* a failover may lose the newest changes */
    /* A promoted standby restarts as a member before its timeline exists. It may lag behind the old
     * cluster, but not behind what it enforced as a standby. */
    floor->was_standby |= start_is_read_only(&node->options->start);
    if (is_first && !floor->was_standby &&
        (floor->member_id != node->member_id || node->needs_repair))
        floor->epoch = check->auth_epoch;
    if (!node_auth_is_known(n))
        return;
    uint64_t epoch = auth_epoch(users_auth(keyspace_users(node_keyspace(n))));
    if (start_is_read_only(&node->options->start)) {
        floor->epoch = epoch;
        return;
    }
    if (epoch < floor->epoch)
        sim_fail(h->sim, "%s authorises at auth epoch %" PRIu64 ", but must have reached %" PRIu64,
                 h->name, epoch, floor->epoch);
    floor->member_id = node->member_id;
    floor->epoch = epoch;
    if (epoch > check->auth_epoch)
        check->auth_epoch = epoch;
}
