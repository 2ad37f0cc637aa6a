/* Gathers the facts for a plan from the ledger, the machines and the cluster. */
#include "base/bom.h"
#include "base/escape.h"
#include "server/daemon/options.h"
#include "tools/ctl/cli/probe.h"
#include "tools/ctl/cluster/fence.h"
#include "tools/ctl/cluster/standby.h"
#include "tools/ctl/cluster/state.h"
#include "tools/ctl/setup/apply.h"

enum { KEY_DIGITS = 64 }; /* of a line in --encryption-key's file */

static const char *remote_text(const struct remote *r, const char *name)
{
    return (const char *)remote_file(r, name).data;
}

/* ---- the ledger ---- */

static enum role role_of(const char *list)
{
    enum role role = ROLE_COUNT - 1;
    while (role > 0 && !str_equal(description_lists[role], list))
        role--;
    return role;
}

static bool machine_add(struct apply *a, struct plan_machine m)
{
    const struct ledger_event *added = deployment_added(&a->deployment, m.name, m.host);
    if (a->facts.count == PLAN_MACHINES_MAX)
        return error_set(a->deployment.error,
                         "too many machines await retirement; use --files-only "
                         "--revoke for those that have left the cluster");
    m.has_joined = ledger_find(added, LEDGER_JOINED, m.name, m.host) != NULL;
    a->client_urls[a->facts.count] = slice_of_text(description_client_url(m.host));
    a->facts.machines[a->facts.count++] = m;
    return true;
}

static bool machines_list(struct apply *a)
{
    const struct deployment *d = &a->deployment;
    const struct description *all = &d->description;
    bool ok = true;
    a->facts =
        (struct plan_facts){ .rejoins = a->facts.rejoins, .has_outside_ca = all->has_outside_ca };
    for (const struct machine *m = all->machines; ok && m < all->machines + all->machine_count; m++)
        ok = machine_add(a,
                         (struct plan_machine){ m->name, m->host, description_value(all, m, "zone"),
                                                m->role, .is_listed = true });
    for (const struct ledger_event *e = d->ledger.first; ok && e; e = e->next)
        if (ledger_is_active(e) && !deployment_lists(d, e->fields[0], e->fields[1]))
            ok = machine_add(a, (struct plan_machine){ e->fields[0], e->fields[1], "",
                                                       role_of(e->fields[2]), .is_listed = false });
    return ok;
}

/* ---- locks ---- */

static bool ledger_check(struct apply *a, const struct plan_machine *m, bool *has_witnessed)
{
    const struct deployment *d = &a->deployment;
    const struct remote *r = &a->remotes[apply_position(a, m)];
    switch (ledger_compare(&d->ledger, remote_text(r, LEDGER_FILE))) {
    case LEDGER_IS_ABSENT:
        return true;
    case LEDGER_IS_INCLUDED:
        *has_witnessed |= m->has_joined;
        return true;
    case LEDGER_IS_FOREIGN:
        return !m->is_listed ||
               error_set(
                   d->error,
                   "%s (%s) has the files of another cluster. If that one no longer needs the "
                   "machine, stop its service, and empty " CONTEXT_NODE_DIR " there",
                   m->name, m->host);
    case LEDGER_HAS_MORE:
        break;
    }
    return error_set(d->error,
                     "%.300s is out of date: %s has changes that were applied from another copy. "
                     "Catch up with `holdfastctl pull %s %s`, and repeat this command. If that "
                     "machine may be compromised, delete it from " DESCRIPTION_FILE " instead",
                     d->files.dir, m->name, SHELL_WORD(d->files.dir), SHELL_WORD(m->host));
}

/* A machine that is no longer listed may be dead or hostile, and must not block its own removal. It
 * is consulted only if none of the others could know about a later change. */
