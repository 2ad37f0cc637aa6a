/* holdfastpb.Operations/FenceStatus and Unfence: shows a fence, and requests that it be lifted
 * (state/machine/succession.h). */
#include "operations.pb-c.h"
#include "server/api/propose.h"
#include "server/services/handlers.h"

/* Allocated in the call's arena. */
struct status_call {
    struct read read;
    struct api_call *call;
};

static void status_reply(struct api_call *call)
{
    const struct node *node = call->api->options.node;
    const struct succession *own = node_succession(node);
    Etcdserverpb__ResponseHeader header = api_header(call->api);
    Holdfastpb__FenceStatusResponse response = HOLDFASTPB__FENCE_STATUS_RESPONSE__INIT;
    response.header = &header;
    response.is_fenced = own->fence.index != 0;
    response.reason = (char *)(uintptr_t)own->fence.reason; /* packing does not modify it */
    response.is_lift_requested = own->fence.is_lift_requested;
    response.is_from_repository = own->fence.successor != 0 && own->fence.index > own->fork.index;
    response.fork_index = own->fork.index;
    response.timeline = own->lineage.unrecorded == 0 ? own->lineage.timeline : 0;
    response.leader = node_status(node).raft.leader;
    api_call_reply(call, &response.base);
}

static void on_confirmed(struct read *read, enum etcd_error error)
{
    struct status_call *s = LIST_ENTRY(read, struct status_call, read);
    api_wait_end(s->call);
    if (error != ETCD_OK)
        api_call_finish(s->call, error);
    else
        status_reply(s->call);
}

void service_operations_fence_status(struct api_call *call, const ProtobufCMessage *request)
{
    (void)request;
    struct status_call *s = api_call_zalloc(call, sizeof *s);
    if (!s)
        return;
    s->call = call;
    s->read.done = on_confirmed;
    s->read.may_overtake = read_needs_no_keys;
    api_read_cancellable(call, &s->read);
}

static void on_requested(struct api_call *call, const struct command_reply *reply)
{
    Etcdserverpb__ResponseHeader header = api_header(call->api);
    Holdfastpb__UnfenceResponse response = HOLDFASTPB__UNFENCE_RESPONSE__INIT;
    (void)reply;
    response.header = &header;
    api_call_reply(call, &response.base);
}

void service_operations_unfence(struct api_call *call, const ProtobufCMessage *request)
{
    Holdfastpb__Unfence unfence = HOLDFASTPB__UNFENCE__INIT;
    unfence.supersedes = ((const Holdfastpb__UnfenceRequest *)request)->supersede_timeline;
    Holdfastpb__Command command = PB_COMMAND(UNFENCE, unfence, &unfence);
    api_propose(call, &command, on_requested);
}
