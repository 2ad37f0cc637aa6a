#include "state/keyspace/top_n.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/number.h"

enum {
    PREFIX_BYTES = 256,
    OVERHEAD_BYTES = 32, /* of an entry, in the allocator and the heap */
};

/* In the heap, the bytes of the key and the prefix follow the struct. */
struct top_n_entry {
    struct slice key;
    int64_t mod_revision;
    int64_t number;      /* the sort target, if it is numeric; otherwise 0 */
    struct slice prefix; /* of the value, if that is the sort target; otherwise empty */
};

static bool fail(struct top_n *top, enum kv_err err)
{
    top->has_failed = true;
    top->err = err;
    return false;
}

static bool entry_load(struct top_n *top, const struct top_n_entry *e, bool want_value,
                       struct arena *arena, struct kv_record *ret_record)
{
    struct range_context *c = top->context;
    if (top->has_failed || !range_step_take(c))
        return fail(top, top->err);
    bool found;
    enum kv_err err =
        kv_view_get(c->view, e->key, e->mod_revision, want_value, arena, ret_record, &found);
    if (err != KV_OK)
        return fail(top, err);
    if (!found || ret_record->mod.main != e->mod_revision)
        return fail(top, KV_E_CORRUPT); /* a scan of the same view has returned it */
    range_steps_use(c, kv_key_steps(e->key.size) +
                           (want_value ? ret_record->value_bytes / RANGE_VALUE_BYTES_PER_STEP : 0));
    return true;
}

/* ---- the order ---- */

static struct arena *values_reset(struct top_n *top)
{
    top->values.bytes_max = top->context->arena->bytes_max;
    arena_reset(&top->values);
    return &top->values;
}

static int values_compare(struct top_n *top, const struct top_n_entry *a,
                          const struct top_n_entry *b)
{
    int order = slice_compare(a->prefix, b->prefix);
    if (order != 0 || a->prefix.size < PREFIX_BYTES)
        return order;
    struct arena *arena = values_reset(top);
    struct kv_record x;
    struct kv_record y;
    if (!entry_load(top, a, true, arena, &x) || !entry_load(top, b, true, arena, &y))
        return 0;
    return slice_compare(x.value, y.value);
}

/* The result is meaningless once has_failed is set. */
static bool precedes(struct top_n *top, const struct top_n_entry *a, const struct top_n_entry *b)
{
    const Etcdserverpb__RangeRequest *r = top->request;
    int order = NUMBER_ORDER(a->number, b->number);
    if (r->sort_target == ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__KEY)
        order = slice_compare(a->key, b->key);
    else if (r->sort_target == ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE)
        order = values_compare(top, a, b);
    if (order == 0)
        return slice_compare(a->key, b->key) < 0;
    return (order > 0) == (r->sort_order == ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND);
}

static int64_t number_of(const Etcdserverpb__RangeRequest *r, const struct kv_record *record)
{
    if (r->sort_target == ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VERSION)
        return record->version;
    if (r->sort_target == ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__CREATE)
        return record->create_revision;
    return r->sort_target == ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__MOD ? record->mod.main : 0;
}

/* ---- the heap ---- */

static size_t entry_bytes(const struct top_n_entry *e)
{
    return sizeof *e + e->key.size + e->prefix.size;
}

static bool memory_admits(const struct top_n *top)
{
    const struct arena *arena = top->context->arena;
    size_t total = arena->total_bytes + top->bytes;
    return total <= arena->bytes_max &&
           (!arena->meter || arena->meter->admits(arena->meter, total));
}

static bool heap_push(struct top_n *top, const struct top_n_entry *from)
{
    top->bytes += entry_bytes(from) + OVERHEAD_BYTES;
    bool fits = memory_admits(top) && ARRAY_RESERVE(top->heap, top->capacity, top->count + 1);
    struct top_n_entry *e = fits ? malloc(entry_bytes(from)) : NULL;
    if (!e)
        return fail(top, KV_E_NOMEM);
    uint8_t *bytes = (uint8_t *)(e + 1);
    slice_copy(bytes, from->key);
    slice_copy(bytes + from->key.size, from->prefix);
    *e = *from;
    e->key.data = bytes;
    e->prefix.data = bytes + from->key.size;
    size_t at = top->count++;
    for (; at > 0 && precedes(top, top->heap[(at - 1) / 2], e); at = (at - 1) / 2)
        top->heap[at] = top->heap[(at - 1) / 2];
    top->heap[at] = e;
    return !top->has_failed;
}

static bool heap_remove_root(struct top_n *top)
{
    struct top_n_entry *root = top->heap[0];
    struct top_n_entry *e = top->heap[--top->count];
    size_t at = 0;
    for (size_t child = 1; child < top->count; child = 2 * at + 1) {
        child += child + 1 < top->count && precedes(top, top->heap[child], top->heap[child + 1]);
        if (!precedes(top, e, top->heap[child]))
            break;
        top->heap[at] = top->heap[child];
        at = child;
    }
    top->heap[at] = e;
    top->bytes -= entry_bytes(root) + OVERHEAD_BYTES;
    free(root);
    return !top->has_failed;
}

bool top_n_offer(struct top_n *top, struct kv_cursor *cursor, struct kv_record *record)
{
    uint8_t prefix[PREFIX_BYTES];
    struct top_n_entry e = { .key = record->key,
                             .mod_revision = record->mod.main,
                             .number = number_of(top->request, record) };
    if (top->request->sort_target == ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE) {
        enum kv_err err = kv_cursor_value(cursor, values_reset(top), record);
        if (err != KV_OK)
            return fail(top, err);
        range_steps_use(top->context, record->value_bytes / RANGE_VALUE_BYTES_PER_STEP);
        e.prefix = slice_of(prefix, min_u64(record->value.size, PREFIX_BYTES));
        slice_copy(prefix, slice_of(record->value.data, e.prefix.size));
    }
    if (top->count < (uint64_t)top->request->limit)
        return heap_push(top, &e);
    top->has_more = true;
    if (!precedes(top, &e, top->heap[0]))
        return !top->has_failed;
    return heap_remove_root(top) && heap_push(top, &e);
}

bool top_n_pop(struct top_n *top, struct kv_record *ret_record)
{
    ASSERT(top->count > 0);
    struct arena *arena = top->context->arena;
    struct top_n_entry e = *top->heap[0];
    if (!arena_copy(arena, e.key, &e.key)) /* the record may point to it */
        return fail(top, KV_E_NOMEM);
    return entry_load(top, &e, !top->request->keys_only, arena, ret_record) &&
           heap_remove_root(top);
}

void top_n_done(struct top_n *top)
{
    for (size_t i = 0; i < top->count; i++)
        free(top->heap[i]);
    free(top->heap);
    arena_done(&top->values);
}
