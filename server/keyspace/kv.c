/* Commands on keys: put, delete, transaction (see txn.c), compaction. */
#include "base/assert.h"
#include "base/checksum.h"
#include "base/varint.h"
#include "server/keyspace/check.h"
#include "server/keyspace/deferred.h"
#include "server/machine/internal.h"

int64_t machine_write_revision(const struct machine_write *w)
{
    return w->sub > 0 ? w->revision : w->revision - 1;
}

enum machine_err machine_get(struct machine_write *w, struct slice key, bool want_value,
                             struct arena *arena, struct kv_record *ret_record, bool *ret_found)
{
    return machine_err_of_kv(
        kv_view_get(w->m->view, key, w->revision, want_value, arena, ret_record, ret_found));
}

enum machine_err machine_write_record(struct machine_write *w, struct kv_record *record)
{
    record->mod = (struct kv_revision){ .main = w->revision, .sub = w->sub };
    record->value_bytes = (uint32_t)record->value.size;
    enum kv_err err = w->is_long ? kv_insert_lower(w->m->kv, record) : kv_insert(w->m->kv, record);
    if (err != KV_OK)
        return machine_err_of_kv(err);
    w->sub++;
    if (!w->is_counted)
        w->m->state.state_hash = checksum_u64(w->m->state.state_hash, record->sum);
    return MACHINE_OK;
}

enum machine_err machine_check_put(struct machine_write *w, const Etcdserverpb__PutRequest *r,
                                   enum etcd_error *ret_error)
{
    *ret_error = ETCD_OK;
    if (r->lease != 0 && r->key.len > MACHINE_LEASE_KEY_BYTES_MAX) {
        *ret_error = ETCD_E_REQUEST_TOO_LARGE;
        return MACHINE_OK;
    }
    if (r->lease != 0) {
        struct machine_lease lease;
        bool is_granted;
        enum machine_err err = machine_lease_find(w->m->view, r->lease, &lease, &is_granted);
        if (err != MACHINE_OK || !is_granted) {
            *ret_error = ETCD_E_LEASE_NOT_FOUND;
            return err;
        }
    }
    if (!r->ignore_value && !r->ignore_lease)
        return MACHINE_OK;
    struct kv_record prev;
    bool found;
    enum machine_err err =
        machine_get(w, slice_of_pb(r->key), false, &w->m->scratch, &prev, &found);
    if (err == MACHINE_OK && !found)
        *ret_error = ETCD_E_KEY_NOT_FOUND;
    return err;
}

/* Copies a record into a reply. The bytes must be copied because the view may end before the reply
 * is sent, and because a value of several chunks was assembled in the scratch arena. */
static Mvccpb__KeyValue *key_value_kept(struct arena *arena, const struct kv_record *record)
{
    struct kv_record copy = *record;
    if (!arena_copy(arena, record->key, &copy.key) ||
        !arena_copy(arena, record->value, &copy.value))
        return NULL;
    return range_key_value(arena, &copy);
}

static Etcdserverpb__PutResponse *put_response(const struct machine_write *w, struct arena *arena,
                                               const struct kv_record *prev)
{
    Etcdserverpb__PutResponse *response = arena_alloc(arena, sizeof *response);
    if (!response)
        return NULL;
    etcdserverpb__put_response__init(response);
    response->header = range_header(arena, w->revision);
    if (!response->header)
        return NULL;
    if (prev) {
        response->prev_kv = key_value_kept(arena, prev);
        if (!response->prev_kv)
            return NULL;
    }
    return response;
}

enum machine_err machine_put(struct machine_write *w, const Etcdserverpb__PutRequest *r,
                             struct arena *arena, Etcdserverpb__PutResponse **ret_response)
{
    struct kv_record prev;
    bool found;
    bool want_value = r->ignore_value || (ret_response && r->prev_kv);
    enum machine_err err =
        machine_get(w, slice_of_pb(r->key), want_value, &w->m->scratch, &prev, &found);
    if (err != MACHINE_OK)
        return err;
    struct kv_record record = {
        .key = slice_of_pb(r->key),
        .value = r->ignore_value ? prev.value : slice_of_pb(r->value),
        .create_revision = found ? prev.create_revision : w->revision,
        .version = found ? prev.version + 1 : 1,
        .lease = r->ignore_lease ? prev.lease : r->lease,
    };
    err = machine_write_record(w, &record);
    w->m->counts.puts++;
    w->m->counts.put_bytes += record.key.size + record.value.size;
    if (r->ignore_value)
        w->m->counts.copied_bytes += record.value.size;
    if (err == MACHINE_OK)
        err = machine_lease_move(w, record.key, found ? prev.lease : 0, record.lease);
    if (err == MACHINE_OK && ret_response)
        *ret_response = put_response(w, arena, found && r->prev_kv ? &prev : NULL);
    return err;
}

