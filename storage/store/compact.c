/* Compaction advances from the last compacted revision to the compact revision, removing the
 * versions that each change superseded. It keeps whatever a read at the compact revision needs. It
 * also keeps a tombstone at exactly that revision, because a watch may start there (etcd issues
 * 18089, 19179); the next compaction revisits that revision and removes it.
 *
 * Keys change in any order, so the rows to remove are scattered across the blocks. Compaction
 * therefore works in sweeps, which gather many changes and then mark the superseded rows as dead in
 * tree order, changing each summary about once. A sweep ends with a pass of collection (collect.c).
 * Each flush resumes the sweep where the previous one stopped.
 *
 * While compaction is pending, each flush incurs a debt of somewhat more than it adds, which the
 * sweeps repay as they advance. The caller normally pays it between flushes, and paces its writers
 * by it. If it does not, the flushes pay, so that garbage cannot grow without bound.
 *
 * A sweep lives only in memory. After a crash, or when a snapshot starts (pin.c), it restarts at
 * the published compacted revision. For that to work, rows must be removed in this order:
 *   1. Superseded versions are removed from the rev tree, oldest first. The changes themselves
 *      stay, so the next sweep finds them. Only reads below the compact revision could miss these
 *      rows, and there are none.
 *   2. They are removed from the key index. If the change is a tombstone that is also being
 * removed, it leaves both in one transaction. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/number.h"
#include "storage/store/write.h"
#include "storage/tree/key_index_write.h"
#include "storage/tree/rev_write.h"

enum {
    SWEEP_BYTES_DEFAULT = 16 << 20,
    CHANGE_BYTES = 128, /* half is for its key */
    KEY_BYTES_MIN = 1 << 20,
    DEBT_PERCENT = 125,
    STEP_ROWS_MAX = 256,
    STEP_SHARE = 8, /* of a transaction, if each row of a step dirties a page */
    ROW_BYTES = 4 * KEY_TREE_SEGMENT_BYTES, /* key bytes that count as an extra row */
    ARENA_BYTES_MAX = 3 * REV_TREE_RECORD_BYTES_MAX,
};

struct change {
    struct slice key;
    struct kv_revision mod;
    bool tombstone;
};

enum phase { PHASE_GATHER, PHASE_FIND, PHASE_REMOVE, PHASE_PRUNE, PHASE_COLLECT, PHASE_COUNT };

/* The percentage of a sweep that is done when each phase begins. The first two only read. */
static const uint64_t percent_before[PHASE_COUNT + 1] = { 0, 15, 40, 45, 70, 100 };

struct store_sweep {
    enum phase phase;
    size_t at;                      /* the phase's next item */
    size_t count;                   /* of its items; 0 while gathering */
    struct kv_revision next;        /* the first change not yet gathered */
    int64_t gathered_to;            /* all changes up to this revision are gathered */
    int64_t compact_revision;       /* as of the start; a later one needs a new sweep */
    struct change *changes;         /* by key, then newest first, once gathered */
    struct kv_revision *superseded; /* sorted, once all are found */
    size_t change_count;
    size_t superseded_count;
    size_t count_max; /* capacity of each array */
    size_t key_bytes_max;
    uint64_t weight;   /* of the changes */
    uint64_t repaid;   /* the part of it that has been deducted from the debt */
    uint64_t cost;     /* of the current step, in rows */
    uint64_t cost_max; /* at which it ends */
    struct arena keys;
    struct arena record; /* holds one record at a time */
};

void store_sweep_drop(struct store *s)
{
    if (s->sweep == NULL)
        return;
    arena_done(&s->sweep->keys);
    arena_done(&s->sweep->record);
    free(s->sweep->changes);
    free(s->sweep->superseded);
    free(s->sweep);
    s->sweep = NULL;
}

static enum store_err sweep_begin(const struct store_writer *w, const struct store_flush *flush)
{
    struct store_sweep *sweep = calloc(1, sizeof *sweep);
    if (sweep == NULL)
        return STORE_E_NOMEM;
    w->store->sweep = sweep;
    uint64_t bytes = flush->sweep_bytes_max ? flush->sweep_bytes_max : SWEEP_BYTES_DEFAULT;
    sweep->count_max = bytes / CHANGE_BYTES + 1;
    sweep->key_bytes_max = max_u64(bytes / 2, KEY_BYTES_MIN); /* plus one key */
    sweep->next.main = sweep->gathered_to = w->publish.compacted_revision;
    sweep->compact_revision = flush->state.compact_revision;
    arena_init(&sweep->keys, sweep->key_bytes_max + REV_TREE_RECORD_BYTES_MAX);
    arena_init(&sweep->record, ARENA_BYTES_MAX);
    sweep->changes = malloc(sweep->count_max * sizeof *sweep->changes);
    sweep->superseded = malloc(sweep->count_max * sizeof *sweep->superseded);
    return sweep->changes != NULL && sweep->superseded != NULL ? STORE_OK : STORE_E_NOMEM;
}

