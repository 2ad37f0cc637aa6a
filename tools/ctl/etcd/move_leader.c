#include <inttypes.h>

#include "base/number.h"
#include "tools/ctl/cli/show.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/etcd/requests.h"

#include "maintenance.pb-c.h"

static bool id_read(struct ctl *ctl, uint64_t *ret_id, struct ctl_error *ret_error)
{
    const char *why = NULL;
    struct ctl_error ignored; /* etcdctl uses a different message here */
    if (ctl->args.argument_count != 1)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "move-leader command needs 1 argument");
    const char *text = ctl_argument(ctl, 0);
    return ctl_member_resolve(ctl, text, ret_id, &ignored) ||
           number_parse_uint(text, 16, ret_id, &why) ||
           ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "strconv.ParseUint: parsing \"%s\": %s", text,
                    why);
}

/* Returns a client for the endpoint if it is the leader, or else NULL. */
static struct client *leader_client(struct ctl *ctl, size_t i, uint64_t *ret_leader)
{
    CTL_ARENA(arena);
    struct client *client = NULL;
    struct ctl_error error;
    Etcdserverpb__StatusRequest request = ETCDSERVERPB__STATUS_REQUEST__INIT;
    if (!ctl_client_open(ctl, &ctl->args.endpoints[i], 1, &client, &error))
        return NULL;
    bool leads = false;
    const Etcdserverpb__StatusResponse *status =
        ctl_ask(client, &client_maintenance_status, &request.base, &arena, &error);
    if (status) {
        leads = status->leader != 0 && status->header->member_id == status->leader;
        *ret_leader = status->leader;
    }
    if (leads)
        return client;
    client_close(client);
    return NULL;
}

/* The response, plus the two member IDs that it lacks. */
struct moved {
    uint64_t from;
    uint64_t to;
    const ProtobufCMessage *response;
};

static void moved_simple(const struct ctl *ctl, const void *result)
{
    const struct moved *moved = result;
    fprintf(ctl->out, "Leadership transferred from %" PRIx64 " to %" PRIx64 "\n", moved->from,
            moved->to);
}

static void moved_json(const struct ctl *ctl, const void *result)
{
    ctl_show_json(ctl, ((const struct moved *)result)->response);
}

static void moved_protobuf(const struct ctl *ctl, const void *result)
{
    ctl_show_protobuf(ctl, ((const struct moved *)result)->response);
}

static const struct ctl_printer moved_printer = { {
    [CTL_SIMPLE] = moved_simple,
    [CTL_JSON] = moved_json,
    [CTL_PROTOBUF] = moved_protobuf,
} };

/* Only the leader can transfer leadership, so search the endpoints for it, as etcdctl does. */
static enum ctl_exit move_leader_run(struct ctl *ctl)
{
    CTL_ARENA(arena);
    struct ctl_error error = { 0 };
    Etcdserverpb__MoveLeaderRequest request = ETCDSERVERPB__MOVE_LEADER_REQUEST__INIT;
    uint64_t leader = 0;
    if (!id_read(ctl, &request.targetid, &error) || !ctl_printer_check(ctl, &moved_printer, &error))
        return ctl_report(ctl, &error);
    struct client *client = NULL;
    for (size_t i = 0; i < ctl->args.endpoint_count && !client; i++)
        client = leader_client(ctl, i, &leader);
    if (!client)
        return ctl_report_format(ctl, CTL_EXIT_BAD_ARGS,
                                 "no leader endpoint given among --endpoints");
    ProtobufCMessage *response =
        ctl_ask(client, &client_maintenance_move_leader, &request.base, &arena, &error);
    client_close(client);
    if (!response)
        return ctl_report(ctl, &error);
    ctl_show(ctl, &moved_printer,
             &(struct moved){ .from = leader, .to = request.targetid, .response = response });
    return CTL_EXIT_SUCCESS;
}

const struct ctl_command ctl_move_leader_command = {
    .name = "move-leader",
    .arguments = "<memberID or name>",
    .summary = "Transfers leadership to another member",
    .details = "--endpoints must include the current leader.",
    .is_etcd = true,
    .run = move_leader_run,
};
