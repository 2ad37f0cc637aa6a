/* lookup.h: builds responses from the replicated tables (leases, users, roles) in a job.
 *
 * The call first waits for a ReadIndex, as a linearizable read does, and then a job reads the rows
 * (I10). The job uses only its own memory, since it may outlive the call.
 *
 * Thread:   the event loop; lookup_fn runs on a worker thread.
 * Bounds:   as for a long read (long_read.h): RESOURCE_EXHAUSTED. */
#ifndef SERVER_API_LOOKUP_H
#define SERVER_API_LOOKUP_H

#include "server/api/api.h"
#include "server/api/job.h"

struct lookup_job {
    struct api_job base; /* has a view and the caller's permissions; lookup_fn may set its error */
    struct auth_reader auth_reader;
    const void *query; /* a copy */
    struct slice user; /* the caller */
    /* Internal. */
    enum keyspace_err (*build)(struct lookup_job *job);
    enum keyspace_err err;
};

/* Builds the response with lookup_pack. Errors are handled by node_read_error. */
typedef enum keyspace_err lookup_fn(struct lookup_job *job);

/* Takes ownership of the call. `query` is copied bytewise, so it must not contain pointers. */
void api_lookup(struct api_call *call, lookup_fn *build, const void *query, size_t query_bytes);

void lookup_pack(struct lookup_job *job, const ProtobufCMessage *response);

/* Grows an array of `count` items in the job's arena to fit one more. Returns false if the arena is
 * full, which means that the response is too large, or if the job is cancelled. */
bool lookup_grow(struct lookup_job *job, void **items, size_t item_bytes, size_t count);

#endif