static int64_t compact_end(const struct store_writer *w)
{
    const struct store *s = w->store;
    int64_t end = s->sweep != NULL ? s->sweep->compact_revision : INT64_MAX;
    return s->compact_limit < end ? s->compact_limit : end;
}

static bool is_past_end(const struct store_writer *w, const struct store_sweep *sweep)
{
    return sweep->next.main > compact_end(w) || sweep->gathered_to > compact_end(w);
}

/* ---- phases: each call makes one step, and sets *ret_ended when no item is left ---- */

static bool step_continues(const struct store_sweep *sweep)
{
    return sweep->at < sweep->count && sweep->cost < sweep->cost_max;
}

static void step_charge(struct store_sweep *sweep, struct slice key)
{
    sweep->cost += 1 + key.size / ROW_BYTES;
}

static int change_order(const void *a, const void *b)
{
    const struct change *x = a;
    const struct change *y = b;
    int order = slice_compare(x->key, y->key);
    return order != 0 ? order : (x->mod.main < y->mod.main) - (x->mod.main > y->mod.main);
}

static enum store_err change_gather(struct store_writer *w, struct store_sweep *sweep,
                                    struct rev_cursor *revs, bool *ret_ended)
{
    struct kv_record record;
    bool found;
    arena_reset(&sweep->record);
    enum store_err err =
        rev_cursor_seek(revs, sweep->next, REV_WANT_KEY, &sweep->record, &record, &found);
    if (err != STORE_OK)
        return err;
    bool is_last = !found || record.mod.main > compact_end(w);
    /* A revision counts as compacted only once all its keys are done. */
    int64_t complete = is_last ? compact_end(w) : record.mod.main - 1;
    if (complete > sweep->gathered_to)
        sweep->gathered_to = complete;
    bool is_full =
        sweep->change_count == sweep->count_max || sweep->keys.total_bytes > sweep->key_bytes_max;
    *ret_ended = is_last || is_full;
    if (*ret_ended)
        return STORE_OK;
    struct change *change = &sweep->changes[sweep->change_count++];
    step_charge(sweep, record.key);
    sweep->weight += store_record_weight(&record);
    *change = (struct change){ .mod = record.mod, .tombstone = record.tombstone };
    sweep->next = (struct kv_revision){ .main = record.mod.main, .sub = record.mod.sub + 1 };
    return arena_copy(&sweep->keys, record.key, &change->key) ? STORE_OK : STORE_E_NOMEM;
}

static enum store_err gather(struct store_writer *w, struct store_sweep *sweep, bool *ret_ended)
{
    struct rev_cursor revs = { 0 };
    enum store_err err = rev_cursor_open(&revs, w->txn, w->store->trees.rev);
    while (err == STORE_OK && !*ret_ended && sweep->cost < sweep->cost_max)
        err = change_gather(w, sweep, &revs, ret_ended);
    rev_cursor_close(&revs);
    if (*ret_ended)
        qsort(sweep->changes, sweep->change_count, sizeof *sweep->changes, change_order);
    return err;
}

static int revision_order(const void *a, const void *b)
{
    return rev_compare(*(const struct kv_revision *)a, *(const struct kv_revision *)b);
}

static bool is_same_key(const struct store_sweep *sweep, size_t a, size_t b)
{
    return b < sweep->change_count && slice_equal(sweep->changes[a].key, sweep->changes[b].key);
}

/* Finds the one version that each change superseded. Earlier ones were removed when their
 * successors were compacted. */
