#include "state/keyspace/usage.h"

#include "base/number.h"
#include "base/prefix.h"

constexpr size_t CURSOR_BYTES_MAX = 64 << 10;

static void usage_add(struct usage *to, const struct usage *from)
{
    to->keys += from->keys;
    to->live_bytes += from->live_bytes;
    to->history_records += from->history_records;
    to->history_bytes += from->history_bytes;
}

static void ranking_offer(struct usage_ranking *r, struct slice name, size_t depth,
                          const struct usage *usage, uint64_t rank)
{
    bool is_full = r->count == USAGE_RANKS_MAX;
    if (rank == 0 || (is_full && rank <= r->order[r->count - 1]->rank))
        return;
    struct usage_entry *e =
        &r->entries[is_full ? r->order[r->count - 1] - r->entries : (ptrdiff_t)r->count++];
    size_t at = r->count - 1;
    for (; at > 0 && r->order[at - 1]->rank < rank; at--)
        r->order[at] = r->order[at - 1];
    r->order[at] = e;
    *e = (struct usage_entry){
        .usage = *usage, .rank = rank, .depth = depth, .name_bytes = name.size
    };
    slice_copy(e->name, name);
}

/* ---- the open prefixes ---- */

static struct slice name_of(const struct usage_entry *e)
{
    return slice_of(e->name, e->name_bytes);
}

static void prefix_close(struct usage_scan *scan)
{
    const struct usage_entry *e = &scan->open[--scan->depth];
    bool is_child = scan->depth == 0;
    usage_add(is_child ? &scan->total : &scan->open[scan->depth - 1].usage, &e->usage);
    scan->child_count += is_child;
    ranking_offer(is_child ? &scan->children : &scan->descendants, name_of(e), scan->depth + 1,
                  &e->usage, e->usage.live_bytes + e->usage.history_bytes);
}

static void key_add(struct usage_scan *scan, const struct usage *usage)
{
    if (usage->keys + usage->history_records == 0)
        return;
    size_t prefix_bytes = scan->bounds.size / 2, parent_bytes = 0, depth = 0;
    struct slice name = slice_of(scan->key.data + prefix_bytes,
                                 min_u64(scan->key.size - prefix_bytes, USAGE_NAME_BYTES_MAX));
    ranking_offer(&scan->histories, name, 0, usage, usage->history_bytes);
    do {
        struct slice child = prefix_child(name, parent_bytes);
        struct usage_entry *e = &scan->open[depth];
        if (depth == scan->depth || !slice_equal(name_of(e), child)) {
            while (scan->depth > depth)
                prefix_close(scan);
            scan->depth++;
            e->usage = (struct usage){};
            e->name_bytes = child.size;
            slice_copy(e->name, child);
        }
        parent_bytes = child.size;
    } while (++depth < USAGE_DEPTH_MAX && parent_bytes < name.size);
    usage_add(&scan->open[depth - 1].usage, usage);
}

/* ---- the pass ---- */

/* The records of one key, newest first. */
struct versions {
    struct usage usage;
    bool has_newest;
    bool has_compacted; /* the first that is not after the compacted revision */
};

/* That first one survives a compaction, unless it is a tombstone. */
static void versions_add(struct versions *v, const struct kv_record *record,
                         int64_t compact_revision)
{
    uint64_t bytes = record->key.size + record->value_bytes;
    bool is_compacted = record->mod.main <= compact_revision;
    if (!v->has_newest && !record->tombstone) {
        v->usage.keys = 1;
        v->usage.live_bytes = bytes;
    } else if (!is_compacted || !(v->has_compacted || record->tombstone)) {
        v->usage.history_records++;
        v->usage.history_bytes += bytes;
    }
    v->has_newest = true;
    v->has_compacted |= is_compacted;
}

static enum kv_err slice_run(struct usage_scan *scan, const struct usage_slice *slice,
                             struct kv_cursor *cursor)
{
    struct versions versions = {};
    for (uint64_t steps = 0;; steps += 1 + kv_cursor_take_steps(cursor)) {
        struct kv_record record;
        bool found;
        enum kv_err err = kv_cursor_next(cursor, &record, &found);
        if (err != KV_OK)
            return err;
        if (!found || !slice_equal(record.key, buffer_slice(&scan->key))) {
            key_add(scan, &versions.usage);
            versions = (struct versions){};
            scan->is_complete = !found;
            if (!found)
                return KV_OK;
            buffer_truncate(&scan->key, 0);
            if (!buffer_add(&scan->key, record.key))
                return KV_E_NOMEM;
            if (steps >= slice->steps)
                return KV_OK;
        }
        versions_add(&versions, &record, slice->compact_revision);
    }
}

enum kv_err usage_scan_advance(struct usage_scan *scan, const struct usage_slice *slice)
{
    ASSERT(!scan->is_complete);
    ASSERT(slice->steps > 0);
    size_t prefix_bytes = scan->bounds.size / 2;
    struct kv_range range = kv_range_of_prefix(slice_of(scan->bounds.data, prefix_bytes),
                                               scan->bounds.data + prefix_bytes, slice->revision);
    struct kv_cursor *cursor = nullptr;
    struct arena arena;
    arena_init(&arena, CURSOR_BYTES_MAX + scan->key.size);
    range.every_version = true;
    enum kv_err err = arena_copy(&arena, buffer_slice(&scan->key), &range.start)
                          ? kv_cursor_open(slice->view, &range, &arena, &cursor)
                          : KV_E_NOMEM;
    if (err == KV_OK)
        err = slice_run(scan, slice, cursor);
    kv_cursor_close(cursor);
    arena_done(&arena);
    while (scan->is_complete && scan->depth > 0)
        prefix_close(scan);
    return err;
}

bool usage_scan_init(struct usage_scan *scan, struct slice prefix)
{
    /* Both are bounded by the size of a request. */
    scan->bounds = buffer_growable(BUFFER_UNCAPPED);
    scan->key = buffer_growable(BUFFER_UNCAPPED);
    return buffer_reserve(&scan->bounds, 2 * prefix.size + 1) &&
           buffer_add(&scan->bounds, prefix) && buffer_add(&scan->bounds, prefix) &&
           buffer_add(&scan->key, prefix);
}

void usage_scan_done(struct usage_scan *scan)
{
    buffer_done(&scan->bounds);
    buffer_done(&scan->key);
}
