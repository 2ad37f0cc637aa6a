/* Maintenance.Alarm: lists, raises and clears alarms. */
#include "maintenance.pb-c.h"
#include "server/api/caller.h"
#include "server/api/propose.h"
#include "server/services/handlers.h"

/* Allocated in the call's arena. */
struct alarm_call {
    struct read read;
    struct api_call *call;
    enum machine_alarm_type type;
};

static void respond(struct api_call *call, const struct machine_alarm *alarms, uint32_t count)
{
    Etcdserverpb__AlarmMember members[MACHINE_ALARMS_MAX];
    Etcdserverpb__AlarmMember *pointers[MACHINE_ALARMS_MAX];
    for (uint32_t i = 0; i < count; i++) {
        members[i] = (Etcdserverpb__AlarmMember)ETCDSERVERPB__ALARM_MEMBER__INIT;
        members[i].memberid = alarms[i].member;
        members[i].alarm = (Etcdserverpb__AlarmType)alarms[i].type;
        pointers[i] = &members[i];
    }
    Etcdserverpb__AlarmResponse response = ETCDSERVERPB__ALARM_RESPONSE__INIT;
    Etcdserverpb__ResponseHeader header = api_header(call->api);
    response.header = &header;
    response.alarms = pointers;
    response.n_alarms = count;
    api_call_reply(call, &response.base);
}

/* ---- listing ---- */

/* MACHINE_ALARM_NONE matches any type. */
static void respond_with_type(struct api_call *call, enum machine_alarm_type type)
{
    const struct machine_alarms shown = machine_alarms_shown(node_alarms(call->api->options.node));
    struct machine_alarm wanted[MACHINE_ALARMS_MAX];
    uint32_t count = 0;
    for (uint32_t i = 0; i < shown.count; i++) {
        if (type == MACHINE_ALARM_NONE || shown.items[i].type == type)
            wanted[count++] = shown.items[i];
    }
    respond(call, wanted, count);
}

static void on_confirmed(struct read *read, enum etcd_error error)
{
    struct alarm_call *a = LIST_ENTRY(read, struct alarm_call, read);
    api_wait_end(a->call);
    if (error != ETCD_OK)
        api_call_finish(a->call, error);
    else
        respond_with_type(a->call, a->type);
}

static void get(struct api_call *call, const Etcdserverpb__AlarmRequest *r)
{
    if (api_may_respond_locally(call)) {
        respond_with_type(call, (enum machine_alarm_type)r->alarm);
        return;
    }
    struct alarm_call *a = api_call_zalloc(call, sizeof *a);
    if (!a)
        return;
    a->call = call;
    a->type = (enum machine_alarm_type)r->alarm;
    a->read.done = on_confirmed;
    api_read_cancellable(call, &a->read);
}

/* ---- raising and clearing ---- */

static void on_changed(struct api_call *call, const struct command_reply *reply)
{
    struct machine_alarm alarm = { reply->alarm.member,
                                   (enum machine_alarm_type)reply->alarm.type };
    respond(call, &alarm, alarm.type != MACHINE_ALARM_NONE);
}

void service_maintenance_alarm(struct api_call *call, const ProtobufCMessage *request)
{
    const Etcdserverpb__AlarmRequest *r = (const Etcdserverpb__AlarmRequest *)request;
    bool is_get = r->action == ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__GET;
    enum etcd_error error = caller_check(call, is_get ? ACCESS_USER : ACCESS_ADMIN, request);
    if (error != ETCD_OK) {
        api_call_finish(call, error);
        return;
    }
    if (is_get) {
        get(call, r);
        return;
    }
    Holdfastpb__AlarmChange change = HOLDFASTPB__ALARM_CHANGE__INIT;
    change.member_id = r->memberid;
    change.type = machine_alarm_is_shown((enum machine_alarm_type)r->alarm) ? r->alarm : 0;
    change.is_on = r->action == ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__ACTIVATE;
    Holdfastpb__Command command = PB_COMMAND(ALARM, alarm, &change);
    api_propose(call, &command, on_changed);
}
