#include "tools/ctl/undo/changes.h"

#include <inttypes.h>

#include "client/stream.h"
#include "proto/etcd_error.h"
#include "tools/ctl/backup/prefix.h"
#include "tools/ctl/cluster/state.h"

#include "command.pb-c.h"
#include "watch.pb-c.h"

enum { PROGRESS_MS = 50 };

static const char compacted[] = "the cluster has compacted the revisions that are needed";

bool undo_succeeded(enum undo_err err, struct ctl_error *ret_error)
{
    if (err == UNDO_E_FULL)
        ctl_fail(ret_error, CTL_EXIT_ERROR,
                 "the changes do not fit in memory: undo them in parts, newest first, or use "
                 "`restore --prefix`");
    if (err == UNDO_E_COMPACTED)
        ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", compacted);
    return err == UNDO_OK;
}

/* Returns the revisions that span all scopes. */
static struct undo_scope span_of(const struct undo_plan *p)
{
    struct undo_scope span = p->options.scopes[0];
    for (size_t i = 1; i < p->options.scope_count; i++) {
        const struct undo_scope *s = &p->options.scopes[i];
        if (s->first_revision < span.first_revision)
            span.first_revision = s->first_revision;
        if (s->last_revision > span.last_revision)
            span.last_revision = s->last_revision;
    }
    return span;
}

/* ---- the cluster's history ---- */

static bool watch_fail(const Etcdserverpb__WatchResponse *r, struct ctl_error *ret_error)
{
    ctl_fail(ret_error, CTL_EXIT_ERROR, "%s",
             r->compact_revision > 0 ? compacted : r->cancel_reason);
    if (strstr(r->cancel_reason, etcd_error_text(ETCD_E_PERMISSION_DENIED)) != NULL)
        error_append(&ret_error->cause,
                     ": undo must read all keys, because a transaction may reach beyond the "
                     "prefix. Run it as a user who may, or use `restore --prefix`");
    return false;
}

static bool response_read(struct undo_plan *p, const Etcdserverpb__WatchResponse *r,
                          struct ctl_error *ret_error)
{
    if (r->canceled || r->header == NULL)
        return watch_fail(r, ret_error);
    int64_t revision = r->header->revision; /* of a progress notification */
    for (size_t i = 0; i < r->n_events; i++) {
        const Mvccpb__KeyValue *kv = r->events[i]->kv, *previous = r->events[i]->prev_kv;
        if (kv == NULL)
            return ctl_fail(ret_error, CTL_EXIT_ERROR, "the server's response is incomplete");
        revision = kv->mod_revision;
        struct undo_event event = { .key = slice_of_pb(kv->key),
                                    .revision = revision,
                                    .shape = UNDO_UNCHECKED,
                                    .version = kv->version,
                                    .value = slice_of_pb(kv->value),
                                    .lease = kv->lease,
                                    .has_previous = previous != NULL };
        if (previous != NULL) {
            event.previous = slice_of_pb(previous->value);
            event.previous_lease = previous->lease;
        }
        if (!undo_succeeded(undo_plan_add(p, &event), ret_error))
            return false;
    }
    return r->created || r->fragment || undo_succeeded(undo_plan_advance(p, revision), ret_error);
}

static bool watch_create(struct client_stream *stream, const struct undo_plan *p)
{
    static const uint8_t zero[1];
    Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
    Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
    create.key = create.range_end = pb_of_slice(slice_of(zero, 1));
    create.start_revision = p->known_revision + 1;
    create.prev_kv = create.start_revision <= span_of(p).last_revision;
    create.fragment = true;
    request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
    request.create_request = &create;
    return client_stream_send(stream, &request.base, false);
}

