#include "state/keyspace/background_delete.h"

#include "base/assert.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "maintenance.pb-c.h"
#include "state/keyspace/internal.h"
#include "state/keyspace/lease_rows.h"

/* ---- preparing a range delete ---- */

static bool bytes_copy(struct arena *keep, ProtobufCBinaryData *bytes)
{
    struct slice copy;
    if (!arena_copy(keep, slice_of_pb(*bytes), &copy))
        return false;
    *bytes = pb_of_slice(copy);
    return true;
}

/* A count cannot pause, and is slow over many tombstones or very long keys. It therefore gives up
 * after a few milliseconds (I10) and is retried in a later slice. */
enum { COUNT_STEPS_MAX = 1 << 15 };

static enum keyspace_err count_left(struct keyspace_write *w, const struct key_range *keys,
                                    uint64_t *ret_count, bool *ret_known)
{
    struct kv_range range = range_of_keys(keys, w->revision);
    range.start = w->ks->deletion.resume;
    struct kv_counting counting = { .on_loop = true, .steps_left = COUNT_STEPS_MAX };
    return keyspace_err_of_kv(kv_view_count(w->ks->view, &range, &counting, ret_count, ret_known));
}

/* Slices that a delete may take in the foreground. Even a delete of few keys can exceed this, since
 * its range may hold millions of uncompacted tombstones. */
enum { FOREGROUND_SLICES_MAX = 16 };

enum keyspace_err background_delete_consider(struct keyspace_write *w,
                                             const Etcdserverpb__DeleteRangeRequest *r)
{
    struct keyspace *ks = w->ks;
    struct background_delete *d = &ks->background_delete;
    if (d->is_eligible || !w->allows_background)
        return KEYSPACE_MORE;
    uint32_t slices = ++ks->deletion.slices;
    if (slices != 1 && slices % FOREGROUND_SLICES_MAX != 0)
        return KEYSPACE_MORE;
    struct key_range keys = key_range_of(r->key, r->range_end);
    uint64_t left = 0;
    bool is_known;
    enum keyspace_err err = count_left(w, &keys, &left, &is_known);
    if (err != KEYSPACE_OK)
        return err;
    if (!is_known)
        return KEYSPACE_MORE;
    ks->deletion.is_exhausted = left == 0;
    if (left == 0 || (left < ks->slices.background_keys_min && slices < FOREGROUND_SLICES_MAX))
        return KEYSPACE_MORE;
    arena_reset(&d->kept);
    d->request = *r;
    if (!bytes_copy(&d->kept, &d->request.key) || !bytes_copy(&d->kept, &d->request.range_end))
        return KEYSPACE_E_NOMEM;
    d->total = (uint64_t)ks->deletion.deleted + left;
    d->lease_count = 0;
    d->is_eligible = true;
    return KEYSPACE_MORE;
}

/* ---- preparing a revocation ---- */

/* The keys of a lease can only be counted by scanning them, which cannot pause either. A revocation
 * with more steps left than this counts as large. */
enum { LOOKAHEAD_STEPS_MAX = 1 << 13 };

/* Returns KEYSPACE_MORE if the steps do not suffice. */
static enum keyspace_err keys_skip(struct kv_view *view, int64_t lease, struct slice from,
                                   uint64_t *steps_left)
{
    struct keyspace_rows scan;
    struct keyspace_lease_key attached;
    bool found = true;
    enum keyspace_err err = keyspace_lease_keys_open(&scan, view, lease, from, steps_left);
    while (err == KEYSPACE_OK && found)
        err = keyspace_lease_keys_next(&scan, &attached, &found);
    keyspace_rows_close(&scan);
    return err;
}

/* Decides as early as possible, because an entry that has spilled stays in the foreground. */
enum keyspace_err background_revoke_is_due(struct keyspace_write *w,
                                           const Holdfastpb__LeaseRevoke *r, bool *ret_is_due)
{
    struct keyspace *ks = w->ks;
    struct keyspace_revoke *state = &ks->revoke;
    bool is_hashed = w->sub >= KEYSPACE_REVOKE_HASHED_KEYS;
    *ret_is_due = false;
    if (!w->allows_background || !is_hashed || state->is_short || r->n_ids > BACKGROUND_LEASES_MAX)
        return KEYSPACE_OK;
    uint64_t steps_left = ks->slices.background_keys_min - 1;
    if (steps_left > LOOKAHEAD_STEPS_MAX)
        steps_left = LOOKAHEAD_STEPS_MAX;
    enum keyspace_err err = keys_skip(ks->view, r->ids[state->lease], state->resume, &steps_left);
    for (size_t i = state->lease + 1; err == KEYSPACE_OK && i < r->n_ids; i++)
        err = keys_skip(ks->view, r->ids[i], slice_of(NULL, 0), &steps_left);
    state->is_short = err == KEYSPACE_OK;
    *ret_is_due = err == KEYSPACE_MORE;
    return *ret_is_due ? KEYSPACE_OK : err;
}