static enum store_err find(struct store_writer *w, struct store_sweep *sweep, bool *ret_ended)
{
    const struct key_index index = w->store->trees.key;
    struct key_blocks blocks = { 0 };
    enum store_err err = key_blocks_open(&blocks, w->txn, index.blocks);
    while (err == STORE_OK && step_continues(sweep)) {
        size_t at = sweep->at++;
        const struct change *change = &sweep->changes[at];
        step_charge(sweep, change->key);
        struct kv_record before = { 0 };
        bool found = is_same_key(sweep, at, at + 1);
        if (found)
            before.mod = sweep->changes[at + 1].mod;
        else
            err = key_index_find(&blocks, index.delta, change->key, change->mod.main - 1, &before,
                                 &found);
        if (err == STORE_OK && found)
            sweep->superseded[sweep->superseded_count++] = before.mod;
    }
    key_blocks_close(&blocks);
    *ret_ended = sweep->at == sweep->count;
    if (*ret_ended)
        qsort(sweep->superseded, sweep->superseded_count, sizeof *sweep->superseded,
              revision_order);
    return err;
}

/* Estimates the bytes dirtied by each of `count` removals in tree order: a leaf and occasionally a
 * merged neighbor, shared with any other removals on that leaf. */
static uint64_t removal_cost(const struct store_writer *w, MDB_dbi tree, size_t count)
{
    uint64_t leaf_bytes = STORE_PAGE_BYTES + STORE_PAGE_BYTES / 4;
    MDB_stat stat;
    if (mdb_stat(w->txn, tree, &stat) != 0 || stat.ms_leaf_pages >= count)
        return leaf_bytes;
    return leaf_bytes * stat.ms_leaf_pages / count;
}

static enum store_err remove_next(struct store_writer *w, struct store_sweep *sweep,
                                  bool *ret_ended)
{
    *ret_ended = sweep->at == sweep->count;
    if (*ret_ended)
        return STORE_OK;
    MDB_dbi tree = w->store->trees.rev;
    size_t count = min_u64(sweep->count - sweep->at, sweep->cost_max);
    size_t ranges;
    enum store_err err =
        rev_tree_remove(w->txn, tree, sweep->superseded + sweep->at, count, &count, &ranges);
    if (err != STORE_OK)
        return err;
    sweep->at += count;
    sweep->cost += count;
    return store_writer_reserve(w, count * removal_cost(w, tree, sweep->count) +
                                       ranges * STORE_PAGE_BYTES / 16);
}

/* Prunes a key once per sweep, at its newest change. Adds to *tombstones if that goes, too. */
static enum store_err key_prune(struct store_writer *w, struct store_sweep *sweep,
                                struct key_index_pruner *pruner, size_t *tombstones)
{
    size_t at = sweep->at++;
    const struct change *change = &sweep->changes[at];
    step_charge(sweep, change->key);
    if (at > 0 && is_same_key(sweep, at - 1, at))
        return STORE_OK;
    bool is_kept = !change->tombstone || change->mod.main >= sweep->compact_revision;
    enum store_err err = key_index_prune(pruner, change->key, change->mod.main - is_kept);
    if (err != STORE_OK || is_kept)
        return err;
    size_t count, ranges;
    ++*tombstones;
    return rev_tree_remove(w->txn, w->store->trees.rev, &change->mod, 1, &count, &ranges);
}

static enum store_err prune(struct store_writer *w, struct store_sweep *sweep, bool *ret_ended)
{
    const struct store_trees *trees = &w->store->trees;
    struct key_index_pruner pruner;
    size_t tombstones = 0;
    enum store_err err = key_index_pruner_begin(&pruner, w->txn, trees->key);
    while (err == STORE_OK && step_continues(sweep))
        err = key_prune(w, sweep, &pruner, &tombstones);
    err = key_index_pruner_end(&pruner, err);
    *ret_ended = sweep->at == sweep->count;
    if (err != STORE_OK)
        return err;
    store_repack_on_removed(w->store, pruner.delta_count);
    uint64_t delta_rows = min_u64(pruner.delta_count, sweep->cost);
    return store_writer_reserve(w,
                                delta_rows * removal_cost(w, trees->key.delta, sweep->count) +
                                    sweep->cost * removal_cost(w, trees->key.blocks, sweep->count) +
                                    tombstones * removal_cost(w, trees->rev, sweep->count));
}

static enum store_err collect(struct store_writer *w, struct store_sweep *sweep, bool *ret_ended)
{
    const struct store_collect *pass = &w->store->collect;
    enum store_err err = pass->is_pending ? store_collect_step(w, &sweep->cost) : STORE_OK;
    *ret_ended = !pass->is_pending;
    sweep->at =
        *ret_ended ? sweep->count : max_u64(sweep->at, min_u64(pass->range_count, sweep->count));
    return err;
}

/* ---- the driver ---- */

/* Tombstones at the compact revision itself were kept, so the next compaction must restart there,
 * even if it was requested during this one. */