/* The server answers a progress request only once the watch has caught up. */
static bool watch_read(struct client_stream *stream, int64_t revision, struct undo_plan *p,
                       struct ctl_error *ret_error)
{
    Etcdserverpb__WatchProgressRequest progress = ETCDSERVERPB__WATCH_PROGRESS_REQUEST__INIT;
    Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
    request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_PROGRESS_REQUEST;
    request.progress_request = &progress;
    bool ok =
        watch_create(stream, p) || ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot start a watch");
    while (ok && p->known_revision < revision) {
        ProtobufCMessage *message;
        struct client_error why;
        switch (client_stream_next(stream, clock_now_ms() + PROGRESS_MS, &message, &why)) {
        case CLIENT_STREAM_MESSAGE:
            ok = response_read(p, (const Etcdserverpb__WatchResponse *)message, ret_error);
            protobuf_c_message_free_unpacked(message, NULL);
            break;
        case CLIENT_STREAM_TIMEOUT:
            client_stream_send(stream, &request.base, false);
            break;
        case CLIENT_STREAM_ENDED:
            return ctl_error_of_call(&why, ret_error);
        }
    }
    return ok;
}

static bool history_read(struct client *client, int64_t revision, struct undo_plan *p,
                         struct ctl_error *ret_error)
{
    struct client_stream *stream;
    struct client_error why;
    if (revision <= p->known_revision)
        return true;
    if (!client_stream_open(client, &client_watch, &stream, &why))
        return ctl_error_of_call(&why, ret_error);
    bool ok = watch_read(stream, revision, p, ret_error);
    client_stream_close(stream);
    return ok;
}

/* The second watch does without previous values. */
bool undo_changes_update(struct client *client, struct undo_plan *p, struct ctl_error *ret_error)
{
    struct revert_cluster now;
    return history_read(client, span_of(p).last_revision, p, ret_error) &&
           revert_cluster_read(client, &now, ret_error) &&
           history_read(client, now.revision, p, ret_error);
}

/* A member notes its revision every ten seconds. The period is widened to those samples. */
static bool period_estimate(const struct ctl *ctl, struct undo_period period,
                            struct undo_scope *scope, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    const Holdfastpb__MemberStatsRequest request = HOLDFASTPB__MEMBER_STATS_REQUEST__INIT;
    const Holdfastpb__MemberStatsResponse *r =
        ctl_call(ctl, &ctl_member_stats, &request.base, &arena, ret_error);
    if (!r)
        return false;
    bool has_start = period.since_ms == 0, has_end = period.until_ms == 0;
    for (size_t i = 0; i < r->n_samples && r->samples[i]->revision > 0; i++) {
        const Holdfastpb__Sample *s = r->samples[i];
        if (s->unix_ms < period.since_ms) {
            scope->first_revision = s->revision + 1;
            has_start = true;
        }
        has_end |= s->unix_ms <= period.until_ms;
        if (period.until_ms != 0 && s->unix_ms > period.until_ms &&
            s->revision < scope->last_revision)
            scope->last_revision = s->revision;
    }
    if (!has_start || !has_end)
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "without --repository, times are known only for the last hour, and since "
                        "this member started: give a later time, or a revision, such as the "
                        "mod_revision that `get -w json` shows for a key written just before");
    fputs("Warning: without --repository, the period may be up to 10 s longer at each end\n",
          ctl->errors);
    return true;
}

/* ---- the archive ---- */

struct listener {
    struct undo_plan *plan;
    struct replay *replay;
    struct arena scratch;
    int64_t revision; /* that `shape` describes */
    enum undo_shape shape;
    enum undo_err err;
};

/* Whether the branch changes keys with one DeleteRange at most. */
static bool is_one_deletion(Etcdserverpb__RequestOp **ops, size_t count)
{
    size_t deletions = 0, reads = 0;
    for (size_t i = 0; i < count; i++) {
        deletions += ops[i]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
        reads += ops[i]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
    }
    return deletions <= 1 && deletions + reads == count;
}

