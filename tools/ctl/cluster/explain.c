#include "tools/ctl/cluster/explain.h"

#include <string.h>

#include "tools/ctl/cluster/state.h"

#include "cluster.pb-c.h"

/* Lists the voters that are not healthy, as in "start or repair n3 first". */
static void print_missing(const struct ctl *ctl, const Holdfastpb__ClusterStateResponse *state,
                          uint64_t but)
{
    const char *separator = "; start or repair ";
    for (size_t i = 0; i < state->n_members; i++) {
        const Holdfastpb__MemberState *m = state->members[i];
        if (m->id == but || !(m->votes || m->gets_a_vote) || ctl_state_is_well(m))
            continue;
        fprintf(ctl->errors, "%s%s", separator, ctl_state_name(m));
        separator = " or ";
    }
    fputs(separator[0] == ';' ? "\n" : " first\n", ctl->errors);
}

/* Prints the numbers of voters, since etcd's text leaves the operator to count them. */
static void explain(const struct ctl *ctl, const char *what, uint64_t gone, size_t added)
{
    struct ctl_error error;
    Holdfastpb__ClusterStateResponse *state = NULL;
    if (!ctl_state_get(ctl, &state, &error))
        return;
    size_t voters = added;
    size_t well = 0;
    const char *name = "";
    for (size_t i = 0; i < state->n_members; i++) {
        const Holdfastpb__MemberState *m = state->members[i];
        if (m->id == gone) {
            name = ctl_state_name(m);
            continue;
        }
        voters += m->votes || m->gets_a_vote;
        well += m->votes && ctl_state_is_well(m);
    }
    fprintf(ctl->errors, "\n%s%s would leave %zu of %zu voters healthy; quorum is %zu", what, name,
            well, voters, voters / 2 + 1);
    print_missing(ctl, state, gone);
    protobuf_c_message_free_unpacked(&state->base, NULL);
}

static bool is_about_quorum(const struct ctl_error *error)
{
    return strstr(error->cause.message, "unhealthy cluster") ||
           strstr(error->cause.message, "not enough started");
}

/* The first one whose error is part of the text. */
static const struct advice {
    const char *error;
    const char *text;
} advices[] = {
    { "member URLs are invalid",
      "a peer URL has a scheme, a host and a port: http://10.0.0.4:2380" },
    { "Peer URLs already exists",
      "a member has this URL: see `holdfastctl member list`. If it has lost its disk: "
      "`holdfastctl member replace NAME`" },
    { "member not found", "`holdfastctl member list` has the names and IDs of all members" },
    { "too many learner members",
      "promote or remove a learner first, or raise --max-learners on all members" },
    { "in sync with leader",
      "it has not caught up, or is not started; `holdfastctl survive` shows how far it is" },
    { "can only promote a learner", "this member has a vote already" },
};

void ctl_explain_member(const struct ctl *ctl, const void *request, const struct ctl_error *error)
{
    (void)request;
    for (size_t i = 0; i < sizeof advices / sizeof advices[0]; i++) {
        if (!strstr(error->cause.message, advices[i].error))
            continue;
        fprintf(ctl->errors, "\n%s\n", advices[i].text);
        return;
    }
}

void ctl_explain_removal(const struct ctl *ctl, const void *request, const struct ctl_error *error)
{
    const Etcdserverpb__MemberRemoveRequest *r = request;
    if (is_about_quorum(error))
        explain(ctl, "removing ", r->id, 0);
    else
        ctl_explain_member(ctl, request, error);
}

void ctl_explain_addition(const struct ctl *ctl, const void *request, const struct ctl_error *error)
{
    if (is_about_quorum(error))
        explain(ctl, "adding one more", 0, 1);
    else
        ctl_explain_member(ctl, request, error);
}
