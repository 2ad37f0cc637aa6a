#include "tools/ctl/undo/requests.h"

#include "base/number.h"
#include "proto/etcd_error.h"

enum {
    TXN_OPS_MAX = 1 << 16,        /* the highest --max-txn-ops */
    REQUEST_BYTES_MIN = 1024,     /* the lowest --max-request-bytes */
    REQUEST_BYTES_MAX = 64 << 20, /* and the highest */
    PROBE_PRECISION_BYTES = 1024, /* each probe that fits becomes a log entry */
};

/* ---- building a transaction ---- */

struct txn {
    Etcdserverpb__TxnRequest request;
    struct txn_row {
        Etcdserverpb__Compare compare;
        Etcdserverpb__RequestOp op;
        Etcdserverpb__PutRequest put;
        Etcdserverpb__DeleteRangeRequest delete_range;
    } * rows;
};

static bool out_of_memory(struct undo_requests *r)
{
    return ctl_fail(r->error, CTL_EXIT_ERROR, "out of memory");
}

static bool txn_init(struct txn *t, size_t count, struct arena *arena)
{
    *t = (struct txn){ .request = ETCDSERVERPB__TXN_REQUEST__INIT };
    t->rows = arena_alloc(arena, count * sizeof *t->rows);
    t->request.compare = arena_alloc(arena, count * sizeof(void *));
    t->request.success = arena_alloc(arena, count * sizeof(void *));
    return t->rows && t->request.compare && t->request.success;
}

static void compare_add(struct txn *t, struct slice key, int64_t mod_revision)
{
    Etcdserverpb__Compare *compare = &t->rows[t->request.n_compare].compare;
    t->request.compare[t->request.n_compare++] = compare;
    etcdserverpb__compare__init(compare);
    compare->key = pb_of_slice(key);
    compare->result = ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL;
    compare->target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__MOD;
    compare->target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_MOD_REVISION;
    compare->mod_revision = mod_revision;
}

static void revert_add(struct txn *t, const struct undo_change *c, enum undo_action action)
{
    struct txn_row *row = &t->rows[t->request.n_success];
    t->request.success[t->request.n_success++] = &row->op;
    etcdserverpb__request_op__init(&row->op);
    if (action == UNDO_DELETE) {
        etcdserverpb__delete_range_request__init(&row->delete_range);
        row->delete_range.key = pb_of_slice(c->key->name);
        row->op.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
        row->op.request_delete_range = &row->delete_range;
        return;
    }
    etcdserverpb__put_request__init(&row->put);
    row->put.key = pb_of_slice(c->key->name);
    row->put.value = pb_of_slice(c->previous);
    row->put.lease = c->lease != NULL && !c->lease->has_ended ? c->lease->id : 0;
    row->op.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    row->op.request_put = &row->put;
}

static bool exceeds_limit(const struct client_error *why)
{
    return strcmp(why->message, etcd_error_text(ETCD_E_TOO_MANY_OPS)) == 0 ||
           strcmp(why->message, etcd_error_text(ETCD_E_REQUEST_TOO_LARGE)) == 0 ||
           (why->code == GRPC_RESOURCE_EXHAUSTED && strstr(why->message, "larger than max"));
}

/* ---- the server's limits ---- */

typedef bool probe_fn(struct txn *t, struct slice key, size_t size, struct arena *arena);

static bool ops_probe(struct txn *t, struct slice key, size_t ops, struct arena *arena)
{
    if (!txn_init(t, ops, arena))
        return false;
    while (t->request.n_compare < ops)
        compare_add(t, slice_of(key.data, 1), 0);
    return true;
}

/* Only writes have a size limit, so this is a put under a compare that never holds. */
static bool bytes_probe(struct txn *t, struct slice key, size_t bytes, struct arena *arena)
{
    struct undo_key name = { .name = key };
    struct undo_change c = { .key = &name };
    const uint8_t *zeros = arena_zalloc(arena, bytes);
    if (zeros == NULL || !txn_init(t, 1, arena))
        return false;
    c.previous = slice_of(zeros, bytes - min_u64(bytes, 2 * key.size));
    compare_add(t, key, -1);
    revert_add(t, &c, UNDO_PUT);
    return true;
}

/* Raises *limit, which the server accepts, as far toward `wanted` as it allows. Other errors say
 * nothing about the limit, and the revert itself will report them. */
static bool limit_find(struct undo_requests *r, probe_fn *probe, struct slice key, size_t wanted,
                       size_t *limit)
{
    for (size_t size = wanted; size > *limit; size = *limit + (wanted - *limit + 1) / 2) {
        CTL_ARENA(arena);
        struct client_error why;
        struct txn t;
        if (!probe(&t, key, size, &arena))
            return out_of_memory(r);
        if (client_ask(r->writer.client, &client_kv_txn, &t.request.base, &arena, &why) ||
            !exceeds_limit(&why))
            *limit = size;
        else
            wanted = size - 1;
        if (probe == bytes_probe && wanted - *limit < PROBE_PRECISION_BYTES)
            break;
    }
    return true;
}

