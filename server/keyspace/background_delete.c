#include "server/keyspace/background_delete.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "maintenance.pb-c.h"
#include "server/keyspace/internal.h"

/* ---- starting ---- */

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
    d->is_eligible = true;
    return KEYSPACE_MORE;
}

bool keyspace_background_is_eligible(const struct keyspace *ks)
{
    return ks->background_delete.is_eligible;
}

bool keyspace_background_start(struct keyspace *ks, struct raft_pos pos)
{
    struct background_delete *d = &ks->background_delete;
    ASSERT(!ks->view && d->is_eligible && !d->is_active);
    if (!kv_begin_older_memtable(ks->kv))
        return false;
    d->is_eligible = false;
    d->is_active = true;
    d->before = ks->state;
    d->pos = pos;
    ks->next.revision++;
    /* If this member's counts are corrupt, the hash exposes that to the other members. The total is
     * deliberately not checked against the keys actually deleted: a counting bug shared by all
     * members would then crash all of them, again at every restart. */
    ks->next.hash = checksum_u64(ks->next.hash, d->total);
    d->state = ks->deletion;
    /* Swap the arenas, so that the resume key stays valid while later entries use the other one. */
    struct arena resume = d->resume;
    d->resume = ks->resume;
    ks->resume = resume;
    ks->deletion = (struct keyspace_delete){ 0 };
    ks->access = (struct keyspace_access){ 0 };
    return true;
}

/* ---- running ---- */

enum keyspace_err keyspace_background_continue(struct keyspace *ks, struct command_reply *reply)
{
    struct background_delete *d = &ks->background_delete;
    ASSERT(ks->view);
    ASSERT(d->is_active);
    struct keyspace_write w = {
        .ks = ks,
        .revision = d->before.revision + 1,
        .sub = (uint32_t)d->state.deleted,
        .pos = d->pos,
        .is_background = true,
        .hashes_count = true,
    };
    enum keyspace_err err =
        keyspace_delete_range(&w, &d->request, ks->slices.delete_keys, &d->state,
                              reply ? reply->arena : NULL, reply ? &reply->delete_range : NULL);
    arena_reset(&ks->scratch);
    if (err != KEYSPACE_OK)
        return err;
    if (reply)
        keyspace_delete_reply(&d->state, reply);
    kv_end_older_memtable(ks->kv);
    return KEYSPACE_OK;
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
    if (!ks->background_delete.is_active)
        return false;
    struct key_range deleted = deleted_keys(ks);
    return key_range_has(&deleted, key);
}

static bool keys_are_disjoint(const struct key_range *deleted, ProtobufCBinaryData key,
                              ProtobufCBinaryData range_end)
{
    struct key_range keys = key_range_of(key, range_end);
    return !key_ranges_overlap(&keys, deleted);
}

static bool txn_is_disjoint(const struct key_range *deleted, const Etcdserverpb__TxnRequest *r);

static bool op_is_disjoint(const struct key_range *deleted, const Etcdserverpb__RequestOp *op)
{
    switch (op->request_case) {
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE:
        return keys_are_disjoint(deleted, op->request_range->key, op->request_range->range_end);
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT:
        return !key_range_has(deleted, slice_of_pb(op->request_put->key));
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE:
        return keys_are_disjoint(deleted, op->request_delete_range->key,
                                 op->request_delete_range->range_end);
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN:
        return txn_is_disjoint(deleted, op->request_txn);
    case ETCDSERVERPB__REQUEST_OP__REQUEST__NOT_SET:
    case _ETCDSERVERPB__REQUEST_OP__REQUEST__CASE_IS_INT_SIZE:
        break;
    }
    return false;
}

static bool ops_are_disjoint(const struct key_range *deleted, Etcdserverpb__RequestOp *const *ops,
                             size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (!op_is_disjoint(deleted, ops[i]))
            return false;
    }
    return true;
}

/* Checks both branches, since it is not yet known which one will be taken. */
static bool txn_is_disjoint(const struct key_range *deleted, const Etcdserverpb__TxnRequest *r)
{
    for (size_t i = 0; i < r->n_compare; i++) {
        if (!keys_are_disjoint(deleted, r->compare[i]->key, r->compare[i]->range_end))
            return false;
    }
    return ops_are_disjoint(deleted, r->success, r->n_success) &&
           ops_are_disjoint(deleted, r->failure, r->n_failure);
}

static bool command_may_overtake(const struct keyspace *ks, const Holdfastpb__Command *command)
{
    struct key_range deleted = deleted_keys(ks);
    switch (command->command_case) {
    case HOLDFASTPB__COMMAND__COMMAND_PUT:
        return !key_range_has(&deleted, slice_of_pb(command->put->key));
    case HOLDFASTPB__COMMAND__COMMAND_TXN:
        return txn_is_disjoint(&deleted, command->txn);
    case HOLDFASTPB__COMMAND__COMMAND_DELETE_RANGE:
        return keys_are_disjoint(&deleted, command->delete_range->key,
                                 command->delete_range->range_end);
    case HOLDFASTPB__COMMAND__COMMAND_COMPACTION:
        /* A later compaction would cancel watches that have not received these revisions yet. */
        return command->compaction->revision <= ks->background_delete.before.revision;
    case HOLDFASTPB__COMMAND__COMMAND_LEASE_GRANT:
    case HOLDFASTPB__COMMAND__COMMAND_LEASE_REVOKE: /* see background_delete_covers */
    case HOLDFASTPB__COMMAND__COMMAND_LEASE_CHECKPOINT:
    case HOLDFASTPB__COMMAND__COMMAND_REPLICATION_SLOT:
    case HOLDFASTPB__COMMAND__COMMAND_ADOPT_TIMELINE:
    case HOLDFASTPB__COMMAND__COMMAND_FENCE:
    case HOLDFASTPB__COMMAND__COMMAND_UNFENCE:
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

bool keyspace_read_must_wait(const struct keyspace *ks, const ProtobufCMessage *request)
{
    if (!ks->background_delete.is_active || !request)
        return false;
    struct key_range deleted = deleted_keys(ks);
    if (request->descriptor == &etcdserverpb__range_request__descriptor) {
        const Etcdserverpb__RangeRequest *r = (const Etcdserverpb__RangeRequest *)request;
        return revision_is_affected(ks, r->revision) &&
               !keys_are_disjoint(&deleted, r->key, r->range_end);
    }
    if (request->descriptor == &etcdserverpb__txn_request__descriptor)
        return !txn_is_disjoint(&deleted, (const Etcdserverpb__TxnRequest *)request);
    if (request->descriptor == &etcdserverpb__hash_kvrequest__descriptor)
        return revision_is_affected(ks, ((const Etcdserverpb__HashKVRequest *)request)->revision);
    return true;
}