/* Bounds are cut to this length, which also limits the seeks needed to find them. */
enum { BOUND_BYTES_MAX = 64 };
_Static_assert((int)BOUND_BYTES_MAX <= (int)ATTACHED_KEY_PREFIX_BYTES, "rows must be in key order");

/* Finds the lease's first row at or after `from`. A scan without steps pauses there even if the row
 * is a tombstone, so this also finds the keys that the revocation has already deleted. */
static enum keyspace_err row_seek(struct kv_view *view, int64_t lease, struct slice from,
                                  struct slice *ret_position, bool *ret_found)
{
    struct keyspace_rows scan;
    struct keyspace_lease_key attached = { 0 };
    uint64_t steps_left = 0;
    enum keyspace_err err = keyspace_lease_keys_open(&scan, view, lease, from, &steps_left);
    if (err == KEYSPACE_OK)
        err = keyspace_lease_keys_next(&scan, &attached, ret_found);
    keyspace_rows_close(&scan);
    *ret_position = attached.position;
    *ret_found = err == KEYSPACE_MORE;
    return *ret_found ? KEYSPACE_OK : err;
}

/* Returns the first key after all keys with this prefix, or an empty slice if there is none. */
static struct slice prefix_end(struct slice prefix, uint8_t end[BOUND_BYTES_MAX])
{
    while (prefix.size > 0 && prefix.data[prefix.size - 1] == 0xff)
        prefix.size--;
    slice_copy(end, prefix);
    if (prefix.size > 0)
        end[prefix.size - 1]++;
    return slice_of(end, prefix.size);
}

/* The bounds reach from the lease's first key to the end of the prefix that all its keys share.
 * Rows can only be scanned forwards, so the prefix is shortened until no row follows it. */
static enum keyspace_err bounds_find(struct kv_view *view, struct arena *keep,
                                     struct revoked_lease *lease)
{
    struct slice first;
    enum keyspace_err err = row_seek(view, lease->id, slice_of(NULL, 0), &first, &lease->has_keys);
    if (err != KEYSPACE_OK || !lease->has_keys)
        return err;
    if (first.size > BOUND_BYTES_MAX)
        first.size = BOUND_BYTES_MAX;
    uint8_t bytes[BOUND_BYTES_MAX];
    struct slice end = prefix_end(first, bytes);
    while (end.size > 0) {
        struct slice next;
        bool found;
        err = row_seek(view, lease->id, end, &next, &found);
        if (err != KEYSPACE_OK)
            return err;
        if (!found)
            break;
        size_t shared = 0;
        while (shared + 1 < end.size && shared < next.size &&
               next.data[shared] == first.data[shared])
            shared++;
        end = prefix_end(slice_of(first.data, shared), bytes);
    }
    lease->bounds.is_open = end.size == 0;
    return arena_copy(keep, first, &lease->bounds.start) &&
                   arena_copy(keep, end, &lease->bounds.end)
               ? KEYSPACE_OK
               : KEYSPACE_E_NOMEM;
}

static bool lease_is_listed(const struct background_delete *d, int64_t id)
{
    for (size_t i = 0; i < d->lease_count; i++) {
        if (d->leases[i].id == id)
            return true;
    }
    return false;
}

/* Lists the lease unless the revocation has spared it, as it does one that was granted again. */
static enum keyspace_err lease_list(struct keyspace_write *w, int64_t id)
{
    struct background_delete *d = &w->ks->background_delete;
    struct keyspace_lease spared;
    bool found;
    enum keyspace_err err = keyspace_lease_find(w->ks->view, id, &spared, &found);
    if (err != KEYSPACE_OK || found || lease_is_listed(d, id))
        return err;
    uint8_t key[LEASE_KEY_BYTES];
    put_be64(key, (uint64_t)id);
    size_t i = d->lease_count++;
    if (!keyspace_row_tombstone(w, KEYSPACE_TABLE_LEASES, slice_of(key, sizeof key), &d->kept,
                                &d->lease_tombstones[i]))
        return KEYSPACE_E_NOMEM;
    d->leases[i] = (struct revoked_lease){ .id = id };
    return bounds_find(w->ks->view, &d->kept, &d->leases[i]);
}

