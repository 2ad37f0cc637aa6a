/* migrate: live migration from a running etcd or Holdfast cluster, with an optional cutover. */
#include "tools/ctl/migrate/migrate.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "base/assert.h"
#include "proto/etcd_error.h"
#include "tools/ctl/cli/watcher.h"
#include "tools/ctl/cluster/source.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/etcd/offline.h"

static const struct flag take_over_flag =
    FLAG("take-over", FLAG_BOOL, "false",
         "cut over: once all keys match, stop writes on the source and exit");
static const struct flag target_version_flag =
    FLAG("target-version", FLAG_TEXT, "", "ignored (for etcdutl compatibility)");

enum {
    TICK_S = 1,
    COMPARE_MS = 200,     /* per tick */
    IDLE_COMPARE_MS = 50, /* between polls for changes, while a cutover waits */
    LAG_MAX = 10000,      /* revisions; comparison pauses while the lag is larger */
    CHANGES_BYTES_MAX = 512 << 20,
};

static const uint8_t all_keys[1] = { 0 };

/* ---- calls ---- */

bool migrate_call_failed(const struct client_error *why, struct ctl_error *ret_error)
{
    if (strcmp(why->message, etcd_error_text(ETCD_E_NO_SPACE)) == 0)
        return ctl_fail(
            ret_error, CTL_EXIT_ERROR,
            "the target is out of space; raise --quota-backend-bytes or compact it, run "
            "`holdfastctl alarm disarm` on it, and run migrate again");
    return ctl_error_of_call(why, ret_error);
}

bool migrate_should_retry(struct migration *m, const struct client_error *why)
{
    if (why->code != GRPC_UNAVAILABLE && why->code != GRPC_DEADLINE_EXCEEDED)
        return false;
    if ((m->cutover.deadline_ms != 0 && clock_now_ms() >= m->cutover.deadline_ms) ||
        migrate_is_superseded(m))
        return false;
    fprintf(m->ctl->errors, "%s; retrying\n", why->message);
    migrate_leases_renew(m);
    return true;
}

void *migrate_call(struct migration *m, struct client *client, const struct client_method *method,
                   const ProtobufCMessage *request, struct arena *arena,
                   struct client_error *ret_why)
{
    struct client_method retryable = *method;
    retryable.reads_only = true; /* lets the client back off and try all endpoints */
    void *response;
    do
        response = client_ask(client, &retryable, request, arena, ret_why);
    while (!response && migrate_should_retry(m, ret_why));
    return response;
}

void *migrate_ask(struct migration *m, struct client *client, const struct client_method *method,
                  const ProtobufCMessage *request, struct arena *arena, struct ctl_error *ret_error)
{
    struct client_error why;
    void *response = migrate_call(m, client, method, request, arena, &why);
    if (!response)
        migrate_call_failed(&why, ret_error);
    return response;
}

bool migrate_revision_get(struct migration *m, struct client *client, int64_t *ret_revision,
                          struct ctl_error *ret_error)
{
    struct client_error why;
    while (!ctl_revision_get(client, ret_revision, &why)) {
        if (migrate_should_retry(m, &why))
            continue;
        return ctl_error_of_call(&why, ret_error);
    }
    return true;
}

/* ---- replication ---- */

static void print_state(const struct migration *m)
{
    const struct migrate_compare *c = &m->compare;
    fprintf(m->ctl->out, "revision %" PRId64 ", %" PRId64 " behind; %zu leases; ", m->revision,
            m->source_revision > m->revision ? m->source_revision - m->revision : 0,
            m->leases.count);
    if (c->different > 0)
        fprintf(m->ctl->out, "%" PRIu64 " keys DIFFER\n", c->different);
    else if (c->passes == 0)
        fprintf(m->ctl->out, "%" PRIu64 " keys compared so far, equal\n", c->keys);
    else
        fprintf(m->ctl->out, "all keys compared %" PRIu64 " times, equal\n", c->passes);
    fflush(m->ctl->out);
}