static enum undo_shape shape_of(struct slice payload)
{
    Holdfastpb__Command *c = holdfastpb__command__unpack(NULL, payload.size, payload.data);
    bool is_range = c != NULL && (c->command_case == HOLDFASTPB__COMMAND__COMMAND_DELETE_RANGE ||
                                  (c->command_case == HOLDFASTPB__COMMAND__COMMAND_TXN &&
                                   is_one_deletion(c->txn->success, c->txn->n_success) &&
                                   is_one_deletion(c->txn->failure, c->txn->n_failure)));
    holdfastpb__command__free_unpacked(c, NULL);
    return is_range ? UNDO_RANGE_DELETION : UNDO_TRANSACTION;
}

/* This cannot wait, because the replay keeps only the history of the current segment. */
static bool previous_read(struct listener *l, struct undo_event *event)
{
    struct kv_view *view = replay_view(l->replay);
    struct kv_record record;
    arena_reset(&l->scratch);
    bool ok = view != NULL &&
              kv_view_get(view, event->key, event->revision - 1, true, &l->scratch, &record,
                          &event->has_previous) == KV_OK &&
              event->has_previous && arena_copy(&l->scratch, record.value, &event->previous);
    event->previous_lease = ok ? record.lease : 0;
    kv_view_close(view);
    return ok;
}

static bool on_change(void *owner, const struct kv_record *record, const struct entry_header *entry,
                      struct slice payload)
{
    struct listener *l = owner;
    struct undo_event event = { .key = record->key,
                                .revision = record->mod.main,
                                .user = entry->user,
                                .version = record->version,
                                .value = record->value,
                                .lease = record->lease };
    if (event.version != 1 && undo_plan_may_select(l->plan, event.revision, event.user)) {
        if (event.version == 0 && l->revision != event.revision) {
            l->revision = event.revision;
            l->shape = shape_of(payload);
        }
        event.shape = l->shape;
        if (!previous_read(l, &event))
            l->err = UNDO_E_COMPACTED;
    }
    if (l->err == UNDO_OK)
        l->err = undo_plan_add(l->plan, &event);
    return l->err == UNDO_OK;
}

static struct recovery_target target_at(uint64_t wall_ms)
{
    return (struct recovery_target){ .kind = RECOVERY_TARGET_TIME,
                                     .wall_ms = wall_ms,
                                     .now_ms = source_now_ms() };
}

/* Plans a replay up to the last state before the scope. */
static bool start_find(struct source *s, uint64_t since_ms, int64_t first_revision,
                       struct plan *ret_plan, struct ctl_error *ret_error)
{
    struct recovery_target start = { .kind = RECOVERY_TARGET_REVISION,
                                     .revision = first_revision - 1 };
    if (since_ms != 0)
        start = target_at(since_ms - 1);
    if (!recovery_target_load(&start, &s->catalog))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message);
    const struct base *oldest = &s->catalog.bases[0];
    if (!recovery_target_follows(&start, oldest) && oldest->revision > 1)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "the archive begins only at revision %" PRId64,
                        oldest->revision);
    if (!recovery_target_follows(&start, oldest))
        start =
            (struct recovery_target){ .kind = RECOVERY_TARGET_ENTRY, .index = oldest->pos.index };
    return plan_make(&s->catalog, &start, ret_plan, &s->error) ||
           ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message);
}

static bool log_read(struct source *s, struct listener *l, struct undo_period period,
                     struct ctl_error *ret_error)
{
    const struct recovery_target until = target_at(period.until_ms);
    const struct recovery_target latest = { .kind = RECOVERY_TARGET_LATEST };
    struct undo_scope *scope = l->plan->options.scopes;
    if (period.since_ms != 0)
        scope->first_revision = replay_state(l->replay)->revision + 1;
    if (period.until_ms != 0) {
        if (!source_replay_continue(s, l->replay, &until, on_change, l, ret_error))
            return false;
        if (replay_state(l->replay)->revision < scope->last_revision)
            scope->last_revision = replay_state(l->replay)->revision;
    }
    if (l->err == UNDO_OK &&
        !source_replay_continue(s, l->replay, &latest, on_change, l, ret_error))
        return false;
    if (l->err == UNDO_E_COMPACTED)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot read the old values from the archive");
    int64_t end = replay_state(l->replay)->revision;
    return undo_succeeded(l->err, ret_error) &&
           undo_succeeded(undo_plan_advance(l->plan, end), ret_error) &&
           (end >= span_of(l->plan).last_revision ||
            ctl_fail(ret_error, CTL_EXIT_ERROR, "the archive ends at revision %" PRId64, end));
}