/* ---- deleting a range ---- */

enum { PREV_BYTES_A_STEP = 4096 }; /* of a value that is loaded for the response */

/* False when the reply's arena is full. */
static bool keep_prev(struct machine_delete *slice, struct arena *arena,
                      const struct kv_record *record)
{
    size_t count = (size_t)slice->deleted;
    if (count == slice->prev_capacity) {
        size_t capacity = slice->prev_capacity ? slice->prev_capacity * 2 : 8;
        Mvccpb__KeyValue **grown = arena_alloc(arena, capacity * sizeof(Mvccpb__KeyValue *));
        if (!grown)
            return false;
        if (count > 0)
            memcpy(grown, slice->prev_kvs, count * sizeof(Mvccpb__KeyValue *));
        slice->prev_kvs = grown;
        slice->prev_capacity = capacity;
    }
    slice->prev_kvs[count] = key_value_kept(arena, record);
    return slice->prev_kvs[count] != NULL;
}

/* keep: the arena for prev_kvs; NULL when nobody asked for them. */
static enum machine_err delete_one(struct machine_write *w, struct kv_cursor *cursor,
                                   struct kv_record *found, struct machine_delete *slice,
                                   struct arena *keep)
{
    if (keep && later_is_better(keep, found->key.size + found->value_bytes))
        slice->prev_is_lost = true;
    if (keep && !slice->prev_is_lost) {
        bool is_there;
        struct arena *scratch = &w->m->scratch;
        enum kv_err err = cursor ? kv_cursor_value(cursor, scratch, found)
                                 : kv_view_get(w->m->view, found->key, w->revision, true, scratch,
                                               found, &is_there);
        if (err != KV_OK)
            return machine_err_of_kv(err);
        slice->steps += found->value_bytes / PREV_BYTES_A_STEP;
        slice->prev_is_lost = !keep_prev(slice, keep, found);
    }
    struct kv_record tombstone = { .key = found->key, .tombstone = true };
    enum machine_err err = machine_write_record(w, &tombstone);
    if (err != MACHINE_OK)
        return err;
    slice->deleted++;
    return machine_lease_move(w, found->key, found->lease, 0);
}

static enum machine_err delete_point(struct machine_write *w, struct slice key,
                                     struct machine_delete *slice, struct arena *keep)
{
    struct kv_record record;
    bool found;
    enum machine_err err = machine_get(w, key, false, &w->m->scratch, &record, &found);
    if (err != MACHINE_OK || !found)
        return err;
    record.key = key;
    return delete_one(w, NULL, &record, slice, keep);
}

static enum machine_err delete_walk(struct machine_write *w, struct kv_cursor *cursor,
                                    uint64_t keys_max, struct machine_delete *slice,
                                    struct arena *keep)
{
    /* Finding the place again is not charged, or a long key ahead would leave each slice no steps.
     */
    if (slice->is_running)
        kv_cursor_take_steps(cursor);
    for (uint64_t first = slice->steps;; slice->steps++) {
        struct kv_record record;
        bool found;
        bool is_slice_over = slice->steps - first >= keys_max;
        enum kv_err err = kv_cursor_next(cursor, &record, &found);
        slice->steps += kv_cursor_take_steps(cursor);
        if (err != KV_OK)
            return machine_err_of_kv(err);
        if (!found)
            return MACHINE_OK;
        if (is_slice_over)
            return machine_resume_at(w->is_long ? &w->m->long_delete.resume : &w->m->resume,
                                     record.key, &slice->resume);
        if (record.tombstone)
            continue;
        /* The tombstone sorts before the cursor's position and is written before the cursor moves
         * on, so the walk continues after it. */
        enum machine_err deleted = delete_one(w, cursor, &record, slice, keep);
        if (deleted != MACHINE_OK)
            return deleted;
    }
}

static enum machine_err delete_keys(struct machine_write *w, const struct key_range *keys,
                                    uint64_t keys_max, struct machine_delete *slice,
                                    struct arena *keep)
{
    if (slice->is_over)
        return MACHINE_OK;
    /* The revision includes this entry's own changes. */
    struct kv_range range = range_of_keys(keys, machine_write_revision(w));
    if (slice->is_running)
        range.start = slice->resume;
    struct kv_cursor *cursor;
    enum kv_err err = kv_cursor_open(w->m->view, &range, &w->m->scratch, &cursor);
    if (err != KV_OK)
        return machine_err_of_kv(err);
    enum machine_err result = delete_walk(w, cursor, keys_max, slice, keep);
    kv_cursor_close(cursor);
    return result;
}

