/* long_read.h: divides the threads of IO_LANE_READ among long reads, lookups and the chunks of
 * RangeStreams.
 *
 * There is one permit for each thread, so a job never queues in the lane. A permit is charged as
 * BUDGET_LONG_READS, which keeps one for root, one for the control socket, and gives no principal
 * more than half of the rest. A read without a permit waits here, and pins nothing. Principals, and
 * the connections of each, get free permits in round-robin order.
 *
 * Owner:    the call, in its arena. Its on_gone must call long_read_cancel.
 * Thread:   the loop's.
 * Bounds:   jobs_max and read_waits_max (api.h).
 * Errors:   a read that is refused, or no longer authorised, ends with api_call_abort. */
#ifndef SERVER_API_LONG_READ_H
#define SERVER_API_LONG_READ_H

#include "server/api/call.h"

struct api_job;

struct long_read {
    struct api_call *call;
    /* Runs when the read has a permit, and returns the job to start with it. NULL: the call has
     * ended, or waits for something else. */
    struct api_job *(*prepare)(struct long_read *read);
    bool is_applied;      /* it completes the response to a write, which must not look refused */
    bool needs_overdraft; /* it also waits until the overdraft is free (job.h) */
    /* Internal; zero at first. */
    bool is_waiting;
    struct list link; /* in api->read_waits */
};

/* Starts the read's job when a permit is free and the client has taken its earlier responses. The
 * caller is authorised again first, except for an applied write that need not wait. */
void long_read_begin(struct long_read *read);

/* Aborts the call because the server is busy, and counts that in jobs_refused. */
void long_read_refuse(struct long_read *read);

/* Does nothing unless the read waits. */
void long_read_cancel(struct long_read *read);

/* caller_check_again, but a write that was applied gets ETCD_E_TIMEOUT instead of a denial. */
enum etcd_error long_read_authorise(const struct long_read *read);

/* Aborts running reads that are no longer authorised, and the waiting reads of deleted users. */
void long_reads_end_revoked(struct api *api);

/* Begins the waiting reads that can run now. `drains` is grpc_server_drains. */
void long_reads_turn_end(struct api *api, uint64_t drains);

#endif
