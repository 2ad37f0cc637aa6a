/* slow.h: logs each slow call with a breakdown of its latency, and tracks the slowest recent calls.
 *
 * A call first waits for the other members: a write until it is applied, a linearizable read until
 * a quorum has confirmed it. A write may really be waiting for this member's own disk, so the log
 * line reports that too. A long read then waits for a thread. The remaining time was spent reading
 * or on other local work. Streams are not reported, since they may last for months.
 *
 * Bounds:   log lines are rate-limited (log_limit.h); the counter includes every slow call. */
#ifndef SERVER_API_SLOW_H
#define SERVER_API_SLOW_H

#include "server/api/call.h"

enum {
    SLOW_CALLS_MAX = 12,
    SLOW_CALL_KEPT_MS = 5 * 60 * 1000,
    SLOW_CALL_US_MIN = 1000, /* faster calls are never tracked */
};

struct slow_call {
    uint64_t at_ms; /* io_now_ms */
    uint64_t wall_ms;
    const struct api_method *method; /* NULL: unused slot */
    uint64_t took_us;
    uint64_t waited_ms;
    enum grpc_status status;
};

/* Reports a finished call that took at least SLOW_CALL_US_MIN. Returns whether it was slow
 * enough to be logged. */
bool slow_report(struct api *api, const struct grpc_call *grpc, enum grpc_status status,
                 uint64_t took_us);

/* Bracket the call's wait for other members. */
void slow_raft_wait_begin(struct api_call *call);
void slow_raft_wait_end(struct api_call *call);

/* Bracket its wait for a thread. */
void slow_thread_wait_begin(struct api_call *call);
void slow_thread_wait_end(struct api_call *call);

#endif