static bool archive_read(struct ctl *ctl, struct revert_cluster cluster, struct undo_period period,
                         struct undo_plan *p, struct ctl_error *ret_error)
{
    const Etcdserverpb__ResponseHeader header = { .cluster_id = cluster.id };
    const struct undo_options options = p->options;
    struct listener l = { .plan = p };
    struct source s;
    struct plan plan;
    undo_plan_done(p);
    undo_plan_init(p, &options);
    arena_init(&l.scratch, UNDO_BYTES_MAX);
    bool ok = source_open(&s, ctl, ret_error) && source_cluster_check(&s, &header, ret_error) &&
              prefix_await_revision(&s, cluster.revision, ret_error) &&
              start_find(&s, period.since_ms, span_of(p).first_revision, &plan, ret_error) &&
              source_replay(&s, &plan, NULL, NULL, &l.replay, ret_error) &&
              log_read(&s, &l, period, ret_error);
    arena_done(&l.scratch);
    replay_close(l.replay);
    source_close(&s);
    return ok;
}

/* ---- choosing between them ---- */

bool undo_has_archive(const struct ctl *ctl)
{
    return ctl_flag_text(&ctl->args, &source_repository_flag)[0] != '\0';
}

static bool history_suggest(struct ctl_error *ret_error)
{
    return error_append(&ret_error->cause, "\nTo use only the cluster's own history, which "
                                           "records no users, pass --repository=''");
}

bool undo_changes_read_archive(struct ctl *ctl, struct client *client, struct undo_plan *p,
                               struct ctl_error *ret_error)
{
    struct revert_cluster cluster;
    return revert_cluster_read(client, &cluster, ret_error) &&
           (archive_read(ctl, cluster, (struct undo_period){ 0 }, p, ret_error) ||
            history_suggest(ret_error));
}

bool undo_changes_read(struct ctl *ctl, struct client *client, struct undo_period period,
                       struct undo_plan *p, struct ctl_error *ret_error)
{
    struct revert_cluster cluster;
    bool has_time = period.since_ms != 0 || period.until_ms != 0, has_user = false;
    if (!revert_cluster_read(client, &cluster, ret_error))
        return false;
    if (span_of(p).first_revision > cluster.revision || period.since_ms > source_now_ms())
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "--since is in the future: check the date and time zone, or give a "
                        "revision up to %" PRId64,
                        cluster.revision);
    for (size_t i = 0; i < p->options.scope_count; i++) {
        struct undo_scope *scope = &p->options.scopes[i];
        has_user |= scope->user.size > 0;
        if (scope->last_revision > cluster.revision)
            scope->last_revision = cluster.revision;
    }
    if (has_user || (has_time && undo_has_archive(ctl)))
        return archive_read(ctl, cluster, period, p, ret_error) || history_suggest(ret_error);
    if (has_time && !period_estimate(ctl, period, p->options.scopes, ret_error))
        return false;
    p->known_revision = span_of(p).first_revision - 1;
    if (undo_changes_update(client, p, ret_error))
        return true;
    if (strcmp(ret_error->cause.message, compacted) != 0)
        return false;
    return undo_has_archive(ctl)
               ? archive_read(ctl, cluster, period, p, ret_error)
               : error_append(
                     &ret_error->cause,
                     ": pass --repository, or start at a later revision with --prefix and --since");
}
