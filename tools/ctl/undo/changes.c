#include "tools/ctl/undo/changes.h"

#include <inttypes.h>

#include "client/stream.h"
#include "tools/ctl/backup/prefix.h"
#include "tools/ctl/cluster/state.h"

#include "watch.pb-c.h"

enum { PROGRESS_MS = 50 };

bool undo_too_large(struct ctl_error *ret_error)
{
    return ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "the changes do not fit in memory: undo them in parts with a longer --prefix, "
                    "or use `restore --prefix`");
}

/* ---- the cluster's history ---- */

static const char compacted[] = "the cluster has compacted the revisions that are needed";

static bool response_read(struct undo_plan *p, const Etcdserverpb__WatchResponse *r,
                          struct ctl_error *ret_error)
{
    if (r->canceled || r->header == NULL)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s",
                        r->compact_revision > 0 ? compacted : r->cancel_reason);
    int64_t revision = r->header->revision; /* of a progress notification */
    for (size_t i = 0; i < r->n_events; i++) {
        const Mvccpb__KeyValue *kv = r->events[i]->kv, *previous = r->events[i]->prev_kv;
        if (kv == NULL)
            return ctl_fail(ret_error, CTL_EXIT_ERROR, "the server's response is incomplete");
        revision = kv->mod_revision;
        struct undo_change change =
            undo_change_classify(&p->scope, revision, kv->version, (struct slice){ 0 });
        change.key = slice_of_pb(kv->key);
        change.value = slice_of_pb(kv->value);
        if (change.is_bad && previous == NULL)
            return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", compacted);
        if (change.is_bad) {
            change.previous = slice_of_pb(previous->value);
            change.had_lease = previous->lease != 0;
        }
        if (!undo_plan_add(p, change))
            return undo_too_large(ret_error);
    }
    if (!r->created && !r->fragment && revision > p->known_revision)
        p->known_revision = revision;
    return true;
}

static bool watch_create(struct client_stream *stream, struct undo_plan *p)
{
    static const uint8_t zero[1];
    Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
    Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
    struct slice end;
    if (!arena_copy(&p->arena, p->scope.prefix, &end))
        return false;
    create.range_end = pb_of_slice(end);
    while (create.range_end.len > 0 && ++create.range_end.data[create.range_end.len - 1] == 0)
        create.range_end.len--;
    if (create.range_end.len == 0)
        create.range_end = pb_of_slice(slice_of(zero, 1));
    create.key = pb_of_slice(p->scope.prefix.size > 0 ? p->scope.prefix : slice_of(zero, 1));
    create.start_revision = p->known_revision + 1;
    create.prev_kv = create.start_revision <= p->scope.last_revision;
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

bool undo_changes_update(struct client *client, struct undo_plan *p, struct ctl_error *ret_error)
{
    struct revert_cluster now;
    struct client_stream *stream;
    struct client_error why;
    if (!revert_cluster_read(client, &now, ret_error))
        return false;
    if (now.revision <= p->known_revision)
        return true;
    if (!client_stream_open(client, &client_watch, &stream, &why))
        return ctl_error_of_call(&why, ret_error);
    bool ok = watch_read(stream, now.revision, p, ret_error);
    client_stream_close(stream);
    return ok;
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
    bool is_full;
};

static bool on_change(void *owner, const struct kv_record *record, const struct entry_header *entry)
{
    struct listener *l = owner;
    const struct undo_scope *scope = &l->plan->scope;
    struct undo_change change =
        undo_change_classify(scope, record->mod.main, record->version, entry->user);
    change.key = record->key;
    change.value = record->value;
    l->is_full = slice_has_prefix(record->key, scope->prefix) && !undo_plan_add(l->plan, change);
    return !l->is_full;
}

static bool previous_values_read(struct replay *replay, struct undo_plan *p)
{
    struct kv_view *view = replay_view(replay);
    struct arena scratch;
    bool ok = view != NULL;
    arena_init(&scratch, UNDO_BYTES_MAX);
    for (size_t i = 0; ok && i < p->change_count; i++) {
        struct undo_change *c = &p->changes[i];
        struct kv_record record;
        bool found;
        if (!c->is_bad)
            continue;
        arena_reset(&scratch);
        ok = kv_view_get(view, c->key, c->revision - 1, true, &scratch, &record, &found) == KV_OK &&
             found && arena_copy(&p->arena, record.value, &c->previous);
        c->had_lease = ok && record.lease != 0;
    }
    arena_done(&scratch);
    kv_view_close(view);
    return ok;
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
    const struct recovery_target latest = { .kind = RECOVERY_TARGET_LATEST };
    struct recovery_target start = { .kind = RECOVERY_TARGET_REVISION,
                                     .revision = first_revision - 1 };
    if (since_ms != 0)
        start = target_at(since_ms - 1);
    if (!recovery_target_load(&start, &s->catalog))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message);
    const struct base *oldest = &s->catalog.bases[0];
    if (!recovery_target_follows(&start, oldest) && oldest->revision > 1)
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "the current timeline begins only at revision %" PRId64
                        "; to go back before a failover or restore, use `restore --prefix`",
                        oldest->revision);
    if (!recovery_target_follows(&start, oldest))
        start =
            (struct recovery_target){ .kind = RECOVERY_TARGET_ENTRY, .index = oldest->pos.index };
    return (plan_check_timeline(&s->catalog, &latest, &s->error) &&
            plan_make(&s->catalog, &start, ret_plan, &s->error)) ||
           ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message);
}

