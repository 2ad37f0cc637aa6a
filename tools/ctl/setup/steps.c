/* Carries out the steps of a plan. Each step checks what has been done already, since its request
 * may have succeeded without a response. */
#include "base/escape.h"
#include "cluster.pb-c.h"
#include "tools/ctl/cluster/rolling.h"
#include "tools/ctl/cluster/standby.h"
#include "tools/ctl/cluster/state.h"
#include "tools/ctl/setup/apply.h"

enum {
    CHANGE_MS = 60000, /* the leader refuses a change for a few seconds after the previous one */
};

#define EACH_MACHINE_IN(m, a, set)                           \
    for (const struct plan_machine *m = (a)->facts.machines; \
         m < (a)->facts.machines + (a)->facts.count; m++)    \
        if ((set) >> apply_position(a, m) & 1)

static const struct plan_machine *first_of(const struct apply *a, const struct plan_step *step)
{
    return &a->facts.machines[__builtin_ctzll(step->machines)];
}

static struct remote *remote_of(struct apply *a, const struct plan_machine *m)
{
    return &a->remotes[apply_position(a, m)];
}

/* ---- descriptions ---- */

static const char *duty_of(const struct apply *a, const struct plan_machine *m)
{
    return m->role == a->plan.primary ? "member" : m->role == ROLE_SPARE ? "spare" : "standby";
}

const char *steps_describe(const struct apply *a, const struct plan_step *step)
{
    const struct plan_machine *m = first_of(a, step);
    const char *differences = a->differences[apply_position(a, m)];
    const char *names = "";
    EACH_MACHINE_IN (each, a, step->machines)
        names = str_join(names, ", ", each->name);
    const char *why =
        m->has_data && differences[0] != '\0' ? str_format(", to change %s", differences) : "";
    switch (step->action) {
    case PLAN_TRUST:
        return str_format("Trust the new CA on %s", names);
    case PLAN_CERTIFY:
        return str_format("Install a new certificate on %s", names);
    case PLAN_REVOKE:
        return str_format("Install the revocation list on %s", names);
    case PLAN_DISTRUST:
        return str_format("Withdraw the old CA on %s", names);
    case PLAN_COPY:
        return str_format("Update the files on %s, without starting or restarting anything", names);
    case PLAN_BOOTSTRAP:
        return str_format("Create a new cluster on %s", names);
    case PLAN_WAKE:
        return str_format("Start %s, and wait for a leader", names);
    case PLAN_START:
        return str_format("Start the %s %s (%s)%s", duty_of(a, m), m->name, m->host, why);
    case PLAN_ADD:
        return str_format("Add the member %s (%s), and wait until it votes", m->name, m->host);
    case PLAN_REPLACE:
        return str_format("Replace the member %s (%s) with %s (%s)", step->replaced->name,
                          step->replaced->host, m->name, m->host);
    case PLAN_REMOVE:
        return str_format("Remove the member %s (%s)", m->name, m->host);
    case PLAN_RETIRE:
        return str_format("Stop %s (%s) if it answers%s revoke its certificates", m->name, m->host,
                          a->facts.has_outside_ca ? ". Your CA must" : ", and");
    case PLAN_RESTART:
        break;
    }
    return str_format("Restart the %s %s%s%s", duty_of(a, m), m->name, why,
                      step->pauses_service ? ". The cluster is too small to serve meanwhile" : "");
}

/* ---- files ---- */

/* `more` is appended to the configuration. */
static bool files_install(struct apply *a, const struct plan_machine *m, const char *names,
                          const char *more, bool restarts)
{
    struct file *first = NULL;
    struct file **link = &first;
    for (const char *name; (name = str_next(&names, ',')) != NULL; link = &(*link)->next) {
        struct slice contents = files_get(&a->deployment.files, str_format("%s/%s", m->name, name));
        if (str_equal(name, CONTEXT_NODE_FILE))
            contents = slice_of_text(str_format("%s%s", str_of(contents), more));
        *link = str_alloc(sizeof **link);
        **link = (struct file){ name, contents, deployment_mode_of(name), .next = NULL };
    }
    struct file record = { DEPLOYMENT_ROLLOUT_FILE, slice_of_text(gate_record(a, m)), 0644,
                           .next = NULL };
    *link = restarts ? &record : nullptr;
    return remote_install(remote_of(a, m), first, restarts, a->deployment.error);
}

