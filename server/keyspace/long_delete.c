#include "server/keyspace/long_delete.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "maintenance.pb-c.h"
#include "server/keyspace/internal.h"

/* ---- its beginning ---- */

static bool bytes_keep(struct arena *keep, ProtobufCBinaryData *bytes)
{
    struct slice copy;
    if (!arena_copy(keep, slice_of_pb(*bytes), &copy))
        return false;
    *bytes = (ProtobufCBinaryData){ copy.size, (uint8_t *)(uintptr_t)copy.data };
    return true;
}

/* A count cannot pause, and is slow among many deleted or very long keys. So it gives up after a
 * few milliseconds (I10), and is tried again further on. */
enum { COUNT_STEPS_MAX = 1 << 15 };

static enum keyspace_err count_left(struct keyspace_write *w, const struct key_range *keys,
                                    uint64_t *ret_count, bool *ret_known)
{
    struct kv_range range = range_of_keys(keys, w->revision);
    range.start = w->ks->slice.resume;
    struct kv_counting counting = { .on_loop = true, .steps_max = COUNT_STEPS_MAX };
    return keyspace_err_of_kv(kv_view_count(w->ks->view, &range, &counting, ret_count, ret_known));
}

/* Slices of a delete that later entries need not overtake. One of few keys can take more: there may
 * be millions of deleted ones among them, which are not compacted yet. */
enum { SHORT_MAX = 16 };

enum keyspace_err long_delete_find(struct keyspace_write *w,
                                   const Etcdserverpb__DeleteRangeRequest *r)
{
    struct keyspace *ks = w->ks;
    struct long_delete *d = &ks->long_delete;
    if (d->is_found || !w->may_detach)
        return KEYSPACE_MORE;
    uint32_t slices = ++ks->slice.slices;
    if (slices != 1 && slices % SHORT_MAX != 0)
        return KEYSPACE_MORE;
    struct key_range keys = key_range_of(r->key, r->range_end);
    uint64_t left = 0;
    bool is_known;
    enum keyspace_err err = count_left(w, &keys, &left, &is_known);
    if (err != KEYSPACE_OK)
        return err;
    if (!is_known)
        return KEYSPACE_MORE;
    ks->slice.is_over = left == 0;
    if (left == 0 || (left < ks->slices.long_keys_min && slices < SHORT_MAX))
        return KEYSPACE_MORE;
    arena_reset(&d->kept);
    d->request = *r;
    if (!bytes_keep(&d->kept, &d->request.key) || !bytes_keep(&d->kept, &d->request.range_end))
        return KEYSPACE_E_NOMEM;
    d->total = (uint64_t)ks->slice.deleted + left;
    d->is_found = true;
    return KEYSPACE_MORE;
}

bool keyspace_delete_is_long(const struct keyspace *ks)
{
    return ks->long_delete.is_found;
}

bool keyspace_delete_detach(struct keyspace *ks, struct raft_pos pos)
{
    struct long_delete *d = &ks->long_delete;
    ASSERT(!ks->view && d->is_found && !d->is_detached);
    if (!kv_split(ks->kv))
        return false;
    d->is_found = false;
    d->is_detached = true;
    d->before = ks->state;
    d->pos = pos;
    ks->next.revision++;
    /* If this member's counts are damaged, its hash shows that to the others. So the number is not
     * compared with the keys that are deleted: an error in the counts of all members would end all
     * of them, again at each start. */
    ks->next.hash = checksum_u64(ks->next.hash, d->total);
    d->slice = ks->slice;
    /* Its next key stays where it is; later entries use the other arena. */
    struct arena resume = d->resume;
    d->resume = ks->resume;
    ks->resume = resume;
    ks->is_copy = false;
    ks->slice = (struct keyspace_delete){ 0 };
    ks->access = (struct keyspace_access){ 0 };
    return true;
}

/* ---- its slices ---- */

enum keyspace_err keyspace_delete_continue(struct keyspace *ks, struct command_reply *reply)
{
    struct long_delete *d = &ks->long_delete;
    ASSERT(ks->view);
    ASSERT(d->is_detached);
    struct keyspace_write w = {
        .ks = ks,
        .revision = d->before.revision + 1,
        .sub = (uint32_t)d->slice.deleted,
        .pos = d->pos,
        .is_detached = true,
        .is_counted = true,
    };
    enum keyspace_err err =
        keyspace_delete_range(&w, &d->request, ks->slices.delete_keys, &d->slice,
                              reply ? reply->arena : NULL, reply ? &reply->delete_range : NULL);
    arena_reset(&ks->scratch);
    if (err != KEYSPACE_OK)
        return err;
    if (reply)
        keyspace_delete_reply(&d->slice, reply);
    kv_end_lower(ks->kv);
    return KEYSPACE_OK;
}

void keyspace_delete_end(struct keyspace *ks)
{
    ks->long_delete.is_detached = false;
}

/* ---- who waits ---- */

static struct key_range deleted_keys(const struct keyspace *ks)
{
    const Etcdserverpb__DeleteRangeRequest *r = &ks->long_delete.request;
    return key_range_of(r->key, r->range_end);
}

bool long_delete_has_deleted(const struct keyspace *ks, struct slice key)
{
    if (!ks->long_delete.is_detached)
        return false;
    struct key_range deleted = deleted_keys(ks);
    return key_range_has(&deleted, key);
}

static bool keys_are_disjoint(const struct key_range *deleted, ProtobufCBinaryData key,
                              ProtobufCBinaryData range_end)
{
    struct key_range keys = key_range_of(key, range_end);
    return !key_ranges_meet(&keys, deleted);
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

/* Looks at both branches: which one is taken is not known yet. */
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
        /* A newer one would end the watches, which have not got these revisions yet. */
        return command->compaction->revision <= ks->long_delete.before.revision;
    case HOLDFASTPB__COMMAND__COMMAND_LEASE_GRANT:
    case HOLDFASTPB__COMMAND__COMMAND_LEASE_REVOKE: /* see long_delete_has_deleted */
    case HOLDFASTPB__COMMAND__COMMAND_LEASE_CHECKPOINT:
    case HOLDFASTPB__COMMAND__COMMAND_LOG_SLOT:
    case HOLDFASTPB__COMMAND__COMMAND_MEMBER_ATTRIBUTES:
    case HOLDFASTPB__COMMAND__COMMAND_FEATURE_LEVEL:
    case HOLDFASTPB__COMMAND__COMMAND_ALARM:
    case HOLDFASTPB__COMMAND__COMMAND_AUTH:
    case HOLDFASTPB__COMMAND__COMMAND_TOKEN_KEY:
        return true;
    case HOLDFASTPB__COMMAND__COMMAND_REPLAY:
    case HOLDFASTPB__COMMAND__COMMAND_RAISE_REVISION:
    case HOLDFASTPB__COMMAND__COMMAND__NOT_SET:
    case _HOLDFASTPB__COMMAND__COMMAND__CASE_IS_INT_SIZE:
        break;
    }
    return false;
}

bool keyspace_command_must_wait(const struct keyspace *ks, const Holdfastpb__Command *command)
{
    return ks->long_delete.is_detached && !command_may_overtake(ks, command);
}

/* ---- reads ---- */

/* Whether the delete changes the state at this revision; 0 stands for the newest. */
static bool revision_is_affected(const struct keyspace *ks, int64_t revision)
{
    return revision <= 0 || revision > ks->long_delete.before.revision;
}

bool keyspace_read_must_wait(const struct keyspace *ks, const ProtobufCMessage *request)
{
    if (!ks->long_delete.is_detached || !request)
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
