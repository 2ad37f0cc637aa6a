/* Commands on keys: put, delete, transaction (see txn.c), compaction. */
#include "base/assert.h"
#include "base/checksum.h"
#include "base/varint.h"
#include "state/keyspace/check.h"
#include "state/keyspace/compressed.h"
#include "state/keyspace/internal.h"

/* Most stores have no quotas and are not full, and their writes should not pay for either. */
static bool has_quota_rules(const struct keyspace_write *w)
{
    return w->is_full || w->ks->quotas->count > 0;
}

int64_t keyspace_write_revision(const struct keyspace_write *w)
{
    return w->sub > 0 ? w->revision : w->revision - 1;
}

enum keyspace_err keyspace_get(struct keyspace_write *w, struct slice key, bool want_value,
                               struct arena *arena, struct kv_record *ret_record, bool *ret_found)
{
    return keyspace_err_of_kv(
        kv_view_get(w->ks->view, key, w->revision, want_value, arena, ret_record, ret_found));
}

enum keyspace_err keyspace_write_record(struct keyspace_write *w, struct kv_record *record)
{
    record->mod = (struct kv_revision){ .main = w->revision, .sub = w->sub };
    enum kv_err err =
        w->is_background ? kv_insert_older(w->ks->kv, record) : kv_insert(w->ks->kv, record);
    if (err != KV_OK)
        return keyspace_err_of_kv(err);
    w->sub++;
    if (!w->skips_hash)
        w->ks->next.hash = checksum_u64(w->ks->next.hash, record->checksum);
    return KEYSPACE_OK;
}

enum keyspace_err keyspace_check_put(struct keyspace_write *w, const Etcdserverpb__PutRequest *r,
                                     enum etcd_error *ret_error)
{
    *ret_error = ETCD_OK;
    if (r->lease != 0 && r->key.len > KEYSPACE_LEASE_KEY_BYTES_MAX) {
        *ret_error = ETCD_E_REQUEST_TOO_LARGE;
        return KEYSPACE_OK;
    }
    if (r->lease != 0) {
        struct keyspace_lease lease;
        bool is_granted;
        enum keyspace_err err = keyspace_lease_find(w->ks->view, r->lease, &lease, &is_granted);
        if (err != KEYSPACE_OK || !is_granted) {
            *ret_error = ETCD_E_LEASE_NOT_FOUND;
            return err;
        }
    }
    if (!r->ignore_value && !r->ignore_lease)
        return has_quota_rules(w) ? keyspace_quota_check(w, r, ret_error) : KEYSPACE_OK;
    struct kv_record prev;
    bool found;
    enum keyspace_err err =
        keyspace_get(w, slice_of_pb(r->key), false, &w->ks->scratch, &prev, &found);
    if (err == KEYSPACE_OK && !found)
        *ret_error = ETCD_E_KEY_NOT_FOUND;
    return err == KEYSPACE_OK && found ? keyspace_quota_check(w, r, ret_error) : err;
}

/* Copies a record into a reply. The view may be closed before the reply is sent, and a multi-chunk
 * value lives in the scratch arena, so neither can be referenced. */
static Mvccpb__KeyValue *key_value_copy(struct arena *arena, const struct kv_record *record)
{
    struct kv_record copy = *record;
    if (!arena_copy(arena, record->key, &copy.key) ||
        !arena_copy(arena, record->value, &copy.value))
        return NULL;
    return range_key_value(arena, &copy);
}

static Etcdserverpb__PutResponse *put_response(const struct keyspace_write *w, struct arena *arena,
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
        response->prev_kv = key_value_copy(arena, prev);
        if (!response->prev_kv)
            return NULL;
    }
    return response;
}

