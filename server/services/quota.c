/* holdfastpb.Operations/QuotaSet and Quotas (state/keyspace/quota.h). */
#include "state/keyspace/quota.h"
#include "proto/pb_value.h"
#include "server/api/propose.h"
#include "server/services/handlers.h"

static void on_set(struct api_call *call, const struct command_reply *reply)
{
    Etcdserverpb__ResponseHeader header = api_header(call->api);
    Holdfastpb__QuotaSetResponse response = HOLDFASTPB__QUOTA_SET_RESPONSE__INIT;
    response.header = &header;
    response.existed = reply->quota_existed;
    api_call_reply(call, &response.base);
}

void service_operations_quota_set(struct api_call *call, const ProtobufCMessage *request)
{
    Holdfastpb__QuotaSetRequest r = *(const Holdfastpb__QuotaSetRequest *)request;
    if (!api_is_capable(call, HOLDFASTPB__COMMAND__COMMAND_QUOTA_SET))
        api_call_finish(call, ETCD_E_NOT_CAPABLE);
    else if (!quota_prefix_is_valid(slice_of_pb(r.prefix)))
        api_call_finish(call, ETCD_E_QUOTA_PREFIX);
    else
        api_propose(call, &PB_COMMAND(QUOTA_SET, quota_set, &r), on_set);
}

static Holdfastpb__Quota message_of(const struct quota *q)
{
    Holdfastpb__Quota m = HOLDFASTPB__QUOTA__INIT;
    m.prefix = pb_of_slice(quota_prefix(q));
    m.bytes_max = q->bytes_max;
    m.keys_max = q->keys_max;
    m.bytes = q->meter.usage.bytes > 0 ? (uint64_t)q->meter.usage.bytes : 0;
    m.keys = q->meter.usage.keys > 0 ? (uint64_t)q->meter.usage.keys : 0;
    m.is_measured = q->meter.state == QUOTA_MEASURED;
    m.is_full = q->verdict.refuses_keys;
    return m;
}

static void list_reply(struct api_call *call)
{
    const struct node *node = call->api->options.node;
    const struct quotas *quotas = keyspace_quotas(node_keyspace(node));
    bool is_scoped = !machine_alarm_is_on(node_alarms(node), 0, MACHINE_ALARM_NOSPACE);
    Holdfastpb__Quota messages[QUOTAS_MAX], *pointers[QUOTAS_MAX];
    ProtobufCBinaryData scopes[QUOTA_SCOPES_MAX];
    Etcdserverpb__ResponseHeader header = api_header(call->api);
    Holdfastpb__QuotasResponse response = HOLDFASTPB__QUOTAS_RESPONSE__INIT;
    for (const struct quota *q = quotas->items; q < quotas->items + quotas->count; q++) {
        if (q->kind == QUOTA_LIMIT) {
            messages[response.n_quotas] = message_of(q);
            pointers[response.n_quotas] = &messages[response.n_quotas];
            response.n_quotas++;
        } else if (is_scoped) {
            scopes[response.n_nospace_prefixes++] = pb_of_slice(quota_prefix(q));
        }
    }
    response.header = &header;
    response.quotas = pointers;
    response.nospace_prefixes = scopes;
    api_call_reply(call, &response.base);
}

/* Allocated in the call's arena. */
struct list_call {
    struct read read;
    struct api_call *call;
};

static void on_confirmed(struct read *read, enum etcd_error error)
{
    struct api_call *call = LIST_ENTRY(read, struct list_call, read)->call;
    api_wait_end(call);
    if (error != ETCD_OK)
        api_call_finish(call, error);
    else
        list_reply(call);
}

void service_operations_quotas(struct api_call *call, const ProtobufCMessage *)
{
    if (api_may_respond_locally(call)) {
        list_reply(call);
        return;
    }
    struct list_call *l = api_call_zalloc(call, sizeof *l);
    if (!l)
        return;
    l->call = call;
    l->read.done = on_confirmed;
    api_read_cancellable(call, &l->read);
}