bool observe_connect(struct apply *a)
{
    struct error *error = a->deployment.error;
    bool has_witnessed = false;
    if (!machines_list(a))
        return false;
    for (size_t i = 0; i < a->facts.count; i++) {
        const struct plan_machine *m = &a->facts.machines[i];
        struct remote *r = &a->remotes[i];
        bool is_listed_twice = false;
        for (size_t k = 0; k < i; k++)
            is_listed_twice |= str_equal(a->facts.machines[k].host, m->host);
        if ((!m->is_listed && (has_witnessed || !m->has_joined || is_listed_twice)) ||
            !remote_open(r, m->host))
            continue;
        if ((!a->deployment.is_dry && !remote_lock(r, error)) || !remote_fetch(r, error) ||
            !ledger_check(a, m, m->is_listed ? &has_witnessed : &(bool){ false }))
            return false;
    }
    return true;
}

/* ---- files ---- */

/* A new machine's settings are no change to the cluster. */
static void difference_add(struct apply *a, size_t at, const char *key, const char *text)
{
    a->differences[at] = str_join(a->differences[at], ", ", text);
    if (!a->facts.machines[at].has_joined)
        return;
    a->machine_keys[at] = str_join(a->machine_keys[at], ",", key);
    if (!str_list_has(a->changed_keys, key))
        a->changed_keys = str_join(a->changed_keys, ",", key);
}

/* With standbys, the nodes of a region must agree on initial-cluster for a promotion. */
static unsigned configuration_compare(struct apply *a, size_t at, const char *ours,
                                      const char *theirs)
{
    bool has_standbys = strstr(ours, "\nstandby-of:") != NULL;
    const char *keys = setting_keys_changed(theirs, ours);
    unsigned changes = PLAN_PEERS;
    for (const char *key; (key = str_next(&keys, ',')) != NULL;) {
        if (str_equal(key, "join") || (str_equal(key, "initial-cluster") && !has_standbys))
            continue;
        changes |= PLAN_SETTINGS;
        changes |= str_equal(key, "witness") && strstr(theirs, "\nwitness:") ? PLAN_WITNESS : 0;
        difference_add(a, at, key, setting_change(key, theirs, ours));
    }
    return changes;
}

static unsigned file_compare(struct apply *a, size_t at, const char *name)
{
    struct deployment *d = &a->deployment;
    struct slice ours = files_get(&d->files, str_format("%s/%s", a->facts.machines[at].name, name));
    struct slice theirs = remote_file(&a->remotes[at], name);
    if ((theirs.data && slice_equal(ours, theirs)) ||
        str_list_has(deployment_record_files(d), name))
        return 0;
    if (str_equal(name, DEPLOYMENT_CA_FILE))
        return authority_includes(theirs, ours) ? PLAN_OLD_CA : PLAN_NEW_CA;
    if (str_equal(name, DEPLOYMENT_CRL_FILE))
        return PLAN_REVOCATIONS;
    if (str_list_has(DEPLOYMENT_CERT_FILE "," DEPLOYMENT_KEY_FILE, name))
        return PLAN_CERTIFICATE;
    if (str_equal(name, CONTEXT_NODE_FILE))
        return configuration_compare(a, at, str_of(ours), str_of(theirs));
    difference_add(a, at, name, name);
    return PLAN_SETTINGS;
}

/* ---- what a machine's data depends on ---- */

/* A node that is running has encrypted its data key with the first key. Otherwise any may be used.
 */
static bool encryption_key_is_kept(struct apply *a, const struct plan_machine *m,
                                   const char *source)
{
    static const char prefix[] = "file:" CONTEXT_NODE_DIR "/";
    struct deployment *d = &a->deployment;
    const char *name = text_has_prefix(source, prefix) ? source + strlen(prefix) : "";
    const char *theirs = remote_text(&a->remotes[apply_position(a, m)], name);
    if (!str_list_has(d->shared_files, name) || theirs == NULL)
        return true;
    const char *path = str_format("files/%s", name);
    for (const char *line; (line = str_next(&theirs, '\n')) != NULL;) {
        line = str_of(slice_trim(slice_of_text(line + bom_bytes(slice_of_text(line)))));
        if (strlen(line) != KEY_DIGITS || strspn(line, "0123456789abcdefABCDEF") != KEY_DIGITS)
            continue;
        if (strcasestr(files_text(&d->files, path), line) == NULL)
            return error_set(
                d->error,
                "%.300s lacks a key that the data on %s may still need. Put the new key "
                "on the first line and keep the old one below it, until that has been "
                "applied everywhere",
                files_path(&d->files, path), m->name);
        if (m->service == PLAN_RUNNING)
            break;
    }
    return true;
}

