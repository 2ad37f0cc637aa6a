#include <inttypes.h>
#include <stdio.h>

#include "base/duration.h"
#include "tools/ctl/cli/call.h"
#include "tools/ctl/cluster/fence.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/etcd/offline.h"

#include "maintenance.pb-c.h"

/* ---- alarms ---- */

static const char *alarm_name(Etcdserverpb__AlarmType alarm)
{
    const ProtobufCEnumValue *value =
        protobuf_c_enum_descriptor_get_value(&etcdserverpb__alarm_type__descriptor, (int)alarm);
    return value == NULL ? "UNKNOWN" : value->name;
}

/* Prints an alarm as Go prints a message: memberID:1 alarm:NOSPACE. */
static void alarm_simple(const struct ctl *ctl, const void *result)
{
    const Etcdserverpb__AlarmResponse *r = result;
    bool is_fenced = false;
    for (size_t i = 0; i < r->n_alarms; i++) {
        const Etcdserverpb__AlarmMember *a = r->alarms[i];
        const char *separator = "";
        if (a->memberid != 0) {
            fprintf(ctl->out, "memberID:%" PRIu64, a->memberid);
            separator = " ";
        }
        if (a->alarm != ETCDSERVERPB__ALARM_TYPE__NONE)
            fprintf(ctl->out, "%salarm:%s", separator, alarm_name(a->alarm));
        fputc('\n', ctl->out);
        is_fenced |= a->alarm == ETCDSERVERPB__ALARM_TYPE__MOVED;
    }
    if (is_fenced && fflush(ctl->out) == 0)
        ctl_fence_explain(ctl);
}

static void alarm_fields(const struct ctl *ctl, const void *result)
{
    const Etcdserverpb__AlarmResponse *r = result;
    ctl_field_header(ctl, r->header);
    for (size_t i = 0; i < r->n_alarms; i++) {
        ctl_field_member(ctl, "MemberID", r->alarms[i]->memberid);
        fprintf(ctl->out, "\"AlarmType\" : %s\n\n", alarm_name(r->alarms[i]->alarm));
    }
}

static const struct ctl_printer alarm_printer = CTL_MESSAGE_PRINTER(alarm_simple, alarm_fields);

static const struct ctl_call alarm_list = {
    .method = &client_maintenance_alarm,
    .printer = &alarm_printer,
    .usage_error = "alarm list command accepts no arguments",
};

/* Disarms each active alarm with a separate request, and prints them as one response. */
static enum ctl_exit alarm_disarm_run(struct ctl *ctl)
{
    CTL_ARENA(arena);
    struct ctl_error error;
    Etcdserverpb__AlarmRequest request = ETCDSERVERPB__ALARM_REQUEST__INIT;
    Etcdserverpb__AlarmResponse disarmed = ETCDSERVERPB__ALARM_RESPONSE__INIT;
    bool ok = ctl->args.argument_count == 0 ||
              ctl_fail(&error, CTL_EXIT_BAD_ARGS, "alarm disarm command accepts no arguments");
    if (!ok || !ctl_printer_check(ctl, &alarm_printer, &error))
        return ctl_report(ctl, &error);
    const Etcdserverpb__AlarmResponse *alarms =
        ctl_call(ctl, &client_maintenance_alarm, &request.base, &arena, &error);
    if (!alarms)
        return ctl_report(ctl, &error);
    for (size_t i = 0; i < alarms->n_alarms && ok; i++) {
        request.action = ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__DEACTIVATE;
        request.memberid = alarms->alarms[i]->memberid;
        request.alarm = alarms->alarms[i]->alarm;
        ok = ctl_call(ctl, &client_maintenance_alarm, &request.base, &arena, &error);
    }
    disarmed.alarms = alarms->alarms;
    disarmed.n_alarms = alarms->n_alarms;
    if (ok)
        ctl_show(ctl, &alarm_printer, &disarmed);
    return ok ? CTL_EXIT_SUCCESS : ctl_report(ctl, &error);
}

/* ---- defrag ---- */

static bool defrag_one(struct ctl *ctl, struct slice endpoint)
{
    CTL_ARENA(arena);
    struct client *client = NULL;
    struct ctl_error error;
    char took[DURATION_TEXT_BYTES];
    Etcdserverpb__DefragmentRequest request = ETCDSERVERPB__DEFRAGMENT_REQUEST__INIT;
    uint64_t start_ms = clock_now_ms();
    bool ok = ctl_client_open(ctl, &endpoint, 1, &client, &error) &&
              ctl_ask(client, &client_maintenance_defragment, &request.base, &arena, &error);
    duration_format(took, (clock_now_ms() - start_ms) * 1000000);
    if (ok) {
        fprintf(ctl->out, "Finished defragmenting etcd member[%.*s]. took %s\n", (int)endpoint.size,
                (const char *)endpoint.data, took);
    } else {
        fprintf(ctl->errors, "Failed to defragment etcd member[%.*s]. took %s. (%s)\n",
                (int)endpoint.size, (const char *)endpoint.data, took, error.cause.message);
    }
    client_close(client);
    return ok;
}

