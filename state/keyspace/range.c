#include "state/keyspace/range.h"

#include <stdlib.h>

#include "base/number.h"
#include "base/sort.h"
#include "proto/field.h"
#include "state/keyspace/key_range.h"
#include "state/keyspace/top_n.h"

/* A count step takes 0.1 us, and a typical count needs about a hundred. 16 of them are charged as
 * one read step. */
enum { COUNT_STEPS_MAX = 2048, COUNT_STEPS_PER_STEP = 16 };

static void key_value_init(Mvccpb__KeyValue *kv, const struct kv_record *record)
{
    mvccpb__key_value__init(kv);
    kv->key = pb_of_slice(record->key);
    kv->value = pb_of_slice(record->value);
    kv->create_revision = record->create_revision;
    kv->mod_revision = record->mod.main;
    kv->version = record->version;
    kv->lease = record->lease;
}

Mvccpb__KeyValue *range_key_value(struct arena *arena, const struct kv_record *record)
{
    Mvccpb__KeyValue *kv = arena_alloc(arena, sizeof *kv);
    if (kv)
        key_value_init(kv, record);
    return kv;
}

Etcdserverpb__ResponseHeader *range_header(struct arena *arena, int64_t revision)
{
    Etcdserverpb__ResponseHeader *header = arena_alloc(arena, sizeof *header);
    if (!header)
        return NULL;
    etcdserverpb__response_header__init(header);
    header->revision = revision;
    return header;
}

static Mvccpb__KeyValue *key_value_copy(struct arena *arena, const Mvccpb__KeyValue *from)
{
    Mvccpb__KeyValue *kv = arena_alloc(arena, sizeof *kv);
    struct slice key;
    struct slice value;
    if (!kv || !arena_copy(arena, slice_of_pb(from->key), &key) ||
        !arena_copy(arena, slice_of_pb(from->value), &value))
        return NULL;
    *kv = *from;
    kv->key = pb_of_slice(key);
    kv->value = pb_of_slice(value);
    return kv;
}

size_t range_bytes(const Etcdserverpb__RangeResponse *response)
{
    size_t bytes = 0;
    for (size_t i = 0; i < response->n_kvs; i++)
        bytes += response->kvs[i]->key.len + response->kvs[i]->value.len;
    return bytes;
}

Etcdserverpb__RangeResponse *range_copy(struct arena *arena,
                                        const Etcdserverpb__RangeResponse *response)
{
    Etcdserverpb__RangeResponse *copy = arena_alloc(arena, sizeof *copy);
    Mvccpb__KeyValue **kvs = arena_alloc(arena, response->n_kvs * sizeof(Mvccpb__KeyValue *));
    if (!copy || !kvs)
        return NULL;
    *copy = *response;
    copy->kvs = kvs;
    copy->header = range_header(arena, response->header->revision);
    for (size_t i = 0; copy->header && i < copy->n_kvs; i++) {
        kvs[i] = key_value_copy(arena, response->kvs[i]);
        if (!kvs[i])
            return NULL;
    }
    return copy->header ? copy : NULL;
}

/* The result of one scan. */
struct scan_result {
    const Etcdserverpb__RangeRequest *request;
    Mvccpb__KeyValue **kvs;
    size_t count;
    size_t capacity;
    size_t wanted; /* stop after this many; the rest is only counted */
    bool has_more; /* there is a record after the last wanted one */
    int64_t total;
    uint64_t bytes;         /* of the records taken, as range_split counts them */
    struct kv_batch *batch; /* during a scan: records after kvs whose values are not loaded */
    struct top_n *top;      /* takes the records instead of kvs; NULL: none */
};

static bool request_has_filters(const Etcdserverpb__RangeRequest *r)
{
    return r->min_mod_revision != 0 || r->max_mod_revision != 0 || r->min_create_revision != 0 ||
           r->max_create_revision != 0;
}

bool range_is_in_key_order(const Etcdserverpb__RangeRequest *r)
{
    if (r->sort_order == ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__NONE)
        return r->sort_target == ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__KEY;
    return r->sort_target == ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__KEY &&
           r->sort_order == ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__ASCEND;
}

