/* The table of quotas, and the commands that change it. quota_check.c enforces it. */
#include "state/keyspace/quota.h"

#include "base/bytes.h"
#include "proto/pb_value.h"
#include "state/keyspace/internal.h"

/* A row's key is its kind (1) and its prefix. The row has these fields, all BE. The row with an
 * empty key has only the first two: it is the compactor's allowance. */
enum {
    ROW_AT_CHARGED = 0,
    ROW_AT_BUCKET = 8,
    ALLOWANCE_BYTES = 16,
    ROW_AT_BYTES_MAX = 16,
    ROW_AT_KEYS_MAX = 24,
    ROW_AT_REVISION = 32,
    ROW_AT_RATE = 40,
    ROW_AT_REFUSES_KEYS = 44,
    ROW_BYTES = 45,
};

struct quotas *keyspace_quotas(const struct keyspace *ks)
{
    return ks->quotas;
}

/* ---- the sorted array ---- */

/* Returns the position of the first item that sorts after this prefix and kind. */
static size_t position_after(const struct quotas *quotas, struct slice prefix, enum quota_kind kind)
{
    size_t low = 0, high = quotas->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        const struct quota *q = &quotas->items[middle];
        int order = slice_compare(quota_prefix(q), prefix);
        if (order < 0 || (order == 0 && q->kind <= kind))
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* Whatever covers a key also covers the item that sorts just before it. */
static struct quota *covering_before(struct quotas *quotas, size_t position, struct slice key)
{
    struct quota *q = position > 0 ? &quotas->items[position - 1] : nullptr;
    while (q && !slice_has_prefix(key, quota_prefix(q)))
        q = q->parent;
    return q;
}

struct quota *quota_covering(struct quotas *quotas, struct slice key)
{
    return covering_before(quotas, position_after(quotas, key, QUOTA_SCOPE), key);
}

struct quota *quota_find(struct quotas *quotas, struct slice prefix, enum quota_kind kind)
{
    size_t position = position_after(quotas, prefix, kind);
    struct quota *q = position > 0 ? &quotas->items[position - 1] : nullptr;
    return q && q->kind == kind && slice_equal(quota_prefix(q), prefix) ? q : nullptr;
}

bool quota_is_in_scope(struct quotas *quotas, struct slice key)
{
    const struct quota *q = quotas->scope_count > 0 ? quota_covering(quotas, key) : nullptr;
    while (q && q->kind != QUOTA_SCOPE)
        q = q->parent;
    return q != nullptr;
}

static void parents_link(struct quotas *quotas, size_t from)
{
    for (size_t i = from; i < quotas->count; i++)
        quotas->items[i].parent = covering_before(quotas, i, quota_prefix(&quotas->items[i]));
    quotas->has_news = true;
}

/* Returns NULL if there are too many of this kind. */
static struct quota *item_insert(struct quotas *quotas, struct slice prefix, enum quota_kind kind)
{
    if (kind == QUOTA_SCOPE ? quotas->scope_count == QUOTA_SCOPES_MAX
                            : quotas->count - quotas->scope_count == QUOTAS_MAX)
        return nullptr;
    size_t position = position_after(quotas, prefix, kind);
    struct quota *q = &quotas->items[position];
    memmove(q + 1, q, (quotas->count++ - position) * sizeof *q);
    *q = (struct quota){ .kind = kind, .prefix_bytes = (uint16_t)prefix.size };
    slice_copy(q->prefix, prefix);
    quotas->scope_count += kind == QUOTA_SCOPE;
    parents_link(quotas, position);
    return q;
}

/* ---- rows ---- */

static struct slice key_encode(const struct quota *q, uint8_t key[1 + QUOTA_PREFIX_BYTES_MAX])
{
    key[0] = q->kind;
    slice_copy(key + 1, quota_prefix(q));
    return slice_of(key, 1u + q->prefix_bytes);
}

static void allowance_encode(const struct quota_allowance *a, uint8_t row[ALLOWANCE_BYTES])
{
    put_be64(row + ROW_AT_CHARGED, a->charged_ms);
    put_be64(row + ROW_AT_BUCKET, a->bucket);
}

static struct quota_allowance allowance_decode(struct slice row)
{
    return (struct quota_allowance){ .charged_ms = get_be64(row.data + ROW_AT_CHARGED),
                                     .bucket = get_be64(row.data + ROW_AT_BUCKET) };
}

static enum keyspace_err item_save(struct keyspace_write *w, const struct quota *q)
{
    uint8_t key[1 + QUOTA_PREFIX_BYTES_MAX], row[ROW_BYTES];
    allowance_encode(&q->allowance, row);
    put_be64(row + ROW_AT_BYTES_MAX, q->bytes_max);
    put_be64(row + ROW_AT_KEYS_MAX, q->keys_max);
    put_be64(row + ROW_AT_REVISION, (uint64_t)q->revision);
    put_be32(row + ROW_AT_RATE, q->verdict.cleanup_bytes_per_s);
    row[ROW_AT_REFUSES_KEYS] = q->verdict.refuses_keys;
    return keyspace_row_put(w, KEYSPACE_TABLE_QUOTAS, key_encode(q, key),
                            slice_of(row, sizeof row));
}

bool keyspace_quota_load(void *owner, struct slice key, struct slice row)
{
    struct quotas *quotas = keyspace_quotas(owner);
    if (row.size != (key.size == 0 ? ALLOWANCE_BYTES : ROW_BYTES))
        return false;
    if (key.size == 0) {
        quotas->compactor = allowance_decode(row);
        return true;
    }
    struct slice prefix = slice_of(key.data + 1, key.size - 1);
    bool is_valid = key.data[0] <= QUOTA_SCOPE && quota_prefix_is_valid(prefix);
    struct quota *q = is_valid ? item_insert(quotas, prefix, key.data[0]) : nullptr;
    if (!q)
        return false;
    q->allowance = allowance_decode(row);
    q->bytes_max = get_be64(row.data + ROW_AT_BYTES_MAX);
    q->keys_max = get_be64(row.data + ROW_AT_KEYS_MAX);
    q->revision = (int64_t)get_be64(row.data + ROW_AT_REVISION);
    q->verdict.cleanup_bytes_per_s = get_be32(row.data + ROW_AT_RATE);
    q->verdict.refuses_keys = row.data[ROW_AT_REFUSES_KEYS] != 0;
    return true;
}

enum keyspace_err keyspace_quotas_save(struct keyspace_write *w)
{
    struct quotas *quotas = w->ks->quotas;
    enum keyspace_err err = KEYSPACE_OK;
    if (!quotas->is_dirty)
        return err;
    if (quotas->compactor_is_dirty) {
        uint8_t row[ALLOWANCE_BYTES];
        allowance_encode(&quotas->compactor, row);
        err = keyspace_row_put(w, KEYSPACE_TABLE_QUOTAS, slice_of(nullptr, 0),
                               slice_of(row, sizeof row));
    }
    for (struct quota *q = quotas->items; q < quotas->items + quotas->count; q++) {
        if (q->is_dirty && err == KEYSPACE_OK)
            err = item_save(w, q);
        q->is_dirty = false;
    }
    quotas->is_dirty = quotas->compactor_is_dirty = false;
    return err;
}

bool quota_etcd_row_is_valid(struct slice key, struct slice row)
{
    return key.size > 0 && key.data[0] == QUOTA_LIMIT && row.size == ROW_BYTES &&
           quota_prefix_is_valid(slice_of(key.data + 1, key.size - 1));
}

bool quota_row_to_etcd(struct slice key, struct slice row, struct arena *arena,
                       struct slice *ret_key, struct slice *ret_value)
{
    *ret_key = slice_of(nullptr, 0);
    if (!quota_etcd_row_is_valid(key, row))
        return true;
    uint8_t *limits = arena_zalloc(arena, ROW_BYTES);
    if (!limits)
        return false;
    memcpy(limits + ROW_AT_BYTES_MAX, row.data + ROW_AT_BYTES_MAX,
           ROW_AT_REVISION - ROW_AT_BYTES_MAX);
    *ret_key = key;
    *ret_value = slice_of(limits, ROW_BYTES);
    return true;
}

static enum keyspace_err item_remove(struct keyspace_write *w, struct quota *q)
{
    struct quotas *quotas = w->ks->quotas;
    uint8_t key[1 + QUOTA_PREFIX_BYTES_MAX];
    size_t position = (size_t)(q - quotas->items);
    enum keyspace_err err = keyspace_row_remove(w, KEYSPACE_TABLE_QUOTAS, key_encode(q, key));
    quotas->scope_count -= q->kind == QUOTA_SCOPE;
    memmove(q, q + 1, (--quotas->count - position) * sizeof *q);
    parents_link(quotas, position);
    return err;
}

/* ---- commands ---- */

static bool limit_is_raised(uint64_t from, uint64_t to)
{
    return from != 0 && (to == 0 || to > from);
}

/* A raised limit takes effect at once. If it is still too low, the leader will say so. */
static enum keyspace_err limits_set(struct keyspace_write *w, struct quota *q,
                                    const Holdfastpb__QuotaSetRequest *r)
{
    if (limit_is_raised(q->bytes_max, r->bytes_max) || limit_is_raised(q->keys_max, r->keys_max))
        q->verdict = (struct quota_verdict){};
    q->bytes_max = r->bytes_max;
    q->keys_max = r->keys_max;
    w->ks->quotas->has_news = true;
    return item_save(w, q);
}

static struct quota *item_create(struct keyspace_write *w, struct slice prefix,
                                 enum quota_kind kind)
{
    struct quota *q = item_insert(w->ks->quotas, prefix, kind);
    if (q)
        q->revision = keyspace_write_revision(w);
    return q;
}

enum keyspace_err keyspace_apply_quota_set(struct keyspace_write *w,
                                           const Holdfastpb__Command *command,
                                           struct command_reply *reply)
{
    const Holdfastpb__QuotaSetRequest *r = command->quota_set;
    struct slice prefix = slice_of_pb(r->prefix);
    struct quota *q = quota_find(w->ks->quotas, prefix, QUOTA_LIMIT);
    if (reply)
        reply->quota_existed = q != nullptr;
    if (r->bytes_max == 0 && r->keys_max == 0)
        return q ? item_remove(w, q) : KEYSPACE_OK;
    if (!q && quota_prefix_is_valid(prefix))
        q = item_create(w, prefix, QUOTA_LIMIT);
    if (q)
        return limits_set(w, q, r);
    if (reply)
        reply->error = quota_prefix_is_valid(prefix) ? ETCD_E_TOO_MANY_QUOTAS : ETCD_E_QUOTA_PREFIX;
    return KEYSPACE_OK;
}

/* A verdict has no effect if its quota has been removed meanwhile, or its alarm cleared. */
enum keyspace_err keyspace_apply_quota_verdicts(struct keyspace_write *w,
                                                const Holdfastpb__Command *command,
                                                struct command_reply *reply)
{
    struct quotas *quotas = w->ks->quotas;
    (void)reply;
    for (size_t i = 0; i < command->quota_verdicts->n_verdicts; i++) {
        const Holdfastpb__QuotaVerdict *v = command->quota_verdicts->verdicts[i];
        struct slice prefix = slice_of_pb(v->prefix);
        struct quota *q = quota_find(quotas, prefix, v->is_nospace ? QUOTA_SCOPE : QUOTA_LIMIT);
        if (!q && v->is_nospace && w->is_full && quota_prefix_is_valid(prefix))
            q = item_create(w, prefix, QUOTA_SCOPE);
        if (!q)
            continue;
        /* A debt is a time, which means nothing at another rate. */
        if (q->verdict.cleanup_bytes_per_s != v->cleanup_bytes_per_s)
            q->allowance = (struct quota_allowance){};
        q->verdict = (struct quota_verdict){ v->refuses_keys, v->cleanup_bytes_per_s };
        q->is_dirty = quotas->is_dirty = quotas->has_news = true;
    }
    return keyspace_quotas_save(w);
}

enum keyspace_err keyspace_scopes_clear(struct keyspace_write *w)
{
    struct quotas *quotas = w->ks->quotas;
    enum keyspace_err err = KEYSPACE_OK;
    quotas->tombstone_bytes = 0;
    for (size_t i = quotas->count; quotas->scope_count > 0 && err == KEYSPACE_OK;)
        if (quotas->items[--i].kind == QUOTA_SCOPE)
            err = item_remove(w, &quotas->items[i]);
    return err;
}
