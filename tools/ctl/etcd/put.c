#include <stdlib.h>

#include "base/number.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/etcd/kv_printer.h"
#include "tools/ctl/etcd/requests.h"

static const struct flag lease_flag =
    FLAG("lease", FLAG_TEXT, "0", "lease ID to attach to the key, in hexadecimal");
static const struct flag prev_kv_flag =
    FLAG("prev-kv", FLAG_BOOL, "false", "print the previous key-value pair");
static const struct flag ignore_value_flag =
    FLAG("ignore-value", FLAG_BOOL, "false", "keep the key's current value");
static const struct flag ignore_lease_flag =
    FLAG("ignore-lease", FLAG_BOOL, "false", "keep the key's current lease");

static const char usage_error[] =
    "put command needs 1 argument and input from stdin or 2 arguments";

bool ctl_put_parse(const struct ctl_args *args, struct ctl_put_request *ret_put,
                   struct ctl_error *ret_error)
{
    Etcdserverpb__PutRequest request = ETCDSERVERPB__PUT_REQUEST__INIT;
    const char *why = NULL;
    const char *lease = ctl_flag_text(args, &lease_flag);
    if (args->argument_count == 0)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "%s", usage_error);
    request.ignore_value = ctl_flag_bool(args, &ignore_value_flag);
    request.ignore_lease = ctl_flag_bool(args, &ignore_lease_flag);
    request.prev_kv = ctl_flag_bool(args, &prev_kv_flag);
    if (request.ignore_value && args->argument_count > 1)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "put command needs only 1 argument when 'ignore-value' is set");
    if (!number_parse_int(lease, 16, &request.lease, &why))
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "bad lease ID (strconv.ParseInt: parsing \"%s\": %s), expecting ID in Hex",
                        lease, why);
    request.key = pb_of_slice(args->arguments[0]);
    if (args->argument_count > 1)
        request.value = pb_of_slice(args->arguments[1]);
    ret_put->request = request;
    ret_put->wants_input = args->argument_count == 1 && !request.ignore_value;
    return true;
}

static enum ctl_exit put_run(struct ctl *ctl)
{
    CTL_ARENA(arena);
    struct ctl_error error;
    struct ctl_put_request put;
    uint8_t *input = NULL;
    bool ok =
        ctl_put_parse(&ctl->args, &put, &error) && ctl_printer_check(ctl, &ctl_printer_put, &error);
    if (ok && put.wants_input) {
        size_t size = 0;
        ok = ctl_read_all(ctl->in, &input, &size) && size > 0;
        put.request.value = (ProtobufCBinaryData){ .len = size, .data = input };
        if (!ok)
            ctl_fail(&error, CTL_EXIT_BAD_ARGS, "%s", usage_error);
    }
    const void *response =
        ok ? ctl_call(ctl, &client_kv_put, &put.request.base, &arena, &error) : NULL;
    free(input);
    if (!response)
        return ctl_report(ctl, &error);
    ctl_show(ctl, &ctl_printer_put, response);
    return CTL_EXIT_SUCCESS;
}

const struct ctl_command ctl_put_command = {
    .name = "put",
    .arguments = "<key> [<value>]",
    .summary = "Puts the given key into the store",
    .details = "If <value> is omitted, it is read from standard input and may be binary:\n"
               "    cat file | holdfastctl put key\n"
               "Use '--' before a value that starts with '-':\n"
               "    holdfastctl put key -- -1",
    .examples = "holdfastctl put app/name forum\n"
                "holdfastctl put session/42 alice --lease 694d77aa9e38260f",
    .is_etcd = true,
    .run = put_run,
    .flags = CTL_COMMAND_FLAGS(&lease_flag, &prev_kv_flag, &ignore_value_flag, &ignore_lease_flag),
};