static bool wants_cutover(const struct migration *m)
{
    return ctl_flag_bool(&m->ctl->args, &take_over_flag);
}

static bool keys_compare(struct migration *m, uint32_t budget_ms, struct ctl_error *ret_error)
{
    if (!migrate_compare_step(m, budget_ms, ret_error))
        return false;
    if (m->compare.different == 0)
        return true;
    print_state(m);
    return ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "the clusters differ; check --endpoints and --from, or recreate the target "
                    "from a snapshot");
}

static bool compare(struct migration *m, uint32_t budget_ms, struct ctl_error *ret_error)
{
    return m->source_revision - m->revision >= LAG_MAX || keys_compare(m, budget_ms, ret_error);
}

static bool superseded_fail(struct ctl_error *ret_error)
{
    return ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "another migrate command has taken over this migration; see its output");
}

bool migrate_tick(struct migration *m, struct ctl_error *ret_error)
{
    uint64_t ticks;
    if (read(m->timer, &ticks, sizeof ticks) <= 0)
        return true;
    if (migrate_is_superseded(m))
        return superseded_fail(ret_error);
    if (!migrate_revision_get(m, m->source, &m->source_revision, ret_error) ||
        !migrate_leases_tick(m, false, ret_error) || !migrate_compaction_copy(m, ret_error) ||
        !compare(m, COMPARE_MS, ret_error))
        return false;
    print_state(m);
    return true;
}

/* Returns true while a cutover waits for the first comparison, which then gets all idle time. */
static bool awaits_compare(const struct migration *m)
{
    return wants_cutover(m) && m->compare.passes == 0 && m->source_revision - m->revision < LAG_MAX;
}

/* Runs when no change is pending at the source. */
static bool on_idle(struct migration *m, struct ctl_error *ret_error)
{
    return migrate_changes_send(m, ret_error) &&
           (!awaits_compare(m) || compare(m, IDLE_COMPARE_MS, ret_error));
}

static bool compacted_fail(struct ctl_error *ret_error)
{
    return ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "the source has compacted changes that the target lacks; recreate the target "
                    "from a snapshot of the source, with `snapshot restore --keep-revisions`");
}

bool migrate_watch_canceled(const Etcdserverpb__WatchResponse *r, struct ctl_error *ret_error)
{
    if (r->compact_revision != 0)
        return compacted_fail(ret_error);
    return ctl_fail(ret_error, CTL_EXIT_ERROR, "the source canceled the watch: %s",
                    r->cancel_reason);
}

/* Replicates until the cutover is complete, or until another run supersedes this one. */
static bool follow(struct migration *m, struct client_watcher *watcher, struct ctl_error *ret_error)
{
    while (m->cutover.phase != MIGRATE_COMPLETE) {
        struct client_error why;
        Etcdserverpb__WatchResponse *r = NULL;
        bool is_read = m->changes.count > 0 || awaits_compare(m)
                           ? client_watcher_next(watcher, 0, -1, &r, &why)
                           : client_watcher_next(watcher, UINT64_MAX, m->timer, &r, &why);
        if (!is_read) {
            if (migrate_should_retry(m, &why))
                continue; /* the watcher resumes where it left off */
            return ctl_error_of_call(&why, ret_error);
        }
        bool ok = r == NULL     ? on_idle(m, ret_error)
                  : r->canceled ? migrate_watch_canceled(r, ret_error)
                                : migrate_changes_add(m, r, ret_error);
        if (r != NULL)
            protobuf_c_message_free_unpacked(&r->base, NULL);
        if (!ok || !migrate_tick(m, ret_error) ||
            (wants_cutover(m) && !migrate_cutover_step(m, ret_error)))
            return false;
    }
    return true;
}

/* ---- the command ---- */