static bool data_check(struct apply *a, struct plan_machine *m, const struct options *current)
{
    struct deployment *d = &a->deployment;
    struct remote *r = &a->remotes[apply_position(a, m)];
    const struct machine *wanted = description_find(&d->description, m->name);
    const char *dir = description_value(&d->description, wanted, "data-dir");
    bool is_encrypted = description_value(&d->description, wanted, "encryption-key")[0] != '\0';
    struct remote_data data, old = { .exists = false };
    dir = dir[0] != '\0' ? dir : DEPLOYMENT_DATA_DIR;
    if (!remote_data_read(r, dir, &data, d->error) ||
        (!str_equal(current->data_dir, dir) &&
         !remote_data_read(r, current->data_dir, &old, d->error)))
        return false;
    m->has_data = data.exists;
    if ((data.exists || old.exists) && !m->has_joined && !remote_text(r, LEDGER_FILE))
        return error_set(
            d->error,
            "%s (%s) has data that is not known to be this cluster's. If nothing needs "
            "it, stop the service there, and move %.300s aside",
            m->name, m->host, data.exists ? dir : current->data_dir);
    if (old.exists && !data.exists)
        return error_set(
            d->error,
            "%s would start with an empty data-dir. Stop its service, and move its data "
            "from %.300s to %.300s first",
            m->name, current->data_dir, dir);
    if (data.exists && data.is_encrypted != is_encrypted)
        return error_set(
            d->error,
            "the data on %s is %s, which only a new machine can change: see \"Encryption "
            "at rest\" in docs/security.md",
            m->name, data.is_encrypted ? "encrypted" : "not encrypted");
    return !data.exists || encryption_key_is_kept(a, m, current->encryption_key);
}

/* Starting that node would force, restore or discard something. */
static bool override_check(struct apply *a, const struct plan_machine *m)
{
    const char *path = str_format("%s:" CONTEXT_NODE_DIR "/" DEPLOYMENT_OVERRIDE_FILE, m->host);
    struct slice text = remote_file(&a->remotes[apply_position(a, m)], DEPLOYMENT_OVERRIDE_FILE);
    struct options o;
    if (text.size == 0)
        return true;
    bool ok =
        options_load_text(&o, path, text, a->deployment.error) &&
        (!(o.force_new_cluster || o.supersede_timeline[0] != '\0' || o.start_over_text[0] != '\0' ||
           o.stop_at[0] != '\0') ||
         error_set(a->deployment.error,
                   "%s has a setting for a recovery. Once that is complete, delete the file, and "
                   "restart the service there",
                   path));
    options_done(&o);
    a->has_override = true;
    deployment_advise(&a->deployment,
                      str_format("Warning: %s takes precedence over " DESCRIPTION_FILE ".", path));
    return ok;
}

/* Whether the node uses the TLS files of `apply` now, or has no configuration yet. */
static bool reloads_tls(const struct apply *a, const struct plan_machine *m)
{
    const char *text = remote_text(&a->remotes[apply_position(a, m)], CONTEXT_NODE_FILE);
    return !a->facts.has_outside_ca &&
           (!text || str_has_line(text, "cert-file: " CONTEXT_NODE_DIR "/" DEPLOYMENT_CERT_FILE));
}

