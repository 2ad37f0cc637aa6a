/* Counts the live keys in a range: the store's block counts, plus the memtables' net change.
 *
 * The store's counts are exact at its published (last fully flushed) revision. A memtable is
 * published entirely or not at all, because a flush publishes the revision at which it was frozen.
 * So a memtable contributes to the count only if its first record is newer than the published
 * revision. One that was flushed between the two steps of opening the view is already in the
 * store's counts. */
#include "storage/tree/count.h"
#include "base/assert.h"
#include "storage/kv/internal.h"
#include "storage/tree/rev.h"

enum {
    NODES_PER_STEP = 8,            /* memtable nodes, which need no decoding */
    KEYS_PER_CHANGE = 2,           /* keys scanned in the time of reading one change from `rev` */
    BYTES_PER_STEP = 256,          /* of a change read from `rev` */
    COMPARED_BYTES_PER_STEP = 512, /* of a memtable key, compared with both ends of the range */
    CHANGES_ALWAYS_MAX = 64        /* always scan this many changes, however few the keys */
};

struct counting {
    struct kv_view *view;
    struct key_interval keys;
    int64_t revision;
    bool on_loop;
    const int64_t *unflushed;
    uint64_t steps_left;
    int64_t count;
    bool in_budget; /* false: the step budget ran out */
};

static bool steps_spend(struct counting *c, uint64_t steps)
{
    c->in_budget = c->in_budget && c->steps_left >= steps;
    c->steps_left -= c->in_budget ? steps : c->steps_left;
    return c->in_budget;
}

/* ---- published changes ---- */

static enum store_err cursors_renew(struct kv_view *view)
{
    enum store_err err;
    if (view->keys)
        err = key_index_cursor_renew(view->keys, view->txn, view->published, false);
    else
        err = key_index_cursor_open(view->txn, view->kv->trees.key, view->published, false,
                                    &view->keys);
    if (err != STORE_OK)
        return err;
    int code = view->counts ? mdb_cursor_renew(view->txn, view->counts)
                            : mdb_cursor_open(view->txn, view->kv->trees.count, &view->counts);
    return store_err_of_mdb(code);
}

static enum store_err count_published(struct counting *c)
{
    uint64_t count = 0;
    enum store_err err = cursors_renew(c->view);
    struct count_tree_reader reader = {
        .rows = c->view->counts,
        .keys = c->view->keys,
        .steps_left = c->steps_left,
    };
    if (err == STORE_OK)
        err = count_tree_count(&reader, &c->keys, &count, &c->in_budget);
    if (err == STORE_OK && count > INT64_MAX)
        err = STORE_E_CORRUPT;
    c->steps_left = reader.steps_left;
    c->count = (int64_t)count;
    return err;
}

/* ---- unpublished changes ---- */

/* Charges for the i-th node of a walk. */
static bool node_steps_spend(struct counting *c, const struct memtable_node *node, uint64_t i)
{
    return steps_spend(c, (i % NODES_PER_STEP == 0) +
                              memtable_key(node).size / COMPARED_BYTES_PER_STEP);
}

/* Subtracts a memtable's changes from the count, in insertion order, starting at `node`. */
static void changes_subtract(struct counting *c, const struct memtable *m,
                             const struct memtable_node *node)
{
    for (uint64_t i = 1; node; i++, node = memtable_next_inserted(m, node)) {
        if (!node_steps_spend(c, node, i))
            return;
        int delta = memtable_delta(node);
        if (delta != 0 && key_interval_has(&c->keys, memtable_key(node)))
            c->count -= delta;
    }
}

/* Adds a memtable's changes up to the revision. The loop may be inserting concurrently. */
static void changes_add(struct counting *c, const struct memtable *m)
{
    const struct memtable_node *node = memtable_seek(m, c->keys.start, INT64_MAX);
    for (uint64_t i = 1; node && key_interval_ends_after(&c->keys, memtable_key(node)); i++) {
        if (!node_steps_spend(c, node, i))
            return;
        if (memtable_revision(node) <= c->revision)
            c->count += memtable_delta(node);
        node = memtable_next(node);
    }
}

static void count_memtable(struct counting *c, const struct memtable *m)
{
    const struct memtable_node *first = memtable_next_inserted(m, NULL);
    if (!first || memtable_revision(first) <= c->view->published ||
        memtable_revision(first) > c->revision)
        return;
    if (!c->on_loop) {
        changes_add(c, m);
        return;
    }
    c->count += memtable_live_delta(m, &c->keys);
    if (memtable_newest(m) > c->revision)
        changes_subtract(c, m, memtable_seek_inserted(m, c->revision));
}

static void count_memtables(struct counting *c)
{
    for (size_t i = 0; i < c->view->memtable_count && c->in_budget; i++)
        count_memtable(c, c->view->memtables[i]);
}

/* ---- changes published after the revision ---- */

