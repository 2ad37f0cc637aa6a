/* hash.h: computes the responses to Hash and HashKV, which read.c runs as long reads.
 *
 * Thread: any, inside a job. Responses are in the context's arena. */
#ifndef SERVER_SERVICES_HASH_H
#define SERVER_SERVICES_HASH_H

#include "base/assert.h"
#include "maintenance.pb-c.h"
#include "state/keyspace/range.h"

/* `request` is a HashRequest or a HashKVRequest. The outcomes are those of range_execute. */
enum range_outcome hash_execute(struct range_context *context, const ProtobufCMessage *request,
                                ProtobufCMessage **ret_response,
                                Etcdserverpb__ResponseHeader **ret_header,
                                enum etcd_error *ret_error, enum kv_err *ret_kv_err) MUST_USE;

#endif