static Etcdserverpb__DeleteRangeResponse *delete_response(const struct machine_write *w,
                                                          struct arena *arena,
                                                          const struct machine_delete *slice)
{
    Etcdserverpb__DeleteRangeResponse *response = arena_alloc(arena, sizeof *response);
    if (!response)
        return NULL;
    etcdserverpb__delete_range_response__init(response);
    response->header = range_header(arena, machine_write_revision(w));
    response->deleted = slice->deleted;
    if (slice->prev_kvs && !slice->prev_is_lost) {
        response->prev_kvs = slice->prev_kvs;
        response->n_prev_kvs = (size_t)slice->deleted;
    }
    return response->header ? response : NULL;
}

enum machine_err machine_delete_range(struct machine_write *w,
                                      const Etcdserverpb__DeleteRangeRequest *r, uint64_t keys_max,
                                      struct machine_delete *slice, struct arena *arena,
                                      Etcdserverpb__DeleteRangeResponse **ret_response)
{
    struct key_range keys = key_range_of(r->key, r->range_end);
    struct arena *keep = ret_response && r->prev_kv ? arena : NULL;
    enum machine_err err = MACHINE_OK;
    if (keys.is_point)
        err = delete_point(w, keys.start, slice, keep);
    else if (!key_range_is_empty(&keys))
        err = delete_keys(w, &keys, keys_max, slice, keep);
    if (err == MACHINE_MORE) {
        slice->is_running = true;
        /* A client that waited for this slice may be gone before the next one. No client starts to
         * wait between slices. */
        slice->prev_is_lost |= !keep;
    }
    w->m->counts.deletes += err == MACHINE_OK;
    if (err == MACHINE_OK && ret_response) {
        *ret_response = delete_response(w, arena, slice);
        if (*ret_response && keep && slice->prev_is_lost && slice->deleted > 0)
            later_mark(w, (*ret_response)->header, w->sub - (uint32_t)slice->deleted);
    }
    return err;
}

/* ---- the commands ---- */

enum machine_err machine_apply_put(struct machine_write *w, const Holdfastpb__Command *command,
                                   struct machine_reply *reply)
{
    const Etcdserverpb__PutRequest *r = command->put;
    enum etcd_error error = ETCD_E_NO_SPACE;
    enum machine_err err = MACHINE_OK;
    if (!machine_alarm_is_on(&w->m->alarms, 0, MACHINE_ALARM_NOSPACE))
        err = machine_check_put(w, r, &error);
    if (err == MACHINE_OK && error == ETCD_OK)
        err = machine_put(w, r, reply ? reply->arena : NULL, reply ? &reply->put : NULL);
    if (reply)
        reply->error = error != ETCD_OK ? error : reply->put ? ETCD_OK : ETCD_E_RESPONSE_TOO_LARGE;
    return err;
}

static void count_hash(struct machine *m, int64_t deleted)
{
    if (deleted > 0)
        m->state.state_hash = checksum_u64(m->state.state_hash, (uint64_t)deleted);
}

/* The revision becomes visible only when the whole delete is done. */
enum machine_err machine_apply_delete_range(struct machine_write *w,
                                            const Holdfastpb__Command *command,
                                            struct machine_reply *reply)
{
    const Etcdserverpb__DeleteRangeRequest *r = command->delete_range;
    struct machine *m = w->m;
    w->sub = (uint32_t)m->slice.deleted;
    w->is_counted = r->range_end.len > 0;
    enum machine_err err =
        machine_delete_range(w, r, m->slices.delete_keys, &m->slice, reply ? reply->arena : NULL,
                             reply ? &reply->delete_range : NULL);
    if (err == MACHINE_MORE)
        return w->is_counted ? long_delete_find(w, r) : err;
    if (err == MACHINE_OK && w->is_counted)
        count_hash(m, m->slice.deleted);
    if (m->long_delete.phase == LONG_DELETE_FOUND)
        m->long_delete.phase = LONG_DELETE_NONE; /* nobody has let others pass */
    m->slice = (struct machine_delete){ 0 };
    if (reply) {
        reply->error = reply->delete_range ? ETCD_OK : ETCD_E_RESPONSE_TOO_LARGE;
        reply->has_later = w->has_later;
    }
    return err;
}

