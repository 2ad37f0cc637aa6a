#include "server/api/space.h"

#include "server/api/propose.h"
#include "state/keyspace/check.h"

/* Space that a change takes in addition to its bytes (etcd: kvOverhead). */
enum { OVERHEAD_BYTES = 256 };

static bool uses_quota(const ProtobufCMessage *request)
{
    return request->descriptor != &etcdserverpb__txn_request__descriptor ||
           txn_has_put((const Etcdserverpb__TxnRequest *)request);
}

static void on_raised(struct api_call *call, const struct command_reply *reply)
{
    (void)reply;
    api_call_finish(call, ETCD_E_NO_SPACE);
}

static void alarm_raise(struct api_call *call)
{
    Holdfastpb__AlarmChange change = HOLDFASTPB__ALARM_CHANGE__INIT;
    change.member_id = node_status(call->api->options.node).member_id;
    change.type = MACHINE_ALARM_NOSPACE;
    change.is_on = true;
    Holdfastpb__Command command = PB_COMMAND(ALARM, alarm, &change);
    call->auth_epoch = 0; /* proposed by this member, not by the caller */
    api_propose(call, &command, on_raised);
}

bool api_has_space(struct api_call *call, const ProtobufCMessage *request)
{
    struct node *node = call->api->options.node;
    if (!uses_quota(request))
        return true;
    if (machine_alarm_is_on(node_alarms(node), 0, MACHINE_ALARM_NOSPACE)) {
        api_call_finish(call, ETCD_E_NO_SPACE);
        return false;
    }
    uint64_t quota = node_status(node).quota_bytes;
    if (quota == 0 || node_used_bytes(node) + call->message.size + OVERHEAD_BYTES < quota)
        return true;
    alarm_raise(call);
    return false;
}
