/* Shows how far an upgrade of the members is, and finishes it. */
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "tools/ctl/cluster/state.h"
#include "tools/ctl/commands.h"

enum { LOOK_MS = 100, PATIENCE_MS = 10000 };

static const struct client_method finish_upgrade = {
    .path = "/holdfastpb.Operations/FinishUpgrade",
    .response = &holdfastpb__finish_upgrade_response__descriptor,
    .reads_only = true, /* repeating the call changes nothing */
};

static uint32_t newest_level(const Holdfastpb__ClusterStateResponse *state)
{
    uint32_t newest = state->level;
    for (size_t i = 0; i < state->n_members; i++)
        if (state->members[i]->level_max > newest)
            newest = state->members[i]->level_max;
    return newest;
}

/* Prints each member. Returns how many do not know the newest level. */
static size_t print_members(const Holdfastpb__ClusterStateResponse *state, uint32_t newest)
{
    size_t behind = 0;
    printf("%-32s %s\n", "MEMBER", "VERSION");
    for (size_t i = 0; i < state->n_members; i++) {
        const Holdfastpb__MemberState *m = state->members[i];
        bool is_new = m->level_max == newest;
        behind += !is_new;
        printf("%-32s %s\n", ctl_state_name(m),
               is_new              ? "new"
               : m->level_max == 0 ? "not known: the leader has not heard of it"
                                   : "OLD: upgrade and restart it");
    }
    return behind;
}

static void print_next(uint32_t level, uint32_t newest, size_t behind)
{
    if (level == newest)
        puts("\nNo upgrade is under way.");
    else if (behind > 0)
        puts("\nUpgrade the other members, one at a time. The old version can still come back.");
    else
        puts("\nAll members run the new version, and the old one can still come back. The cluster "
             "uses\n"
             "what is new after `holdfastctl upgrade finish`, or by itself after a day. Then there "
             "is\n"
             "no way back.");
}

/* The leader has taken the request; its entry may still be lost with it. */
static bool wait_until_raised(const struct ctl *ctl, struct ctl_error *ret_error)
{
    const struct timespec time = { 0, LOOK_MS * 1000000L };
    uint64_t end_ms = client_now_ms() + PATIENCE_MS;
    while (client_now_ms() < end_ms) {
        Holdfastpb__ClusterStateResponse *state = NULL;
        if (!ctl_state_get(ctl, &state, ret_error))
            return false;
        bool is_raised = state->level == newest_level(state);
        protobuf_c_message_free_unpacked(&state->base, NULL);
        if (is_raised)
            return true;
        nanosleep(&time, NULL);
    }
    return ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "the cluster has not finished the upgrade; see `holdfastctl upgrade`, and try "
                    "again");
}

static bool finish(const struct ctl *ctl, struct ctl_error *ret_error)
{
    Holdfastpb__FinishUpgradeRequest request = HOLDFASTPB__FINISH_UPGRADE_REQUEST__INIT;
    Holdfastpb__ClusterStateResponse *state = NULL;
    ProtobufCMessage *response = NULL;
    if (!ctl_state_get(ctl, &state, ret_error))
        return false;
    bool is_done = state->level == newest_level(state);
    protobuf_c_message_free_unpacked(&state->base, NULL);
    if (is_done) {
        puts("No upgrade is under way.");
        return true;
    }
    if (!ctl_call(ctl, &finish_upgrade, &request.base, &response, ret_error))
        return false;
    protobuf_c_message_free_unpacked(response, NULL);
    if (!wait_until_raised(ctl, ret_error))
        return false;
    puts("The upgrade is finished. The version before cannot join the cluster any more.");
    return true;
}

static enum ctl_exit upgrade_run(struct ctl *ctl)
{
    struct ctl_error error;
    Holdfastpb__ClusterStateResponse *state = NULL;
    size_t count = ctl->args.argument_count;
    if (count > 1 || (count == 1 && strcmp(ctl_argument(ctl, 0), "finish") != 0)) {
        ctl_fail(&error, CTL_EXIT_BAD_ARGS, "upgrade takes nothing, or the word finish");
        return ctl_report(ctl, &error);
    }
    if (count == 1)
        return finish(ctl, &error) ? CTL_EXIT_SUCCESS : ctl_report(ctl, &error);
    if (!ctl_state_get(ctl, &state, &error))
        return ctl_report(ctl, &error);
    uint32_t newest = newest_level(state);
    print_next(state->level, newest, print_members(state, newest));
    protobuf_c_message_free_unpacked(&state->base, NULL);
    return CTL_EXIT_SUCCESS;
}

const struct ctl_command ctl_upgrade_command = {
    .name = "upgrade",
    .arguments = "[finish]",
    .summary = "Shows how far an upgrade of the members is, or finishes it",
    .details = "Until it is finished, the version before can come back. It finishes by itself\n"
               "when all members have run the new version for a day.",
    .run = upgrade_run,
};