static void next_sweep(struct store_writer *w, struct store_sweep *sweep)
{
    w->publish.compacted_revision = sweep->gathered_to;
    if (sweep->gathered_to == sweep->compact_revision) {
        store_sweep_drop(w->store);
        return;
    }
    sweep->change_count = 0;
    sweep->superseded_count = 0;
    sweep->weight = 0;
    sweep->repaid = 0;
    arena_reset(&sweep->keys);
}

static void debt_repay(struct store *s, struct store_sweep *sweep)
{
    enum phase phase = sweep->phase;
    size_t count = sweep->count;
    uint64_t done = sweep->weight * percent_before[phase + 1] / 100;
    if (count > 0) {
        uint64_t share = done - sweep->weight * percent_before[phase] / 100;
        done -= share / count * (count - sweep->at);
    }
    s->next_debt -= min_u64(s->next_debt, done - sweep->repaid);
    sweep->repaid = done;
}

static size_t range_count(const struct store_writer *w, MDB_dbi tree)
{
    MDB_stat stat;
    return mdb_stat(w->txn, tree, &stat) == 0 ? stat.ms_entries / 2 : 0;
}

static void next_phase(struct store_writer *w, struct store_sweep *sweep,
                       const struct store_flush *flush)
{
    struct store *s = w->store;
    sweep->at = sweep->count = 0;
    sweep->phase = (sweep->phase + 1) % PHASE_COUNT;
    if (sweep->phase == PHASE_GATHER) {
        next_sweep(w, sweep);
    } else if (sweep->phase == PHASE_COLLECT) {
        store_collect_begin(s,
                            flush->lacks_disk_space ? STORE_COLLECT_THOROUGH : STORE_COLLECT_CHEAP);
        sweep->count = range_count(w, s->trees.rev) + range_count(w, s->trees.key.blocks);
    } else {
        sweep->count = sweep->phase == PHASE_REMOVE ? sweep->superseded_count : sweep->change_count;
    }
}

/* Adds the step's cost to *rows. */
static enum store_err sweep_step(struct store_writer *w, const struct store_flush *flush,
                                 uint64_t *rows)
{
    static enum store_err (*const phases[PHASE_COUNT])(struct store_writer *, struct store_sweep *,
                                                       bool *) = {
        [PHASE_GATHER] = gather, [PHASE_FIND] = find,       [PHASE_REMOVE] = remove_next,
        [PHASE_PRUNE] = prune,   [PHASE_COLLECT] = collect,
    };
    struct store_sweep *sweep = w->store->sweep;
    bool ended = false;
    sweep->cost = 0;
    sweep->cost_max =
        min_u64(w->store->dirty_bytes_max / STORE_PAGE_BYTES / STEP_SHARE, STEP_ROWS_MAX);
    if (*rows < flush->compact_rows_max)
        sweep->cost_max = min_u64(sweep->cost_max, flush->compact_rows_max - *rows);
    enum store_err err = phases[sweep->phase](w, sweep, &ended);
    *rows += max_u64(sweep->cost, 1);
    debt_repay(w->store, sweep);
    if (err == STORE_OK && ended)
        next_phase(w, sweep, flush);
    return err;
}

enum store_err store_compact(struct store_writer *w, struct store_flush *flush)
{
    struct store *s = w->store;
    uint64_t debt_max = max_u64(s->next_debt, flush->debt_max);
    s->next_debt += w->added_weight * DEBT_PERCENT / 100;
    if (s->compact_limit > flush->state.compact_revision)
        s->compact_limit = flush->state.compact_revision;
    ASSERT(w->publish.compacted_revision <= w->publish.compact_revision);
    flush->compaction_pending = false;
    if (s->sweep != NULL && is_past_end(w, s->sweep))
        store_sweep_drop(s); /* a snapshot has started, and needs some of these rows */
    for (uint64_t rows = 0; w->publish.compacted_revision < compact_end(w);) {
        flush->compaction_pending =
            s->next_debt <= debt_max &&
            (rows >= flush->compact_rows_max || (rows > 0 && store_cleanup_is_overdue(w)));
        if (flush->compaction_pending)
            return STORE_OK;
        enum store_err err = s->sweep != NULL ? STORE_OK : sweep_begin(w, flush);
        if (err == STORE_OK)
            err = sweep_step(w, flush, &rows);
        if (err != STORE_OK)
            return err;
    }
    store_sweep_drop(s);
    s->next_debt = 0;
    return STORE_OK;
}
