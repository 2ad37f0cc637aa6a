/* Replays the source's changes on the target, preserving their revisions. */
#include <inttypes.h>
#include <string.h>

#include "tools/ctl/migrate/migrate.h"

enum {
    BATCH_BYTES_MAX = 1 << 20, /* a larger change is sent on its own */
    OP_OVERHEAD_BYTES = 32,
    /* Once a second is too rare: a busy source can write, and compact, a small quota in that time.
     */
    COMPACTION_CHECK_BYTES = 1 << 20,
    DELETES_SINGLE_MAX = 64, /* more are sent as ranges: one request may have deleted millions */
};

#define DIVERGED_TEXT                                                                          \
    "the target has diverged from the source: another client wrote to it, or a lease expired " \
    "there; recreate it from a snapshot"

static bool no_memory(struct ctl_error *ret_error)
{
    return ctl_fail(ret_error, CTL_EXIT_ERROR, "out of memory");
}

/* ---- sending ---- */

static void batch_clear(struct migrate_changes *c)
{
    c->count = c->bytes = 0;
    arena_reset(&c->arena);
}

static bool send_replay(struct migration *m, size_t from, struct client_error *ret_why)
{
    CTL_ARENA(arena);
    struct migrate_changes *c = &m->changes;
    Holdfastpb__ReplayRequest request = HOLDFASTPB__REPLAY_REQUEST__INIT;
    request.changes = c->items + from;
    request.n_changes = c->count - from;
    return client_ask(m->target, &migrate_replay_method, &request.base, &arena, ret_why);
}

/* Sends plain transactions to an etcd target, which cannot check the revisions itself. */
static bool send_transactions(struct migration *m, size_t from, struct client_error *ret_why)
{
    struct migrate_changes *c = &m->changes;
    for (size_t i = from; i < c->count; i++) {
        CTL_ARENA(arena);
        const Etcdserverpb__TxnResponse *response =
            client_ask(m->target, &client_kv_txn, &c->items[i]->txn->base, &arena, ret_why);
        if (!response)
            return false;
        int64_t revision = response->header->revision;
        if (!response->succeeded)
            migrate_compare_restart(&m->compare); /* an earlier attempt came first, or a client */
        if (revision != c->items[i]->revision) {
            *ret_why = (struct client_error){
                .code = GRPC_FAILED_PRECONDITION,
                .message = DIVERGED_TEXT,
            };
            return false;
        }
    }
    return true;
}

/* Recovers from a failed call, which may have applied some of its changes. The target's revision
 * shows where to resume, but another client may have written those revisions, so the comparison of
 * all keys starts over. */
static bool batch_recover(struct migration *m, const struct client_error *why,
                          struct ctl_error *ret_error)
{
    int64_t before = m->revision;
    if (!migrate_revision_get(m, m->target, &m->revision, ret_error))
        return false;
    migrate_compare_restart(&m->compare);
    if (m->target_is_etcd && !why->is_unsent &&
        (why->code == GRPC_UNAVAILABLE || why->code == GRPC_DEADLINE_EXCEEDED))
        fputs("Warning: a request to etcd got no response. If it is delayed until after the "
              "cutover, it can recreate a deleted key; restart etcd's members, and any proxy in "
              "front of them, before clients use them\n",
              m->ctl->errors);
    return m->revision > before || migrate_should_retry(m, why) ||
           migrate_call_failed(why, ret_error);
}

bool migrate_changes_send(struct migration *m, struct ctl_error *ret_error)
{
    struct migrate_changes *c = &m->changes;
    struct client_error why = { 0 };
    size_t from = 0;
    while (from < c->count) {
        bool ok = m->target_is_etcd ? send_transactions(m, from, &why) : send_replay(m, from, &why);
        if (ok)
            m->revision = c->items[c->count - 1]->revision;
        else if (!batch_recover(m, &why, ret_error))
            return false;
        while (from < c->count && c->items[from]->revision <= m->revision)
            from++;
        if (m->revision > c->items[c->count - 1]->revision)
            return ctl_fail(ret_error, CTL_EXIT_ERROR,
                            "another client is writing to the target: it is at revision %" PRId64
                            ", ahead of the source's %" PRId64
                            "; recreate the target from a snapshot, and keep clients away from it",
                            m->revision, c->items[c->count - 1]->revision);
    }
    c->unchecked_bytes += c->bytes;
    batch_clear(c);
    if (c->unchecked_bytes < COMPACTION_CHECK_BYTES)
        return true;
    c->unchecked_bytes = 0;
    return migrate_compaction_copy(m, ret_error);
}