/* Defragments one endpoint at a time, so that the others keep serving. */
static enum ctl_exit defrag_run(struct ctl *ctl)
{
    CTL_ARENA(arena);
    struct ctl_error error;
    struct slice endpoints[CTL_ENDPOINT_COUNT_MAX];
    size_t count = 0;
    enum ctl_exit code = CTL_EXIT_SUCCESS;
    if (ctl_flag_is_given(&ctl->args, &ctl_offline_data_dir_flag))
        return ctl_offline_run(ctl);
    if (!ctl_endpoints_choose(ctl, endpoints, &count, &arena, &error))
        code = ctl_report(ctl, &error);
    for (size_t i = 0; i < count; i++) {
        if (!defrag_one(ctl, endpoints[i]))
            code = CTL_EXIT_ERROR;
    }
    return code;
}

/* ---- downgrade ---- */

static void downgrade_simple(const struct ctl *ctl, const void *result)
{
    const Etcdserverpb__DowngradeResponse *r = result;
    fprintf(ctl->out, "Downgrade %s success, cluster version %s\n",
            ctl->args.command->name + sizeof "downgrade", r->version);
}

static const struct ctl_printer downgrade_printer = CTL_MESSAGE_PRINTER(downgrade_simple, NULL);

static bool target_fill(const struct ctl *ctl, Etcdserverpb__DowngradeRequest *request,
                        struct ctl_error *ret_error)
{
    if (ctl->args.argument_count > 1)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "too many arguments");
    if (ctl->args.arguments[0].size == 0)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "target version not provided");
    request->version = pb_string(ctl_argument(ctl, 0));
    return true;
}

static bool validate_fill(const struct ctl *ctl, void *request, struct ctl_error *ret_error)
{
    return target_fill(ctl, request, ret_error);
}

static bool enable_fill(const struct ctl *ctl, void *request, struct ctl_error *ret_error)
{
    Etcdserverpb__DowngradeRequest *r = request;
    r->action = ETCDSERVERPB__DOWNGRADE_REQUEST__DOWNGRADE_ACTION__ENABLE;
    return target_fill(ctl, r, ret_error);
}

static bool cancel_fill(const struct ctl *ctl, void *request, struct ctl_error *ret_error)
{
    (void)ctl;
    (void)ret_error;
    Etcdserverpb__DowngradeRequest *r = request;
    r->action = ETCDSERVERPB__DOWNGRADE_REQUEST__DOWNGRADE_ACTION__CANCEL;
    return true;
}

static const struct ctl_call downgrade_validate = {
    .method = &client_maintenance_downgrade,
    .printer = &downgrade_printer,
    .argument_min = 1,
    .argument_max = CTL_ARGUMENT_COUNT_MAX,
    .usage_error = "TARGET_VERSION not provided",
    .fill = validate_fill,
};

static const struct ctl_call downgrade_enable = {
    .method = &client_maintenance_downgrade,
    .printer = &downgrade_printer,
    .argument_min = 1,
    .argument_max = CTL_ARGUMENT_COUNT_MAX,
    .usage_error = "TARGET_VERSION not provided",
    .fill = enable_fill,
};

static const struct ctl_call downgrade_cancel = {
    .method = &client_maintenance_downgrade,
    .printer = &downgrade_printer,
    .argument_max = CTL_ARGUMENT_COUNT_MAX,
    .fill = cancel_fill,
};

const struct ctl_command ctl_alarm_list_command = {
    .name = "alarm list",
    .summary = "Lists all alarms",
    .is_etcd = true,
    .call = &alarm_list,
};

const struct ctl_command ctl_alarm_disarm_command = {
    .name = "alarm disarm",
    .summary = "Disarms all alarms",
    .is_etcd = true,
    .run = alarm_disarm_run,
};

const struct ctl_command ctl_defrag_command = {
    .name = "defrag",
    .summary = "Defragments each endpoint's store, releasing unused disk space",
    .is_etcd = true,
    .run = defrag_run,
    .flags = CTL_COMMAND_FLAGS(&ctl_cluster_flag, &ctl_offline_data_dir_flag),
};

const struct ctl_command ctl_downgrade_validate_command = {
    .name = "downgrade validate",
    .arguments = "<version>",
    .summary = "Checks whether the cluster can be downgraded to this version",
    .is_etcd = true,
    .call = &downgrade_validate,
};

const struct ctl_command ctl_downgrade_enable_command = {
    .name = "downgrade enable",
    .arguments = "<version>",
    .summary = "Starts a downgrade to this version",
    .is_etcd = true,
    .call = &downgrade_enable,
};

const struct ctl_command ctl_downgrade_cancel_command = {
    .name = "downgrade cancel",
    .summary = "Cancels a downgrade",
    .is_etcd = true,
    .call = &downgrade_cancel,
};
