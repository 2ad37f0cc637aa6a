/* quota set, list and remove: limit the live data under a prefix. */
#include "tools/ctl/cluster/quota.h"

#include <inttypes.h>

#include "base/byte_size.h"
#include "base/clock.h"
#include "base/escape.h"
#include "base/number.h"
#include "proto/etcd_error.h"
#include "proto/pb_value.h"
#include "tools/ctl/cli/output.h"
#include "tools/ctl/cli/rows.h"
#include "tools/ctl/commands.h"

constexpr uint64_t POLL_MS = 20;
constexpr uint64_t MEASURE_WAIT_MS = 3000;

static const struct flag bytes_flag =
    FLAG("bytes", FLAG_TEXT, "", "limit on the size of the keys and values, such as 1GiB");
static const struct flag keys_flag = FLAG("keys", FLAG_INT, "0", "limit on the number of keys");

/* ---- the calls ---- */

static void *ask(struct client *client, const struct client_method *method,
                 const ProtobufCMessage *request, struct arena *arena, struct ctl_error *ret_error)
{
    struct client_error why;
    void *response = client_ask(client, method, request, arena, &why);
    if (response)
        return response;
    ctl_error_of_call(&why, ret_error);
    if (why.code == GRPC_UNIMPLEMENTED)
        ctl_fail(ret_error, CTL_EXIT_ERROR, "this server has no quotas on prefixes: upgrade it");
    else if (strcmp(why.message, etcd_error_text(ETCD_E_NOT_CAPABLE)) == 0)
        ctl_fail(ret_error, CTL_EXIT_ERROR,
                 "quotas need a newer feature level: upgrade all members, then run "
                 "`holdfastctl upgrade finish`");
    else if (why.code == GRPC_PERMISSION_DENIED)
        error_append(&ret_error->cause, ": quotas need the root role");
    return nullptr;
}

const Holdfastpb__QuotasResponse *ctl_quotas_get(struct client *client, struct arena *arena,
                                                 struct ctl_error *ret_error)
{
    static const struct client_method method = {
        .path = "/holdfastpb.Operations/Quotas",
        .response = &holdfastpb__quotas_response__descriptor,
        .reads_only = true,
    };
    Holdfastpb__QuotasRequest request = HOLDFASTPB__QUOTAS_REQUEST__INIT;
    return ask(client, &method, &request.base, arena, ret_error);
}

const Holdfastpb__QuotaSetResponse *ctl_quota_set(struct client *client,
                                                  const Holdfastpb__QuotaSetRequest *request,
                                                  struct arena *arena, struct ctl_error *ret_error)
{
    static const struct client_method method = {
        .path = "/holdfastpb.Operations/QuotaSet",
        .response = &holdfastpb__quota_set_response__descriptor,
    };
    return ask(client, &method, &request->base, arena, ret_error);
}

/* ---- output ---- */

enum : size_t { PREFIX, STATE, BYTES, BYTES_MAX, KEYS, KEYS_MAX, COLUMNS };

/* The leader's verdict follows the count by one entry, which `quota set` must not report as OK. */
static bool is_full(const Holdfastpb__Quota *q)
{
    return q->is_full || (q->bytes_max != 0 && q->bytes >= q->bytes_max) ||
           (q->keys_max != 0 && q->keys >= q->keys_max);
}

static void row_set(struct ctl_rows *rows, size_t row, const Holdfastpb__Quota *q)
{
    char size[NUMBER_SIZE_TEXT_BYTES];
    ctl_rows_set(rows, row, PREFIX, "%s", TERMINAL_BYTES(slice_of_pb(q->prefix)));
    ctl_rows_set(rows, row, STATE, "%s", is_full(q) ? "FULL" : q->is_measured ? "ok" : "counting");
    number_format_size(size, q->bytes);
    ctl_rows_set(rows, row, BYTES, "%s%s", q->is_measured ? "" : ">= ", size);
    number_format_size(size, q->bytes_max);
    ctl_rows_set(rows, row, BYTES_MAX, "%s", q->bytes_max != 0 ? size : "-");
    ctl_rows_set(rows, row, KEYS, "%s%" PRIu64, q->is_measured ? "" : ">= ", q->keys);
    if (q->keys_max != 0)
        ctl_rows_set(rows, row, KEYS_MAX, "%" PRIu64, q->keys_max);
    else
        ctl_rows_set(rows, row, KEYS_MAX, "-");
}

