#include "server/keyspace/long_delete.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "server/machine/internal.h"

bool long_delete_is_open(const struct long_delete *d)
{
    return d->phase == LONG_DELETE_RUNS || d->phase == LONG_DELETE_AWAITS_FLUSH;
}

/* ---- its beginning ---- */

/* The flushes until it is complete publish these members, whatever passes it meanwhile. */
static bool membership_keep(struct machine *m)
{
    return membership_encode(m->membership, &m->long_delete.kept, &m->long_delete.membership);
}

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

static enum machine_err count_left(struct machine_write *w, const struct key_range *keys,
                                   uint64_t *ret_count, bool *ret_known)
{
    struct kv_range range = range_of_keys(keys, w->revision);
    range.start = w->m->slice.resume;
    struct kv_counting counting = { .on_loop = true, .steps_max = COUNT_STEPS_MAX };
    return machine_err_of_kv(kv_view_count(w->m->view, &range, &counting, ret_count, ret_known));
}

/* Slices of a delete that later entries need not pass. One of few keys can take more: there may be
 * millions of deleted ones among them, which are not compacted yet. */
enum { SHORT_MAX = 16 };

enum machine_err long_delete_find(struct machine_write *w,
                                  const Etcdserverpb__DeleteRangeRequest *r)
{
    struct machine *m = w->m;
    struct long_delete *d = &m->long_delete;
    if (d->phase != LONG_DELETE_NONE || m->half.is_in_parts)
        return MACHINE_MORE;
    uint32_t slices = ++m->slice.slices;
    if (slices != 1 && slices % SHORT_MAX != 0)
        return MACHINE_MORE;
    struct key_range keys = key_range_of(r->key, r->range_end);
    uint64_t left = 0;
    bool is_known;
    enum machine_err err = count_left(w, &keys, &left, &is_known);
    if (err != MACHINE_OK)
        return err;
    if (!is_known)
        return MACHINE_MORE;
    m->slice.is_over = left == 0;
    if (left == 0 || (left < m->slices.passed_keys_min && slices < SHORT_MAX))
        return MACHINE_MORE;
    arena_reset(&d->kept);
    d->request = *r;
    if (!bytes_keep(&d->kept, &d->request.key) || !bytes_keep(&d->kept, &d->request.range_end) ||
        !membership_keep(m))
        return MACHINE_E_NOMEM;
    d->total = (uint64_t)m->slice.deleted + left;
    d->phase = LONG_DELETE_FOUND;
    return MACHINE_MORE;
}

bool machine_let_pass(struct machine *m)
{
    struct long_delete *d = &m->long_delete;
    ASSERT(!m->view);
    if (d->phase != LONG_DELETE_FOUND || m->half.is_in_parts || !kv_split(m->kv))
        return false;
    d->phase = LONG_DELETE_RUNS;
    d->is_in_parts = false;
    d->is_flushing = false;
    d->before = m->state;
    d->after = m->half.state;
    d->after.applied = m->half.pos;
    d->after.revision = d->before.revision + 1;
    /* If this member's counts are damaged, its hash shows that to the others. So the number is not
     * compared with the keys that are deleted: an error in the counts of all members would end all
     * of them, again at each start. */
    d->after.state_hash = checksum_u64(d->after.state_hash, d->total);
    d->slice = m->slice;
    /* Its next key stays where it is; the machine goes on with the other arena. */
    struct arena resume = d->resume;
    d->resume = m->resume;
    m->resume = resume;
    m->state = d->after;
    m->seen = &d->before;
    m->is_copy = false;
    m->slice = (struct machine_delete){ 0 };
    m->half = (struct machine_half){ 0 };
    m->access = (struct machine_access){ 0 };
    return true;
}

/* ---- its slices ---- */

bool machine_is_passed(const struct machine *m)
{
    return m->long_delete.phase == LONG_DELETE_RUNS;
}

enum machine_err machine_delete_on(struct machine *m, struct machine_reply *reply)
{
    struct long_delete *d = &m->long_delete;
    ASSERT(m->view);
    ASSERT(d->phase == LONG_DELETE_RUNS);
    struct machine_write w = {
        .m = m,
        .revision = d->after.revision,
        .sub = (uint32_t)d->slice.deleted,
        .pos = d->after.applied,
        .is_long = true,
        .is_counted = true,
    };
    enum machine_err err =
        machine_delete_range(&w, &d->request, m->slices.delete_keys, &d->slice,
                             reply ? reply->arena : NULL, reply ? &reply->delete_range : NULL);
    arena_reset(&m->scratch);
    if (err != MACHINE_OK)
        return err;
    if (reply) {
        reply->error = reply->delete_range ? ETCD_OK : ETCD_E_RESPONSE_TOO_LARGE;
        reply->has_later = w.has_later;
    }
    kv_end_lower(m->kv);
    d->phase = d->is_in_parts ? LONG_DELETE_AWAITS_FLUSH : LONG_DELETE_UNFLUSHED;
    if (d->phase == LONG_DELETE_AWAITS_FLUSH)
        return MACHINE_FLUSH;
    m->seen = &m->state;
    return MACHINE_OK;
}