enum keyspace_err keyspace_put(struct keyspace_write *w, const Etcdserverpb__PutRequest *r,
                               struct arena *arena, Etcdserverpb__PutResponse **ret_response)
{
    struct kv_record prev;
    bool found;
    bool want_value = r->ignore_value || (ret_response && r->prev_kv);
    enum keyspace_err err =
        keyspace_get(w, slice_of_pb(r->key), want_value, &w->ks->scratch, &prev, &found);
    if (err != KEYSPACE_OK)
        return err;
    struct kv_record record = {
        .key = slice_of_pb(r->key),
        .value = r->ignore_value ? prev.value : slice_of_pb(r->value),
        .create_revision = found ? prev.create_revision : w->revision,
        .version = found ? prev.version + 1 : 1,
        .lease = r->ignore_lease ? prev.lease : r->lease,
    };
    if (w->is_compressed && !r->ignore_value && !compressed_value_decode(record.value, &record))
        return KEYSPACE_E_UNKNOWN;
    if (record.compressed.size > 0)
        record.value = w->plain_value;
    err = keyspace_write_record(w, &record);
    if (found && prev.lease == 0)
        trail_stamp(w->ks->trail, w->revision, w->wall_ms, w->user);
    else
        trail_tick(w->ks->trail, w->revision, w->wall_ms);
    if (has_quota_rules(w))
        keyspace_quota_on_put(w, r, record.value_bytes, found ? &prev : NULL);
    growth_add(w->ks->growth, &record);
    w->ks->counts.puts++;
    w->ks->counts.put_bytes += record.key.size + record.value_bytes;
    if (record.compressed.size > 0)
        w->ks->counts.copied_bytes += record.value_bytes - record.compressed.size;
    if (r->ignore_value) {
        w->ks->counts.copied_bytes += record.value.size;
        w->ks->counts.reused_bytes += record.value.size;
    }
    if (err == KEYSPACE_OK)
        err = keyspace_lease_move(w, record.key, found ? prev.lease : 0, record.lease);
    if (err == KEYSPACE_OK && ret_response)
        *ret_response = put_response(w, arena, found && r->prev_kv ? &prev : NULL);
    return err;
}

/* ---- deleting a range ---- */

enum { PREV_BYTES_PER_STEP = 4096 }; /* when loading a value for the response */

/* Appends the record to prev_kvs. Returns false if the reply's arena is full. */
static bool keep_prev(struct keyspace_delete *state, struct arena *arena,
                      const struct kv_record *record)
{
    size_t count = (size_t)state->deleted;
    if (count == state->prev_capacity) {
        size_t capacity = state->prev_capacity ? state->prev_capacity * 2 : 8;
        Mvccpb__KeyValue **grown = arena_alloc(arena, capacity * sizeof(Mvccpb__KeyValue *));
        if (!grown)
            return false;
        if (count > 0)
            memcpy(grown, state->prev_kvs, count * sizeof(Mvccpb__KeyValue *));
        state->prev_kvs = grown;
        state->prev_capacity = capacity;
    }
    state->prev_kvs[count] = key_value_copy(arena, record);
    return state->prev_kvs[count] != NULL;
}

/* `keep` is the arena for prev_kvs, or NULL if they were not requested. */
static enum keyspace_err delete_one(struct keyspace_write *w, struct kv_cursor *cursor,
                                    struct kv_record *found, struct keyspace_delete *state,
                                    struct arena *keep)
{
    if (keep && deferred_is_needed(keep, found->key.size + found->value_bytes))
        state->prev_is_partial = true;
    if (keep && !state->prev_is_partial) {
        bool exists;
        struct arena *scratch = &w->ks->scratch;
        enum kv_err err = cursor ? kv_cursor_value(cursor, scratch, found)
                                 : kv_view_get(w->ks->view, found->key, w->revision, true, scratch,
                                               found, &exists);
        if (err != KV_OK)
            return keyspace_err_of_kv(err);
        state->steps += found->value_bytes / PREV_BYTES_PER_STEP;
        state->prev_is_partial = !keep_prev(state, keep, found);
    }
    struct kv_record tombstone = { .key = found->key, .tombstone = true };
    enum keyspace_err err = keyspace_write_record(w, &tombstone);
    if (err != KEYSPACE_OK)
        return err;
    state->deleted++;
    if (has_quota_rules(w))
        keyspace_quota_on_delete(w, found->key, found->value_bytes);
    return keyspace_lease_move(w, found->key, found->lease, 0);
}

static enum keyspace_err delete_point(struct keyspace_write *w, struct slice key,
                                      struct keyspace_delete *state, struct arena *keep)
{
    struct kv_record record;
    bool found;
    enum keyspace_err err = keyspace_get(w, key, false, &w->ks->scratch, &record, &found);
    if (err != KEYSPACE_OK || !found)
        return err;
    record.key = key;
    return delete_one(w, NULL, &record, state, keep);
}

