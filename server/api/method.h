/* method.h: describes one method of the client API.
 *
 * gRPC, the JSON gateway, access checks, metrics and the audit log are driven by a table of these
 * rows (server/services/methods.h), so handlers need not know about them. */
#ifndef SERVER_API_METHOD_H
#define SERVER_API_METHOD_H

#include "server/api/call.h"

enum { API_METHODS_MAX = 96 };

/* What a caller must be allowed to do once users are enabled. */
enum api_access {
    API_OPEN,        /* anybody, even without a user name */
    API_USER,        /* any user */
    API_READS_KEYS,  /* may read the ranges in the request */
    API_WRITES_KEYS, /* may write the ranges in the request; a transaction may read others */
    API_ADMIN,       /* has the role root */
};

enum api_trait {
    API_TAKES_SPACE = 1,    /* refused while the space quota is used up */
    API_CLIENT_STREAMS = 2, /* the handler runs for each message that the client sends */
    API_SERVER_STREAMS = 4, /* any number of responses */
    API_ROUTINE = 8,        /* API_USER, but nothing that anybody looks into later: only the audit
                             * log's level "all" has it */
    /* The handler, or the calls that it makes, check permissions. Not together with
     * API_TAKES_SPACE, since anybody could then raise the alarm of a full store. */
    API_CHECKS_ITSELF = 16,
    API_HEALTH_CHECK = 32, /* served even before the auth state is known */
};

struct api_method {
    const char *grpc_path; /* "/etcdserverpb.KV/Put" */
    const char *json_path; /* "/v3/kv/put"; NULL: only gRPC */
    const ProtobufCMessageDescriptor *request;
    const ProtobufCMessageDescriptor *response;
    enum api_access access;
    unsigned traits; /* bits of enum api_trait */
    /* `request` lives as long as the call; with API_CLIENT_STREAMS, as long as the handler runs. */
    void (*handle)(struct api_call *call, const ProtobufCMessage *request);
    /* With API_CLIENT_STREAMS: the client will send no more. NULL: the stream goes on. */
    void (*handle_end)(struct api_call *call);
    const char *json_path_old; /* a second path, which etcd had first; usually NULL */
};

static inline bool api_method_is_stream(const struct api_method *method)
{
    return method->traits & (API_CLIENT_STREAMS | API_SERVER_STREAMS);
}

#endif