/* Whether there are standbys, and each of them replicates directly from a member. */
static bool regions_are_connected(struct apply *a)
{
    static const Holdfastpb__StandbyRequest request = HOLDFASTPB__STANDBY_REQUEST__INIT;
    CTL_ARENA(arena);
    struct ctl_error ignored;
    bool has_standby = false;
    EACH_MACHINE_IN (m, a, UINT64_MAX) {
        if (m->role == ROLE_SPARE || m->role == a->plan.primary)
            continue;
        const Holdfastpb__StandbyResponse *r =
            m->answers ? standby_call(observe_node(a, m), &request, &arena, &ignored) : nullptr;
        if (!r || !r->is_standby || r->member[0] == '\0')
            return false;
        has_standby = true;
    }
    return has_standby;
}

/* An old primary that its successor cannot reach would take the writes of clients that have both
 * regions. A later outage changes nothing, since that is when they need the other one. */
static void regions_record(struct apply *a)
{
    struct deployment *d = &a->deployment;
    bool is_recorded = files_text(&d->files, DEPLOYMENT_CONNECTED_FILE);
    if (description_count(&d->description, ROLE_STANDBY) == 0) {
        if (is_recorded)
            files_put(&d->files, DEPLOYMENT_CONNECTED_FILE, (struct slice){}, 0644);
    } else if (!is_recorded && regions_are_connected(a)) {
        files_put(&d->files, DEPLOYMENT_CONNECTED_FILE,
                  slice_of_text("While this file exists, clients get both regions' endpoints.\n"),
                  0644);
        if (d->description.clients[0] != '\0')
            deployment_advise(d,
                              "The regions reach each other. Give the applications the endpoints "
                              "in their context.yaml,\nand they will follow a failover.");
    }
}

static bool has_files(struct apply *a, const struct plan_machine *m, const char *names)
{
    for (const char *name; (name = str_next(&names, ',')) != nullptr;)
        if (!slice_equal(remote_file(remote_of(a, m), name),
                         files_get(&a->deployment.files, str_format("%s/%s", m->name, name))))
            return false;
    return true;
}

bool steps_record(struct apply *a, bool is_applied)
{
    if (!is_applied)
        regions_record(a);
    if (!deployment_commit(&a->deployment, is_applied))
        return false;
    EACH_MACHINE_IN (m, a, UINT64_MAX) {
        const char *names = deployment_record_files(&a->deployment);
        if (m->answers && !has_files(a, m, names) && !files_install(a, m, names, "", false))
            return false;
    }
    return true;
}

/* Puts the end of the node's log after the message. Returns false. */
static bool node_failed(struct apply *a, const struct plan_machine *m, const char *what)
{
    struct error ignored;
    const char *log = remote_run(remote_of(a, m), "journalctl -u holdfast -n 8 -o cat", &ignored);
    fflush(stdout);
    fprintf(stderr, "\nThe end of the log on %s:\n", m->name);
    for (const char *line; log && (line = str_next(&log, '\n')) != NULL;)
        fprintf(stderr, "    %s\n", TERMINAL_TEXT(line));
    return error_set(a->deployment.error,
                     "%s %s, so the remaining steps were not taken. Correct " DESCRIPTION_FILE
                     " or the machine, and repeat this command",
                     m->name, what);
}

/* Installs the files, and waits until the nodes have loaded the last of them. A node that was not
 * known to be up only gets the time for that. */
