/* Enforces the verdicts of quota.h on puts, and keeps the meters up to date. */
#include "base/bytes.h"
#include "base/rate_limit.h"
#include "proto/pb_value.h"
#include "state/keyspace/compressed.h"
#include "state/keyspace/internal.h"

constexpr uint64_t US_PER_MS = 1000;
constexpr uint64_t US_PER_S = 1000 * US_PER_MS;
constexpr size_t COMPACTOR_VALUE_BYTES_MAX = 64; /* Kubernetes writes a revision, in decimal */
constexpr uint64_t COMPACTOR_WRITE_US = US_PER_S;

/* ---- allowances ---- */

/* The bucket holds time, so that one limit serves every rate. */
static const struct rate_limit cleanup = { .burst = QUOTA_CLEANUP_BURST_S * US_PER_S,
                                           .units = US_PER_MS,
                                           .period = 1 };

/* If the clock has gone back, as it may with a new leader, the debt is forgiven. Otherwise a leader
 * whose clock was far ahead would block all cleaning up until that time. */
static uint64_t bucket_at(const struct quota_allowance *a, uint64_t wall_ms)
{
    return wall_ms < a->charged_ms ? 0 : a->bucket;
}

static bool allowance_is_left(const struct quota_allowance *a, uint64_t wall_ms)
{
    return rate_limit_available(&cleanup, bucket_at(a, wall_ms), wall_ms) > 0;
}

/* One entry may overdraw the allowance, so that no object is too large to be cleaned up. */
static void allowance_charge(struct quota_allowance *a, uint64_t wall_ms, uint64_t us)
{
    *a = (struct quota_allowance){ .charged_ms = wall_ms, .bucket = bucket_at(a, wall_ms) };
    rate_limit_charge(&cleanup, &a->bucket, wall_ms, us);
}

bool quota_admits_compactor(const struct quotas *quotas, uint64_t wall_ms)
{
    return allowance_is_left(&quotas->compactor, wall_ms);
}

/* ---- the rules ---- */

/* What the rules need to know about a put. */
struct put {
    struct slice key;
    uint32_t value_bytes;
    const struct kv_record *prev; /* NULL: the key is new */
};

static int64_t growth_of(const struct put *p)
{
    return (int64_t)p->value_bytes +
           (p->prev ? -(int64_t)p->prev->value_bytes : (int64_t)p->key.size);
}

/* Returns the bytes that the put takes from the quota's allowance. */
static uint64_t charge_of(const struct quota *q, const struct put *p)
{
    if (q->verdict.cleanup_bytes_per_s == 0)
        return 0;
    if (q->kind == QUOTA_SCOPE)
        return GROWTH_OVERHEAD_BYTES + p->key.size + p->value_bytes;
    return growth_of(p) > 0 ? (uint64_t)growth_of(p) : 0;
}

static bool refuses(const struct quota *q, const struct put *p, uint64_t wall_ms)
{
    if (!p->prev && q->verdict.refuses_keys)
        return true;
    return charge_of(q, p) > 0 && (growth_of(p) > QUOTA_CLEANUP_GROWTH_BYTES ||
                                   !allowance_is_left(&q->allowance, wall_ms));
}

/* Returns the uncompressed size. A malformed value stops the node when the put is executed. */
static uint32_t value_bytes_of(const Etcdserverpb__PutRequest *r, bool is_compressed)
{
    struct kv_record record = {};
    if (!is_compressed || !compressed_value_decode(slice_of_pb(r->value), &record))
        return (uint32_t)r->value.len;
    return record.compressed.size > 0 ? get_le32(record.compressed.data)
                                      : (uint32_t)record.value.size;
}

static struct put put_of(const Etcdserverpb__PutRequest *r, bool is_compressed,
                         const struct kv_record *prev)
{
    uint32_t bytes = prev && r->ignore_value ? prev->value_bytes : value_bytes_of(r, is_compressed);
    return (struct put){ slice_of_pb(r->key), bytes, prev };
}

static bool is_compactor_put(const Etcdserverpb__PutRequest *r, bool is_compressed)
{
    return slice_is_text(slice_of_pb(r->key), "compact_rev_key") && !r->ignore_value &&
           value_bytes_of(r, is_compressed) <= COMPACTOR_VALUE_BYTES_MAX;
}

/* ---- the puts of a request, in both branches ---- */

typedef bool put_predicate(const Etcdserverpb__PutRequest *r, void *context);

static const Etcdserverpb__PutRequest *txn_put_find(const Etcdserverpb__TxnRequest *r,
                                                    put_predicate *holds, void *context)
{
    const Etcdserverpb__PutRequest *found = nullptr;
    for (size_t i = 0; i < r->n_success + r->n_failure && !found; i++) {
        const Etcdserverpb__RequestOp *op =
            i < r->n_success ? r->success[i] : r->failure[i - r->n_success];
        if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN)
            found = txn_put_find(op->request_txn, holds, context);
        else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT &&
                 holds(op->request_put, context))
            found = op->request_put;
    }
    return found;
}

static const Etcdserverpb__PutRequest *put_find(const ProtobufCMessage *request,
                                                put_predicate *holds, void *context)
{
    if (request->descriptor == &etcdserverpb__txn_request__descriptor)
        return txn_put_find((const Etcdserverpb__TxnRequest *)request, holds, context);
    const Etcdserverpb__PutRequest *r = (const Etcdserverpb__PutRequest *)request;
    return request->descriptor == &etcdserverpb__put_request__descriptor && holds(r, context)
               ? r
               : nullptr;
}

static bool is_other_put(const Etcdserverpb__PutRequest *r, void *is_compressed)
{
    return !is_compactor_put(r, *(bool *)is_compressed);
}

