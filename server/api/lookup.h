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
#include "server/api/job.h"

struct lookup_job {
    struct api_job base; /* with a view and the caller's keys; lookup_fn may set its error */
    struct auth_reader auth_reader;
    const void *question; /* a copy */
    struct slice user;    /* the caller */
    /* Internal. */
    enum keyspace_err (*answer)(struct lookup_job *job);
    enum keyspace_err err;
};

/* Makes the answer with lookup_pack. Errors are handled by node_read_error. */
typedef enum keyspace_err lookup_fn(struct lookup_job *job);

/* Takes the call over. The question is copied as it is, so it contains no pointers. */
void api_lookup(struct api_call *call, lookup_fn *answer, const void *question,
                size_t question_bytes);

void lookup_pack(struct lookup_job *job, const ProtobufCMessage *response);

/* Grows an array in the job's arena so that one more item fits behind `count`. False: it is full
 * and the response too large, or the call is gone. */
bool lookup_grow(struct lookup_job *job, void **items, size_t item_bytes, size_t count);

#endif
