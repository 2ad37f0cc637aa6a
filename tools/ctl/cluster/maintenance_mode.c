/* maintenance: shows a member's maintenance mode, or turns it on or off. */
#include <string.h>

#include "tools/ctl/cluster/state.h"
#include "tools/ctl/commands.h"

static void mode_print(struct output *o, const Holdfastpb__MemberState *member, bool is_on)
{
    output_line(o, "%s is %s\n", ctl_state_name(member),
                is_on
                    ? "in maintenance: it gives up leadership, and will not be replaced by a spare"
                    : "not in maintenance");
    ctl_state_output_member(o, member);
    output_bool(o, "is_in_maintenance", is_on);
}

static enum ctl_exit maintenance_run(struct ctl *ctl)
{
    CTL_ARENA(arena);
    struct ctl_error error;
    size_t count = ctl->args.argument_count;
    bool is_query = count == 1;
    bool is_on = count == 2 && strcmp(ctl_argument(ctl, 1), "on") == 0;
    bool is_off = count == 2 && strcmp(ctl_argument(ctl, 1), "off") == 0;
    if (!is_query && !is_on && !is_off)
        return ctl_report_format(ctl, CTL_EXIT_BAD_ARGS,
                                 "maintenance takes a member, optionally followed by on or off");
    struct output o = output_begin(ctl);
    const Holdfastpb__ClusterStateResponse *state = ctl_state_get(ctl, &arena, &error);
    if (!state)
        return output_end(&o, &error);
    const Holdfastpb__MemberState *member = ctl_state_find(state, ctl_argument(ctl, 0), &error);
    bool ok = member && (is_query || ctl_maintenance_set(ctl, member->id, is_on, &error));
    if (ok)
        mode_print(&o, member, is_query ? member->is_in_maintenance : is_on);
    return output_end(&o, ok ? NULL : &error);
}

const struct ctl_command ctl_maintenance_command = {
    .name = "maintenance",
    .arguments = "<member> [on|off]",
    .summary = "Shows a member's maintenance mode, or turns it on or off",
    .details = "A member in maintenance transfers leadership and is not replaced by a spare.\n"
               "Without on or off, the command changes nothing.",
    .examples = "holdfastctl maintenance n2\n"
                "holdfastctl maintenance n2 on\n"
                "holdfastctl maintenance n2 off",
    .has_json = true,
    .run = maintenance_run,
};
