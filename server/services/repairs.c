/* holdfastpb.Operations/Repairs: lists the revisions that are repairs (state/machine/repair.h). */
#include "incident.pb-c.h"
#include "server/services/handlers.h"
#include "state/machine/repair.h"

/* Allocated in the call's arena. */
struct repairs_call {
    struct read read;
    struct api_call *call;
};

static void runs_reply(struct api_call *call)
{
    const struct repairs *repairs = node_repairs(call->api->options.node);
    int64_t firsts[REPAIR_RUNS_MAX], lasts[REPAIR_RUNS_MAX];
    Etcdserverpb__ResponseHeader header = api_header(call->api);
    Holdfastpb__RepairsResponse response = HOLDFASTPB__REPAIRS_RESPONSE__INIT;
    for (size_t i = 0; i < repairs->count; i++) {
        firsts[i] = repairs->runs[i].first_revision;
        lasts[i] = repairs->runs[i].last_revision;
    }
    response.header = &header;
    response.first_revisions = firsts;
    response.last_revisions = lasts;
    response.n_first_revisions = response.n_last_revisions = repairs->count;
    api_call_reply(call, &response.base);
}

static void on_confirmed(struct read *read, enum etcd_error error)
{
    struct api_call *call = LIST_ENTRY(read, struct repairs_call, read)->call;
    api_wait_end(call);
    if (error != ETCD_OK)
        api_call_finish(call, error);
    else
        runs_reply(call);
}

void service_operations_repairs(struct api_call *call, const ProtobufCMessage *)
{
    struct repairs_call *r = api_call_zalloc(call, sizeof *r);
    if (!r)
        return;
    r->call = call;
    r->read.done = on_confirmed;
    r->read.may_overtake = read_needs_no_keys;
    api_read_cancellable(call, &r->read);
}