static bool log_read(struct source *s, struct replay *replay, struct undo_period period,
                     struct undo_plan *p, struct ctl_error *ret_error)
{
    struct listener listener = { .plan = p };
    const struct recovery_target until = target_at(period.until_ms);
    const struct recovery_target latest = { .kind = RECOVERY_TARGET_LATEST };
    replay_keep_history(replay);
    if (period.since_ms != 0)
        p->scope.first_revision = replay_state(replay)->revision + 1;
    if (period.until_ms != 0) {
        if (!source_replay_continue(s, replay, &until, on_change, &listener, ret_error))
            return false;
        if (replay_state(replay)->revision < p->scope.last_revision)
            p->scope.last_revision = replay_state(replay)->revision;
    }
    if (!listener.is_full &&
        !source_replay_continue(s, replay, &latest, on_change, &listener, ret_error))
        return false;
    if (listener.is_full)
        return undo_too_large(ret_error);
    p->known_revision = replay_state(replay)->revision;
    if (p->known_revision < p->scope.last_revision)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "the archive ends at revision %" PRId64,
                        p->known_revision);
    return previous_values_read(replay, p) ||
           ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "cannot read the old values, or they do not fit in memory");
}

static bool archive_read(struct ctl *ctl, struct revert_cluster cluster, struct undo_period period,
                         struct undo_plan *p, struct ctl_error *ret_error)
{
    const Etcdserverpb__ResponseHeader header = { .cluster_id = cluster.id };
    struct source s;
    struct plan plan;
    struct replay *replay = NULL;
    bool ok = source_open(&s, ctl, ret_error) && source_cluster_check(&s, &header, ret_error) &&
              prefix_await_revision(&s, cluster.revision, ret_error) &&
              start_find(&s, period.since_ms, p->scope.first_revision, &plan, ret_error) &&
              source_replay(&s, &plan, NULL, NULL, &replay, ret_error) &&
              log_read(&s, replay, period, p, ret_error);
    replay_close(replay);
    source_close(&s);
    return ok;
}

/* ---- choosing between them ---- */

bool undo_has_archive(const struct ctl *ctl)
{
    return ctl_flag_text(&ctl->args, &source_repository_flag)[0] != '\0';
}

bool undo_changes_read(struct ctl *ctl, struct client *client, struct undo_period period,
                       struct undo_plan *p, struct ctl_error *ret_error)
{
    struct revert_cluster cluster;
    bool has_time = period.since_ms != 0 || period.until_ms != 0;
    if (!revert_cluster_read(client, &cluster, ret_error))
        return false;
    if (p->scope.first_revision > cluster.revision || period.since_ms > source_now_ms())
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "--since is in the future: check the date and time zone, or give a "
                        "revision up to %" PRId64,
                        cluster.revision);
    if (p->scope.last_revision > cluster.revision)
        p->scope.last_revision = cluster.revision;
    if (p->scope.user.size > 0 || (has_time && undo_has_archive(ctl)))
        return archive_read(ctl, cluster, period, p, ret_error) ||
               error_append(&ret_error->cause, "\nTo use only the cluster's own history, which "
                                               "records no users, pass --repository=''");
    if (has_time && !period_estimate(ctl, period, &p->scope, ret_error))
        return false;
    p->known_revision = p->scope.first_revision - 1;
    if (undo_changes_update(client, p, ret_error))
        return true;
    if (strcmp(ret_error->cause.message, compacted) != 0)
        return false;
    p->change_count = 0;
    return undo_has_archive(ctl)
               ? archive_read(ctl, cluster, period, p, ret_error)
               : error_append(
                     &ret_error->cause,
                     ": pass --repository, or start at a later revision with --prefix and --since");
}