static enum keyspace_err delete_scan(struct keyspace_write *w, struct kv_cursor *cursor,
                                     uint64_t keys_max, struct keyspace_delete *state,
                                     struct arena *keep)
{
    /* Do not charge the seek on resuming, or a long key could use up every slice's steps. */
    if (state->is_running)
        kv_cursor_take_steps(cursor);
    for (uint64_t first = state->steps;; state->steps++) {
        struct kv_record record;
        bool found;
        bool is_slice_over = state->steps - first >= keys_max;
        enum kv_err err = kv_cursor_next(cursor, &record, &found);
        state->steps += kv_cursor_take_steps(cursor);
        if (err != KV_OK)
            return keyspace_err_of_kv(err);
        if (!found)
            return KEYSPACE_OK;
        if (is_slice_over)
            return keyspace_resume_at(keyspace_resume_arena(w), record.key, &state->resume);
        if (record.tombstone)
            continue;
        /* The tombstone sorts before the cursor's position and is written before the cursor
         * advances, so the scan does not see it. */
        enum keyspace_err deleted = delete_one(w, cursor, &record, state, keep);
        if (deleted != KEYSPACE_OK)
            return deleted;
    }
}

static enum keyspace_err delete_keys(struct keyspace_write *w, const struct key_range *keys,
                                     uint64_t keys_max, struct keyspace_delete *state,
                                     struct arena *keep)
{
    if (state->is_exhausted)
        return KEYSPACE_OK;
    /* The revision includes this entry's own changes. */
    struct kv_range range = range_of_keys(keys, keyspace_write_revision(w));
    if (state->is_running)
        range.start = state->resume;
    struct kv_cursor *cursor;
    enum kv_err err = kv_cursor_open(w->ks->view, &range, &w->ks->scratch, &cursor);
    if (err != KV_OK)
        return keyspace_err_of_kv(err);
    enum keyspace_err result = delete_scan(w, cursor, keys_max, state, keep);
    kv_cursor_close(cursor);
    return result;
}

static Etcdserverpb__DeleteRangeResponse *delete_response(const struct keyspace_write *w,
                                                          struct arena *arena,
                                                          const struct keyspace_delete *state)
{
    Etcdserverpb__DeleteRangeResponse *response = arena_alloc(arena, sizeof *response);
    if (!response)
        return NULL;
    etcdserverpb__delete_range_response__init(response);
    response->header = range_header(arena, keyspace_write_revision(w));
    response->deleted = state->deleted;
    if (state->prev_kvs && !state->prev_is_partial) {
        response->prev_kvs = state->prev_kvs;
        response->n_prev_kvs = (size_t)state->deleted;
    }
    return response->header ? response : NULL;
}

enum keyspace_err keyspace_delete_range(struct keyspace_write *w,
                                        const Etcdserverpb__DeleteRangeRequest *r,
                                        uint64_t keys_max, struct keyspace_delete *state,
                                        struct arena *arena,
                                        Etcdserverpb__DeleteRangeResponse **ret_response)
{
    struct key_range keys = key_range_of(r->key, r->range_end);
    struct arena *keep = ret_response && r->prev_kv ? arena : NULL;
    enum keyspace_err err = KEYSPACE_OK;
    if (keys.is_point)
        err = delete_point(w, keys.start, state, keep);
    else if (!key_range_is_empty(&keys))
        err = delete_keys(w, &keys, keys_max, state, keep);
    if (!w->is_background && (state->deleted > 0 || err == KEYSPACE_MORE))
        trail_stamp(w->ks->trail, w->revision, w->wall_ms, w->user);
    if (err == KEYSPACE_MORE) {
        state->is_running = true;
        /* The waiting client may disconnect before the next slice, but no client can start waiting
         * between slices. */
        state->prev_is_partial |= !keep;
    }
    w->ks->counts.deletes += err == KEYSPACE_OK;
    if (err == KEYSPACE_OK && ret_response) {
        *ret_response = delete_response(w, arena, state);
        state->is_deferred = keep && state->prev_is_partial && state->deleted > 0;
    }
    return err;
}