static bool tls_install(struct apply *a, uint64_t machines, const char *names, const char *last)
{
    EACH_MACHINE_IN (m, a, machines)
        if (!files_install(a, m, names, "", false))
            return false;
    uint64_t began_ms = clock_now_ms();
    EACH_MACHINE_IN (m, a, machines) {
        if (m->role == ROLE_SPARE || (!m->is_up && m->service == PLAN_STOPPED))
            continue; /* a spare has no client port */
        while (!observe_has_loaded(a, m, last)) {
            uint64_t waited_ms = clock_now_ms() - began_ms;
            if (waited_ms >= RELOAD_MS && !m->is_up)
                break;
            if (waited_ms >= RELOAD_MS + a->timeout_ms)
                return node_failed(a, m, str_format("has not loaded its new %s", last));
            clock_sleep_ms(POLL_MS);
        }
    }
    return true;
}

/* ---- services ---- */

typedef bool condition_fn(struct apply *a, const struct plan_machine *m);

static bool has_leader(struct apply *a, const struct plan_machine *unused)
{
    CTL_ARENA(arena);
    (void)unused;
    return observe_cluster(a, &arena) != NULL;
}

/* The leader's view lags, so the node must also respond itself. */
static bool is_ready(struct apply *a, const struct plan_machine *m)
{
    static const Holdfastpb__StandbyRequest request = HOLDFASTPB__STANDBY_REQUEST__INIT;
    CTL_ARENA(arena);
    struct ctl_error ignored;
    const struct ctl *node = observe_node(a, m);
    if (m->role != ROLE_SPARE && m->role != a->plan.primary) {
        const Holdfastpb__StandbyResponse *r = standby_call(node, &request, &arena, &ignored);
        return r && r->is_standby && r->has_caught_up;
    }
    const Holdfastpb__ClusterStateResponse *state =
        ctl_state_get(m->role == ROLE_SPARE ? &a->ctl : node, &arena, &ignored);
    const Holdfastpb__MemberState *member = state ? observe_member(state, m) : NULL;
    if (member)
        return ctl_state_is_healthy(member) && (member->votes || !member->auto_promote);
    return state && observe_has_spare(state, m);
}

/* Returns a text that changes as long as any of the nodes is converting its store. */
static const char *conversions_read(struct apply *a, uint64_t machines)
{
    const struct description *d = &a->deployment.description;
    const char *all = "";
    EACH_MACHINE_IN (m, a, machines) {
        struct error ignored; /* the next request to the machine reports it */
        const char *dir = description_value(d, description_find(d, m->name), "data-dir");
        dir = dir[0] != '\0' ? dir : DEPLOYMENT_DATA_DIR;
        all = str_format("%s%s", all, remote_conversion_read(remote_of(a, m), dir, &ignored) ?: "");
    }
    return all;
}

/* Fails early if the service fails on any of the machines. The timeout starts again whenever a
 * conversion makes progress. */
static bool nodes_await(struct apply *a, uint64_t machines, condition_fn *holds,
                        const char *failure)
{
    const struct plan_machine *first = &a->facts.machines[__builtin_ctzll(machines)];
    uint64_t end_ms = clock_now_ms() + a->timeout_ms;
    const char *conversions = "";
    for (;; clock_sleep_ms(POLL_MS)) {
        const char *now = conversions_read(a, machines);
        if (!str_equal(now, conversions))
            end_ms = clock_now_ms() + a->timeout_ms;
        if (conversions[0] == '\0' && now[0] != '\0') {
            puts("Waiting for the store to be converted to the new format.");
            fflush(stdout);
        }
        conversions = now;
        EACH_MACHINE_IN (m, a, machines) {
            enum plan_service service;
            bool has_failed;
            if (!remote_service_read(remote_of(a, m), &service, &has_failed, a->deployment.error))
                return false;
            if (has_failed)
                return node_failed(a, m, "has failed to start");
        }
        if (holds(a, first))
            return true;
        if (clock_now_ms() >= end_ms)
            return node_failed(a, first, failure);
    }
}

static bool is_outdated(const struct plan_machine *m)
{
    return m->service == PLAN_STOPPED || (m->changes & PLAN_SETTINGS);
}

static bool cluster_start(struct apply *a, uint64_t machines)
{
    EACH_MACHINE_IN (m, a, machines)
        if (!files_install(a, m, deployment_machine_files(&a->deployment), "",
                           is_outdated(m) || m->changes != 0))
            return false;
    return nodes_await(a, machines, has_leader, "has found no leader within --timeout");
}