/* Whether the limit can be applied during the scan. That includes an unfiltered request with no
 * sort order, whatever its sort target: only the first limit + 1 keys are then sorted (etcd:
 * rangeLimit). */
static bool request_limits_scan(const Etcdserverpb__RangeRequest *r)
{
    return range_is_in_key_order(r) ||
           (r->sort_order == ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__NONE &&
            !request_has_filters(r));
}

static bool request_matches(const Etcdserverpb__RangeRequest *r, const struct kv_record *record)
{
    if (r->max_mod_revision != 0 && record->mod.main > r->max_mod_revision)
        return false;
    if (r->min_mod_revision != 0 && record->mod.main < r->min_mod_revision)
        return false;
    if (r->max_create_revision != 0 && record->create_revision > r->max_create_revision)
        return false;
    return r->min_create_revision == 0 || record->create_revision >= r->min_create_revision;
}

static bool request_needs_values(const Etcdserverpb__RangeRequest *r)
{
    return !r->keys_only || r->sort_target == ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE;
}

static bool result_add(struct scan_result *g, struct arena *arena, Mvccpb__KeyValue *kv)
{
    if (g->count == g->capacity) {
        size_t capacity = g->capacity ? g->capacity * 2 : 16;
        Mvccpb__KeyValue **grown = arena_alloc(arena, capacity * sizeof(Mvccpb__KeyValue *));
        if (!grown)
            return false;
        if (g->count > 0)
            memcpy(grown, g->kvs, g->count * sizeof(Mvccpb__KeyValue *));
        g->kvs = grown;
        g->capacity = capacity;
    }
    g->kvs[g->count++] = kv;
    return true;
}

/* ---- sorting ---- */

static int compare_by(Etcdserverpb__RangeRequest__SortTarget target, const Mvccpb__KeyValue *a,
                      const Mvccpb__KeyValue *b)
{
    switch (target) {
    case ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VERSION:
        return NUMBER_ORDER(a->version, b->version);
    case ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__CREATE:
        return NUMBER_ORDER(a->create_revision, b->create_revision);
    case ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__MOD:
        return NUMBER_ORDER(a->mod_revision, b->mod_revision);
    case ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE:
        return slice_compare(slice_of_pb(a->value), slice_of_pb(b->value));
    case ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__KEY:
    case _ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET_IS_INT_SIZE:
        break;
    }
    return slice_compare(slice_of_pb(a->key), slice_of_pb(b->key));
}

struct sorting {
    Etcdserverpb__RangeRequest__SortTarget target;
    bool is_descending;
};

static int compare_sorted(const void *a, const void *b, void *owner)
{
    const struct sorting *sorting = owner;
    const Mvccpb__KeyValue *const *x = a;
    const Mvccpb__KeyValue *const *y = b;
    int order = compare_by(sorting->target, *x, *y);
    return sorting->is_descending ? -order : order;
}

/* A merge sort compares each value about log2(count) times, in full if the values are equal. */
static uint64_t sort_steps(const struct scan_result *g)
{
    if (g->request->sort_target != ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE)
        return 0;
    uint64_t bytes = 0;
    for (size_t i = 0; i < g->count; i++)
        bytes += g->kvs[i]->value.len;
    uint64_t steps = 0;
    for (size_t sorted = 1; sorted < g->count; sorted *= 2)
        steps += bytes / RANGE_VALUE_BYTES_PER_STEP;
    return steps;
}

/* A sort cannot pause, so it is charged in advance. Returns false if too few steps are left. */
static bool result_sort(struct range_context *c, struct scan_result *g)
{
    uint64_t steps = sort_steps(g);
    if (steps > c->steps_max)
        return false;
    range_steps_use(c, steps);
    struct sorting sorting = {
        .target = g->request->sort_target,
        .is_descending = g->request->sort_order == ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND,
    };
    sort_stable(g->kvs, g->count, sizeof(Mvccpb__KeyValue *), compare_sorted, &sorting);
    return true;
}

/* ---- scanning ---- */

static enum range_outcome fail(enum kv_err err, enum kv_err *ret_kv_err)
{
    if (err == KV_E_NOMEM)
        return RANGE_TOO_LARGE;
    *ret_kv_err = err;
    return RANGE_FAILED;
}