static enum machine_err apply_txn(struct machine_write *w, const Etcdserverpb__TxnRequest *r,
                                  struct machine_reply *reply)
{
    enum etcd_error error = ETCD_OK;
    enum machine_err err = MACHINE_OK;
    if (machine_alarm_is_on(&w->m->alarms, 0, MACHINE_ALARM_NOSPACE) && txn_has_put(r))
        error = ETCD_E_NO_SPACE;
    else
        err = machine_txn(w, r, reply, &error);
    if (err == MACHINE_MORE)
        return err;
    if (reply)
        reply->error = error != ETCD_OK ? error : reply->txn ? ETCD_OK : ETCD_E_RESPONSE_TOO_LARGE;
    return err;
}

enum machine_err machine_apply_txn(struct machine_write *w, const Holdfastpb__Command *command,
                                   struct machine_reply *reply)
{
    return apply_txn(w, command->txn, reply);
}

enum machine_err machine_apply_replay(struct machine_write *w, const Holdfastpb__Command *command,
                                      struct machine_reply *reply)
{
    const Holdfastpb__Replay *replay = command->replay;
    w->is_copy = true;
    if (replay->revision == w->revision && replay->txn)
        return apply_txn(w, replay->txn, reply);
    if (reply)
        reply->error = ETCD_E_NOT_NEXT_REVISION;
    return MACHINE_OK;
}

/* As in etcd, a compaction at revision 0 succeeds once although it removes nothing. The compact
 * revision is 0 before and after, so a row remembers it. */
static enum machine_err compacted_at_0(struct machine_write *w)
{
    w->m->is_compacted_at_0 = true;
    return machine_row_put(w, MACHINE_PART_COMPACTED_AT_0, slice_of(NULL, 0), slice_of(NULL, 0));
}

enum machine_err machine_compacted_at_0_load(struct machine *m, struct slice key, struct slice row)
{
    (void)key;
    (void)row;
    m->is_compacted_at_0 = true;
    return MACHINE_OK;
}

static enum etcd_error compaction_check(const struct machine *m, int64_t revision)
{
    if (revision == 0 && m->is_compacted_at_0)
        return ETCD_E_COMPACTED;
    if (revision <= machine_compact_revision_shown(m->state.compact_revision))
        return ETCD_E_COMPACTED;
    return revision > m->state.revision ? ETCD_E_FUTURE_REVISION : ETCD_OK;
}

enum machine_err machine_apply_compaction(struct machine_write *w,
                                          const Holdfastpb__Command *command,
                                          struct machine_reply *reply)
{
    struct machine *m = w->m;
    int64_t revision = command->compaction->revision;
    enum etcd_error error = compaction_check(m, revision);
    enum machine_err err = error == ETCD_OK && revision == 0 ? compacted_at_0(w) : MACHINE_OK;
    if (err != MACHINE_OK)
        return err;
    if (error == ETCD_OK) {
        m->state.compact_revision = revision;
        m->state.state_hash = checksum_u64(m->state.state_hash, (uint64_t)revision);
    }
    if (!reply)
        return MACHINE_OK;
    reply->error = error;
    if (error != ETCD_OK)
        return MACHINE_OK;
    reply->compaction = arena_alloc(reply->arena, sizeof *reply->compaction);
    if (reply->compaction) {
        etcdserverpb__compaction_response__init(reply->compaction);
        reply->compaction->header = range_header(reply->arena, m->state.revision);
    }
    if (!reply->compaction || !reply->compaction->header)
        reply->error = ETCD_E_RESPONSE_TOO_LARGE;
    return MACHINE_OK;
}

/* ---- what is applied next ---- */

/* Returns the length-delimited field of this number, which must be the first field of the
 * message. */
static bool first_field(struct slice message, uint32_t number, struct slice *ret_field)
{
    enum { WIRE_BYTES = 2 };
    const uint8_t *end = message.data + message.size;
    uint64_t size;
    if (message.size == 0 || message.data[0] != (number << 3 | WIRE_BYTES))
        return false;
    const uint8_t *at = varint_get(message.data + 1, end, &size);
    if (!at || size > (size_t)(end - at))
        return false;
    *ret_field = slice_of(at, size);
    return true;
}

/* Finds the key without unpacking the payload: Command.put and PutRequest.key are both field 1 and
 * written first. */
static bool put_key(struct slice payload, struct slice *ret_key)
{
    struct slice put;
    return first_field(payload, 1, &put) && first_field(put, 1, ret_key);
}

void machine_prefetch(const struct machine *m, const struct slice *payloads, size_t count)
{
    struct slice keys[KV_PREFETCH_MAX];
    size_t key_count = 0;
    ASSERT(count <= KV_PREFETCH_MAX);
    for (size_t i = 0; i < count; i++)
        key_count += put_key(payloads[i], &keys[key_count]);
    kv_prefetch(m->kv, keys, key_count);
}
