/* slow.h: a log line for each call that took long, with what took the time; and the slowest calls
 * of the last minutes.
 *
 * A call waits for the other members first: a write until it is applied, a linearizable read until
 * a quorum has confirmed it. A write that waits may in truth wait for this member's own disk, so
 * the line has that, too. A long read then waits for a thread. The rest of the time went into
 * reading, or into other work of this member. Calls that stream are not reported, as they may last
 * for months. Bounds: log_limit.h limits the lines; the counter has all calls. */
#ifndef SERVER_API_SLOW_H
#define SERVER_API_SLOW_H

#include "server/api/call.h"

enum {
    SLOW_CALLS_MAX = 12,
    SLOW_CALL_KEPT_MS = 5 * 60 * 1000,
    SLOW_CALL_US_MIN = 1000, /* shorter ones are never worth a place */
};

struct slow_call {
    uint64_t at_ms; /* io_now_ms */
    uint64_t wall_ms;
    const struct api_method *method; /* NULL: a free place */
    uint64_t took_us;
    uint64_t waited_ms;
    enum grpc_status status;
};

/* The call has ended, after SLOW_CALL_US_MIN or later. */
void slow_report(struct api *api, const struct grpc_call *grpc, enum grpc_status status,
                 uint64_t took_us);

/* The call begins to wait for the other members, and no longer waits for them. */
void slow_wait_begin(struct api_call *call);
void slow_wait_end(struct api_call *call);

/* The same for a thread. */
void slow_queue_begin(struct api_call *call);
void slow_queue_end(struct api_call *call);

#endif