bool undo_limits_probe(struct undo_requests *r)
{
    struct undo_plan *p = r->plan;
    struct undo_limits wanted = { .ops = UNDO_BATCH_KEYS };
    const struct undo_revision *largest = NULL;
    p->limits = (struct undo_limits){ 1, REQUEST_BYTES_MIN };
    if (p->revision_count == 0)
        return true;
    for (size_t i = 0; i < p->revision_count; i++)
        if (p->revisions[i].is_selected && p->revisions[i].shape != UNDO_RANGE_DELETION)
            wanted.ops = max_u64(wanted.ops, min_u64(p->revisions[i].count, TXN_OPS_MAX));
    if (!limit_find(r, ops_probe, p->changes->key->name, wanted.ops, &p->limits.ops))
        return false;
    for (const struct undo_revision *v = p->revisions; v < p->revisions + p->revision_count; v++) {
        if (v->is_selected && v->shape != UNDO_RANGE_DELETION && v->count > 1 &&
            v->count <= p->limits.ops && v->bytes > wanted.bytes) {
            largest = v;
            wanted.bytes = min_u64(v->bytes, REQUEST_BYTES_MAX);
        }
    }
    if (largest != NULL && !limit_find(r, bytes_probe, p->changes[largest->first].key->name,
                                       wanted.bytes, &p->limits.bytes))
        return false;
    /* If every revision fits, the limit bounds only batches, which can be repeated in parts. */
    if (p->limits.bytes >= wanted.bytes)
        p->limits.bytes = max_u64(p->limits.bytes, UNDO_BATCH_BYTES);
    return true;
}

/* ---- the plan's requests ---- */

static bool lease_check(struct undo_requests *r, struct undo_lease *lease)
{
    return lease->has_ended ||
           revert_lease_read(r->writer.client, lease->id, &lease->has_ended, r->error);
}

bool undo_leases_check(struct undo_requests *r)
{
    size_t position = 0;
    for (struct undo_lease *lease; (lease = map_next(&r->plan->leases, &position)) != NULL;)
        if (!lease_check(r, lease))
            return false;
    return true;
}

/* After a compaction, only the archive can tell, and a "yes" has it read if that matters. */
bool undo_range_check(void *owner, struct slice first, struct slice last, int64_t revision,
                      bool *ret_is_empty)
{
    CTL_ARENA(arena);
    struct undo_requests *r = owner;
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    request.key = pb_of_slice(first);
    request.range_end = pb_of_slice(last); /* which the revision has deleted too */
    request.revision = revision;
    request.count_only = true;
    struct client_error why;
    const Etcdserverpb__RangeResponse *response =
        client_ask(r->writer.client, &client_kv_range, &request.base, &arena, &why);
    *ret_is_empty = response != NULL ? response->count == 0 : r->has_archive;
    return response != NULL || strcmp(why.message, etcd_error_text(ETCD_E_COMPACTED)) == 0 ||
           ctl_error_of_call(&why, r->error);
}

static bool txn_make(struct txn *t, const struct undo_plan *p, const struct undo_unit *units,
                     size_t count, struct arena *arena)
{
    size_t ops = 0;
    for (size_t n = 0; n < count; n++)
        ops += units[n].verdict == UNDO_PENDING ? units[n].count : 0;
    if (!txn_init(t, ops, arena))
        return false;
    for (const struct undo_unit *u = units; u < units + count; u++) {
        for (size_t i = 0; u->verdict == UNDO_PENDING && i < u->count; i++) {
            enum undo_action action = undo_change_action(p, &u->changes[i]);
            if (action == UNDO_SKIP)
                continue;
            compare_add(t, u->changes[i].key->name, u->changes[i].key->live_revision);
            revert_add(t, &u->changes[i], action);
        }
    }
    return true;
}

/* Repeats a transaction without the leases that have ended since the plan was made. */
static enum undo_write write_repeat(struct undo_requests *r, const struct txn *t,
                                    const struct undo_unit *units, size_t count,
                                    int64_t *ret_revision)
{
    for (size_t i = 0; i < t->request.n_success; i++) {
        if (t->rows[i].op.request_case != ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT ||
            t->rows[i].put.lease == 0)
            continue;
        struct undo_lease *lease = map_get(&r->plan->leases, (uint64_t)t->rows[i].put.lease);
        if (!lease_check(r, lease))
            return UNDO_WRITE_FAILED;
        if (lease->has_ended)
            return undo_units_write(r, units, count, ret_revision);
    }
    ctl_fail(r->error, CTL_EXIT_ERROR, "%s", etcd_error_text(ETCD_E_LEASE_NOT_FOUND));
    return UNDO_WRITE_FAILED;
}

enum undo_write undo_units_write(void *owner, const struct undo_unit *units, size_t count,
                                 int64_t *ret_revision)
{
    CTL_ARENA(arena);
    struct undo_requests *r = owner;
    struct client_error why;
    struct txn t;
    if (!txn_make(&t, r->plan, units, count, &arena)) {
        out_of_memory(r);
        return UNDO_WRITE_FAILED;
    }
    const Etcdserverpb__TxnResponse *response = revert_send(&r->writer, &t.request, &arena, &why);
    if (response == NULL && revert_lacks_lease(&why))
        return write_repeat(r, &t, units, count, ret_revision);
    if (response == NULL) {
        bool is_rejected = exceeds_limit(&why) || why.code == GRPC_PERMISSION_DENIED;
        ctl_error_of_call(&why, is_rejected ? &r->rejection : r->error);
        return is_rejected ? UNDO_WRITE_REJECTED : UNDO_WRITE_FAILED;
    }
    if (response->header == NULL) {
        ctl_fail(r->error, CTL_EXIT_ERROR, "the server's response is incomplete");
        return UNDO_WRITE_FAILED;
    }
    *ret_revision = response->header->revision;
    return response->succeeded ? UNDO_WRITE_OK : UNDO_WRITE_CONFLICT;
}
