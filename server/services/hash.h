/* hash.h: the answers of Hash and HashKV, which read.c runs as long reads.
 *
 * Thread: any, inside a job. Answers are in the context's arena. */
#ifndef SERVER_SERVICES_HASH_H
#define SERVER_SERVICES_HASH_H

#include "base/assert.h"
#include "maintenance.pb-c.h"
#include "server/keyspace/range.h"

/* request: a HashRequest or a HashKVRequest. Outcomes as of range_execute. */
enum range_outcome hash_execute(struct range_context *context, const ProtobufCMessage *request,
                                ProtobufCMessage **ret_response,
                                Etcdserverpb__ResponseHeader **ret_header,
                                enum etcd_error *ret_error, enum kv_err *ret_kv_err) MUST_USE;

/* What the answers make of kv_view_hash. */
static inline uint32_t hash_shown(uint64_t hash)
{
    uint32_t half = (uint32_t)(hash ^ (hash >> 32));
    return half == 0 ? 1 : half; /* JSON omits a 0, but clients look for the field */
}

#endif
