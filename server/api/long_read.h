/* long_read.h: divides the threads of IO_LANE_READ among long reads, lookups and the chunks of
 * RangeStreams.
 *
 * There is one slot for each thread, so a job never queues in the lane. A slot is charged as
 * BUDGET_LONG_READS, which keeps one for root, one for the control socket, and gives no principal
 * more than half of the rest. A read without a slot waits here, and pins nothing. Principals, and
 * the connections of each, get free slots in round-robin order.
 *
 * Owner:    the call, in its arena. Its on_gone must call long_read_cancel, tell a running job to
 *           stop, and detach that job's slot (budget_detach).
 * Thread:   the loop's.
 * Bounds:   jobs_max and read_waits_max (api.h). */
#ifndef SERVER_API_LONG_READ_H
#define SERVER_API_LONG_READ_H

#include "base/io.h"
#include "server/api/call.h"

struct long_read {
    struct api_call *call;
    /* It has a slot now, and must call long_read_job_begin or long_read_release. */
    void (*begin)(struct long_read *read);
    bool is_applied;   /* it completes the response to a write, which must not look refused */
    bool needs_permit; /* it waits until the permit of job_memory.h is free, too */
    /* Internal; the owner initialises the link. */
    bool is_waiting;
    struct list link; /* in api->read_waits or api->reads_running */
};

/* Takes a slot if the read need not wait. Does not run read->begin. */
bool long_read_try(struct long_read *read) MUST_USE;

/* Runs read->begin later, when a slot is free for this connection and its client has taken earlier
 * responses. False: too many reads wait. */
bool long_read_wait(struct long_read *read) MUST_USE;

/* Runs read->begin, now or later. False: too many reads wait; this is counted in jobs_refused. */
bool long_read_begin(struct long_read *read) MUST_USE;

/* Releases a slot for which no job was started. */
void long_read_release(struct api_call *call);

/* The job's `done` must call long_read_job_end, which releases the slot. `read` is NULL there if
 * the call is gone. */
void long_read_job_begin(struct long_read *read, struct io_job *job);
void long_read_job_end(struct api *api, struct long_read *read);

/* Forgets the read, whether it waits, runs or does neither. */
void long_read_cancel(struct long_read *read);

/* caller_check_again, but a write that was applied gets ETCD_E_TIMEOUT instead of a denial. */
enum etcd_error long_read_authorise(const struct long_read *read);

/* Aborts running reads that are no longer authorised, and the waiting reads of deleted users. */
void long_reads_end_revoked(struct api *api);

/* Begins the waiting reads that can run now. `drains` is grpc_server_drains. */
void long_reads_turn_end(struct api *api, uint64_t drains);

#endif