/* ---- who waits ---- */

static struct key_range deleted_keys(const struct machine *m)
{
    const Etcdserverpb__DeleteRangeRequest *r = &m->long_delete.request;
    return key_range_of(r->key, r->range_end);
}

bool long_delete_has_deleted(const struct machine *m, struct slice key)
{
    if (!long_delete_is_open(&m->long_delete))
        return false;
    struct key_range deleted = deleted_keys(m);
    return key_range_has(&deleted, key);
}

static bool keys_pass(const struct key_range *deleted, ProtobufCBinaryData key,
                      ProtobufCBinaryData range_end)
{
    struct key_range keys = key_range_of(key, range_end);
    return !key_ranges_meet(&keys, deleted);
}

static bool txn_passes(const struct key_range *deleted, const Etcdserverpb__TxnRequest *r);

static bool op_passes(const struct key_range *deleted, const Etcdserverpb__RequestOp *op)
{
    switch (op->request_case) {
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE:
        return keys_pass(deleted, op->request_range->key, op->request_range->range_end);
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT:
        return !key_range_has(deleted, slice_of_pb(op->request_put->key));
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE:
        return keys_pass(deleted, op->request_delete_range->key,
                         op->request_delete_range->range_end);
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN:
        return txn_passes(deleted, op->request_txn);
    case ETCDSERVERPB__REQUEST_OP__REQUEST__NOT_SET:
    case _ETCDSERVERPB__REQUEST_OP__REQUEST__CASE_IS_INT_SIZE:
        break;
    }
    return false;
}

static bool ops_pass(const struct key_range *deleted, Etcdserverpb__RequestOp *const *ops,
                     size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (!op_passes(deleted, ops[i]))
            return false;
    }
    return true;
}

/* Looks at both branches: which one is taken is not known yet. */
static bool txn_passes(const struct key_range *deleted, const Etcdserverpb__TxnRequest *r)
{
    for (size_t i = 0; i < r->n_compare; i++) {
        if (!keys_pass(deleted, r->compare[i]->key, r->compare[i]->range_end))
            return false;
    }
    return ops_pass(deleted, r->success, r->n_success) &&
           ops_pass(deleted, r->failure, r->n_failure);
}

static bool command_passes(const struct machine *m, const Holdfastpb__Command *command)
{
    struct key_range deleted = deleted_keys(m);
    switch (command->command_case) {
    case HOLDFASTPB__COMMAND__COMMAND_PUT:
        return !key_range_has(&deleted, slice_of_pb(command->put->key));
    case HOLDFASTPB__COMMAND__COMMAND_TXN:
        return txn_passes(&deleted, command->txn);
    case HOLDFASTPB__COMMAND__COMMAND_DELETE_RANGE:
        return keys_pass(&deleted, command->delete_range->key, command->delete_range->range_end);
    case HOLDFASTPB__COMMAND__COMMAND_COMPACTION:
        /* A newer one would end the watches, which have not got these revisions yet. */
        return command->compaction->revision <= m->long_delete.before.revision;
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

bool long_delete_holds(const struct machine *m, const Holdfastpb__Command *command)
{
    return long_delete_is_open(&m->long_delete) && !command_passes(m, command);
}

/* ---- reads ---- */

bool machine_hides_revision(const struct machine *m, int64_t revision)
{
    bool is_old = revision > 0 && revision <= m->long_delete.before.revision;
    return long_delete_is_open(&m->long_delete) && !is_old;
}

bool machine_hides_range(const struct machine *m, const Etcdserverpb__RangeRequest *r)
{
    if (!machine_hides_revision(m, r->revision))
        return false;
    struct key_range deleted = deleted_keys(m);
    return !keys_pass(&deleted, r->key, r->range_end);
}

bool machine_hides_txn(const struct machine *m, const Etcdserverpb__TxnRequest *r)
{
    if (!long_delete_is_open(&m->long_delete))
        return false;
    struct key_range deleted = deleted_keys(m);
    return !txn_passes(&deleted, r);
}