/* A new member's initial-cluster may list no current member at all, and it must not bootstrap. With
 * standbys, it waits for the leader instead. */
static const char *join_setting(struct apply *a, const struct plan_machine *m)
{
    const char *urls = "";
    EACH_MACHINE_IN (other, a, UINT64_MAX)
        if (other != m && other->is_up && other->role == m->role)
            urls = str_join(urls, ",", description_peer_url(other->host));
    bool is_needed = m->role == a->plan.primary && m->membership <= PLAN_JOINING &&
                     urls[0] != '\0' &&
                     description_count(&a->deployment.description, ROLE_STANDBY) == 0;
    return is_needed ? str_format("join: %s\n", urls) : "";
}

static bool node_start(struct apply *a, const struct plan_machine *m, bool restarts)
{
    const char *names = deployment_machine_files(&a->deployment);
    if (!files_install(a, m, names, restarts ? join_setting(a, m) : "", restarts) ||
        !nodes_await(a, (uint64_t)1 << apply_position(a, m), is_ready,
                     "has not caught up within --timeout"))
        return false;
    IGNORE(has_leader(a, NULL), "it only updates the endpoints");
    return files_install(a, m, CONTEXT_NODE_FILE, "", false);
}

static bool others_reach_witness(struct apply *a, const struct plan_machine *m)
{
    CTL_ARENA(arena);
    struct ctl_error ignored;
    const Holdfastpb__ClusterStateResponse *state = ctl_state_get(&a->ctl, &arena, &ignored);
    for (size_t i = 0; state && i < state->n_members; i++)
        if (state->members[i]->votes && state->members[i] != observe_member(state, m) &&
            !ctl_state_reaches_witness(&a->ctl, state->members[i]->id))
            return false;
    return state != NULL;
}

static bool node_restart(struct apply *a, const struct plan_machine *m, bool needs_witness)
{
    struct ctl_error why;
    bool is_broken = m->is_on_trial && !is_ready(a, m); /* waiting would not heal it */
    if (m->membership != PLAN_OUTSIDE && !is_broken && !rolling_wait_until_healthy(&a->ctl, &why))
        return error_set(a->deployment.error, "%s was not restarted: %s", m->name,
                         why.cause.message);
    if (needs_witness && !others_reach_witness(a, m))
        return error_set(a->deployment.error,
                         "%s was not restarted, because another member cannot use the witness; see "
                         "`holdfastctl witness status`",
                         m->name);
    return node_start(a, m, true);
}

/* ---- membership ---- */

/* Returns whether the membership has the change, and otherwise requests it. */
static bool change_try(struct apply *a, const struct plan_step *step, char *url,
                       struct ctl_error *why)
{
    CTL_ARENA(arena);
    const struct ctl *ctl = &a->ctl;
    const Holdfastpb__ClusterStateResponse *state = ctl_state_get(ctl, &arena, why);
    if (state == NULL)
        return false;
    const Holdfastpb__MemberState *member = observe_member(state, first_of(a, step));
    const Holdfastpb__MemberState *old =
        step->replaced ? observe_member(state, step->replaced) : NULL;
    if ((member == NULL) == (step->action == PLAN_REMOVE))
        return true;
    if (member) {
        Etcdserverpb__MemberRemoveRequest request = ETCDSERVERPB__MEMBER_REMOVE_REQUEST__INIT;
        request.id = member->id;
        return ctl_call(ctl, &client_cluster_member_remove, &request.base, &arena, why);
    }
    if (old) {
        Holdfastpb__MemberReplaceRequest request = HOLDFASTPB__MEMBER_REPLACE_REQUEST__INIT;
        request.id = old->id;
        request.peer_urls = &url;
        request.n_peer_urls = 1;
        return ctl_call(ctl, &ctl_member_replace, &request.base, &arena, why);
    }
    Etcdserverpb__MemberAddRequest request = ETCDSERVERPB__MEMBER_ADD_REQUEST__INIT;
    request.peerurls = &url;
    request.n_peerurls = 1;
    return ctl_call(ctl, &client_cluster_member_add, &request.base, &arena, why);
}

