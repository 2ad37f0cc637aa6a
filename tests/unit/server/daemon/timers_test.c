#include "server/daemon/timers.h"

#include <criterion/criterion.h>

Test(timers, clients_at_every_limit_leave_enough_timers_for_the_node)
{
    struct daemon_sizes sizes = daemon_sizes_default();
    int64_t left = timers_needed(&sizes);
    left -= sizes.connections_max;    /* connection timeouts */
    left -= sizes.connections_max;    /* health probes */
    left -= sizes.calls_max;          /* grpc-timeout */
    left -= sizes.calls_max;          /* progress notifications */
    left -= GRPC_ANONYMOUS_CALLS_MAX; /* anonymous call deadlines */
    left -= sizes.requests_max;       /* pending writes */
    left -= sizes.requests_max;       /* pending reads */
    cr_assert_geq(left, NODE_TIMERS);
}
