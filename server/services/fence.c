/* holdfastpb.Operations/FenceStatus, Switchover and Unfence: shows a fence, raises one, and
 * requests that it be lifted (state/machine/succession.h). */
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
    response.has_lapsed = own->fence.has_lapsed;
    response.is_switchover = own->fence.is_switchover;
    response.timeline_in_doubt = own->fence.sent;
    response.is_from_repository = own->fence.successor != 0 && own->fence.index > own->fork.index;
    response.fork_index = own->fork.index;
    response.first_revision = own->first_revision;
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
    const Holdfastpb__UnfenceRequest *r = (const Holdfastpb__UnfenceRequest *)request;
    Holdfastpb__Unfence unfence = HOLDFASTPB__UNFENCE__INIT;
    unfence.step =
        r->renews ? HOLDFASTPB__UNFENCE__STEP__RENEW : HOLDFASTPB__UNFENCE__STEP__REQUEST;
    unfence.supersedes = r->supersede_timeline;
    Holdfastpb__Command command = PB_COMMAND(UNFENCE, unfence, &unfence);
    api_propose(call, &command, on_requested);
}

static void on_switchover(struct api_call *call, const struct command_reply *reply)
{
    Etcdserverpb__ResponseHeader header = api_header(call->api);
    Holdfastpb__SwitchoverResponse response = HOLDFASTPB__SWITCHOVER_RESPONSE__INIT;
    (void)reply;
    response.header = &header;
    api_call_reply(call, &response.base);
}

void service_operations_switchover(struct api_call *call, const ProtobufCMessage *request)
{
    Holdfastpb__Unfence renewal = HOLDFASTPB__UNFENCE__INIT;
    Holdfastpb__AlarmChange alarm = HOLDFASTPB__ALARM_CHANGE__INIT;
    renewal.step = HOLDFASTPB__UNFENCE__STEP__RENEW;
    alarm.member_id = node_status(call->api->options.node).member_id;
    alarm.type = MACHINE_ALARM_MOVED;
    alarm.is_on = alarm.is_switchover = true;
    Holdfastpb__Command renews = PB_COMMAND(UNFENCE, unfence, &renewal);
    Holdfastpb__Command raises = PB_COMMAND(ALARM, alarm, &alarm);
    api_propose(call, ((const Holdfastpb__SwitchoverRequest *)request)->renews ? &renews : &raises,
                on_switchover);
}