/* ---- batching ---- */

static bool copy(struct arena *arena, ProtobufCBinaryData from, ProtobufCBinaryData *ret_to)
{
    struct slice copied = { 0 };
    bool ok = arena_copy(arena, slice_of_pb(from), &copied);
    *ret_to = pb_of_slice(copied);
    return ok;
}

/* Appends an operation to the change, which must have capacity for it. Returns NULL if out of
 * memory. */
static Etcdserverpb__RequestOp *op_add(struct migrate_changes *c, Holdfastpb__Replay *change)
{
    Etcdserverpb__RequestOp *op = arena_alloc(&c->arena, sizeof *op);
    if (op == NULL)
        return NULL;
    etcdserverpb__request_op__init(op);
    change->txn->success[change->txn->n_success++] = op;
    return op;
}

static bool put_add(struct migration *m, Holdfastpb__Replay *change, const Mvccpb__KeyValue *kv,
                    struct ctl_error *ret_error)
{
    struct migrate_changes *c = &m->changes;
    Etcdserverpb__RequestOp *op = op_add(c, change);
    Etcdserverpb__PutRequest *put = arena_alloc(&c->arena, sizeof *put);
    if (op == NULL || put == NULL)
        return no_memory(ret_error);
    etcdserverpb__put_request__init(put);
    put->lease = kv->lease;
    op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    op->request_put = put;
    if (!copy(&c->arena, kv->key, &put->key) || !copy(&c->arena, kv->value, &put->value))
        return no_memory(ret_error);
    return kv->lease == 0 || migrate_lease_ensure(m, kv->lease, ret_error);
}

/* Adds a delete of the key, or of the range from it to `last` inclusive. */
static bool delete_add(struct migrate_changes *c, Holdfastpb__Replay *change,
                       ProtobufCBinaryData key, const ProtobufCBinaryData *last,
                       struct ctl_error *ret_error)
{
    Etcdserverpb__RequestOp *op = op_add(c, change);
    Etcdserverpb__DeleteRangeRequest *del = arena_alloc(&c->arena, sizeof *del);
    if (op == NULL || del == NULL)
        return no_memory(ret_error);
    etcdserverpb__delete_range_request__init(del);
    op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
    op->request_delete_range = del;
    if (!copy(&c->arena, key, &del->key))
        return no_memory(ret_error);
    if (last == NULL)
        return true;
    del->range_end.data = arena_zalloc(&c->arena, last->len + 1);
    del->range_end.len = last->len + 1;
    if (del->range_end.data == NULL)
        return no_memory(ret_error);
    memcpy(del->range_end.data, last->data, last->len);
    return true;
}

/* Checks whether the target has exactly `wanted` keys in the range of the last operation. */
static bool deletes_match(struct migration *m, const Holdfastpb__Replay *change, size_t wanted,
                          bool *ret_match, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    const Etcdserverpb__DeleteRangeRequest *del =
        change->txn->success[change->txn->n_success - 1]->request_delete_range;
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    request.key = del->key;
    request.range_end = del->range_end;
    request.count_only = true;
    const Etcdserverpb__RangeResponse *response =
        migrate_ask(m, m->target, &client_kv_range, &request.base, &arena, ret_error);
    if (!response)
        return false;
    *ret_match = (size_t)response->count == wanted;
    return true;
}

/* The keys that one revision puts. */
struct puts {
    struct slice *keys;
    size_t count;
};

