#include "tools/ctl/undo/changes.h"

#include <inttypes.h>

#include "client/stream.h"
#include "proto/etcd_error.h"
#include "tools/ctl/backup/prefix.h"
#include "tools/ctl/cluster/state.h"

#include "command.pb-c.h"
#include "incident.pb-c.h"
#include "watch.pb-c.h"

enum {
    PROGRESS_MS = 50,
    CATCH_UPS_MAX = 20, /* each one takes only as long as the log that the previous one let grow */
};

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

static bool response_read(struct undo_history *h, const Etcdserverpb__WatchResponse *r,
                          struct ctl_error *ret_error)
{
    struct undo_plan *p = h->plan;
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
                                    .is_repair = repairs_have(&h->repairs, revision),
                                    .version = kv->version,
                                    .value = slice_of_pb(kv->value),
                                    .lease = kv->lease,
                                    .has_previous = previous != NULL };
        if (previous != NULL) {
            event.previous = slice_of_pb(previous->value);
            event.previous_lease = previous->lease;
            event.previous_created = previous->create_revision;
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
static bool watch_read(struct client_stream *stream, int64_t revision, struct undo_history *h,
                       struct ctl_error *ret_error)
{
    struct undo_plan *p = h->plan;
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
            ok = response_read(h, (const Etcdserverpb__WatchResponse *)message, ret_error);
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

static bool history_read(struct undo_history *h, int64_t revision, struct ctl_error *ret_error)
{
    struct client_stream *stream;
    struct client_error why;
    if (revision <= h->plan->known_revision)
        return true;
    if (!client_stream_open(h->client, &client_watch, &stream, &why))
        return ctl_error_of_call(&why, ret_error);
    bool ok = watch_read(stream, revision, h, ret_error);
    client_stream_close(stream);
    return ok;
}

/* The second watch does without previous values. */
static bool cluster_read(struct undo_history *h, struct ctl_error *ret_error)
{
    struct revert_cluster now;
    return history_read(h, span_of(h->plan).last_revision, ret_error) &&
           revert_cluster_read(h->client, &now, ret_error) &&
           history_read(h, now.revision, ret_error);
}

/* A server that does not know the method has no repairs. */
static bool repairs_read(struct undo_history *h, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    const Holdfastpb__RepairsRequest request = HOLDFASTPB__REPAIRS_REQUEST__INIT;
    struct client_error why;
    const Holdfastpb__RepairsResponse *r =
        client_ask(h->client, &client_repairs, &request.base, &arena, &why);
    if (r == NULL)
        return why.code == GRPC_UNIMPLEMENTED || ctl_error_of_call(&why, ret_error);
    if (r->n_first_revisions != r->n_last_revisions || r->n_first_revisions > REPAIR_RUNS_MAX)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "the server's list of repairs is malformed");
    h->repairs.count = r->n_first_revisions;
    for (size_t i = 0; i < h->repairs.count; i++)
        h->repairs.runs[i] = (struct repair_run){ r->first_revisions[i], r->last_revisions[i] };
    return true;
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
    if (!has_start || !has_end) {
        char first[TIME_SPEC_TEXT_BYTES];
        bool has_samples = r->n_samples > 0 && r->samples[0]->revision > 0;
        return ctl_fail(
            ret_error, CTL_EXIT_ERROR,
            "without --repository, this member knows times only from %s on: give a later time, or "
            "a revision, such as the mod_revision that `get -w json` shows for a key written just "
            "before",
            time_spec_format(has_samples ? r->samples[0]->unix_ms + 1 : source_now_ms(), first));
    }
    fputs("Warning: without --repository, the period may be up to 10 s longer at each end\n",
          ctl->errors);
    return true;
}

/* ---- the archive ---- */

/* Is open only while it is read, so that no copy of the data is left behind at a prompt. */
struct listener {
    struct undo_history *history;
    struct source source;
    struct replay *replay; /* NULL: not open */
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
    event->previous_created = ok ? record.create_revision : 0;
    kv_view_close(view);
    return ok;
}

static bool on_change(void *owner, const struct kv_record *record, const struct entry_header *entry,
                      struct slice payload)
{
    struct listener *l = owner;
    const struct undo_history *h = l->history;
    struct undo_event event = { .key = record->key,
                                .revision = record->mod.main,
                                .user = entry->user,
                                .version = record->version,
                                .value = record->value,
                                .lease = record->lease };
    event.is_repair = machine_command_case(payload) == HOLDFASTPB__COMMAND__COMMAND_REPAIR;
    event.ends_lease = machine_command_case(payload) == HOLDFASTPB__COMMAND__COMMAND_LEASE_REVOKE;
    if (h->observe != NULL)
        h->observe(h->owner, &event, entry->wall_ms);
    if (event.revision <= h->plan->known_revision)
        return true;
    if (event.version != 1 && undo_plan_may_select(h->plan, &event)) {
        if (event.version == 0 && l->revision != event.revision) {
            l->revision = event.revision;
            l->shape = shape_of(payload);
        }
        event.shape = l->shape;
        if (!previous_read(l, &event))
            l->err = UNDO_E_COMPACTED;
    }
    if (l->err == UNDO_OK)
        l->err = undo_plan_add(h->plan, &event);
    return l->err == UNDO_OK;
}

static struct recovery_target target_at(uint64_t wall_ms)
{
    return (struct recovery_target){ .kind = RECOVERY_TARGET_TIME,
                                     .wall_ms = wall_ms,
                                     .now_ms = source_now_ms() };
}

/* Plans a replay up to `start`, or to the beginning of the archive if that has no later revision
 * than `known_revision`. */
static bool start_find(struct source *s, struct recovery_target start, int64_t known_revision,
                       struct plan *ret_plan, struct ctl_error *ret_error)
{
    if (!recovery_target_load(&start, &s->catalog))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message);
    const struct base *oldest = &s->catalog.bases[0];
    if (!recovery_target_follows(&start, oldest) && oldest->revision > 1 &&
        oldest->revision > known_revision)
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "the archive begins only at revision %" PRId64
                        ", so the earliest --since is %" PRId64,
                        oldest->revision, oldest->revision + 1);
    if (!recovery_target_follows(&start, oldest))
        start =
            (struct recovery_target){ .kind = RECOVERY_TARGET_ENTRY, .index = oldest->pos.index };
    return plan_make(&s->catalog, &start, ret_plan, &s->error) ||
           ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message);
}

