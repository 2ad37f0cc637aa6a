/* job.h: work for a call that runs on another thread, because it would block the loop (I10).
 *
 * The call may end at any time, so a job owns everything that it uses: its arena, its view, the
 * caller's key permissions, its permit (long_read.h) and its packed response. Ending a call cancels
 * its jobs; a handler has nothing to do for that. A cancelled job should stop early, and its permit
 * stays charged to the principal until it has.
 *
 * A response can be charged only once it is built. Until then api_job_limit_memory bounds it: every
 * job may use an eighth of response_bytes_max, and one job at a time may overdraw this allowance.
 * Root and the control socket have no such limit.
 *
 * Owner:    the handler, from api_job_new until api_job_start or api_job_free. A started job frees
 *           itself after `done`. A handler's own job struct begins with struct api_job.
 * Thread:   the loop's, except for `run` and the functions marked "any thread". `run` must not use
 *           `call` or `owner`.
 * Bounds:   whoever starts jobs limits their number. */
#ifndef SERVER_API_JOB_H
#define SERVER_API_JOB_H

#include <stdatomic.h>

#include "base/io.h"
#include "rpc.pb-c.h"
#include "server/api/caller.h"

struct api_job;
struct long_read;

struct api_job_type {
    enum io_lane lane; /* only long_read.h starts jobs in IO_LANE_READ */
    void (*run)(struct api_job *job);
    void (*done)(struct api_job *job); /* also runs if the job was cancelled */
    bool keeps_data; /* `done` needs the arena and the view, which are otherwise released before */
    bool is_short;   /* it holds its view for a bounded number of steps */
};

struct api_job {
    const struct api_job_type *type;
    struct api *api;
    struct api_call *call; /* NULL: the job is cancelled */
    void *owner;           /* the handler's state; valid while `call` is set */
    atomic_bool is_cancelled;
    struct arena arena; /* the handler initialises it, if it needs one */
    struct caller_keys keys;

    /* Set by api_job_open_view. */
    struct kv_view *view;
    const struct kv *kv; /* only for node_fail_store and node_read_error */
    int64_t revision;
    int64_t compact_revision;
    Etcdserverpb__ResponseHeader header;

    /* The outcome. */
    enum etcd_error error;
    uint8_t *response; /* packed, after GRPC_BLOCK_BYTES_BEFORE spare bytes; from malloc */
    size_t response_bytes;
    bool needs_overdraft; /* it failed because another job had the overdraft */

    /* Internal, except for io.is_first. */
    struct io_job io;
    struct list link;              /* in api->jobs, while it runs */
    struct list call_link;         /* in call->jobs */
    struct long_read *long_read;   /* whose permit it holds; NULL: none, or it is cancelled */
    struct budget_detached permit; /* once it is cancelled */
    struct arena_meter meter;
    uint64_t allowance_bytes;
    bool has_overdraft;
    bool has_waited; /* for a page; measured in IO_LANE_COLD */
};

/* Returns a zeroed struct of `size` bytes that begins with the job. NULL: out of memory. */
void *api_job_new(const struct api_job_type *type, struct api_call *call, void *owner, size_t size);

/* Frees a job that was not started. NULL is fine. */
void api_job_free(struct api_job *job);

/* Opens a view of the newest state. A read of keys asks keyspace_read_must_wait before it creates
 * the job. False: all views are in use. */
bool api_job_open_view(struct api_job *job) MUST_USE;

/* Applies the allowance to the arena and the response. A job that is known to need the overdraft
 * takes it now, if it is free. */
void api_job_limit_memory(struct api_job *job, bool takes_overdraft);

void api_job_start(struct api_job *job);

/* Packs the response; any thread. False: it is larger than bytes_max, or memory is short. */
bool api_job_pack(struct api_job *job, const ProtobufCMessage *response, uint64_t bytes_max);

/* Ends the call with the job's error or response; without either, with ETCD_E_RESPONSE_TOO_LARGE.
 * Does nothing if the job is cancelled. */
void api_job_reply(struct api_job *job);

/* For call.c: the call is ending. */
void api_jobs_cancel(struct api_call *call);

/* Aborts every call for which a job holds a view for long. Call it while the disk is nearly full: a
 * view keeps LMDB from reusing the pages that later flushes free, so every write grows the file.
 * Clients control no other long-lived view, since waiting calls hold none. */
void api_jobs_abort_views(struct api *api);

#endif
