/* Maintains the live key counts during flushes and snapshot installs.
 *
 * A revision must be published (made visible to readers) together with its exact counts:
 *   1. A flush takes several transactions. All but one commit with an unchanged meta row, so
 *      readers and recovery still see the previous revision and must see its counts. All changes to
 *      the count tree are therefore made in the one transaction that publishes.
 *   2. After a crash, the rows of an interrupted flush remain above the published revision, and the
 *      next flush may end at a different revision. This is harmless, because a flush derives count
 *      changes from its memtable's records alone (a put of version 1 creates a key, and a tombstone
 *      deletes one). When it counts the keys after a new boundary, it reads the key tree at the
 *      published revision, as readers do.
 *   3. Log trimming and compaction come later. They commit the new revision again, and never remove
 *      the newest row of a live key.
 *
 * That one transaction is thus not bounded by dirty_bytes_max, but by about a page per change, and
 * by the size of the tree, which is 1.8 bytes per key. A million keys need 1.8 MiB. 100 million
 * need 180 MiB, and then each of the 50,000 random new keys in a memtable of small values touches
 * its own page. The transaction starts with whatever budget is left (store_writer_reserve), and
 * dirties only the count tree's pages. */
#include <stdlib.h>

#include "base/assert.h"
#include "storage/store/write.h"
#include "storage/tree/count.h"
#include "storage/tree/rev.h"

static enum store_err old_keys_open(struct store_writer *w, int64_t revision,
                                    struct key_index_cursor **ret_cursor)
{
    return key_index_cursor_open(w->txn, w->store->trees.key, revision, false, ret_cursor);
}

/* Counts a key that is created (delta 1) or deleted (-1). Its tombstone needs a row in both the
 * rev and key trees, in pages that may be half empty. */
static enum store_err key_account(struct count_tree_writer *counts, struct store_state *state,
                                  struct slice key, int delta)
{
    enum { ROWS_BYTES = 96, SLACK_BYTES_MAX = 2560 };
    uint64_t slack = 2 * key.size < SLACK_BYTES_MAX ? 2 * key.size : SLACK_BYTES_MAX;
    uint64_t bytes = ROWS_BYTES + key.size + slack;
    if (delta > 0)
        state->tombstone_bytes += bytes;
    else
        state->tombstone_bytes -= bytes < state->tombstone_bytes ? bytes : state->tombstone_bytes;
    return count_tree_change(counts, key, delta);
}

/* ---- flushes ---- */

enum store_err store_count_deltas_begin(struct store_count_deltas *c,
                                        const struct memtable *memtable, int64_t from, int64_t to)
{
    *c = (struct store_count_deltas){ .from = from,
                                      .to = to,
                                      .capacity = memtable_delta_count(memtable) };
    if (c->capacity > 0)
        c->items = malloc(c->capacity * sizeof *c->items);
    return c->capacity == 0 || c->items != NULL ? STORE_OK : STORE_E_NOMEM;
}

void store_count_deltas_add(struct store_count_deltas *c, const struct memtable_node *node)
{
    int delta = memtable_delta(node);
    int64_t revision = memtable_revision(node);
    if (delta == 0 || revision <= c->from || revision > c->to)
        return;
    struct store_count_delta *last = c->count > 0 ? &c->items[c->count - 1] : NULL;
    if (last != NULL && slice_equal(memtable_key(last->node), memtable_key(node))) {
        last->delta += delta;
        return;
    }
    ASSERT(c->count < c->capacity);
    c->items[c->count++] = (struct store_count_delta){ .node = node, .delta = delta };
}

void store_count_deltas_done(struct store_count_deltas *c)
{
    free(c->items);
    *c = (struct store_count_deltas){ 0 };
}

static enum store_err deltas_write(struct store_writer *w, struct count_tree_writer *counts,
                                   const struct store_count_deltas *deltas)
{
    enum { AHEAD = 8 }; /* prefetch distance; nodes are scattered in memory */
    enum store_err err = STORE_OK;
    for (size_t i = 0; i < deltas->count && err == STORE_OK; i++) {
        const struct store_count_delta *at = &deltas->items[i];
        if (deltas->count - i > AHEAD)
            __builtin_prefetch(at[AHEAD].node);
        if (at->delta > 1 || at->delta < -1)
            return STORE_E_CORRUPT; /* the key's records contradict each other */
        if (at->delta != 0)
            err = key_account(counts, &w->publish, memtable_key(at->node), at->delta);
        store_pace_work(&w->store->pace, w->store->io, STORE_PACE_COUNT);
    }
    return err;
}

enum store_err store_counts_flush(struct store_writer *w, const struct store_count_deltas *deltas)
{
    MDB_dbi dbi = w->store->trees.count;
    uint64_t bytes;
    if (deltas->count == 0)
        return STORE_OK;
    enum store_err err = count_tree_dirty_bytes(w->txn, dbi, deltas->count, &bytes);
    if (err == STORE_OK)
        err = store_writer_reserve(w, bytes);
    struct key_index_cursor *before = NULL;
    struct count_tree_writer counts = { .rows = NULL };
    if (err == STORE_OK)
        err = old_keys_open(w, deltas->from, &before);
    if (err == STORE_OK)
        err = count_tree_writer_begin(&counts, w->txn, dbi, w->store->count_seed, before);
    if (err == STORE_OK)
        err = deltas_write(w, &counts, deltas);
    enum store_err ended = count_tree_writer_end(&counts, err != STORE_OK);
    key_index_cursor_close(before);
    return err == STORE_OK ? ended : err;
}