/* Opens a replay that ends before since_ms, or else at or before the plan's known revision. */
static bool archive_open(struct listener *l, uint64_t since_ms, struct ctl_error *ret_error)
{
    const struct undo_history *h = l->history;
    struct source *s = &l->source;
    struct revert_cluster cluster;
    struct plan plan;
    int64_t known = h->plan->known_revision;
    struct recovery_target start = { .kind = RECOVERY_TARGET_REVISION, .revision = known };
    if (since_ms != 0 || h->observe != NULL)
        start = target_at((since_ms != 0 ? since_ms : h->observed_ms) - 1);
    return revert_cluster_read(h->client, &cluster, ret_error) &&
           source_open(s, h->ctl, ret_error) &&
           source_cluster_check(s, &(Etcdserverpb__ResponseHeader){ .cluster_id = cluster.id },
                                ret_error) &&
           prefix_await_revision(s, cluster.revision, ret_error) &&
           start_find(s, start, known, &plan, ret_error) &&
           source_replay(s, &plan, NULL, NULL, &l->replay, ret_error) &&
           (h->observe == NULL || replay_state(l->replay)->revision <= known ||
            ctl_fail(ret_error, CTL_EXIT_ERROR,
                     "the incident's time does not match the archive's: give its revisions with "
                     "--prefix, --since and --until"));
}

/* Adds to the catalog what the cluster has written since it was opened. */
static bool archive_refresh(struct listener *l, struct ctl_error *ret_error)
{
    struct source *s = &l->source;
    struct revert_cluster cluster;
    const struct recovery_target position = { .kind = RECOVERY_TARGET_ENTRY,
                                              .index = replay_state(l->replay)->applied.index };
    return revert_cluster_read(l->history->client, &cluster, ret_error) &&
           prefix_await_revision(s, cluster.revision, ret_error) &&
           (recovery_target_load(&position, &s->catalog) ||
            ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message));
}

static void archive_close(struct listener *l)
{
    arena_done(&l->scratch);
    replay_close(l->replay);
    if (l->source.ctl != NULL)
        source_close(&l->source);
}