static bool machine_observe(struct apply *a, struct plan_machine *m)
{
    struct deployment *d = &a->deployment;
    size_t at = apply_position(a, m);
    struct remote *r = &a->remotes[at];
    m->answers = m->is_listed && r->pid != 0;
    a->differences[at] = a->machine_keys[at] = "";
    if (!m->answers)
        return true;
    if (!remote_fetch(r, d->error) || !remote_service_read(r, &m->service, NULL, d->error))
        return false;
    for (const char *rest = deployment_machine_files(d), *name; (name = str_next(&rest, ','));)
        m->changes |= file_compare(a, at, name);
    m->is_on_trial = remote_text(r, DEPLOYMENT_ROLLOUT_FILE) != nullptr;
    if (!reloads_tls(a, m) && (m->changes & PLAN_SETTINGS)) /* the restart installs them */
        m->changes &= PLAN_SETTINGS | PLAN_PEERS | PLAN_WITNESS;
    if ((m->changes & PLAN_SETTINGS) &&
        !validate_machine(d, &d->description.machines[at], r, nullptr))
        return false;
    /* A configuration that cannot be parsed is about to be replaced. */
    struct options current;
    struct error ignored;
    IGNORE(options_load_text(&current, "", remote_file(r, CONTEXT_NODE_FILE), &ignored),
           "see above");
    bool ok = override_check(a, m) && data_check(a, m, &current);
    options_done(&current);
    return ok;
}

/* ---- the cluster ---- */

/* A host that is no longer listed under one name may be listed under another. */
static bool is_machine(const Holdfastpb__MemberState *member, const struct plan_machine *m)
{
    char url[CLIENT_ENDPOINT_BYTES_MAX];
    snprintf(url, sizeof url, strchr(m->host, ':') ? "https://[%s]:2380" : "https://%s:2380",
             m->host);
    if (!m->is_listed && member->name[0] != '\0' && !str_equal(member->name, m->name))
        return false;
    for (size_t i = 0; i < member->n_peer_urls; i++)
        if (str_equal(member->peer_urls[i], url))
            return true;
    return false;
}

const Holdfastpb__MemberState *observe_member(const Holdfastpb__ClusterStateResponse *state,
                                              const struct plan_machine *m)
{
    for (size_t i = 0; i < state->n_members; i++)
        if (is_machine(state->members[i], m))
            return state->members[i];
    return NULL;
}

bool observe_has_spare(const Holdfastpb__ClusterStateResponse *state, const struct plan_machine *m)
{
    for (size_t i = 0; i < state->n_spares; i++)
        if (is_machine(state->spares[i], m))
            return true;
    return false;
}

const char *observe_standbys(const struct apply *a, bool only_if_up)
{
    const char *urls = "";
    for (size_t i = 0; i < a->facts.count; i++) {
        const struct plan_machine *m = &a->facts.machines[i];
        if (m->is_listed && m->role != a->plan.primary && m->role != ROLE_SPARE &&
            (m->is_up || !only_if_up))
            urls = str_join(urls, ",", str_of(a->client_urls[i]));
    }
    return urls;
}

const struct ctl *observe_node(struct apply *a, const struct plan_machine *m)
{
    static struct ctl node;
    node = a->ctl;
    node.tries_once = true;
    node.args.endpoints[0] = a->client_urls[apply_position(a, m)];
    node.args.endpoint_count = 1;
    return &node;
}

/* Returns the member with the highest term, since a promotion raises it, or NULL. A machine that is
 * being removed could claim any term, so it counts only if no listed member responds. */
static const struct plan_machine *nodes_probe(struct apply *a)
{
    static const Holdfastpb__StandbyRequest request = HOLDFASTPB__STANDBY_REQUEST__INIT;
    const struct plan_machine *newest = NULL;
    uint64_t term = 0;
    struct ctl_probes probes =
        ctl_probes_run(observe_node(a, a->facts.machines), a->client_urls, a->facts.count,
                       &(struct ctl_probe){ .method = &standby_method, .request = &request.base });
    for (size_t i = 0; i < probes.count; i++) {
        const Holdfastpb__StandbyResponse *r = (const void *)probes.items[i].response;
        struct plan_machine *m = &a->facts.machines[i];
        m->is_up = r && r->is_standby;
        bool is_eligible = m->is_listed || !newest || !newest->is_listed;
        if (r && !r->is_standby && is_eligible && r->header && r->header->raft_term > term) {
            term = r->header->raft_term;
            newest = m;
        }
    }
    ctl_probes_done(&probes);
    return newest;
}