bool range_step_take(struct range_context *c)
{
    if (c->is_cancelled && atomic_load_explicit(c->is_cancelled, memory_order_relaxed))
        return false;
    if (c->steps_max == UINT64_MAX)
        return true;
    if (c->steps_max == 0)
        return false;
    c->steps_max--;
    return true;
}

void range_steps_use(struct range_context *c, uint64_t steps)
{
    if (c->steps_max == UINT64_MAX)
        return;
    uint64_t covered = steps < c->steps_max ? steps : c->steps_max;
    c->steps_max -= covered;
    c->steps_overrun += steps - covered;
}

static bool record_add(struct range_context *c, struct scan_result *g,
                       const struct kv_record *record)
{
    Mvccpb__KeyValue *kv = range_key_value(c->arena, record);
    return kv && result_add(g, c->arena, kv);
}

static enum range_outcome gather_point(struct range_context *c, struct scan_result *g,
                                       int64_t revision, enum kv_err *ret_kv_err)
{
    if (!range_step_take(c))
        return RANGE_NO_STEPS;
    const Etcdserverpb__RangeRequest *r = g->request;
    struct kv_record record;
    bool found;
    bool want_value = !r->keys_only && !r->count_only; /* one record needs no sorting */
    enum kv_err err =
        kv_view_get(c->view, slice_of_pb(r->key), revision, want_value, c->arena, &record, &found);
    if (err != KV_OK)
        return fail(err, ret_kv_err);
    range_steps_use(c, kv_key_steps(r->key.len));
    if (!found)
        return RANGE_DONE;
    if (want_value)
        range_steps_use(c, record.value_bytes / RANGE_VALUE_BYTES_PER_STEP);
    g->total = 1;
    if (r->count_only || !request_matches(r, &record))
        return RANGE_DONE;
    /* Without its value, a record may point to the key in the request. The reply outlives the
     * request: the memory that a transaction was unpacked into is reused before the reply is
     * sent. */
    if (!want_value && !arena_copy(c->arena, record.key, &record.key))
        return RANGE_TOO_LARGE;
    return record_add(c, g, &record) ? RANGE_DONE : RANGE_TOO_LARGE;
}

static enum range_outcome batch_load(struct range_context *c, struct scan_result *g,
                                     enum kv_err *ret_kv_err)
{
    struct kv_batch *batch = g->batch;
    enum kv_err err = kv_batch_load(c->view, c->arena, batch);
    if (err != KV_OK)
        return fail(err, ret_kv_err);
    for (size_t i = 0; i < batch->count; i++) {
        if (!record_add(c, g, &batch->records[i]))
            return RANGE_TOO_LARGE;
    }
    batch->count = 0;
    return RANGE_DONE;
}

static enum range_outcome top_fail(const struct top_n *top, enum kv_err *ret_kv_err)
{
    return top->err == KV_OK ? RANGE_NO_STEPS : fail(top->err, ret_kv_err);
}

static inline enum range_outcome gather_record(struct range_context *c, struct scan_result *g,
                                               struct kv_cursor *cursor, struct kv_record *record,
                                               enum kv_err *ret_kv_err)
{
    if (g->top)
        return top_n_offer(g->top, cursor, record) ? RANGE_DONE : top_fail(g->top, ret_kv_err);
    if (!request_needs_values(g->request)) {
        bool added = arena_copy(c->arena, record->key, &record->key) && record_add(c, g, record);
        return added ? RANGE_DONE : RANGE_TOO_LARGE;
    }
    /* Charge before the batch is loaded, so that the scan stops before it has too many values. */
    range_steps_use(c, record->value_bytes / RANGE_VALUE_BYTES_PER_STEP);
    enum kv_err err = kv_cursor_value_defer(cursor, c->arena, g->batch);
    if (err != KV_OK)
        return fail(err, ret_kv_err);
    return g->batch->count == KV_BATCH_MAX ? batch_load(c, g, ret_kv_err) : RANGE_DONE;
}