void keyspace_delete_reply(const struct keyspace_delete *state, struct command_reply *reply)
{
    reply->deferred = (struct deferred_ops){ .op_count = 1 };
    if (state->is_deferred &&
        !deferred_add(&reply->deferred, reply->arena, (struct deferred_op){ 0 }))
        reply->delete_range = NULL;
    reply->error = reply->delete_range ? ETCD_OK : ETCD_E_RESPONSE_TOO_LARGE;
}

/* ---- the commands ---- */

static void values_prepare(struct keyspace_write *w, const Holdfastpb__Command *command,
                           const struct command_reply *reply)
{
    w->is_compressed = command_is_compressed(command->command_case);
    if (reply)
        w->plain_value = reply->plain_value;
}

static enum keyspace_err puts_end(struct keyspace_write *w, struct command_reply *reply)
{
    if (reply && reply->error == ETCD_E_QUOTA &&
        !arena_copy(reply->arena, w->full_prefix, &reply->full_prefix))
        reply->full_prefix = slice_of(NULL, 0);
    return keyspace_quotas_save(w);
}

enum keyspace_err keyspace_apply_put(struct keyspace_write *w, const Holdfastpb__Command *command,
                                     struct command_reply *reply)
{
    const Etcdserverpb__PutRequest *r = command->put;
    enum etcd_error error = ETCD_E_NO_SPACE;
    enum keyspace_err err = KEYSPACE_OK;
    values_prepare(w, command, reply);
    if (!keyspace_lacks_space(w, &r->base))
        err = keyspace_check_put(w, r, &error);
    if (err == KEYSPACE_OK && error == ETCD_OK)
        err = keyspace_put(w, r, reply ? reply->arena : NULL, reply ? &reply->put : NULL);
    if (reply)
        reply->error = error != ETCD_OK ? error : reply->put ? ETCD_OK : ETCD_E_RESPONSE_TOO_LARGE;
    return err == KEYSPACE_OK ? puts_end(w, reply) : err;
}

static void hash_add_count(struct keyspace *ks, int64_t deleted)
{
    if (deleted > 0)
        ks->next.hash = checksum_u64(ks->next.hash, (uint64_t)deleted);
}

/* The revision becomes visible only when the whole delete is done. */
enum keyspace_err keyspace_apply_delete_range(struct keyspace_write *w,
                                              const Holdfastpb__Command *command,
                                              struct command_reply *reply)
{
    const Etcdserverpb__DeleteRangeRequest *r = command->delete_range;
    struct keyspace *ks = w->ks;
    w->sub = (uint32_t)ks->deletion.deleted;
    w->skips_hash = r->range_end.len > 0;
    enum keyspace_err err =
        keyspace_delete_range(w, r, ks->slices.delete_keys, &ks->deletion,
                              reply ? reply->arena : NULL, reply ? &reply->delete_range : NULL);
    if (err == KEYSPACE_MORE)
        return w->skips_hash ? background_delete_consider(w, r) : err;
    if (err == KEYSPACE_OK && w->skips_hash)
        hash_add_count(ks, ks->deletion.deleted);
    if (reply)
        keyspace_delete_reply(&ks->deletion, reply);
    ks->background_delete.is_eligible = false; /* it completed in the foreground */
    ks->deletion = (struct keyspace_delete){ 0 };
    return err;
}

enum keyspace_err keyspace_apply_txn(struct keyspace_write *w, const Holdfastpb__Command *command,
                                     struct command_reply *reply)
{
    const Etcdserverpb__TxnRequest *r = command->txn;
    enum etcd_error error = ETCD_OK;
    enum keyspace_err err = KEYSPACE_OK;
    values_prepare(w, command, reply);
    if (keyspace_lacks_space(w, &r->base) && txn_has_put(r))
        error = ETCD_E_NO_SPACE;
    else
        err = keyspace_txn(w, r, reply, &error);
    if (err == KEYSPACE_MORE)
        return err;
    if (reply)
        reply->error = error != ETCD_OK ? error : reply->txn ? ETCD_OK : ETCD_E_RESPONSE_TOO_LARGE;
    return err == KEYSPACE_OK ? puts_end(w, reply) : err;
}

/* As in etcd, a compaction at revision 0 succeeds once, although it removes nothing. The compact
 * revision stays 0, so a row records that it happened. */