/* ---- a large delete, written by several flushes ---- */

/* Deletes are numbered in key order, except that the order restarts for each lease. The count
 * writer needs ascending keys, so it is restarted there too. A delete can merge blocks but never
 * split one, so no cursor on the previous keys is needed. */
struct deletion {
    struct store_writer *w;
    struct rev_cursor revs;
    struct count_tree_writer counts;
    struct arena arenas[2]; /* for the previous key and the next */
    struct slice before;
};

static enum store_err deletion_count(struct deletion *d, struct slice key)
{
    bool is_ascending = d->before.data != NULL && slice_compare(key, d->before) > 0;
    enum store_err err = STORE_OK;
    if (!is_ascending) {
        err = count_tree_writer_end(&d->counts, false);
        if (err == STORE_OK)
            err = count_tree_writer_begin(&d->counts, d->w->txn, d->w->store->trees.count,
                                          d->w->store->count_seed, NULL);
    }
    return err == STORE_OK ? key_account(&d->counts, &d->w->publish, key, -1) : err;
}

static enum store_err deletion_run(struct deletion *d, int64_t revision)
{
    struct kv_revision at = { .main = revision };
    for (uint32_t i = 0;; i++) {
        struct arena *arena = &d->arenas[i % 2];
        struct kv_record record;
        struct slice key;
        bool found;
        arena_reset(arena);
        enum store_err err = rev_cursor_seek(&d->revs, at, REV_WANT_RECORD, arena, &record, &found);
        if (err != STORE_OK || !found || record.mod.main != revision)
            return err;
        if (!record.tombstone)
            return STORE_E_CORRUPT;
        /* the next write invalidates pointers into the map */
        if (!arena_copy(arena, record.key, &key))
            return STORE_E_NOMEM;
        err = deletion_count(d, key);
        if (err != STORE_OK)
            return err;
        d->before = key;
        at.sub = record.mod.sub + 1;
    }
}

enum store_err store_counts_flush_deletes(struct store_writer *w, int64_t revision)
{
    struct deletion d = { .w = w };
    enum store_err err = store_writer_reserve(w, w->store->dirty_bytes_max);
    if (err == STORE_OK)
        err = rev_cursor_open(&d.revs, w->txn, w->store->trees.rev);
    if (err != STORE_OK)
        return err;
    for (size_t i = 0; i < 2; i++)
        arena_init(&d.arenas[i], 2 * REV_TREE_RECORD_BYTES_MAX);
    err = deletion_run(&d, revision);
    enum store_err ended = count_tree_writer_end(&d.counts, err != STORE_OK);
    for (size_t i = 0; i < 2; i++)
        arena_done(&d.arenas[i]);
    rev_cursor_close(&d.revs);
    return err == STORE_OK ? ended : err;
}

/* ---- rebuilding ---- */

static enum store_err live_keys_count(struct key_index_cursor *keys,
                                      struct count_tree_writer *counts)
{
    struct kv_record record;
    bool found;
    enum store_err err = key_index_cursor_seek(keys, slice_of(NULL, 0), &record, &found);
    while (err == STORE_OK && found) {
        if (!record.tombstone)
            err = count_tree_change(counts, record.key, 1);
        if (err == STORE_OK)
            err = key_index_cursor_next(keys, &record, &found);
    }
    return err;
}

enum store_err store_counts_rebuild(struct store *s)
{
    struct store_writer w;
    struct key_index_cursor *keys = NULL;
    struct count_tree_writer counts = { .rows = NULL };
    enum store_err err = store_writer_begin(&w, s);
    if (err == STORE_OK)
        err = count_tree_reset(w.txn, s->trees.count);
    if (err == STORE_OK)
        err = old_keys_open(&w, s->published.revision, &keys);
    if (err == STORE_OK)
        err = count_tree_writer_begin(&counts, w.txn, s->trees.count, s->count_seed, NULL);
    if (err == STORE_OK)
        err = live_keys_count(keys, &counts);
    enum store_err ended = count_tree_writer_end(&counts, err != STORE_OK);
    key_index_cursor_close(keys);
    if (err == STORE_OK)
        err = ended == STORE_OK ? store_writer_commit(&w) : ended;
    store_writer_abort(&w);
    return err;
}

/* ---- snapshots ---- */

/* Each level only grows at its end, by a row for every few dozen keys. */
enum store_err store_counts_load(struct store_writer *w, struct slice key_before,
                                 const struct kv_record *records, size_t count)
{
    enum { BYTES_PER_KEY = 32 };
    struct count_tree_writer counts = { .rows = NULL };
    enum store_err err =
        store_writer_reserve(w, COUNT_TREE_LEVELS * STORE_PAGE_BYTES + count * BYTES_PER_KEY);
    if (err == STORE_OK)
        err = count_tree_writer_begin(&counts, w->txn, w->store->trees.count, w->store->count_seed,
                                      NULL);
    for (size_t i = 0; i < count && err == STORE_OK; i++) {
        if (!records[i].tombstone && !slice_equal(records[i].key, key_before))
            err = key_account(&counts, &w->publish, records[i].key, 1);
        key_before = records[i].key;
    }
    enum store_err ended = count_tree_writer_end(&counts, err != STORE_OK);
    return err == STORE_OK ? ended : err;
}
