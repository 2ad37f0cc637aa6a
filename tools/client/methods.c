#include "tools/client/methods.h"

#include "auth.pb-c.h"
#include "cluster.pb-c.h"
#include "election.pb-c.h"
#include "incident.pb-c.h"
#include "lease.pb-c.h"
#include "lock.pb-c.h"
#include "maintenance.pb-c.h"
#include "operations.pb-c.h"
#include "rpc.pb-c.h"
#include "watch.pb-c.h"

const struct client_method client_kv_range_stream = {
    .path = "/etcdserverpb.KV/RangeStream",
    .request = &etcdserverpb__range_request__descriptor,
    .response = &etcdserverpb__range_stream_response__descriptor,
    .reads_only = true,
};

#define X(name, method_path, prefix, only_reads)   \
    const struct client_method client_##name = {   \
        .path = "/" method_path,                   \
        .request = &prefix##request__descriptor,   \
        .response = &prefix##response__descriptor, \
        .reads_only = only_reads,                  \
    };
CLIENT_METHODS(X)
#undef X