static void table_print(FILE *out, Holdfastpb__Quota *const *quotas, size_t count)
{
    static const char *const headings[COLUMNS] = { "PREFIX", "STATE", "BYTES",
                                                   "LIMIT",  "KEYS",  "LIMIT" };
    struct ctl_rows rows = ctl_rows_make(headings, COLUMNS, count);
    for (size_t i = 0; i < count; i++)
        row_set(&rows, i, quotas[i]);
    ctl_rows_print_columns(out, rows, BYTES);
}

static void json_fields(struct output *o, const Holdfastpb__Quota *q)
{
    output_bytes(o, "prefix", slice_of_pb(q->prefix));
    output_uint(o, "bytes", q->bytes);
    output_uint(o, "bytes_max", q->bytes_max);
    output_uint(o, "keys", q->keys);
    output_uint(o, "keys_max", q->keys_max);
    output_bool(o, "is_measured", q->is_measured);
    output_bool(o, "is_full", is_full(q));
}

/* ---- list ---- */

static void list_print(struct output *o, const Holdfastpb__QuotasResponse *r)
{
    if (r->n_quotas == 0)
        output_line(o, "No prefix has a quota. Add one with `holdfastctl quota set`.\n");
    else if (!o->is_json)
        table_print(o->ctl->out, r->quotas, r->n_quotas);
    output_list(o, "quotas");
    for (size_t i = 0; i < r->n_quotas; i++) {
        output_object(o, nullptr);
        json_fields(o, r->quotas[i]);
        output_close(o);
    }
    output_close(o);
    output_list(o, "nospace_prefixes");
    for (size_t i = 0; i < r->n_nospace_prefixes; i++) {
        struct slice prefix = slice_of_pb(r->nospace_prefixes[i]);
        output_line(o, "%sThe store is full, and the NOSPACE alarm applies to \"%s\".\n",
                    i == 0 ? "\n" : "", TERMINAL_BYTES(prefix));
        output_bytes(o, nullptr, prefix);
    }
    output_close(o);
}

static enum ctl_exit list_run(struct ctl *ctl)
{
    CTL_ARENA(arena);
    struct ctl_error error;
    struct client *client = nullptr;
    const Holdfastpb__QuotasResponse *r = nullptr;
    struct output o = output_begin(ctl);
    if (ctl_client_open(ctl, ctl->args.endpoints, ctl->args.endpoint_count, &client, &error)) {
        r = ctl_quotas_get(client, &arena, &error);
        client_close(client);
    }
    if (r)
        list_print(&o, r);
    return output_end(&o, r ? nullptr : &error);
}

const struct ctl_command ctl_quota_list_command = {
    .name = "quota list",
    .summary = "Lists the quotas of prefixes, with their usage",
    .has_json = true,
    .run = list_run,
};

/* ---- set and remove ---- */

static bool limits_read(const struct ctl *ctl, Holdfastpb__QuotaSetRequest *r,
                        struct ctl_error *ret_error)
{
    const char *bytes = ctl_flag_text(&ctl->args, &bytes_flag);
    int64_t keys = ctl_flag_int(&ctl->args, &keys_flag);
    if (ctl_flag_is_given(&ctl->args, &bytes_flag) &&
        (!byte_size_parse(bytes, &r->bytes_max) || r->bytes_max == 0))
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "invalid --bytes \"%s\": use " BYTE_SIZE_SYNTAX ", above 0",
                        TERMINAL_TEXT(bytes));
    if (ctl_flag_is_given(&ctl->args, &keys_flag) && keys < 1)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "--keys must be at least 1; omit it for no limit");
    r->keys_max = (uint64_t)keys;
    return r->bytes_max != 0 || r->keys_max != 0 ||
           ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "quota set needs --bytes, --keys or both");
}

