/* lookup.h: answers that jobs make from rows of the replicated state: leases, users, roles.
 *
 * The call waits until this member has applied all that was there when it came. Then a job reads
 * the rows. It uses only its own memory, since the call may be gone before the job ends (I10).
 *
 * Thread:   the loop's; lookup_fn runs on another one.
 * Bounds:   those of a long read (long_read.h): RESOURCE_EXHAUSTED. */
#ifndef SERVER_API_LOOKUP_H
#define SERVER_API_LOOKUP_H

#include "server/api/api.h"
#include "server/api/caller.h"
#include "server/api/job_memory.h"

struct lookup_call;

struct lookup_job {
    struct kv_view *view;
    struct arena arena;
    struct auth_reader auth_reader;
    const void *question; /* a copy */
    Etcdserverpb__ResponseHeader header;
    struct slice user; /* who asks, and which keys this user may use */
    struct caller_keys keys;
    enum etcd_error error;   /* a refusal, if lookup_fn sets it */
    atomic_bool is_given_up; /* the call is gone, and the response will be discarded */
    /* Internal. */
    struct io_job job;
    struct api *api;
    struct lookup_call *call;    /* NULL: the call is gone */
    struct budget_detached slot; /* once the call is gone */
    struct job_memory memory;
    enum machine_err (*answer)(struct lookup_job *job);
    enum machine_err err;
    uint8_t *response; /* packed, behind GRPC_BLOCK_BYTES_BEFORE; from malloc. NULL: too large */
    size_t response_bytes;
};

/* Makes the answer with lookup_pack. Errors are handled by node_read_error. */
typedef enum machine_err lookup_fn(struct lookup_job *job);

/* Takes the call over. The question is copied as it is, so it contains no pointers. */
void api_lookup(struct api_call *call, lookup_fn *answer, const void *question,
                size_t question_bytes);

void lookup_pack(struct lookup_job *job, const ProtobufCMessage *response);

/* Grows an array in the job's arena so that one more item fits behind `count`. False: it is full
 * and the response too large, or the call is gone. */
bool lookup_grow(struct lookup_job *job, void **items, size_t item_bytes, size_t count);

#endif
