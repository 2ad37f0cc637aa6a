/* maintenance: turns a member's maintenance mode on or off. */
#include <string.h>

#include "tools/ctl/cluster/state.h"
#include "tools/ctl/commands.h"

static enum ctl_exit maintenance_run(struct ctl *ctl)
{
    struct ctl_error error;
    Holdfastpb__ClusterStateResponse *state = NULL;
    size_t count = ctl->args.argument_count;
    const char *wanted = count == 2 ? ctl_argument(ctl, 1) : "on";
    if (count < 1 || count > 2 || (strcmp(wanted, "on") != 0 && strcmp(wanted, "off") != 0))
        return ctl_report_format(ctl, CTL_EXIT_BAD_ARGS,
                                 "maintenance takes a member, optionally followed by on or off");
    if (!ctl_state_get(ctl, &state, &error))
        return ctl_report(ctl, &error);
    const Holdfastpb__MemberState *member = ctl_state_find(state, ctl_argument(ctl, 0), &error);
    bool is_on = strcmp(wanted, "on") == 0;
    bool ok = member && ctl_maintenance_set(ctl, member->id, is_on, &error);
    if (ok && is_on)
        printf("%s is in maintenance: it will transfer leadership, "
               "and will not be replaced by a spare\n",
               ctl_state_name(member));
    else if (ok)
        printf("%s is no longer in maintenance\n", ctl_state_name(member));
    protobuf_c_message_free_unpacked(&state->base, NULL);
    return ok ? CTL_EXIT_SUCCESS : ctl_report(ctl, &error);
}

const struct ctl_command ctl_maintenance_command = {
    .name = "maintenance",
    .arguments = "<member> [on|off]",
    .summary = "Turns a member's maintenance mode on or off",
    .details = "A member in maintenance transfers leadership and is not replaced by a spare.",
    .run = maintenance_run,
};