/* Returns whether the response ends before this record, which `taken` others precede. */
static bool is_left_out(struct range_context *c, struct scan_result *g,
                        const struct kv_record *record, size_t taken)
{
    if (!c->split)
        return false;
    /* The record after the limit only takes part in a sort, and cannot begin a chunk. */
    if (g->bytes >= c->split->bytes_max && taken != (size_t)g->request->limit)
        return true;
    g->bytes += sizeof(Mvccpb__KeyValue) + record->key.size +
                (request_needs_values(g->request) ? record->value_bytes : 0);
    return false;
}

/* Returns false if the arena is full. */
static bool leave_out(struct range_context *c, const struct scan_result *g,
                      const struct kv_record *record)
{
    struct range_split *split = c->split;
    Mvccpb__KeyValue kv;
    key_value_init(&kv, record);
    kv.value.len = g->request->keys_only ? 0 : record->value_bytes;
    split->rest_bytes += field_message_size(field_kv_size(&kv));
    return split->next_key.size > 0 || arena_copy(c->arena, record->key, &split->next_key);
}

static enum range_outcome scan(struct range_context *c, struct scan_result *g,
                               struct kv_cursor *cursor, enum kv_err *ret_kv_err)
{
    for (size_t taken = 0;;) {
        struct kv_record record;
        bool found;
        enum kv_err err = kv_cursor_next(cursor, &record, &found);
        range_steps_use(c, kv_cursor_take_steps(cursor));
        if (err != KV_OK)
            return fail(err, ret_kv_err);
        if (!found)
            return batch_load(c, g, ret_kv_err);
        if (!range_step_take(c))
            return RANGE_NO_STEPS;
        if (record.tombstone)
            continue;
        g->total++;
        if (!request_matches(g->request, &record))
            continue;
        g->has_more = taken >= g->wanted;
        if (g->has_more)
            return batch_load(c, g, ret_kv_err);
        if (is_left_out(c, g, &record, taken++)) {
            if (!leave_out(c, g, &record))
                return RANGE_TOO_LARGE;
            if (!c->split->measures_rest)
                return batch_load(c, g, ret_kv_err);
            continue;
        }
        enum range_outcome outcome = gather_record(c, g, cursor, &record, ret_kv_err);
        if (outcome != RANGE_DONE)
            return outcome;
    }
}

/* Counts all keys of the range, including filtered ones (etcd: rangeKeys counts before it
 * filters). */
static enum range_outcome count_range(struct range_context *c, struct scan_result *g,
                                      const struct kv_range *range, enum kv_err *ret_kv_err)
{
    if (c->precount) {
        g->total = *c->precount;
        return RANGE_DONE;
    }
    uint64_t steps_max = c->steps_max == UINT64_MAX ? UINT64_MAX : COUNT_STEPS_MAX;
    struct kv_counting counting = { .on_loop = c->on_loop,
                                    .unflushed = c->unflushed,
                                    .steps_left = steps_max };
    uint64_t count;
    bool known;
    enum kv_err err = kv_view_count(c->view, range, &counting, &count, &known);
    if (err != KV_OK)
        return fail(err, ret_kv_err);
    range_steps_use(c, (steps_max - counting.steps_left) / COUNT_STEPS_PER_STEP);
    g->total = (int64_t)count;
    return known ? RANGE_DONE : RANGE_NO_STEPS;
}

struct kv_range range_of_keys(const struct key_range *keys, int64_t revision)
{
    return (struct kv_range){
        .start = keys->start,
        .end = keys->is_open ? (struct slice){ 0 } : keys->end,
        .end_is_open = keys->is_open,
        .revision = revision,
        .shows_deleted = true,
    };
}

static enum range_outcome gather_range(struct range_context *c, struct scan_result *g,
                                       int64_t revision, enum kv_err *ret_kv_err)
{
    struct key_range keys = key_range_of(g->request->key, g->request->range_end);
    if (!range_step_take(c))
        return RANGE_NO_STEPS;
    if (key_range_is_empty(&keys))
        return RANGE_DONE;
    struct kv_range range = range_of_keys(&keys, revision);
    if (g->request->count_only)
        return count_range(c, g, &range, ret_kv_err);
    struct kv_batch batch;
    batch.count = 0;
    g->batch = &batch;
    struct kv_cursor *cursor;
    enum kv_err err = kv_cursor_open(c->view, &range, c->arena, &cursor);
    if (err != KV_OK)
        return fail(err, ret_kv_err);
    enum range_outcome outcome = scan(c, g, cursor, ret_kv_err);
    kv_cursor_close(cursor);
    return outcome == RANGE_DONE && g->has_more ? count_range(c, g, &range, ret_kv_err) : outcome;
}