static enum keyspace_err compacted_at_0(struct keyspace_write *w)
{
    w->ks->is_compacted_at_0 = true;
    return keyspace_row_put(w, KEYSPACE_TABLE_COMPACTED_AT_0, slice_of(NULL, 0), slice_of(NULL, 0));
}

bool keyspace_compacted_at_0_load(void *owner, struct slice key, struct slice row)
{
    struct keyspace *ks = owner;
    (void)key;
    (void)row;
    ks->is_compacted_at_0 = true;
    return true;
}

static enum etcd_error compaction_check(const struct keyspace *ks, int64_t revision)
{
    if (revision == 0 && ks->is_compacted_at_0)
        return ETCD_E_COMPACTED;
    if (revision <= keyspace_etcd_compact_revision(ks->next.compact_revision))
        return ETCD_E_COMPACTED;
    return revision > ks->next.revision ? ETCD_E_FUTURE_REVISION : ETCD_OK;
}

enum keyspace_err keyspace_apply_compaction(struct keyspace_write *w,
                                            const Holdfastpb__Command *command,
                                            struct command_reply *reply)
{
    struct keyspace *ks = w->ks;
    int64_t revision = command->compaction->revision;
    enum etcd_error error = compaction_check(ks, revision);
    enum keyspace_err err = error == ETCD_OK && revision == 0 ? compacted_at_0(w) : KEYSPACE_OK;
    if (err != KEYSPACE_OK)
        return err;
    if (error == ETCD_OK) {
        ks->next.compact_revision = revision;
        ks->next.hash = checksum_u64(ks->next.hash, (uint64_t)revision);
    }
    if (!reply)
        return KEYSPACE_OK;
    reply->error = error;
    if (error != ETCD_OK)
        return KEYSPACE_OK;
    reply->compaction = arena_alloc(reply->arena, sizeof *reply->compaction);
    if (reply->compaction) {
        etcdserverpb__compaction_response__init(reply->compaction);
        reply->compaction->header = range_header(reply->arena, ks->next.revision);
    }
    if (!reply->compaction || !reply->compaction->header)
        reply->error = ETCD_E_RESPONSE_TOO_LARGE;
    return KEYSPACE_OK;
}

/* ---- prefetching ---- */

/* Finds the first length-delimited field, and returns its number or else 0. */
static uint64_t first_field(struct slice message, struct slice *ret_field)
{
    enum { WIRE_VARINT = 0, WIRE_BYTES = 2, FIELDS_MAX = 3 };
    const uint8_t *at = message.data, *end = at + message.size;
    uint64_t tag = WIRE_VARINT, size = 0;
    for (int i = 0; i < FIELDS_MAX && at && (tag & 7) == WIRE_VARINT; i++) {
        at = varint_get(at, end, &tag);
        at = at ? varint_get(at, end, &size) : NULL;
    }
    if (!at || (tag & 7) != WIRE_BYTES || size > (size_t)(end - at))
        return 0;
    *ret_field = slice_of(at, size);
    return tag >> 3;
}

/* Guesses the key without unpacking the payload. A transaction usually writes the key of its first
 * compare. */
static bool put_key(struct slice payload, struct slice *ret_key)
{
    enum { PUT_KEY = 1, TXN_COMPARE = 1, COMPARE_KEY = 3 };
    struct slice request, compare;
    switch (first_field(payload, &request)) {
    case HOLDFASTPB__COMMAND__COMMAND_PUT:
    case HOLDFASTPB__COMMAND__COMMAND_COMPRESSED_PUT:
        return first_field(request, ret_key) == PUT_KEY;
    case HOLDFASTPB__COMMAND__COMMAND_TXN:
    case HOLDFASTPB__COMMAND__COMMAND_COMPRESSED_TXN:
        return first_field(request, &compare) == TXN_COMPARE &&
               first_field(compare, ret_key) == COMPARE_KEY;
    default:
        return false;
    }
}

void keyspace_prefetch(const struct keyspace *ks, const struct slice *payloads, size_t count)
{
    struct slice keys[KV_PREFETCH_MAX];
    size_t key_count = 0;
    ASSERT(count <= KV_PREFETCH_MAX);
    for (size_t i = 0; i < count; i++)
        key_count += put_key(payloads[i], &keys[key_count]);
    kv_prefetch(ks->kv, keys, key_count);
}