/* The target is read first, because another run may be advancing it. */
static bool revisions_read(struct migration *m, struct ctl_error *ret_error)
{
    if (!migrate_revision_get(m, m->target, &m->revision, ret_error) ||
        !migrate_revision_get(m, m->source, &m->source_revision, ret_error))
        return false;
    return m->revision <= m->source_revision ||
           ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "the target is at revision %" PRId64 ", ahead of the source's %" PRId64
                    "; create the target from a snapshot of the source, with `snapshot restore "
                    "--keep-revisions`, and keep clients away from it",
                    m->revision, m->source_revision);
}

/* Compares the first keys before anything is changed, since --endpoints may be an unrelated
 * cluster. A whole pass would take so long that the source might compact the backlog. */
static bool copy_check(struct migration *m, struct ctl_error *ret_error)
{
    /* The comparison finds its revision compacted if another run has advanced the target. */
    for (int64_t tried = 0; tried != m->revision;) {
        tried = m->revision;
        if (!keys_compare(m, COMPARE_MS, ret_error))
            return false;
        bool has_compared = m->compare.keys > 0 || m->compare.passes > 0;
        migrate_compare_restart(&m->compare);
        if (has_compared)
            return true;
        if (!revisions_read(m, ret_error))
            return false;
    }
    return compacted_fail(ret_error);
}

/* `state` is the target's, or NULL for etcd. */
static bool target_admits(const struct migration *m, const Holdfastpb__ReplayResponse *state,
                          struct ctl_error *ret_error)
{
    if (state == NULL)
        return wants_cutover(m) ||
               ctl_fail(
                   ret_error, CTL_EXIT_BAD_ARGS,
                   "migrating to etcd requires --take-over, because etcd cannot fence a command "
                   "that is left running after the cutover");
    if (state->cutover_revision == 0 ||
        state->migration_id == ctl_flag_int(&m->ctl->args, &migrate_reopen_flag))
        return true;
    return ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "the target completed a cutover at revision %" PRId64
                    ", and accepts no more changes from migrate. If the source has accepted writes "
                    "since, and no client uses the target, pass --reopen %" PRId64,
                    state->cutover_revision, state->migration_id);
}

/* Checks what it can before the claim, which ends any run that is still replicating. */
static bool target_open(struct migration *m, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    Holdfastpb__ReplayResponse *state = NULL;
    if (!migrate_state_get(m, m->target, &arena, &state, ret_error))
        return false;
    m->target_is_etcd = state == NULL;
    bool ok = target_admits(m, state, ret_error) && migrate_id_choose(m, state, ret_error) &&
              revisions_read(m, ret_error) && migrate_target_check(m, false, ret_error) &&
              (!wants_cutover(m) || migrate_cutover_check(m, ret_error)) &&
              copy_check(m, ret_error);
    if (state == NULL)
        return ok;
    return ok && migrate_target_claim(m, state, ret_error) && revisions_read(m, ret_error);
}

static bool migration_open(struct migration *m, struct ctl_error *ret_error)
{
    struct ctl *ctl = m->ctl;
    const struct ctl_args *source_args = &m->source_ctl.args;
    return ctl_source_of(ctl, &m->source_ctl, ret_error) &&
           ctl_client_open(&m->source_ctl, source_args->endpoints, source_args->endpoint_count,
                           &m->source, ret_error) &&
           ctl_client_open(ctl, ctl->args.endpoints, ctl->args.endpoint_count, &m->target,
                           ret_error) &&
           migrate_source_check(m, ret_error) && target_open(m, ret_error) &&
           migrate_leases_load(m, ret_error);
}

/* Returns true if the failure is the normal end of a run without --take-over. Any error may be a
 * consequence of being superseded, so that takes precedence. */
static bool failure_handle(struct migration *m, struct ctl_error *error)
{
    migrate_cutover_abort(m);
    if (!migrate_is_superseded(m))
        return false;
    if (wants_cutover(m))
        return superseded_fail(error);
    fputs("Another migrate command has taken over this migration, so this one has stopped.\n",
          m->ctl->out);
    return true;
}

