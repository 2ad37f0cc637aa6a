#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "tools/ctl/cli/text.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/etcd/kv_printer.h"
#include "tools/ctl/etcd/requests.h"

static const struct flag prefix_flag =
    FLAG("prefix", FLAG_BOOL, "false", "delete all keys with the prefix <key>");
static const struct flag from_key_flag =
    FLAG("from-key", FLAG_BOOL, "false",
         "delete all keys greater than or equal to <key>, in byte order");
static const struct flag prev_kv_flag =
    FLAG("prev-kv", FLAG_BOOL, "false", "print the deleted key-value pairs");
static const struct flag range_flag =
    FLAG("range", FLAG_BOOL, "false", "delete a range without the warning delay");

enum { WARNING_DELAY_MS = 2000 };

bool ctl_del_parse(const struct ctl_args *args, struct ctl_del_request *ret_del,
                   struct ctl_error *ret_error)
{
    Etcdserverpb__DeleteRangeRequest request = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    uint8_t *owned = NULL;
    if (args->argument_count == 0 || args->argument_count > 2)
        return ctl_fail(
            ret_error, CTL_EXIT_BAD_ARGS,
            "del command needs one argument as key and an optional argument as range_end");
    if (!ctl_range_parse(args, ctl_flag_bool(args, &prefix_flag),
                         ctl_flag_bool(args, &from_key_flag), &request.key, &request.range_end,
                         &owned, ret_error))
        return false;
    request.prev_kv = ctl_flag_bool(args, &prev_kv_flag);
    ret_del->request = request;
    ret_del->range_end = owned;
    return true;
}

/* A user who passes a second argument may have meant two keys rather than a range. Only interactive
 * use gets the warning and the delay. */
static void range_warn(const struct ctl *ctl)
{
    const struct ctl_args *args = &ctl->args;
    if (args->argument_count < 2 || ctl_flag_bool(args, &range_flag) ||
        !isatty(fileno(ctl->errors)) || !isatty(fileno(ctl->in)))
        return;
    fputs("Warning: Keys between ", ctl->errors);
    text_print_quoted(ctl->errors, args->arguments[0]);
    fputs(" and ", ctl->errors);
    text_print_quoted(ctl->errors, args->arguments[1]);
    fputs(" will be deleted. Please interrupt the command within next 2 seconds to cancel. "
          "You can provide `--range` flag to avoid the delay.\n",
          ctl->errors);
    IGNORE(poll(NULL, 0, WARNING_DELAY_MS) < 0, "an interrupt terminates the program");
}

static enum ctl_exit del_run(struct ctl *ctl)
{
    CTL_ARENA(arena);
    struct ctl_error error;
    struct ctl_del_request del = { 0 };
    ProtobufCMessage *response = NULL;
    bool ok =
        ctl_del_parse(&ctl->args, &del, &error) && ctl_printer_check(ctl, &ctl_printer_del, &error);
    if (ok) {
        range_warn(ctl);
        response = ctl_call(ctl, &client_kv_delete_range, &del.request.base, &arena, &error);
    }
    free(del.range_end);
    if (!response)
        return ctl_report(ctl, &error);
    ctl_show(ctl, &ctl_printer_del, response);
    return CTL_EXIT_SUCCESS;
}

const struct ctl_command ctl_del_command = {
    .name = "del",
    .arguments = "<key> [range_end]",
    .summary = "Removes the specified key or range of keys [key, range_end)",
    .details = "Prints the number of deleted keys.",
    .examples = "holdfastctl del app/name\n"
                "holdfastctl del --prefix session/",
    .is_etcd = true,
    .run = del_run,
    .flags = CTL_COMMAND_FLAGS(&prefix_flag, &from_key_flag, &prev_kv_flag, &range_flag),
};
