#include "tools/ctl/migrate/source.h"

#include <string.h>

#include "tools/ctl/cli/password.h"

static const uint8_t all_keys[1] = { 0 };

static bool endpoints_split(struct ctl_args *args, struct slice text, struct ctl_error *ret_error)
{
    args->endpoint_count = 0;
    while (text.size > 0) {
        const uint8_t *comma = memchr(text.data, ',', text.size);
        size_t size = comma == NULL ? text.size : (size_t)(comma - text.data);
        if (args->endpoint_count == CTL_ENDPOINT_COUNT_MAX)
            return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "--from names too many endpoints");
        args->endpoints[args->endpoint_count++] = slice_of(text.data, size);
        size_t used = comma == NULL ? size : size + 1;
        text = slice_of(text.data + used, text.size - used);
    }
    return true;
}

bool ctl_source_of(const struct ctl *ctl, struct ctl *ret_source, struct ctl_error *ret_error)
{
    static const struct {
        enum ctl_flag_id here;
        enum ctl_flag_id there;
    } own[] = { { CTL_FLAG_USER, CTL_FLAG_MIGRATE_USER },
                { CTL_FLAG_PASSWORD, CTL_FLAG_MIGRATE_PASSWORD },
                { CTL_FLAG_CACERT, CTL_FLAG_MIGRATE_CACERT },
                { CTL_FLAG_CERT, CTL_FLAG_MIGRATE_CERT },
                { CTL_FLAG_KEY, CTL_FLAG_MIGRATE_KEY } };
    *ret_source = *ctl;
    for (size_t i = 0; i < sizeof own / sizeof own[0]; i++)
        ret_source->args.values[own[i].here] = ctl->args.values[own[i].there];
    return endpoints_split(&ret_source->args, ctl->args.values[CTL_FLAG_MIGRATE_FROM].text,
                           ret_error) &&
           ctl_user_parse(ret_source, ret_error);
}

bool ctl_revision_get(struct client *client, int64_t *ret_revision, struct client_error *ret_error)
{
    ProtobufCMessage *response = NULL;
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    request.key = ctl_pb_of_slice(slice_of(all_keys, 1));
    request.count_only = true;
    if (!client_call(client, &client_kv_range, &request.base, &response, ret_error))
        return false;
    *ret_revision = ((const Etcdserverpb__RangeResponse *)response)->header->revision;
    protobuf_c_message_free_unpacked(response, NULL);
    return true;
}

void ctl_writes_stop_announce(const struct ctl *ctl)
{
    struct slice from = ctl->args.values[CTL_FLAG_MIGRATE_FROM].text;
    fprintf(ctl->out,
            "Writes to the old cluster stop now. If this command does not get to its end, they go "
            "on after:\n"
            "    holdfastctl --endpoints %.*s alarm disarm\n",
            (int)from.size, (const char *)from.data);
    fflush(ctl->out);
}

bool ctl_writes_stop(struct client *client, Etcdserverpb__AlarmType type, int64_t *ret_revision,
                     struct client_error *ret_error)
{
    ProtobufCMessage *response = NULL;
    Etcdserverpb__StatusRequest ask = ETCDSERVERPB__STATUS_REQUEST__INIT;
    Etcdserverpb__AlarmRequest alarm = ETCDSERVERPB__ALARM_REQUEST__INIT;
    struct client_method activate = client_maintenance_alarm;
    activate.reads_only = true; /* repeating the call changes nothing */
    if (!client_call(client, &client_maintenance_status, &ask.base, &response, ret_error))
        return false;
    alarm.memberid = ((const Etcdserverpb__StatusResponse *)response)->header->member_id;
    alarm.action = ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__ACTIVATE;
    alarm.alarm = type;
    protobuf_c_message_free_unpacked(response, NULL);
    if (!client_call(client, &activate, &alarm.base, &response, ret_error))
        return false;
    bool is_on = ((const Etcdserverpb__AlarmResponse *)response)->n_alarms > 0;
    protobuf_c_message_free_unpacked(response, NULL);
    if (!is_on) {
        *ret_error = (struct client_error){
            .code = GRPC_FAILED_PRECONDITION,
            .message = "the cluster is of an older version: finish its upgrade first"
        };
        return false;
    }
    return ctl_revision_get(client, ret_revision, ret_error);
}