static bool puts_overlap(const struct puts *puts, struct slice first, struct slice last)
{
    for (size_t i = 0; i < puts->count; i++)
        if (slice_compare(first, puts->keys[i]) <= 0 && slice_compare(puts->keys[i], last) <= 0)
            return true;
    return false;
}

/* Adds deletes for these ascending keys: a single range if neither the target nor the revision's
 * own puts have other keys between them, or else each half recursively. The target must have all
 * earlier changes. */
static bool deletes_add(struct migration *m, Holdfastpb__Replay *change, const struct puts *puts,
                        Mvccpb__Event *const *events, size_t count, struct ctl_error *ret_error)
{
    struct migrate_changes *c = &m->changes;
    ProtobufCBinaryData first = events[0]->kv->key, last = events[count - 1]->kv->key;
    bool overlaps = puts_overlap(puts, slice_of_pb(first), slice_of_pb(last));
    if (count == 1 && overlaps) /* etcd misses this conflict between nested transactions */
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "revision %" PRId64 " both puts and deletes the key %.*s, which cannot be "
                        "replayed; recreate the target from a newer snapshot",
                        change->revision, (int)first.len, (const char *)first.data);
    if (count == 1)
        return delete_add(c, change, first, NULL, ret_error);
    if (!overlaps) {
        bool matches = true;
        if (!delete_add(c, change, first, &last, ret_error) ||
            !deletes_match(m, change, count, &matches, ret_error))
            return false;
        if (matches)
            return true;
        change->txn->n_success--;
    }
    return deletes_add(m, change, puts, events, count / 2, ret_error) &&
           deletes_add(m, change, puts, events + count / 2, count - count / 2, ret_error);
}

/* Counts the leading events that are deletes with ascending keys. */
static size_t deletes_count(Mvccpb__Event *const *events, size_t count)
{
    size_t i = 0;
    while (i < count && events[i]->type == MVCCPB__EVENT__EVENT_TYPE__DELETE &&
           (i == 0 || slice_compare(slice_of_pb(events[i - 1]->kv->key),
                                    slice_of_pb(events[i]->kv->key)) < 0))
        i++;
    return i;
}

/* etcd checks no fencing token, so an attempt that timed out could take effect after the cutover.
 * The guard is a condition on one key that holds before the change, and never after it: the key
 * exists with an older revision. If the change only creates keys, it is that one does not exist
 * yet, which holds again once that key is deleted. */
static bool guard_add(struct migrate_changes *c, Holdfastpb__Replay *change,
                      Mvccpb__Event *const *events, size_t count, struct ctl_error *ret_error)
{
    struct guard {
        Etcdserverpb__Compare exists, is_older, *both[2];
    } *g = arena_alloc(&c->arena, sizeof *g);
    size_t i = 0;
    while (i + 1 < count && events[i]->kv->version == 1)
        i++;
    bool creates = events[i]->kv->version == 1;
    if (g == NULL)
        return no_memory(ret_error);
    etcdserverpb__compare__init(&g->exists);
    if (!copy(&c->arena, events[i]->kv->key, &g->exists.key))
        return no_memory(ret_error);
    g->is_older = g->exists;
    g->exists.target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__VERSION;
    g->exists.target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_VERSION;
    g->exists.result = creates ? ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL
                               : ETCDSERVERPB__COMPARE__COMPARE_RESULT__GREATER;
    g->is_older.target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__MOD;
    g->is_older.target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_MOD_REVISION;
    g->is_older.result = ETCDSERVERPB__COMPARE__COMPARE_RESULT__LESS;
    g->is_older.mod_revision = change->revision;
    g->both[0] = &g->exists;
    g->both[1] = &g->is_older;
    change->txn->compare = g->both;
    change->txn->n_compare = 2;
    return true;
}