/* Shows the usage once it has been counted, or how far the count has come. */
static bool usage_report(struct ctl *ctl, struct client *client, struct slice prefix,
                         struct ctl_error *ret_error)
{
    for (uint64_t end_ms = clock_now_ms() + MEASURE_WAIT_MS;; clock_sleep_ms(POLL_MS)) {
        CTL_ARENA(arena);
        const Holdfastpb__QuotasResponse *r = ctl_quotas_get(client, &arena, ret_error);
        if (!r)
            return false;
        size_t i = 0;
        while (i < r->n_quotas && !slice_equal(slice_of_pb(r->quotas[i]->prefix), prefix))
            i++;
        if (i == r->n_quotas)
            return ctl_fail(ret_error, CTL_EXIT_ERROR, "another client has removed the quota");
        const Holdfastpb__Quota *q = r->quotas[i];
        if ((q->is_measured && q->is_full == is_full(q)) || clock_now_ms() >= end_ms) {
            table_print(ctl->out, r->quotas + i, 1);
            json_fields(ctl->result, q);
            return true;
        }
    }
}

static bool change_make(struct ctl *ctl, struct client *client,
                        const Holdfastpb__QuotaSetRequest *r, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    struct slice prefix = slice_of_pb(r->prefix);
    const Holdfastpb__QuotaSetResponse *response = ctl_quota_set(client, r, &arena, ret_error);
    if (!response)
        return false;
    if (r->bytes_max != 0 || r->keys_max != 0)
        return usage_report(ctl, client, prefix, ret_error);
    if (!response->existed)
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "\"%s\" has no quota: see `holdfastctl quota list`",
                        TERMINAL_BYTES(prefix));
    fprintf(ctl->out, "Removed the quota of \"%s\".\n", TERMINAL_BYTES(prefix));
    output_bytes(ctl->result, "prefix", prefix);
    return true;
}

static enum ctl_exit change_run(struct ctl *ctl)
{
    struct ctl_error error;
    struct client *client = nullptr;
    Holdfastpb__QuotaSetRequest r = HOLDFASTPB__QUOTA_SET_REQUEST__INIT;
    if (ctl->args.argument_count != 1)
        return ctl_report_format(ctl, CTL_EXIT_BAD_ARGS, "%s takes one prefix",
                                 ctl->args.command->name);
    r.prefix = pb_of_slice(slice_of_text(ctl_argument(ctl, 0)));
    if ((ctl->args.command == &ctl_quota_set_command && !limits_read(ctl, &r, &error)) ||
        !ctl_client_open(ctl, ctl->args.endpoints, ctl->args.endpoint_count, &client, &error))
        return ctl_report(ctl, &error);
    bool ok = change_make(ctl, client, &r, &error);
    client_close(client);
    return ok ? CTL_EXIT_SUCCESS : ctl_report(ctl, &error);
}

const struct ctl_command ctl_quota_set_command = {
    .name = "quota set",
    .arguments = "<prefix>",
    .summary = "Limits the live data under a prefix",
    .details =
        "A prefix at its quota refuses new keys and growth, but can still be cleaned up. Sizes\n"
        "are those of keys and uncompressed values, without history. Quotas may nest. The command\n"
        "replaces both limits of the prefix, so one that you omit is lifted.",
    .examples = "holdfastctl quota set /tenants/acme/ --bytes 1GiB --keys 100000\n"
                "holdfastctl quota set /registry/events/ --bytes 200MB",
    .is_action = true,
    .run = change_run,
    .flags = CTL_COMMAND_FLAGS(&bytes_flag, &keys_flag),
};

const struct ctl_command ctl_quota_remove_command = {
    .name = "quota remove",
    .arguments = "<prefix>",
    .summary = "Removes the quota of a prefix",
    .is_action = true,
    .run = change_run,
};
