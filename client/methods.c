#include "client/methods.h"

#include "auth.pb-c.h"
#include "cluster.pb-c.h"
#include "election.pb-c.h"
#include "incident.pb-c.h"
#include "lease.pb-c.h"
#include "lock.pb-c.h"
#include "maintenance.pb-c.h"
#include "operations.pb-c.h"
#include "rpc.pb-c.h"

const struct client_method client_kv_range_stream = {
    .path = "/etcdserverpb.KV/RangeStream",
    .request = &etcdserverpb__range_request__descriptor,
    .response = &etcdserverpb__range_stream_response__descriptor,
    .reads_only = true,
};

const struct client_method client_repair = {
    .path = "/holdfastpb.Operations/Repair",
    .request = &etcdserverpb__txn_request__descriptor,
    .response = &etcdserverpb__txn_response__descriptor,
};

CLIENT_TOOL_METHODS(CLIENT_METHOD_DEFINE)