/* Adds all events of one revision as one change. */
static bool change_add(struct migration *m, Mvccpb__Event *const *events, size_t count,
                       struct ctl_error *ret_error)
{
    struct migrate_changes *c = &m->changes;
    Holdfastpb__Replay *change = arena_alloc(&c->arena, sizeof *change);
    Etcdserverpb__TxnRequest *txn = arena_alloc(&c->arena, sizeof *txn);
    if (change == NULL || txn == NULL)
        return no_memory(ret_error);
    holdfastpb__replay__init(change);
    etcdserverpb__txn_request__init(txn);
    change->revision = events[0]->kv->mod_revision;
    change->migration_id = m->id;
    change->step_case = HOLDFASTPB__REPLAY__STEP_TXN;
    change->txn = txn;
    txn->success = arena_alloc(&c->arena, count * sizeof(void *));
    struct puts puts = { .keys = arena_alloc(&c->arena, count * sizeof *puts.keys) };
    if (txn->success == NULL || puts.keys == NULL)
        return no_memory(ret_error);
    for (size_t i = 0; i < count; i++)
        if (events[i]->type == MVCCPB__EVENT__EVENT_TYPE__PUT)
            puts.keys[puts.count++] = slice_of_pb(events[i]->kv->key);
    for (size_t i = 0, taken = 0; i < count; i += taken) {
        size_t deletes = deletes_count(events + i, count - i);
        taken = deletes > DELETES_SINGLE_MAX ? deletes : 1;
        bool ok = deletes == 0 ? put_add(m, change, events[i]->kv, ret_error)
                               : deletes_add(m, change, &puts, events + i, taken, ret_error);
        if (!ok)
            return false;
    }
    c->items[c->count++] = change;
    return !m->target_is_etcd || guard_add(c, change, events, count, ret_error);
}

/* A lease may have more keys, scattered among others, than one transaction can name. */
static bool revocation_replay(struct migration *m, Mvccpb__Event *const *events, size_t count,
                              bool *ret_is_replayed, struct ctl_error *ret_error)
{
    *ret_is_replayed = false;
    if (count <= DELETES_SINGLE_MAX || deletes_count(events, count) < count)
        return true;
    if (!migrate_lease_replay_revoke(m, events, count, ret_is_replayed, ret_error))
        return false;
    if (!*ret_is_replayed)
        return true;
    return migrate_revision_get(m, m->target, &m->revision, ret_error) &&
           (m->revision == events[0]->kv->mod_revision ||
            ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", DIVERGED_TEXT));
}

/* Replays the events of one revision, or adds them to the batch. */
static bool revision_add(struct migration *m, Mvccpb__Event *const *events, size_t count,
                         struct ctl_error *ret_error)
{
    struct migrate_changes *c = &m->changes;
    size_t bytes = 0;
    bool is_replayed;
    for (size_t i = 0; i < count; i++)
        bytes += OP_OVERHEAD_BYTES + events[i]->kv->key.len + events[i]->kv->value.len;
    bool is_full =
        c->count == sizeof c->items / sizeof c->items[0] || c->bytes + bytes > BATCH_BYTES_MAX;
    /* Mass deletes are checked against the target, so it must be up to date first. */
    if ((is_full || count > DELETES_SINGLE_MAX) && !migrate_changes_send(m, ret_error))
        return false;
    if (!revocation_replay(m, events, count, &is_replayed, ret_error))
        return false;
    if (is_replayed)
        return true;
    c->bytes += bytes;
    return change_add(m, events, count, ret_error);
}

bool migrate_changes_add(struct migration *m, const Etcdserverpb__WatchResponse *r,
                         struct ctl_error *ret_error)
{
    struct migrate_changes *c = &m->changes;
    for (size_t i = 0, count = 0; i < r->n_events; i += count) {
        int64_t revision = r->events[i]->kv->mod_revision;
        for (count = 1; i + count < r->n_events; count++) {
            if (r->events[i + count]->kv->mod_revision != revision)
                break;
        }
        if (revision <= (c->count > 0 ? c->items[c->count - 1]->revision : m->revision))
            continue; /* a duplicate after a reconnect */
        m->source_revision = revision > m->source_revision ? revision : m->source_revision;
        if (!revision_add(m, r->events + i, count, ret_error))
            return false;
    }
    return true;
}