static bool membership_change(struct apply *a, const struct plan_step *step)
{
    char *url = str_format("%s", description_peer_url(first_of(a, step)->host));
    struct ctl_error why;
    for (uint64_t end_ms = clock_now_ms() + CHANGE_MS; !change_try(a, step, url, &why);) {
        if (clock_now_ms() >= end_ms)
            return error_set(a->deployment.error,
                             "the cluster has refused the change: %s. See `holdfastctl doctor`",
                             why.cause.message);
        clock_sleep_ms(POLL_MS);
    }
    return true;
}

static bool has_left(struct apply *a, const struct plan_machine *m)
{
    CTL_ARENA(arena);
    struct ctl_error ignored;
    const Holdfastpb__ClusterStateResponse *state = ctl_state_get(&a->ctl, &arena, &ignored);
    return state && !observe_member(state, m);
}

/* The address may by now be another machine's, or a second one of a machine that stays. */
static bool service_disable(struct apply *a, const struct plan_machine *m)
{
    struct remote *r = remote_of(a, m);
    struct error ignored;
    return (r->pid != 0 || (remote_open(r, m->host) && remote_lock(r, &ignored))) &&
           remote_fetch(r, &ignored) &&
           ledger_compare(&a->deployment.ledger, str_of(remote_file(r, LEDGER_FILE))) ==
               LEDGER_IS_INCLUDED &&
           remote_run(r, "systemctl disable --now holdfast", &ignored);
}

/* Revoking the certificate of a member could cost the quorum, so its removal must have committed.
 * With the last ledger, the machine refuses a directory that still lists it. */
static bool machine_retire(struct apply *a, const struct plan_machine *m)
{
    struct deployment *d = &a->deployment;
    struct error ignored;
    for (uint64_t end_ms = clock_now_ms() + CHANGE_MS; !has_left(a, m); clock_sleep_ms(POLL_MS))
        if (clock_now_ms() >= end_ms)
            return error_set(d->error, "%s is still a member; repeat this command", m->name);
    bool is_stopped = service_disable(a, m);
    deployment_retire(d, m->name, m->host);
    if (!steps_record(a, false))
        return false;
    const struct file ledger = { LEDGER_FILE, slice_of_text(d->ledger.text), 0644, .next = NULL };
    if ((!is_stopped || !remote_install(remote_of(a, m), &ledger, false, &ignored)) &&
        m->has_joined)
        deployment_advise(
            d, str_format("%s (%s) may still be running, but cannot rejoin.", m->name, m->host));
    remote_close(remote_of(a, m));
    IGNORE(has_leader(a, NULL), "it only updates the endpoints");
    return true;
}

bool steps_take(struct apply *a, const struct plan_step *step)
{
    const struct plan_machine *m = first_of(a, step);
    switch (step->action) {
    case PLAN_TRUST:
    case PLAN_DISTRUST:
        return tls_install(a, step->machines, DEPLOYMENT_CA_FILE, DEPLOYMENT_CA_FILE);
    case PLAN_CERTIFY:
        return tls_install(a, step->machines, DEPLOYMENT_KEY_FILE "," DEPLOYMENT_CERT_FILE,
                           DEPLOYMENT_CERT_FILE);
    case PLAN_REVOKE:
        return tls_install(a, step->machines, DEPLOYMENT_CRL_FILE, DEPLOYMENT_CRL_FILE);
    case PLAN_COPY:
        EACH_MACHINE_IN (each, a, step->machines)
            if (!files_install(a, each, deployment_machine_files(&a->deployment), "", false))
                return false;
        return true;
    case PLAN_BOOTSTRAP:
    case PLAN_WAKE:
        return cluster_start(a, step->machines);
    case PLAN_START:
        return node_start(a, m, is_outdated(m));
    case PLAN_ADD:
    case PLAN_REPLACE:
        return membership_change(a, step) && node_start(a, m, true);
    case PLAN_REMOVE:
        return membership_change(a, step);
    case PLAN_RETIRE:
        return machine_retire(a, m);
    case PLAN_RESTART:
        break;
    }
    return node_restart(a, m, step->needs_witness);
}
