#include "tools/ctl/cluster/source.h"

#include "tools/ctl/cli/password.h"

const struct flag ctl_from_flag =
    FLAG("from", FLAG_TEXT, "", "comma-separated endpoints of the source cluster");
const struct flag ctl_from_user_flag =
    FLAG("from-user", FLAG_TEXT, "", "username[:password] for the source cluster",
         .tag = CTL_TAG_CREDENTIALS);
const struct flag ctl_from_password_flag =
    FLAG("from-password", FLAG_TEXT, "", "password for --from-user", .tag = CTL_TAG_PASSWORD);
const struct flag ctl_from_cacert_flag =
    FLAG("from-cacert", FLAG_TEXT, "", "like --cacert, for the source cluster");
const struct flag ctl_from_cert_flag =
    FLAG("from-cert", FLAG_TEXT, "", "like --cert, for the source cluster");
const struct flag ctl_from_key_flag =
    FLAG("from-key", FLAG_TEXT, "", "like --key, for the source cluster");

static const uint8_t all_keys[1] = { 0 };

bool ctl_source_of(const struct ctl *ctl, struct ctl *ret_source, struct ctl_error *ret_error)
{
    *ret_source = *ctl;
    ctl_flag_copy(&ret_source->args, &ctl_user_flag, &ctl_from_user_flag);
    ctl_flag_copy(&ret_source->args, &ctl_password_flag, &ctl_from_password_flag);
    ctl_flag_copy(&ret_source->args, &ctl_cacert_flag, &ctl_from_cacert_flag);
    ctl_flag_copy(&ret_source->args, &ctl_cert_flag, &ctl_from_cert_flag);
    ctl_flag_copy(&ret_source->args, &ctl_key_flag, &ctl_from_key_flag);
    return ctl_endpoints_set(&ret_source->args, ctl_flag_slice(&ctl->args, &ctl_from_flag),
                             ret_error) &&
           ctl_user_parse(ret_source, ret_error);
}

bool ctl_revision_get(struct client *client, int64_t *ret_revision, struct client_error *ret_error)
{
    CTL_ARENA(arena);
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    request.key = pb_of_slice(slice_of(all_keys, 1));
    request.count_only = true;
    const Etcdserverpb__RangeResponse *response =
        client_ask(client, &client_kv_range, &request.base, &arena, ret_error);
    if (!response)
        return false;
    *ret_revision = response->header->revision;
    return true;
}

bool ctl_revision_read(const struct ctl *ctl, int64_t *ret_revision, struct ctl_error *ret_error)
{
    struct client *client = NULL;
    struct client_error why;
    if (!ctl_client_open(ctl, ctl->args.endpoints, ctl->args.endpoint_count, &client, ret_error))
        return false;
    bool ok = ctl_revision_get(client, ret_revision, &why);
    client_close(client);
    if (!ok)
        ctl_error_of_call(&why, ret_error);
    return ok;
}

bool ctl_writes_stop(struct client *client, Etcdserverpb__AlarmType type, int64_t *ret_revision,
                     struct client_error *ret_error)
{
    CTL_ARENA(arena);
    Etcdserverpb__StatusRequest status = ETCDSERVERPB__STATUS_REQUEST__INIT;
    Etcdserverpb__AlarmRequest alarm = ETCDSERVERPB__ALARM_REQUEST__INIT;
    struct client_method activate = client_maintenance_alarm;
    activate.reads_only = true; /* idempotent */
    const Etcdserverpb__StatusResponse *member =
        client_ask(client, &client_maintenance_status, &status.base, &arena, ret_error);
    if (!member)
        return false;
    alarm.memberid = member->header->member_id;
    alarm.action = ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__ACTIVATE;
    alarm.alarm = type;
    const Etcdserverpb__AlarmResponse *response =
        client_ask(client, &activate, &alarm.base, &arena, ret_error);
    if (!response)
        return false;
    bool is_on = response->n_alarms > 0;
    *ret_revision = response->header->revision;
    if (!is_on) {
        *ret_error =
            (struct client_error){ .code = GRPC_FAILED_PRECONDITION,
                                   .message =
                                       "the cluster did not raise the alarm that stops writes" };
    }
    return is_on;
}