enum keyspace_err background_revoke_prepare(struct keyspace_write *w,
                                            const Holdfastpb__LeaseRevoke *r)
{
    struct background_delete *d = &w->ks->background_delete;
    size_t current = w->ks->revoke.lease;
    arena_reset(&d->kept);
    d->lease_count = 0;
    d->leases = arena_alloc(&d->kept, r->n_ids * sizeof *d->leases);
    d->lease_tombstones = arena_alloc(&d->kept, r->n_ids * sizeof *d->lease_tombstones);
    if (!d->leases || !d->lease_tombstones)
        return KEYSPACE_E_NOMEM;
    for (size_t i = 0; i < r->n_ids; i++) {
        if (i == current)
            w->ks->revoke.lease = d->lease_count;
        enum keyspace_err err = lease_list(w, r->ids[i]);
        if (err != KEYSPACE_OK)
            return err;
    }
    ASSERT(d->lease_count > 0); /* it has deleted keys */
    d->is_eligible = true;
    return KEYSPACE_MORE;
}

/* ---- starting ---- */

bool keyspace_background_is_eligible(const struct keyspace *ks)
{
    return ks->background_delete.is_eligible;
}

bool keyspace_background_start(struct keyspace *ks, struct raft_pos pos)
{
    struct background_delete *d = &ks->background_delete;
    ASSERT(!ks->view && d->is_eligible && !d->is_active);
    /* The leases must not reappear when the revocation spills. */
    if (!kv_begin_older_memtable(ks->kv, d->lease_tombstones, d->lease_count))
        return false;
    d->is_eligible = false;
    d->is_active = true;
    d->before = ks->state;
    d->pos = pos;
    ks->next.revision++;
    /* If this member's counts are corrupt, the hash exposes that to the other members. The total is
     * deliberately not checked against the keys actually deleted: a counting bug shared by all
     * members would then crash all of them, again at every restart. */
    if (d->lease_count == 0)
        ks->next.hash = checksum_u64(ks->next.hash, d->total);
    d->state = ks->deletion;
    d->revoke = ks->revoke;
    /* Swap the arenas, so that the resume key stays valid while later entries use the other one. */
    struct arena resume = d->resume;
    d->resume = ks->resume;
    ks->resume = resume;
    ks->deletion = (struct keyspace_delete){ 0 };
    ks->revoke = (struct keyspace_revoke){ 0 };
    ks->access = (struct keyspace_access){ 0 };
    return true;
}

/* ---- running ---- */

static enum keyspace_err range_continue(struct keyspace_write *w, struct command_reply *reply)
{
    struct background_delete *d = &w->ks->background_delete;
    w->sub = (uint32_t)d->state.deleted;
    w->skips_hash = true;
    enum keyspace_err err =
        keyspace_delete_range(w, &d->request, w->ks->slices.delete_keys, &d->state,
                              reply ? reply->arena : NULL, reply ? &reply->delete_range : NULL);
    if (err == KEYSPACE_OK && reply)
        keyspace_delete_reply(&d->state, reply);
    return err;
}

enum keyspace_err keyspace_background_continue(struct keyspace *ks, struct command_reply *reply)
{
    struct background_delete *d = &ks->background_delete;
    ASSERT(ks->view);
    ASSERT(d->is_active);
    struct keyspace_write w = {
        .ks = ks,
        .revision = d->before.revision + 1,
        .pos = d->pos,
        .is_background = true,
    };
    enum keyspace_err err =
        d->lease_count > 0 ? keyspace_delete_revoked(&w, &d->revoke) : range_continue(&w, reply);
    arena_reset(&ks->scratch);
    if (err == KEYSPACE_OK)
        kv_end_older_memtable(ks->kv);
    return err;
}

void keyspace_background_end(struct keyspace *ks)
{
    ks->background_delete.is_active = false;
}

/* ---- conflicting entries ---- */

static struct key_range deleted_keys(const struct keyspace *ks)
{
    const Etcdserverpb__DeleteRangeRequest *r = &ks->background_delete.request;
    return key_range_of(r->key, r->range_end);
}

