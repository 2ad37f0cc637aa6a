/* Range cursors: the live keys of an interval at a revision. */
#include "base/assert.h"
#include "storage/kv/internal.h"

enum { SEGMENTS_PER_STEP = 4 };

_Static_assert(KV_LONG_KEY_BYTES >= SEGMENTS_PER_STEP * KEY_TREE_SEGMENT_BYTES,
               "a long key must cost a step, so that its tombstone is returned");

struct kv_cursor {
    struct kv_merge merge;
    uint64_t segments; /* work that kv_cursor_take_steps has not reported yet */
    bool shows_deleted;
    bool at_end;
    bool has_value;
    struct kv_record last; /* the last result of kv_cursor_next, unmodified */
};

struct kv_range kv_range_of_prefix(struct slice prefix, uint8_t *end, int64_t revision)
{
    size_t size = prefix.size;
    slice_copy(end, prefix);
    while (size > 0 && prefix.data[size - 1] == UINT8_MAX)
        size--;
    if (size > 0)
        end[size - 1]++;
    return (struct kv_range){
        .start = prefix, .end = slice_of(end, size), .end_is_open = size == 0, .revision = revision
    };
}

enum kv_err kv_cursor_open(struct kv_view *view, const struct kv_range *range, struct arena *arena,
                           struct kv_cursor **ret_cursor)
{
    struct kv_cursor *c = arena_alloc(arena, sizeof *c);
    if (!c)
        return KV_E_NOMEM;
    const struct key_interval keys = { range->start, range->end, range->end_is_open };
    c->shows_deleted = range->shows_deleted;
    c->at_end = false;
    c->last = (struct kv_record){ 0 };
    enum kv_err err = kv_merge_open(&c->merge, view, &keys, range->revision, range->every_version);
    if (err != KV_OK)
        return err;
    c->segments = kv_merge_take_segments(&c->merge);
    *ret_cursor = c;
    return KV_OK;
}

enum kv_err kv_cursor_next(struct kv_cursor *cursor, struct kv_record *ret_record, bool *ret_found)
{
    struct kv_cursor *c = cursor;
    bool found = false;
    for (uint64_t keys = 1; !c->at_end; keys++) {
        enum kv_err err = kv_merge_next(&c->merge, &c->last, &c->has_value, &found);
        if (err != KV_OK)
            return err;
        c->segments += kv_merge_take_segments(&c->merge);
        bool took_a_step = keys == KV_DELETED_STRIDE || c->segments >= SEGMENTS_PER_STEP;
        if (!found || !key_interval_ends_after(&c->merge.keys, c->last.key))
            c->at_end = true;
        else if (!c->last.tombstone || c->merge.every_version || (c->shows_deleted && took_a_step))
            break;
    }
    *ret_found = !c->at_end;
    if (c->at_end)
        return KV_OK;
    *ret_record = c->last;
    ret_record->value = slice_of(NULL, 0);
    return KV_OK;
}

uint64_t kv_cursor_take_steps(struct kv_cursor *cursor)
{
    uint64_t steps = cursor->segments / SEGMENTS_PER_STEP;
    cursor->segments %= SEGMENTS_PER_STEP;
    return steps;
}

uint64_t kv_key_steps(size_t key_bytes)
{
    return key_bytes / KEY_TREE_SEGMENT_BYTES / SEGMENTS_PER_STEP;
}

enum kv_err kv_cursor_value(struct kv_cursor *cursor, struct arena *arena, struct kv_record *record)
{
    struct kv_cursor *c = cursor;
    ASSERT(!c->at_end && c->last.mod.main == record->mod.main);
    struct kv_record loaded = c->last;
    if (!c->has_value) {
        enum kv_err err = kv_view_load(c->merge.view, arena, &loaded);
        if (err != KV_OK)
            return err;
    }
    *record = loaded;
    return KV_OK;
}

enum kv_err kv_cursor_value_defer(struct kv_cursor *cursor, struct arena *arena,
                                  struct kv_batch *batch)
{
    const struct kv_cursor *c = cursor;
    ASSERT(!c->at_end);
    ASSERT(batch->count < KV_BATCH_MAX);
    struct kv_record *record = &batch->records[batch->count];
    *record = c->last;
    if (!c->has_value && !arena_copy(arena, c->last.key, &record->key))
        return KV_E_NOMEM;
    batch->has_value[batch->count++] = c->has_value;
    return KV_OK;
}

void kv_cursor_close(struct kv_cursor *cursor)
{
    if (cursor)
        kv_merge_close(&cursor->merge);
}
