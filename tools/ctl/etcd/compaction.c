#include <inttypes.h>

#include "base/number.h"
#include "tools/ctl/commands.h"

static const struct flag physical_flag = FLAG(
    "physical", FLAG_BOOL, "false", "wait until the compacted revisions are removed from disk");

static enum ctl_exit compaction_run(struct ctl *ctl)
{
    CTL_ARENA(arena);
    struct ctl_error error = { 0 };
    Etcdserverpb__CompactionRequest request = ETCDSERVERPB__COMPACTION_REQUEST__INIT;
    const char *text = (const char *)ctl->args.arguments[0].data;
    const char *why = NULL;
    bool ok = false;
    if (ctl->args.argument_count != 1)
        ctl_fail(&error, CTL_EXIT_BAD_ARGS, "compaction command needs 1 argument");
    else if (!number_parse_int(text, 10, &request.revision, &why))
        ctl_fail(&error, CTL_EXIT_ERROR, "strconv.ParseInt: parsing \"%s\": %s", text, why);
    else
        ok = true;
    request.physical = ctl_flag_bool(&ctl->args, &physical_flag);
    if (!ok || !ctl_call(ctl, &client_kv_compact, &request.base, &arena, &error))
        return ctl_report(ctl, &error);
    fprintf(ctl->out, "compacted revision %" PRId64 "\n", request.revision);
    return CTL_EXIT_SUCCESS;
}

const struct ctl_command ctl_compaction_command = {
    .name = "compaction",
    .arguments = "<revision>",
    .summary = "Compacts the event history",
    .details = "Discards all values that were superseded at or before <revision>.",
    .is_etcd = true,
    .run = compaction_run,
    .flags = CTL_COMMAND_FLAGS(&physical_flag),
};