/* ---- reads in the middle of a transaction ----
 *
 * A transaction changes each key at most once. A key is therefore read at the transaction's
 * revision if it was among the first `visible_changes` changes, and otherwise at the previous
 * revision. */

static enum kv_err revision_of_key(struct range_context *c, struct slice key, int64_t *ret_revision)
{
    struct kv_record record = { 0 };
    bool found;
    enum kv_err err = kv_view_get(c->view, key, c->revision, false, c->arena, &record, &found);
    bool is_changed = record.mod.main == c->revision && record.mod.sub < c->visible_changes;
    *ret_revision = is_changed ? c->revision : c->revision - 1;
    return err;
}

/* Counts the keys that must be read at the cursor's revision, and collects the first of them. */
static enum range_outcome scan_mid_txn(struct range_context *c, struct scan_result *g,
                                       struct kv_cursor *cursor, int64_t revision,
                                       enum kv_err *ret_kv_err)
{
    size_t taken = 0;
    while (range_step_take(c)) {
        struct kv_record record;
        bool found;
        int64_t visible = -1;
        enum kv_err err = kv_cursor_next(cursor, &record, &found);
        range_steps_use(c, kv_cursor_take_steps(cursor));
        if (err == KV_OK && found && !record.tombstone)
            err = revision_of_key(c, record.key, &visible);
        if (err != KV_OK)
            return fail(err, ret_kv_err);
        if (!found)
            return batch_load(c, g, ret_kv_err);
        if (visible != revision)
            continue;
        g->total++;
        if (g->request->count_only || !request_matches(g->request, &record) || taken++ > g->wanted)
            continue;
        enum range_outcome outcome = gather_record(c, g, cursor, &record, ret_kv_err);
        if (outcome != RANGE_DONE)
            return outcome;
    }
    return RANGE_NO_STEPS;
}

static enum range_outcome gather_mid_txn(struct range_context *c, struct scan_result *g,
                                         enum kv_err *ret_kv_err)
{
    struct key_range keys = key_range_of(g->request->key, g->request->range_end);
    int64_t revision = c->revision - 1;
    if (keys.is_point) {
        enum kv_err err = revision_of_key(c, keys.start, &revision);
        return err == KV_OK ? gather_point(c, g, revision, ret_kv_err) : fail(err, ret_kv_err);
    }
    struct kv_batch batch;
    batch.count = 0;
    for (; revision <= c->revision && !key_range_is_empty(&keys); revision++) {
        struct kv_range range = range_of_keys(&keys, revision);
        struct kv_cursor *cursor;
        enum kv_err err = kv_cursor_open(c->view, &range, c->arena, &cursor);
        if (err != KV_OK)
            return fail(err, ret_kv_err);
        g->batch = &batch;
        enum range_outcome outcome = scan_mid_txn(c, g, cursor, revision, ret_kv_err);
        g->batch = NULL;
        kv_cursor_close(cursor);
        if (outcome != RANGE_DONE)
            return outcome;
    }
    struct sorting by_key = { .target = ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__KEY };
    sort_stable(g->kvs, g->count, sizeof(Mvccpb__KeyValue *), compare_sorted, &by_key);
    g->has_more = g->count > g->wanted;
    if (g->has_more)
        g->count = g->wanted;
    return RANGE_DONE;
}

/* ---- a limit that applies after the sort ---- */

static enum range_outcome top_load(struct range_context *c, struct scan_result *g,
                                   enum kv_err *ret_kv_err)
{
    g->has_more = g->top->has_more;
    g->count = g->top->count;
    g->kvs = arena_alloc(c->arena, g->count * sizeof(Mvccpb__KeyValue *));
    if (!g->kvs)
        return RANGE_TOO_LARGE;
    for (size_t i = g->count; i-- > 0;) {
        struct kv_record record;
        if (!top_n_pop(g->top, &record))
            return top_fail(g->top, ret_kv_err);
        g->kvs[i] = range_key_value(c->arena, &record);
        if (!g->kvs[i])
            return RANGE_TOO_LARGE;
    }
    return RANGE_DONE;
}

