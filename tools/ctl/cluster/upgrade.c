/* upgrade: shows the progress of a rolling upgrade, or finishes it. */
#include <stdio.h>
#include <string.h>

#include "tools/ctl/cluster/state.h"
#include "tools/ctl/commands.h"

enum { POLL_MS = 100, TIMEOUT_MS = 10000 };

static const struct client_method finish_upgrade = {
    .path = "/holdfastpb.Operations/FinishUpgrade",
    .response = &holdfastpb__finish_upgrade_response__descriptor,
    .reads_only = true, /* idempotent */
};

static uint32_t newest_level(const Holdfastpb__ClusterStateResponse *state)
{
    uint32_t newest = state->level;
    for (size_t i = 0; i < state->n_members; i++)
        if (state->members[i]->level_max > newest)
            newest = state->members[i]->level_max;
    return newest;
}

/* Prints each member's version. Returns how many do not support the newest feature level. */
static size_t print_members(struct output *o, const Holdfastpb__ClusterStateResponse *state,
                            uint32_t newest)
{
    size_t behind = 0;
    output_line(o, "%-32s %s\n", "MEMBER", "VERSION");
    output_list(o, "members");
    for (size_t i = 0; i < state->n_members; i++) {
        const Holdfastpb__MemberState *m = state->members[i];
        bool is_new = m->level_max == newest;
        behind += !is_new;
        char version[CTL_VERSION_BYTES] = "";
        if (m->is_up)
            ctl_state_version(o->ctl, m->id, version);
        output_line(o, "%-32s %s%s\n", ctl_state_name(m), version[0] != '\0' ? version : "unknown",
                    is_new              ? ""
                    : m->level_max == 0 ? " (it has not contacted the leader)"
                                        : " (OLD: upgrade and restart it)");
        output_object(o, NULL);
        ctl_state_output_member(o, m);
        output_text(o, "version", version);
        output_uint(o, "level_max", m->level_max);
        output_close(o);
    }
    output_close(o);
    return behind;
}

static void print_next(struct output *o, uint32_t level, uint32_t newest, size_t behind)
{
    output_uint(o, "level", level);
    output_uint(o, "newest_level", newest);
    output_bool(o, "is_in_progress", level != newest);
    output_bool(o, "can_finish", level != newest && behind == 0);
    if (level == newest)
        output_line(o, "\nNo upgrade is in progress.\n");
    else if (behind > 0)
        output_line(o, "\n"
                       "Upgrade the remaining members, one at a time. You can still roll back to "
                       "the old version.\n");
    else
        output_line(o, "\n"
                       "All members run the new version, and you can still roll back. New features "
                       "are enabled\n"
                       "by `holdfastctl upgrade finish`, or automatically after a day. After that, "
                       "rollback is\n"
                       "no longer possible.\n");
    if (level != newest)
        output_line(
            o,
            "To roll back to 1.0.0-rc.2, replace the upgraded members one at a time: it "
            "cannot read\ntheir data directories. See docs/operations.md#roll-back-to-100-rc2.\n");
}

/* Waits for the feature level to rise. The leader has accepted the request, but a leader change
 * could still lose its entry. */
static bool wait_until_raised(const struct ctl *ctl, struct ctl_error *ret_error)
{
    uint64_t end_ms = clock_now_ms() + TIMEOUT_MS;
    while (clock_now_ms() < end_ms) {
        CTL_ARENA(arena);
        const Holdfastpb__ClusterStateResponse *state = ctl_state_get(ctl, &arena, ret_error);
        if (!state)
            return false;
        if (state->level == newest_level(state))
            return true;
        clock_sleep_ms(POLL_MS);
    }
    return ctl_fail(
        ret_error, CTL_EXIT_ERROR,
        "the cluster has not finished the upgrade; check `holdfastctl upgrade` and try again");
}

static bool finish(struct output *o, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    const struct ctl *ctl = o->ctl;
    Holdfastpb__FinishUpgradeRequest request = HOLDFASTPB__FINISH_UPGRADE_REQUEST__INIT;
    const Holdfastpb__ClusterStateResponse *state = ctl_state_get(ctl, &arena, ret_error);
    if (!state)
        return false;
    bool is_done = state->level == newest_level(state);
    output_bool(o, "was_in_progress", !is_done);
    if (is_done) {
        output_line(o, "No upgrade is in progress.\n");
        return true;
    }
    if (!ctl_call(ctl, &finish_upgrade, &request.base, &arena, ret_error))
        return false;
    if (!wait_until_raised(ctl, ret_error))
        return false;
    output_line(
        o, "The upgrade is finished. Members running the previous version can no longer join.\n");
    return true;
}

static enum ctl_exit upgrade_run(struct ctl *ctl)
{
    CTL_ARENA(arena);
    struct ctl_error error;
    size_t count = ctl->args.argument_count;
    if (count > 1 || (count == 1 && strcmp(ctl_argument(ctl, 0), "finish") != 0))
        return ctl_report_format(ctl, CTL_EXIT_BAD_ARGS,
                                 "upgrade takes no argument other than \"finish\"");
    struct output o = output_begin(ctl);
    if (count == 1)
        return output_end(&o, finish(&o, &error) ? NULL : &error);
    const Holdfastpb__ClusterStateResponse *state = ctl_state_get(ctl, &arena, &error);
    if (!state)
        return output_end(&o, &error);
    uint32_t newest = newest_level(state);
    print_next(&o, state->level, newest, print_members(&o, state, newest));
    return output_end(&o, NULL);
}

const struct ctl_command ctl_upgrade_command = {
    .name = "upgrade",
    .arguments = "[finish]",
    .summary = "Shows the progress of a rolling upgrade, or finishes it",
    .details =
        "You can roll back to the previous version until the upgrade is finished. It finishes\n"
        "automatically once all members have run the new version for a day. 1.0.0-rc.2 cannot\n"
        "read an upgraded data directory, so its members must start with empty ones.",
    .examples = "holdfastctl upgrade\n"
                "holdfastctl upgrade finish",
    .has_json = true,
    .run = upgrade_run,
};
