#include "tools/ctl/cluster/explain.h"

#include <string.h>

#include "tools/ctl/cluster/state.h"

#include "cluster.pb-c.h"

/* Lists the voters that are not healthy, as in "start or repair n3 first". */
static void print_missing(const struct ctl *ctl, const Holdfastpb__ClusterStateResponse *state,
                          uint64_t excluded)
{
    const char *separator = "; start or repair ";
    for (size_t i = 0; i < state->n_members; i++) {
        const Holdfastpb__MemberState *m = state->members[i];
        if (m->id == excluded || !(m->votes || m->auto_promote) || ctl_state_is_healthy(m))
            continue;
        fprintf(ctl->errors, "%s%s", separator, ctl_state_name(m));
        separator = " or ";
    }
    fputs(separator[0] == ';' ? "\n" : " first\n", ctl->errors);
}

/* Prints the voter counts, which etcd's error text omits. */
static void explain(const struct ctl *ctl, const char *what, uint64_t removed, size_t added)
{
    CTL_ARENA(arena);
    struct ctl_error error;
    const Holdfastpb__ClusterStateResponse *state = ctl_state_get(ctl, &arena, &error);
    if (!state)
        return;
    size_t voters = added;
    size_t healthy = 0;
    const char *name = "";
    for (size_t i = 0; i < state->n_members; i++) {
        const Holdfastpb__MemberState *m = state->members[i];
        if (m->id == removed) {
            name = ctl_state_name(m);
            continue;
        }
        voters += m->votes || m->auto_promote;
        healthy += m->votes && ctl_state_is_healthy(m);
    }
    fprintf(ctl->errors, "\n%s%s would leave %zu of %zu voters healthy; quorum is %zu", what, name,
            healthy, voters, voters / 2 + 1);
    print_missing(ctl, state, removed);
}

static bool is_about_quorum(const struct ctl_error *error)
{
    return strstr(error->cause.message, "unhealthy cluster") ||
           strstr(error->cause.message, "not enough started");
}

/* The first hint whose `error` occurs in the message is printed. */
static const struct hint {
    const char *error;
    const char *text;
} hints[] = {
    { "member URLs are invalid",
      "a peer URL needs a scheme, a host and a port: http://10.0.0.4:2380" },
    { "Peer URLs already exists",
      "another member has this URL: see `holdfastctl member list`. If that member has lost its "
      "disk, run `holdfastctl member replace NAME`" },
    { "member not found", "run `holdfastctl member list` for the names and IDs of all members" },
    { "too many learner members",
      "promote or remove a learner first, or raise --max-learners on all members" },
    { "in sync with leader",
      "the learner has not started or has not caught up; `holdfastctl survive` shows its lag" },
    { "can only promote a learner", "this member is already a voter" },
};

void ctl_explain_member(const struct ctl *ctl, const void *request, const struct ctl_error *error)
{
    (void)request;
    for (size_t i = 0; i < sizeof hints / sizeof hints[0]; i++) {
        if (!strstr(error->cause.message, hints[i].error))
            continue;
        fprintf(ctl->errors, "\n%s\n", hints[i].text);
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
        explain(ctl, "adding a member", 0, 1);
    else
        ctl_explain_member(ctl, request, error);
}