/* Subtracts the store's changes above the revision, one at a time. *ret_done is false if there are
 * too many. Compaction has kept them all, because the read is at or above the compacted
 * revision. */
static enum store_err published_subtract(struct counting *c, bool *ret_done)
{
    uint64_t changes_left = (uint64_t)c->count / KEYS_PER_CHANGE + CHANGES_ALWAYS_MAX;
    struct kv_revision at = { .main = c->revision + 1 };
    struct arena arena;
    arena_init(&arena, 2 * REV_TREE_RECORD_BYTES_MAX);
    struct rev_cursor changes = { 0 };
    enum store_err err = rev_cursor_open(&changes, c->view->txn, c->view->kv->trees.rev);
    *ret_done = false;
    while (changes_left-- > 0 && err == STORE_OK && steps_spend(c, KEYS_PER_CHANGE)) {
        struct kv_record record;
        bool found;
        arena_reset(&arena);
        err = rev_cursor_seek(&changes, at, REV_WANT_KEY, &arena, &record, &found);
        if (err != STORE_OK)
            break;
        if (!found || record.mod.main > c->view->published) {
            *ret_done = true;
            break;
        }
        if (!steps_spend(c, (record.key.size + record.value_bytes) / BYTES_PER_STEP))
            break;
        int delta = record.tombstone ? -1 : record.version == 1;
        if (delta != 0 && key_interval_has(&c->keys, record.key))
            c->count -= delta;
        at = (struct kv_revision){ .main = record.mod.main, .sub = record.mod.sub + 1 };
    }
    rev_cursor_close(&changes);
    arena_done(&arena);
    return err;
}

static enum kv_err keys_walk(struct counting *c)
{
    struct kv_merge merge;
    struct kv_record record;
    bool has_value;
    bool found = true;
    c->count = 0;
    enum kv_err err = kv_merge_open(&merge, c->view, &c->keys, c->revision, false);
    if (err != KV_OK)
        return err;
    while (err == KV_OK && found && steps_spend(c, 1)) {
        err = kv_merge_next(&merge, &record, &has_value, &found);
        if (!steps_spend(c, kv_merge_take_segments(&merge) * COUNT_TREE_LAYER_STEPS))
            break;
        if (err != KV_OK || !found || !key_interval_ends_after(&c->keys, record.key))
            break;
        c->count += !record.tombstone;
    }
    kv_merge_close(&merge);
    return err;
}

static enum kv_err count_run(struct counting *c)
{
    enum store_err err = count_published(c);
    if (err != STORE_OK || !c->in_budget)
        return kv_err_of_store(err);
    if (c->revision >= c->view->published) {
        if (c->unflushed)
            c->count += *c->unflushed;
        else
            count_memtables(c);
        return KV_OK;
    }
    bool done;
    err = published_subtract(c, &done);
    if (err != STORE_OK || done || !c->in_budget)
        return kv_err_of_store(err);
    return keys_walk(c);
}

static struct counting counting_of(struct kv_view *view, const struct kv_range *range,
                                   const struct kv_counting *counting)
{
    ASSERT(range->revision >= 0);
    return (struct counting){
        .view = view,
        .keys = { .start = range->start, .end = range->end, .end_is_open = range->end_is_open },
        .revision = range->revision,
        .on_loop = counting->on_loop,
        .unflushed = counting->unflushed,
        .steps_left = counting->steps_left,
        .in_budget = true
    };
}

bool kv_view_count_unflushed(struct kv_view *view, const struct kv_range *range, uint64_t steps_max,
                             int64_t *ret_delta)
{
    struct counting c =
        counting_of(view, range, &(struct kv_counting){ .on_loop = true, .steps_left = steps_max });
    if (!key_interval_is_empty(&c.keys))
        count_memtables(&c);
    *ret_delta = c.count;
    return c.in_budget;
}

enum kv_err kv_view_count(struct kv_view *view, const struct kv_range *range,
                          struct kv_counting *counting, uint64_t *ret_count, bool *ret_known)
{
    ASSERT(!view->is_scanning);
    struct counting c = counting_of(view, range, counting);
    enum kv_err err = key_interval_is_empty(&c.keys) ? KV_OK : count_run(&c);
    if (err == KV_OK && c.in_budget && c.count < 0)
        err = KV_E_CORRUPT; /* the memtables delete more keys than the store has */
    counting->steps_left = c.steps_left;
    *ret_count = (uint64_t)c.count;
    *ret_known = c.in_budget;
    return err;
}

/* Counting up to the key reads the same rows. */
enum kv_err kv_view_verify_split(struct kv_view *view, struct slice key)
{
    struct counting c = { .view = view, .keys = { .end = key }, .steps_left = UINT64_MAX };
    if (count_tree_level_of(view->kv->trees.count_seed, key) == COUNT_TREE_NONE)
        return KV_OK;
    return kv_err_of_store(count_published(&c));
}