bool background_delete_covers(const struct keyspace *ks, struct slice key)
{
    if (!ks->background_delete.is_active || ks->background_delete.lease_count > 0)
        return false;
    struct key_range deleted = deleted_keys(ks);
    return key_range_has(&deleted, key);
}

bool background_delete_revokes(const struct keyspace *ks, int64_t lease)
{
    return ks->background_delete.is_active && lease_is_listed(&ks->background_delete, lease);
}

/* Steps for testing one request against a revocation (I10): enough for a transaction with 128
 * compares and 128 operations in each branch. A request that needs more waits. */
enum { CONFLICT_STEPS_MAX = 1024 };

struct conflict_test {
    const struct keyspace *ks;
    uint64_t steps;
    bool skips_store; /* a key that would have to be looked up counts as disjoint */
};

/* Whether the key was attached to a revoked lease just before the revocation. An error counts as a
 * conflict; the request then runs into it on its own. */
static bool key_is_revoked(const struct keyspace *ks, struct slice key)
{
    const struct background_delete *d = &ks->background_delete;
    struct kv_view *view = ks->view;
    if (!ks->view && kv_view_open(ks->kv, &view) != KV_OK)
        return true;
    struct kv_record record;
    bool found;
    enum kv_err err = kv_view_get(view, key, d->before.revision, false, NULL, &record, &found);
    if (!ks->view)
        kv_view_close(view);
    return err != KV_OK || (found && lease_is_listed(d, record.lease));
}

static bool revoke_is_disjoint(struct conflict_test *t, const struct key_range *keys)
{
    const struct background_delete *d = &t->ks->background_delete;
    t->steps += 1 + kv_key_steps(keys->start.size);
    if (t->steps > CONFLICT_STEPS_MAX)
        return false;
    for (size_t i = 0; i < d->lease_count; i++) {
        if (d->leases[i].has_keys && key_ranges_overlap(keys, &d->leases[i].bounds))
            return keys->is_point && (t->skips_store || !key_is_revoked(t->ks, keys->start));
    }
    return true;
}

static bool range_is_disjoint(struct conflict_test *t, struct key_range keys)
{
    if (t->ks->background_delete.lease_count > 0)
        return revoke_is_disjoint(t, &keys);
    struct key_range deleted = deleted_keys(t->ks);
    return !key_ranges_overlap(&keys, &deleted);
}

static bool keys_are_disjoint(struct conflict_test *t, ProtobufCBinaryData key,
                              ProtobufCBinaryData range_end)
{
    return range_is_disjoint(t, key_range_of(key, range_end));
}

static bool put_is_disjoint(struct conflict_test *t, const Etcdserverpb__PutRequest *r)
{
    return range_is_disjoint(t, key_range_point(slice_of_pb(r->key)));
}

static bool txn_is_disjoint(struct conflict_test *t, const Etcdserverpb__TxnRequest *r);

static bool op_is_disjoint(struct conflict_test *t, const Etcdserverpb__RequestOp *op)
{
    switch (op->request_case) {
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE:
        return keys_are_disjoint(t, op->request_range->key, op->request_range->range_end);
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT:
        return put_is_disjoint(t, op->request_put);
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE:
        return keys_are_disjoint(t, op->request_delete_range->key,
                                 op->request_delete_range->range_end);
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN:
        return txn_is_disjoint(t, op->request_txn);
    case ETCDSERVERPB__REQUEST_OP__REQUEST__NOT_SET:
    case _ETCDSERVERPB__REQUEST_OP__REQUEST__CASE_IS_INT_SIZE:
        break;
    }
    return false;
}

static bool ops_are_disjoint(struct conflict_test *t, Etcdserverpb__RequestOp *const *ops,
                             size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (!op_is_disjoint(t, ops[i]))
            return false;
    }
    return true;
}

/* Checks both branches, since it is not yet known which one will be taken. */
static bool txn_is_disjoint(struct conflict_test *t, const Etcdserverpb__TxnRequest *r)
{
    for (size_t i = 0; i < r->n_compare; i++) {
        if (!keys_are_disjoint(t, r->compare[i]->key, r->compare[i]->range_end))
            return false;
    }
    return ops_are_disjoint(t, r->success, r->n_success) &&
           ops_are_disjoint(t, r->failure, r->n_failure);
}