static bool log_read(struct listener *l, struct undo_period period, struct ctl_error *ret_error)
{
    const struct recovery_target until = target_at(period.until_ms);
    const struct recovery_target latest = { .kind = RECOVERY_TARGET_LATEST };
    struct source *s = &l->source;
    struct undo_plan *p = l->history->plan;
    struct undo_scope *scope = p->options.scopes;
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
           undo_succeeded(undo_plan_advance(p, end), ret_error) &&
           (end >= span_of(p).last_revision ||
            ctl_fail(ret_error, CTL_EXIT_ERROR, "the archive ends at revision %" PRId64, end));
}

/* ---- choosing between them ---- */

bool undo_has_archive(const struct ctl *ctl)
{
    return ctl_flag_text(&ctl->args, &source_repository_flag)[0] != '\0';
}

/* Reads the rest from the cluster, and from the archive whatever the cluster has compacted. */
static bool catch_up(struct listener *l, struct ctl_error *ret_error)
{
    struct undo_history *h = l->history;
    for (int round = 0; !cluster_read(h, ret_error); round++) {
        if (strcmp(ret_error->cause.message, compacted) != 0)
            return false;
        if (!undo_has_archive(h->ctl))
            return error_append(
                &ret_error->cause,
                ": pass --repository, or start at a later revision with --prefix and --since");
        if (round == CATCH_UPS_MAX)
            return error_append(
                &ret_error->cause,
                ", again and again, sooner than they could be read from the "
                "archive: pause the client that compacts, and run the command again");
        undo_plan_rewind(h->plan);
        if (!(l->replay == NULL ? archive_open(l, 0, ret_error) : archive_refresh(l, ret_error)) ||
            !log_read(l, (struct undo_period){ 0 }, ret_error))
            return false;
    }
    return true;
}

static bool rest_read(struct undo_history *h, struct ctl_error *ret_error)
{
    struct listener l = { .history = h, .scratch.bytes_max = UNDO_BYTES_MAX };
    bool ok = catch_up(&l, ret_error);
    archive_close(&l);
    return ok;
}

bool undo_changes_update(struct undo_history *h, struct ctl_error *ret_error)
{
    if (undo_has_archive(h->ctl))
        return rest_read(h, ret_error);
    bool ok = cluster_read(h, ret_error) || strcmp(ret_error->cause.message, compacted) == 0;
    undo_plan_rewind(h->plan);
    return ok;
}

static bool history_suggest(struct ctl_error *ret_error)
{
    return error_append(&ret_error->cause, "\nTo use only the cluster's own history, which "
                                           "records no users, pass --repository=''");
}

static bool archive_read(struct undo_history *h, struct undo_period period,
                         struct ctl_error *ret_error)
{
    const struct undo_options options = h->plan->options;
    struct listener l = { .history = h, .scratch.bytes_max = UNDO_BYTES_MAX };
    undo_plan_done(h->plan);
    undo_plan_init(h->plan, &options);
    h->plan->known_revision = span_of(h->plan).first_revision - 1;
    h->may_lack_marks = false;
    bool ok = ((archive_open(&l, period.since_ms, ret_error) && log_read(&l, period, ret_error)) ||
               history_suggest(ret_error)) &&
              catch_up(&l, ret_error);
    archive_close(&l);
    return ok;
}

bool undo_changes_read_archive(struct undo_history *h, struct ctl_error *ret_error)
{
    return archive_read(h, (struct undo_period){ 0 }, ret_error);
}

bool undo_changes_read(struct undo_history *h, struct undo_period period,
                       struct ctl_error *ret_error)
{
    struct undo_plan *p = h->plan;
    struct revert_cluster cluster;
    bool has_time = period.since_ms != 0 || period.until_ms != 0, has_user = false;
    if (!revert_cluster_read(h->client, &cluster, ret_error) || !repairs_read(h, ret_error))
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
    if (has_user || (has_time && undo_has_archive(h->ctl)))
        return archive_read(h, period, ret_error);
    if (has_time && !period_estimate(h->ctl, period, p->options.scopes, ret_error))
        return false;
    h->may_lack_marks = span_of(p).first_revision < repairs_known_since(&h->repairs);
    if (h->may_lack_marks && undo_has_archive(h->ctl))
        return archive_read(h, period, ret_error);
    p->known_revision = span_of(p).first_revision - 1;
    return rest_read(h, ret_error);
}