static bool is_any_put(const Etcdserverpb__PutRequest *, void *)
{
    return true;
}

bool quota_is_compactor_write(const ProtobufCMessage *request)
{
    return put_find(request, is_any_put, nullptr) &&
           !put_find(request, is_other_put, &(bool){ false });
}

static bool is_scoped_put(const Etcdserverpb__PutRequest *r, void *quotas)
{
    return quota_is_in_scope(quotas, slice_of_pb(r->key));
}

bool quota_scope_refuses(const struct keyspace *ks, const ProtobufCMessage *request,
                         uint64_t wall_ms)
{
    const Etcdserverpb__PutRequest *r =
        ks->quotas->scope_count > 0 ? put_find(request, is_scoped_put, ks->quotas) : nullptr;
    struct keyspace_read read;
    if (!r || keyspace_read_begin(ks, nullptr, &read) != KEYSPACE_READ_OK)
        return false;
    struct slice key = slice_of_pb(r->key);
    struct arena arena = { .bytes_max = ks->scratch.bytes_max };
    struct kv_record prev;
    bool found, is_refused = false;
    if (kv_view_get(read.view, key, read.revision, false, &arena, &prev, &found) == KV_OK) {
        struct put p = put_of(r, false, found ? &prev : nullptr);
        for (const struct quota *q = quota_covering(ks->quotas, p.key); q; q = q->parent)
            is_refused |= q->kind == QUOTA_SCOPE && refuses(q, &p, wall_ms);
    }
    arena_done(&arena);
    kv_view_close(read.view);
    return is_refused;
}

/* ---- applying an entry ---- */

bool keyspace_lacks_space(const struct keyspace_write *w, const ProtobufCMessage *request)
{
    if (!w->has_no_space)
        return false;
    /* Below the feature level, is_full is never set, and there is no exception. */
    return !w->is_full || put_find(request, is_other_put, &(bool){ w->is_compressed });
}

static bool uses_compactor_allowance(const struct keyspace_write *w,
                                     const Etcdserverpb__PutRequest *r)
{
    return w->is_full && is_compactor_put(r, w->is_compressed);
}

enum keyspace_err keyspace_quota_check(struct keyspace_write *w, const Etcdserverpb__PutRequest *r,
                                       enum etcd_error *ret_error)
{
    struct quotas *quotas = w->ks->quotas;
    struct slice key = slice_of_pb(r->key);
    if (uses_compactor_allowance(w, r)) {
        *ret_error = quota_admits_compactor(quotas, w->wall_ms) ? ETCD_OK : ETCD_E_NO_SPACE;
        return KEYSPACE_OK;
    }
    const struct quota *q = quota_covering(quotas, key);
    while (q && !q->verdict.refuses_keys && q->verdict.cleanup_bytes_per_s == 0)
        q = q->parent;
    *ret_error = ETCD_OK;
    if (!q)
        return KEYSPACE_OK;
    struct kv_record prev;
    bool found;
    enum keyspace_err err = keyspace_get(w, key, false, &w->ks->scratch, &prev, &found);
    if (err != KEYSPACE_OK)
        return err;
    struct put p = put_of(r, w->is_compressed, found ? &prev : nullptr);
    while (q && !refuses(q, &p, w->wall_ms))
        q = q->parent;
    if (q) {
        *ret_error = q->kind == QUOTA_SCOPE ? ETCD_E_NO_SPACE : ETCD_E_QUOTA;
        w->full_prefix = quota_prefix(q);
    }
    return KEYSPACE_OK;
}

static void meter_add(struct quotas *quotas, struct quota *q, struct slice key,
                      struct quota_usage change)
{
    bool is_ahead_of_scan = q->meter.state == QUOTA_MEASURING && quotas->measured_to.size > 0 &&
                            slice_compare(key, quotas->measured_to) >= 0;
    if (q->meter.state == QUOTA_UNMEASURED || is_ahead_of_scan)
        return;
    q->meter.usage.keys += change.keys;
    q->meter.usage.bytes += change.bytes;
    quotas->has_news = true;
}

void keyspace_quota_on_put(struct keyspace_write *w, const Etcdserverpb__PutRequest *r,
                           uint32_t value_bytes, const struct kv_record *prev)
{
    struct quotas *quotas = w->ks->quotas;
    struct put p = { slice_of_pb(r->key), value_bytes, prev };
    bool is_compactor = uses_compactor_allowance(w, r);
    if (is_compactor) {
        allowance_charge(&quotas->compactor, w->wall_ms, COMPACTOR_WRITE_US);
        quotas->compactor_is_dirty = quotas->is_dirty = true;
    }
    for (struct quota *q = quota_covering(quotas, p.key); q; q = q->parent) {
        meter_add(quotas, q, p.key, (struct quota_usage){ !prev, growth_of(&p) });
        uint64_t bytes = is_compactor ? 0 : charge_of(q, &p);
        if (bytes == 0)
            continue;
        allowance_charge(&q->allowance, w->wall_ms,
                         bytes * US_PER_S / q->verdict.cleanup_bytes_per_s);
        q->is_dirty = quotas->is_dirty = true;
    }
}

void keyspace_quota_on_delete(struct keyspace_write *w, struct slice key, uint32_t value_bytes)
{
    struct quotas *quotas = w->ks->quotas;
    if (quota_is_in_scope(quotas, key)) /* the key is in both the rev and key trees */
        quotas->tombstone_bytes += GROWTH_OVERHEAD_BYTES + 2 * key.size;
    for (struct quota *q = quota_covering(quotas, key); q; q = q->parent)
        meter_add(quotas, q, key, (struct quota_usage){ -1, -(int64_t)(key.size + value_bytes) });
}