static bool command_may_overtake(const struct keyspace *ks, const Holdfastpb__Command *command)
{
    struct conflict_test t = { .ks = ks };
    switch (command->command_case) {
    case HOLDFASTPB__COMMAND__COMMAND_PUT:
    case HOLDFASTPB__COMMAND__COMMAND_COMPRESSED_PUT:
        /* A put with a revoked lease fails without reading its key. */
        return background_delete_revokes(ks, command->put->lease) ||
               put_is_disjoint(&t, command->put);
    case HOLDFASTPB__COMMAND__COMMAND_TXN:
    case HOLDFASTPB__COMMAND__COMMAND_COMPRESSED_TXN:
    case HOLDFASTPB__COMMAND__COMMAND_REPAIR:
        return txn_is_disjoint(&t, command->txn);
    case HOLDFASTPB__COMMAND__COMMAND_DELETE_RANGE:
        return keys_are_disjoint(&t, command->delete_range->key, command->delete_range->range_end);
    case HOLDFASTPB__COMMAND__COMMAND_COMPACTION:
        /* A later compaction would cancel watches that have not received these revisions yet. */
        return command->compaction->revision <= ks->background_delete.before.revision;
    case HOLDFASTPB__COMMAND__COMMAND_LEASE_GRANT:
        /* The new lease would share the rows of the old one's keys. */
        return !background_delete_revokes(ks, command->lease_grant->id);
    case HOLDFASTPB__COMMAND__COMMAND_LEASE_REVOKE: /* see background_delete_covers */
    case HOLDFASTPB__COMMAND__COMMAND_LEASE_CHECKPOINT:
    case HOLDFASTPB__COMMAND__COMMAND_REPLICATION_SLOT:
    case HOLDFASTPB__COMMAND__COMMAND_ADOPT_TIMELINE:
    case HOLDFASTPB__COMMAND__COMMAND_FENCE:
    case HOLDFASTPB__COMMAND__COMMAND_UNFENCE:
    case HOLDFASTPB__COMMAND__COMMAND_INCIDENT:
    case HOLDFASTPB__COMMAND__COMMAND_QUOTA_SET:
    case HOLDFASTPB__COMMAND__COMMAND_QUOTA_VERDICTS:
    case HOLDFASTPB__COMMAND__COMMAND_MEMBER_ATTRIBUTES:
    case HOLDFASTPB__COMMAND__COMMAND_FEATURE_LEVEL:
    case HOLDFASTPB__COMMAND__COMMAND_ALARM:
    case HOLDFASTPB__COMMAND__COMMAND_AUTH:
    case HOLDFASTPB__COMMAND__COMMAND_TOKEN_KEY:
        return true;
    case HOLDFASTPB__COMMAND__COMMAND_REPLAY:
    case HOLDFASTPB__COMMAND__COMMAND_BUMP_REVISION:
    case HOLDFASTPB__COMMAND__COMMAND__NOT_SET:
    case _HOLDFASTPB__COMMAND__COMMAND__CASE_IS_INT_SIZE:
        break;
    }
    return false;
}

bool keyspace_command_must_wait(const struct keyspace *ks, const Holdfastpb__Command *command)
{
    return ks->background_delete.is_active && !command_may_overtake(ks, command);
}

/* ---- conflicting reads ---- */

/* Whether the delete affects the state at this revision; 0 means the current revision. */
static bool revision_is_affected(const struct keyspace *ks, int64_t revision)
{
    return revision <= 0 || revision > ks->background_delete.before.revision;
}

static bool read_conflicts(const struct keyspace *ks, const ProtobufCMessage *request,
                           bool skips_store)
{
    if (!ks->background_delete.is_active || !request)
        return false;
    struct conflict_test t = { .ks = ks, .skips_store = skips_store };
    if (request->descriptor == &etcdserverpb__range_request__descriptor) {
        const Etcdserverpb__RangeRequest *r = (const Etcdserverpb__RangeRequest *)request;
        return revision_is_affected(ks, r->revision) &&
               !keys_are_disjoint(&t, r->key, r->range_end);
    }
    if (request->descriptor == &etcdserverpb__txn_request__descriptor)
        return !txn_is_disjoint(&t, (const Etcdserverpb__TxnRequest *)request);
    if (request->descriptor == &etcdserverpb__hash_kvrequest__descriptor)
        return revision_is_affected(ks, ((const Etcdserverpb__HashKVRequest *)request)->revision);
    return true;
}

bool keyspace_read_must_wait(const struct keyspace *ks, const ProtobufCMessage *request)
{
    return read_conflicts(ks, request, false);
}

bool keyspace_read_surely_waits(const struct keyspace *ks, const ProtobufCMessage *request)
{
    return read_conflicts(ks, request, true);
}