const Holdfastpb__ClusterStateResponse *observe_cluster(struct apply *a, struct arena *arena)
{
    struct ctl_error ignored;
    const struct plan_machine *newest = nodes_probe(a);
    const Holdfastpb__ClusterStateResponse *state =
        newest ? ctl_state_get(observe_node(a, newest), arena, &ignored) : NULL;
    if (state == NULL)
        return NULL;
    struct ctl_args *args = &a->ctl.args;
    args->endpoints[0] = a->client_urls[apply_position(a, newest)];
    args->endpoint_count = 1;
    for (struct plan_machine *m = a->facts.machines; m < a->facts.machines + a->facts.count; m++) {
        const Holdfastpb__MemberState *member = observe_member(state, m);
        m->is_up = member ? member->is_up : m->is_up || observe_has_spare(state, m);
        if (member && member->is_up && member->votes && m != newest)
            args->endpoints[args->endpoint_count++] = a->client_urls[apply_position(a, m)];
    }
    return state;
}

static void member_observe(struct apply *a, const Holdfastpb__ClusterStateResponse *state,
                           const Holdfastpb__MemberState *member)
{
    struct plan_facts *f = &a->facts;
    bool is_known = false;
    for (struct plan_machine *m = f->machines; m < f->machines + f->count; m++) {
        if (!is_machine(member, m))
            continue;
        is_known = true;
        m->membership = member->votes          ? PLAN_VOTER
                        : member->auto_promote ? PLAN_JOINING
                                               : PLAN_LEARNER;
        m->is_leader = member->id == state->leader;
        m->is_in_maintenance = member->is_in_maintenance;
        m->zone = m->is_listed ? m->zone : str_format("%s", member->zone);
        for (const struct plan_machine *old = f->machines; old < f->machines + f->count; old++)
            if (observe_member(state, old) && observe_member(state, old)->id == member->replaces)
                m->replaces = old;
    }
    f->has_unknown_voter |= !is_known && member->votes;
    if (!is_known)
        f->stranger = str_format("%s (%s)", ctl_state_name(member),
                                 member->n_peer_urls > 0 ? member->peer_urls[0] : "");
}

static bool cluster_observe(struct apply *a)
{
    CTL_ARENA(arena);
    struct plan_facts *f = &a->facts;
    struct ctl_error ignored;
    const Holdfastpb__ClusterStateResponse *state = observe_cluster(a, &arena);
    const Holdfastpb__FenceStatusResponse *fence =
        state ? ctl_fence_get(&a->ctl, &arena, &ignored) : NULL;
    if (fence == NULL)
        return false;
    f->is_fenced = fence->is_fenced;
    f->has_witness = state->witness && state->witness->id != 0;
    for (size_t i = 0; i < state->n_members; i++)
        member_observe(a, state, state->members[i]);
    for (struct plan_machine *m = f->machines; m < f->machines + f->count; m++) {
        /* A new machine in the primary region runs as a standby until it has been added. */
        bool has_joined = m->membership == PLAN_OUTSIDE
                              ? m->is_up && m->role != ROLE_SPARE && m->role != plan_primary(f)
                              : m->membership != PLAN_JOINING;
        if (has_joined && !m->has_joined)
            ledger_add(&a->deployment.ledger, LEDGER_JOINED, m->name, m->host);
        m->has_joined |= has_joined;
    }
    return true;
}

/* ---- TLS files in use ---- */

static bool has_digest(const Holdfastpb__CertificateStats *clients,
                       const Holdfastpb__CertificateStats *peers, uint64_t digest)
{
    return clients && peers && clients->digest == digest && peers->digest == digest;
}