static bool migration_run(struct migration *m, struct ctl_error *ret_error)
{
    struct client_watcher *watcher = NULL;
    Etcdserverpb__WatchCreateRequest all = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
    struct itimerspec each = { .it_value.tv_sec = TICK_S, .it_interval.tv_sec = TICK_S };
    all.key = all.range_end = pb_of_slice(slice_of(all_keys, 1));
    m->timer = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
    bool ok = m->timer >= 0 && timerfd_settime(m->timer, 0, &each, NULL) == 0;
    if (!ok)
        ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot create a timer: %s", strerror(errno));
    ok = ok && migrate_backlog_replay(m, &all, ret_error) &&
         ctl_watcher_open(&m->source_ctl, &watcher, ret_error);
    all.start_revision = m->revision + 1;
    ok = ok && client_watcher_add(watcher, 1, &all) && follow(m, watcher, ret_error);
    client_watcher_close(watcher);
    if (m->timer >= 0)
        IGNORE(close(m->timer), "nothing was written to it");
    return ok;
}

static void result_output(const struct migration *m)
{
    struct output *o = m->ctl->result;
    if (m->cutover.phase == MIGRATE_COMMITTING)
        output_null(o, "has_cut_over"); /* the target's response was lost */
    else
        output_bool(o, "has_cut_over", m->cutover.phase == MIGRATE_COMPLETE);
    output_bool(o, "is_superseded", m->is_superseded);
    output_int(o, "revision", m->revision);
    output_uint(o, "leases", m->leases.count);
    output_uint(o, "keys_different", m->compare.different);
}

static enum ctl_exit migrate_from_source(struct ctl *ctl)
{
    static struct migration m; /* large */
    struct ctl_error error;
    m = (struct migration){ .ctl = ctl, .compact_revision = 1 };
    arena_init(&m.changes.arena, CHANGES_BYTES_MAX);
    bool ok =
        (migration_open(&m, &error) && migration_run(&m, &error)) || failure_handle(&m, &error);
    result_output(&m);
    migrate_leases_done(&m);
    migrate_compare_restart(&m.compare);
    client_close(m.source);
    client_close(m.target);
    arena_done(&m.changes.arena);
    return ok ? CTL_EXIT_SUCCESS : ctl_report(ctl, &error);
}

/* With --from, this is live migration; without it, etcdutl's command of the same name. */
static enum ctl_exit migrate_run(struct ctl *ctl)
{
    if (!ctl->alias && !ctl_flag_is_given(&ctl->args, &ctl_from_flag) &&
        !ctl_flag_is_given(&ctl->args, &ctl_offline_data_dir_flag))
        return ctl_report_format(ctl, CTL_EXIT_BAD_ARGS,
                                 "migrate needs --from: the endpoints of the source cluster");
    return ctl_flag_is_given(&ctl->args, &ctl_from_flag) ? migrate_from_source(ctl)
                                                         : ctl_offline_run(ctl);
}

const struct ctl_command ctl_migrate_command = {
    .name = "migrate",
    .summary = "Migrates from a live cluster, preserving revisions",
    .details = "--endpoints is the new cluster, created from a snapshot of the old one with\n"
               "`snapshot restore --keep-revisions`. Either cluster may be etcd:\n"
               "    holdfastctl --endpoints new:2379 migrate --from old:2379 --take-over\n"
               "Replicates changes and continuously compares all keys, until the cutover or until\n"
               "another migrate command starts. With --data-dir instead of --from, it is a no-op\n"
               "that stands in for etcdutl's migrate.",
    .is_action = true,
    .run = migrate_run,
    .flags = CTL_COMMAND_FLAGS(
        &ctl_from_flag, &take_over_flag, &migrate_max_pause_flag, &migrate_reopen_flag,
        &ctl_from_user_flag, &ctl_from_password_flag, &ctl_from_cacert_flag, &ctl_from_cert_flag,
        &ctl_from_key_flag, &ctl_offline_data_dir_flag, &target_version_flag, &migrate_force_flag),
};