/* Sorts the outcome of a scan, and frees g->top. */
static enum range_outcome sort_finish(struct range_context *c, struct scan_result *g,
                                      enum range_outcome outcome, enum kv_err *ret_kv_err)
{
    if (!g->top)
        return outcome == RANGE_DONE && !result_sort(c, g) ? RANGE_NO_STEPS : outcome;
    if (outcome == RANGE_DONE && g->top->count > 0)
        outcome = top_load(c, g, ret_kv_err);
    top_n_done(g->top);
    return outcome;
}

/* ---- the whole request ---- */

/* Checks in the same order as etcd (mvcc/kvstore_txn.go). */
static enum etcd_error revision_check(const struct range_context *c, int64_t *revision)
{
    if (*revision > c->revision)
        return ETCD_E_FUTURE_REVISION;
    if (*revision <= 0)
        *revision = c->revision;
    return *revision < c->compact_revision ? ETCD_E_COMPACTED : ETCD_OK;
}

bool range_count_unflushed(struct kv_view *view, int64_t revision,
                           const Etcdserverpb__RangeRequest *r, int64_t *ret_delta)
{
    struct key_range keys = key_range_of(r->key, r->range_end);
    if ((r->limit <= 0 && !r->count_only) || keys.is_point)
        return false;
    struct kv_range range = range_of_keys(&keys, r->revision > 0 ? r->revision : revision);
    return kv_view_count_unflushed(view, &range, COUNT_STEPS_MAX, ret_delta);
}

static Etcdserverpb__RangeResponse *assemble(struct range_context *c, struct scan_result *g)
{
    Etcdserverpb__RangeResponse *response = arena_alloc(c->arena, sizeof *response);
    if (!response)
        return NULL;
    etcdserverpb__range_response__init(response);
    response->header = range_header(c->arena, c->revision);
    if (!response->header)
        return NULL;
    const Etcdserverpb__RangeRequest *r = g->request;
    response->more = g->has_more;
    if (r->limit > 0 && g->count > (uint64_t)r->limit) {
        g->count = (size_t)r->limit;
        response->more = true;
    }
    for (size_t i = 0; r->keys_only && i < g->count; i++)
        g->kvs[i]->value = (ProtobufCBinaryData){ 0 };
    response->kvs = g->kvs;
    response->n_kvs = g->count;
    response->count = g->total;
    return response;
}

enum range_outcome range_execute(struct range_context *context,
                                 const Etcdserverpb__RangeRequest *request,
                                 Etcdserverpb__RangeResponse **ret_response,
                                 enum etcd_error *ret_error, enum kv_err *ret_kv_err)
{
    bool is_mid_txn = context->visible_changes > 0 && request->revision <= 0;
    int64_t revision = is_mid_txn ? context->revision - 1 : request->revision;
    *ret_error = revision_check(context, &revision);
    if (*ret_error != ETCD_OK)
        return RANGE_REFUSED;
    struct scan_result g = { .request = request, .wanted = SIZE_MAX };
    struct top_n top;
    if (request->limit > 0 && request_limits_scan(request)) {
        g.wanted =
            /* sorted, then truncated */
            (size_t)request->limit + !range_is_in_key_order(request);
    } else if (request->limit > 0) {
        top = (struct top_n){ .context = context, .request = request };
        g.top = &top;
    }
    enum range_outcome outcome = is_mid_txn ? gather_mid_txn(context, &g, ret_kv_err)
                                 : request->range_end.len == 0
                                     ? gather_point(context, &g, revision, ret_kv_err)
                                     : gather_range(context, &g, revision, ret_kv_err);
    if (!range_is_in_key_order(request))
        outcome = sort_finish(context, &g, outcome, ret_kv_err);
    if (outcome != RANGE_DONE)
        return outcome;
    *ret_response = assemble(context, &g);
    return *ret_response ? RANGE_DONE : RANGE_TOO_LARGE;
}