/* Returns NULL if the node does not respond. */
static const Holdfastpb__TlsStats *tls_stats_get(struct apply *a, const struct plan_machine *m,
                                                 struct arena *arena)
{
    struct ctl_error ignored;
    Holdfastpb__MemberStatsRequest request = HOLDFASTPB__MEMBER_STATS_REQUEST__INIT;
    request.after_ms = UINT64_MAX;
    const Holdfastpb__MemberStatsResponse *r =
        ctl_call(observe_node(a, m), &ctl_member_stats, &request.base, arena, &ignored);
    return r ? r->tls : NULL;
}

static bool is_loaded(const Holdfastpb__TlsStats *tls, const char *name, struct slice contents)
{
    uint64_t digest;
    if (tls == NULL || !tls_file_digest(contents, &digest))
        return false;
    if (str_equal(name, DEPLOYMENT_CA_FILE))
        return has_digest(tls->clients_ca, tls->peers_ca, digest);
    return str_equal(name, DEPLOYMENT_CRL_FILE)
               ? has_digest(tls->clients_crl, tls->peers_crl, digest)
               : has_digest(tls->clients, tls->peers, digest);
}

bool observe_has_loaded(struct apply *a, const struct plan_machine *m, const char *name)
{
    CTL_ARENA(arena);
    return is_loaded(tls_stats_get(a, m, &arena), name,
                     files_get(&a->deployment.files, str_format("%s/%s", m->name, name)));
}

/* Returns the changes that would reinstall the files that the node is not known to use. */
static unsigned unloaded_of(const struct remote *r, const Holdfastpb__TlsStats *tls)
{
    const char *ca = DEPLOYMENT_CA_FILE, *cert = DEPLOYMENT_CERT_FILE, *crl = DEPLOYMENT_CRL_FILE;
    return (is_loaded(tls, ca, remote_file(r, ca)) ? 0u : PLAN_NEW_CA) |
           (is_loaded(tls, cert, remote_file(r, cert)) ? 0u : PLAN_CERTIFICATE) |
           (is_loaded(tls, crl, remote_file(r, crl)) ? 0u : PLAN_REVOCATIONS);
}

/* An interrupted run may have installed files that the node has yet to load. Planning before then
 * would take the next step too early, or mistake a rejected certificate for an outage. A file that
 * the node has had time to load, but does not use, counts as not installed. */
static bool reload_await(struct apply *a, struct plan_machine *m)
{
    static const char names[] =
        DEPLOYMENT_CA_FILE " " DEPLOYMENT_CERT_FILE " " DEPLOYMENT_KEY_FILE " " DEPLOYMENT_CRL_FILE;
    struct remote *r = &a->remotes[apply_position(a, m)];
    uint64_t age_ms;
    if (m->service != PLAN_RUNNING || m->role == ROLE_SPARE || !reloads_tls(a, m))
        return true;
    if (!remote_files_age(r, names, &age_ms, a->deployment.error))
        return false;
    for (uint64_t began_ms = clock_now_ms();; clock_sleep_ms(POLL_MS)) {
        CTL_ARENA(arena);
        bool is_overdue = age_ms + (clock_now_ms() - began_ms) >= RELOAD_MS;
        const Holdfastpb__TlsStats *tls = tls_stats_get(a, m, &arena);
        unsigned unloaded = unloaded_of(r, tls);
        if (unloaded != 0 && !is_overdue)
            continue;
        /* Installing the CAs first would withdraw the old one too early. */
        if (m->changes & PLAN_OLD_CA)
            unloaded &= ~(unsigned)PLAN_NEW_CA;
        m->changes |= tls ? unloaded : 0;
        return true;
    }
}

bool observe(struct apply *a)
{
    if (!machines_list(a))
        return false;
    for (size_t i = 0; i < a->facts.count; i++)
        if (!machine_observe(a, &a->facts.machines[i]) || !reload_await(a, &a->facts.machines[i]))
            return false;
    a->facts.has_cluster = cluster_observe(a);
    return true;
}
