/* Counts the live keys in a range: the store's block counts, plus the memtables' net change.
 *
 * The counts in a view's LMDB transaction are exact at its published revision. A memtable is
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
    KEYS_PER_CHANGE = 8,           /* keys scanned in the time of reading one change from `rev` */
    BYTES_PER_STEP = 256,          /* of a change read from `rev` */
    COMPARED_BYTES_PER_STEP = 512, /* of a memtable key, compared with both ends of the range */
    CHANGES_ALWAYS_MAX = 64        /* always scan this many changes, however few the keys */
};

struct counting {
    struct kv_view *view;
    struct key_interval keys;
    int64_t revision;
    bool on_loop;
    uint64_t steps_max;
    int64_t count;
    bool is_known; /* false: the step budget ran out */
};

static bool steps_take(struct counting *c, uint64_t steps)
{
    c->is_known = c->is_known && c->steps_max >= steps;
    c->steps_max -= c->is_known ? steps : c->steps_max;
    return c->is_known;
}

/* ---- published changes ---- */

static enum store_err cursors_renew(struct kv_view *view)
{
    enum store_err err;
    if (view->rows)
        err = key_tree_cursor_renew(view->rows, view->txn, view->published, false);
    else
        err = key_tree_cursor_open(view->txn, view->kv->trees.key, view->published, false,
                                   &view->rows);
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
        .keys = c->view->rows,
        .steps_max = c->steps_max,
    };
    if (err == STORE_OK)
        err = count_tree_count(&reader, &c->keys, &count, &c->is_known);
    if (err == STORE_OK && count > INT64_MAX)
        err = STORE_E_CORRUPT;
    c->steps_max = reader.steps_max;
    c->count = (int64_t)count;
    return err;
}

/* ---- unpublished changes ---- */

/* Charges for the i-th node of a walk. */
static bool node_steps_take(struct counting *c, const struct memtable_node *node, uint64_t i)
{
    return steps_take(c, (i % NODES_PER_STEP == 0) +
                             memtable_key(node).size / COMPARED_BYTES_PER_STEP);
}

/* Subtracts a memtable's changes from the count, in insertion order, starting at `node`. */
static void changes_undo(struct counting *c, const struct memtable *m,
                         const struct memtable_node *node)
{
    for (uint64_t i = 1; node; i++, node = memtable_next_inserted(m, node)) {
        if (!node_steps_take(c, node, i))
            return;
        int change = memtable_change(node);
        if (change != 0 && key_interval_has(&c->keys, memtable_key(node)))
            c->count -= change;
    }
}

/* Adds a memtable's changes up to the revision. The loop may be inserting concurrently. */
static void changes_walk(struct counting *c, const struct memtable *m)
{
    const struct memtable_node *node = memtable_seek(m, c->keys.start, INT64_MAX);
    for (uint64_t i = 1; node && key_interval_reaches(&c->keys, memtable_key(node)); i++) {
        if (!node_steps_take(c, node, i))
            return;
        if (memtable_revision(node) <= c->revision)
            c->count += memtable_change(node);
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
        changes_walk(c, m);
        return;
    }
    c->count += memtable_live_change(m, &c->keys);
    if (memtable_newest(m) > c->revision)
        changes_undo(c, m, memtable_seek_inserted(m, c->revision));
}

/* ---- changes published after the revision ---- */

/* Subtracts the store's changes above the revision, one at a time. *ret_done is false if there are
 * too many. Compaction has kept them all, because the read is at or above the compacted
 * revision. */
static enum store_err published_undo(struct counting *c, bool *ret_done)
{
    uint64_t changes_left = (uint64_t)c->count / KEYS_PER_CHANGE + CHANGES_ALWAYS_MAX;
    struct kv_revision at = { .main = c->revision + 1 };
    struct arena arena;
    arena_init(&arena, 2 * REV_TREE_RECORD_BYTES_MAX);
    enum store_err err = STORE_OK;
    *ret_done = false;
    while (changes_left-- > 0 && err == STORE_OK && steps_take(c, KEYS_PER_CHANGE)) {
        struct kv_record record;
        bool found;
        arena_reset(&arena);
        err = rev_tree_next(c->view->txn, c->view->kv->trees.rev, at, &arena, &record, &found);
        if (err != STORE_OK)
            break;
        if (!found || record.mod.main > c->view->published) {
            *ret_done = true;
            break;
        }
        if (!steps_take(c, (record.key.size + record.value_bytes) / BYTES_PER_STEP))
            break;
        int change = record.tombstone ? -1 : record.version == 1;
        if (change != 0 && key_interval_has(&c->keys, record.key))
            c->count -= change;
        at = (struct kv_revision){ .main = record.mod.main, .sub = record.mod.sub + 1 };
    }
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
    while (err == KV_OK && found && steps_take(c, 1)) {
        err = kv_merge_next(&merge, &record, &has_value, &found);
        if (!steps_take(c, kv_merge_take_segments(&merge) * COUNT_TREE_LAYER_STEPS))
            break;
        if (err != KV_OK || !found || !key_interval_reaches(&c->keys, record.key))
            break;
        c->count += !record.tombstone;
    }
    kv_merge_close(&merge);
    return err;
}

static enum kv_err count_run(struct counting *c)
{
    enum store_err err = count_published(c);
    if (err != STORE_OK || !c->is_known)
        return kv_err_of_store(err);
    if (c->revision >= c->view->published) {
        for (size_t i = 0; i < c->view->memtable_count && c->is_known; i++)
            count_memtable(c, c->view->memtables[i]);
        return KV_OK;
    }
    bool done;
    err = published_undo(c, &done);
    if (err != STORE_OK || done || !c->is_known)
        return kv_err_of_store(err);
    return keys_walk(c);
}

enum kv_err kv_view_count(struct kv_view *view, const struct kv_range *range,
                          struct kv_counting *counting, uint64_t *ret_count, bool *ret_known)
{
    ASSERT(!view->is_walking);
    ASSERT(range->revision >= 0);
    struct counting c = {
        .view = view,
        .keys = { .start = range->start, .end = range->end, .end_is_open = range->end_is_open },
        .revision = range->revision,
        .on_loop = counting->on_loop,
        .steps_max = counting->steps_max,
        .is_known = true
    };
    enum kv_err err = key_interval_is_empty(&c.keys) ? KV_OK : count_run(&c);
    if (err == KV_OK && c.is_known && c.count < 0)
        err = KV_E_CORRUPT; /* the memtables delete more keys than the store has */
    counting->steps_max = c.steps_max;
    *ret_count = (uint64_t)c.count;
    *ret_known = c.is_known;
    return err;
}
