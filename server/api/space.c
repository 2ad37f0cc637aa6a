#include "server/api/space.h"

#include "server/api/propose.h"
#include "server/quota/module.h"
#include "state/keyspace/check.h"
#include "state/keyspace/quota.h"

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

/* Apply decides in the end. This keeps the writes that it would refuse out of the log. */
static bool alarm_refuses(struct api_call *call, const ProtobufCMessage *request, bool is_compactor)
{
    const struct node *node = call->api->options.node;
    struct io *io = call->api->options.io;
    if (!machine_alarm_is_full(node_alarms(node), 0))
        return false;
    if (is_compactor)
        return !quota_admits_compactor(keyspace_quotas(node_keyspace(node)), io->ops->wall_ms(io));
    return machine_alarm_is_on(node_alarms(node), 0, MACHINE_ALARM_NOSPACE) ||
           quota_scope_refuses(node_keyspace(node), request, io->ops->wall_ms(io));
}

bool api_has_space(struct api_call *call, const ProtobufCMessage *request)
{
    struct node *node = call->api->options.node;
    if (!uses_quota(request))
        return true;
    enum machine_alarm_type alarm = node_space_alarm(node, call->message.size + OVERHEAD_BYTES);
    if (alarm == MACHINE_ALARM_NONE && node_alarms(node)->count == 0)
        return true;
    bool is_compactor = node_machine_state(node)->feature_level >= MACHINE_LEVEL_1_0 &&
                        quota_is_compactor_write(request);
    if (alarm_refuses(call, request, is_compactor)) {
        api_call_finish(call, ETCD_E_NO_SPACE);
        return false;
    }
    if (alarm == MACHINE_ALARM_NOSPACE && !is_compactor) {
        alarm_raise(call);
        return false;
    }
    if (alarm != MACHINE_ALARM_NONE)
        node_margin_write_add(node);
    return true;
}
