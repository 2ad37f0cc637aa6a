#include "server/watch/revision.h"

#include "base/number.h"
#include "proto/watch_response.h"

void revision_part_begin(struct revision_part *part, struct kv_view *view)
{
    kv_changes_begin(&part->changes, view, part->from.main, part->from.main);
    part->changes.at = part->from; /* only the store can seek there; event_next skips the rest */
    part->changes.defers_values = true;
}

/* *ret_found is false at the end of the revision. */
static enum kv_err event_next(struct revision_part *part, struct arena *arena,
                              struct kv_record *ret_record, struct watch_event *ret_event,
                              bool *ret_found)
{
    enum kv_err err;
    do {
        arena_reset(arena);
        err = kv_changes_next(&part->changes, arena, ret_record, ret_found);
        *ret_found &= !atomic_load_explicit(part->is_cancelled, memory_order_relaxed);
        if (err != KV_OK || !*ret_found)
            return err;
    } while (ret_record->mod.sub < part->from.sub || !hub_kind_wants(part->kind, ret_record) ||
             !key_range_has(&part->range, ret_record->key));
    err = kv_changes_load(&part->changes, arena, ret_record);
    if (err != KV_OK)
        return err;
    watch_event_init(ret_event, ret_record);
    return part->kind & HUB_PREV_KV
               ? watch_event_add_prev(ret_event, ret_record, part->changes.view,
                                      part->compact_revision, arena)
               : KV_OK;
}

/* Keeps only this part's share of its first event, the last `size` bytes of `out`. */
static void event_trim(struct revision_part *part, struct kv_revision mod, size_t size,
                       struct buffer *out)
{
    uint8_t *event = out->data + out->size - size;
    size_t skipped = min_u64(part->from_offset, size);
    size_t kept = size - skipped;
    if (part->splits_event && kept > part->bytes_max) {
        part->rest_bytes = kept - part->bytes_max;
        kept = part->bytes_max;
        part->next = mod;
        part->next_offset = skipped + kept;
    }
    if (skipped > 0)
        memmove(event, event + skipped, kept);
    out->size -= size - kept;
}

enum kv_err revision_part_read(struct revision_part *part, struct arena *arena, struct buffer *out)
{
    for (uint64_t bytes = 0;;) {
        struct kv_record record;
        struct watch_event event;
        bool found;
        enum kv_err err = event_next(part, arena, &record, &event, &found);
        if (err != KV_OK || !found)
            return err;
        size_t size = watch_event_size(&event.message);
        if (part->next.main == 0 && bytes > 0 &&
            (bytes + size > part->bytes_max || part->from_offset > 0))
            part->next = record.mod;
        if (part->next.main != 0) {
            part->has_later_event = true;
            if (!part->measures_rest)
                return KV_OK;
            part->rest_bytes += size;
            continue;
        }
        uint8_t *to = buffer_extend(out, size);
        if (!to)
            return KV_E_NOMEM;
        watch_event_pack(&event.message, to);
        if (bytes == 0)
            event_trim(part, record.mod, size, out);
        bytes += size;
    }
}
