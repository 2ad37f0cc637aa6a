/* witness add, remove and status: manage the tie-breaker between two sites. */
#include <inttypes.h>
#include <stdio.h>

#include "tools/ctl/cluster/state.h"
#include "tools/ctl/commands.h"

enum { POLL_MS = 100, TIMEOUT_MS = 10000 };

static const struct client_method witness_method = {
    .path = "/holdfastpb.Operations/Witness",
    .response = &holdfastpb__witness_response__descriptor,
    .reads_only = true, /* idempotent */
};

static bool wanted_set(const struct ctl *ctl, bool is_wanted, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    Holdfastpb__WitnessRequest request = HOLDFASTPB__WITNESS_REQUEST__INIT;
    request.is_wanted = is_wanted;
    return ctl_call(ctl, &witness_method, &request.base, &arena, ret_error);
}

/* ---- status ---- */

/* A member that is still to be promoted leaves its site short of a voter. */
static bool member_is_ready(const struct ctl *ctl, const Holdfastpb__MemberState *m)
{
    if (!m->votes)
        return !m->auto_promote;
    return (ctl_state_is_healthy(m) && ctl_state_reaches_witness(ctl, m->id));
}

static bool is_ready(const struct ctl *ctl, const Holdfastpb__ClusterStateResponse *state)
{
    bool holds = state->witness && state->witness->id != 0 && !state->witness->is_in_use;
    for (size_t i = 0; i < state->n_members && holds; i++)
        holds = member_is_ready(ctl, state->members[i]);
    return holds;
}

static void member_print(struct output *o, const Holdfastpb__MemberState *m)
{
    bool reaches = m->is_up && ctl_state_reaches_witness(o->ctl, m->id);
    output_line(o, "%-32s %-16s %s\n", ctl_state_name(m), m->zone,
                reaches    ? "usable"
                : m->is_up ? "UNUSABLE: see --witness and the member's log"
                           : "unknown: the member is down");
    output_object(o, NULL);
    ctl_state_output_member(o, m);
    output_bool(o, "is_up", m->is_up);
    output_bool(o, "reaches_witness", reaches);
    output_close(o);
}

/* Returns whether either site may be lost now. */
static bool status_print(struct output *o, const Holdfastpb__ClusterStateResponse *state)
{
    const Holdfastpb__WitnessState *w = state->witness;
    output_bool(o, "is_wanted", w != NULL);
    output_id(o, "id", w ? w->id : 0);
    output_text(o, "problem", w ? w->problem : NULL);
    output_bool(o, "is_on_one_site", w && w->is_in_use);
    if (!w) {
        output_line(o, "The cluster has no witness. Add one with `holdfastctl witness add`.\n");
        return false;
    }
    if (w->id == 0) {
        output_line(o, "The leader has not added the witness yet: %s\n",
                    w->problem[0] != '\0' ? w->problem
                                          : "it needs an even number of voting members");
        return false;
    }
    output_line(o, "Witness %" PRIx64 "\n\n%-32s %-16s %s\n", w->id, "MEMBER", "ZONE", "WITNESS");
    output_list(o, "members");
    for (size_t i = 0; i < state->n_members; i++)
        member_print(o, state->members[i]);
    output_close(o);
    if (w->problem[0] != '\0')
        output_line(o, "\nThe leader reports: %s\n", w->problem);
    bool is_healthy = is_ready(o->ctl, state);
    output_line(o, "\n%s\n",
                is_healthy     ? "Healthy: the witness can break a tie"
                : w->is_in_use ? "Degraded: running on one site, which alone has the latest writes"
                               : "Degraded: losing a site may lose quorum");
    return is_healthy;
}

/* Ends the output. */
static enum ctl_exit status_report(struct output *o)
{
    CTL_ARENA(arena);
    struct ctl_error error;
    const Holdfastpb__ClusterStateResponse *state = ctl_state_get(o->ctl, &arena, &error);
    if (!state)
        return output_end(o, &error);
    bool is_healthy = status_print(o, state);
    output_bool(o, "is_healthy", is_healthy);
    output_end(o, NULL);
    return is_healthy ? CTL_EXIT_SUCCESS : CTL_EXIT_ERROR;
}

static enum ctl_exit status_run(struct ctl *ctl)
{
    struct output o = output_begin(ctl);
    return status_report(&o);
}

const struct ctl_command ctl_witness_status_command = {
    .name = "witness status",
    .summary = "Shows whether each member can use the witness",
    .details = "Exits with status 1 unless every voter is healthy and can use the witness.",
    .has_json = true,
    .run = status_run,
};

/* ---- add and remove ---- */

static enum ctl_exit add_run(struct ctl *ctl)
{
    struct ctl_error error;
    struct output o = output_begin(ctl);
    if (!wanted_set(ctl, true, &error))
        return output_end(&o, &error);
    uint64_t end_ms = clock_now_ms() + TIMEOUT_MS;
    for (bool is_done = false; !is_done && clock_now_ms() < end_ms;) {
        CTL_ARENA(arena);
        clock_sleep_ms(POLL_MS);
        const Holdfastpb__ClusterStateResponse *state = ctl_state_get(ctl, &arena, &error);
        if (!state)
            return output_end(&o, &error);
        is_done = is_ready(ctl, state);
    }
    return status_report(&o);
}

const struct ctl_command ctl_witness_add_command = {
    .name = "witness add",
    .summary = "Adds a witness, so that either of two sites can continue alone",
    .details =
        "Start every member with the same --witness URL first. The cluster must have an even\n"
        "number of voters. If the witness cannot be created, the leader keeps trying until\n"
        "you run `holdfastctl witness remove`.",
    .has_json = true,
    .run = add_run,
};

static enum ctl_exit remove_run(struct ctl *ctl)
{
    struct ctl_error error;
    if (!wanted_set(ctl, false, &error))
        return ctl_report(ctl, &error);
    puts("The cluster has no witness now, and needs a majority of its members.");
    output_bool(ctl->result, "is_wanted", false);
    return CTL_EXIT_SUCCESS;
}

const struct ctl_command ctl_witness_remove_command = {
    .name = "witness remove",
    .summary = "Removes the witness",
    .details = "Needs a healthy majority of the members, but not the witness's repository.",
    .is_action = true,
    .run = remove_run,
};
