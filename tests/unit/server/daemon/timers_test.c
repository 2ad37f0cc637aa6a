#include "server/daemon/timers.h"

#include <criterion/criterion.h>

Test(timers, clients_at_all_caps_leave_those_of_the_node)
{
    struct daemon_sizes sizes = daemon_sizes_default();
    int64_t left = timers_needed(&sizes);
    left -= sizes.connections_max;    /* their time-outs */
    left -= sizes.connections_max;    /* health probes */
    left -= sizes.calls_max;          /* grpc-timeout */
    left -= sizes.calls_max;          /* progress notifications */
    left -= GRPC_ANONYMOUS_CALLS_MAX; /* their deadlines */
    left -= sizes.requests_max;       /* writes that wait */
    left -= sizes.requests_max;       /* reads that wait */
    cr_assert_geq(left, NODE_TIMERS);
}
