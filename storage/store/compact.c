/* Compaction advances from the last compacted revision to the compact revision, removing the
 * versions that each change superseded. It keeps whatever a read at the compact revision needs. It
 * also keeps a tombstone at exactly that revision, because a watch may start there (etcd issues
 * 18089, 19179); the next compaction revisits that revision and removes it.
 *
 * Keys change in any order, so the rows to remove are scattered across both trees, and removing
 * them one by one would write pages for each. Compaction therefore works in sweeps, which collect
 * many changes and then remove the superseded rows in tree order, writing each page about once.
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
 *   2. They are removed from the key tree. If the change is a tombstone that is also being removed,
 *      it leaves both trees in one transaction. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/number.h"
#include "storage/store/write.h"
#include "storage/tree/key.h"
#include "storage/tree/rev.h"

enum {
    SWEEP_BYTES_DEFAULT = 16 << 20,
    CHANGE_BYTES = 128, /* half is for its key */
    KEY_BYTES_MIN = 1 << 20,
    DEBT_PERCENT = 125,
    PACK_REMOVALS_MAX = 1024,
    ROW_BYTES = 4 * KEY_TREE_SEGMENT_BYTES, /* key bytes that count as an extra row */
    ARENA_BYTES_MAX = 3 * REV_TREE_RECORD_BYTES_MAX,
};

struct change {
    struct slice key;
    struct kv_revision mod;
    bool tombstone;
};

enum phase { PHASE_COLLECT, PHASE_FIND, PHASE_REMOVE, PHASE_PRUNE, PHASE_COUNT };

/* The percentage of a sweep that is done when each phase begins. Only the last two write. */
static const uint64_t percent_before[PHASE_COUNT + 1] = { 0, 4, 10, 72, 100 };

struct store_sweep {
    enum phase phase;
    size_t at;                      /* the phase's next item */
    struct kv_revision next;        /* the first change not yet collected */
    int64_t collected_to;           /* all changes up to this revision are collected */
    int64_t compact_revision;       /* as of the start; a later one needs a new sweep */
    struct change *changes;         /* by key, then newest first, after collection */
    struct kv_revision *superseded; /* sorted, once all are found */
    size_t change_count;
    size_t superseded_count;
    size_t count_max; /* capacity of each array */
    size_t key_bytes_max;
    size_t packed_count; /* of the superseded versions, reported to repack.c */
    uint64_t weight;     /* of the changes */
    uint64_t repaid;     /* the part of it that has been deducted from the debt */
    size_t item_bytes;   /* size of the key in the last step */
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

static int64_t target_of(const struct store_flush *flush)
{
    return flush->state.compact_revision - flush->deferred_revisions;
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
    sweep->next.main = sweep->collected_to = w->publish.compacted_revision;
    sweep->compact_revision = target_of(flush);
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
    return sweep->next.main > compact_end(w) || sweep->collected_to > compact_end(w);
}

/* ---- phases: each call handles one item, and sets *ret_ended when none is left ---- */

static int change_order(const void *a, const void *b)
{
    const struct change *x = a;
    const struct change *y = b;
    int order = slice_compare(x->key, y->key);
    return order != 0 ? order : (x->mod.main < y->mod.main) - (x->mod.main > y->mod.main);
}

static enum store_err collect(struct store_writer *w, struct store_sweep *sweep, bool *ret_ended)
{
    struct kv_record record;
    bool found;
    arena_reset(&sweep->record);
    enum store_err err = rev_tree_next_key(w->txn, w->store->trees.rev, sweep->next, &sweep->record,
                                           &record, &found);
    if (err != STORE_OK)
        return err;
    bool is_last = !found || record.mod.main > compact_end(w);
    /* A revision counts as compacted only once all its keys are done. */
    int64_t complete = is_last ? compact_end(w) : record.mod.main - 1;
    if (complete > sweep->collected_to)
        sweep->collected_to = complete;
    bool is_full =
        sweep->change_count == sweep->count_max || sweep->keys.total_bytes > sweep->key_bytes_max;
    *ret_ended = is_last || is_full;
    if (*ret_ended) {
        qsort(sweep->changes, sweep->change_count, sizeof *sweep->changes, change_order);
        return STORE_OK;
    }
    struct change *change = &sweep->changes[sweep->change_count++];
    sweep->item_bytes = record.key.size;
    sweep->weight += store_record_weight(&record);
    *change = (struct change){ .mod = record.mod, .tombstone = record.tombstone };
    sweep->next = (struct kv_revision){ .main = record.mod.main, .sub = record.mod.sub + 1 };
    return arena_copy(&sweep->keys, record.key, &change->key) ? STORE_OK : STORE_E_NOMEM;
}

static int revision_order(const void *a, const void *b)
{
    const struct kv_revision *x = a;
    const struct kv_revision *y = b;
    if (x->main != y->main)
        return x->main < y->main ? -1 : 1;
    return (x->sub > y->sub) - (x->sub < y->sub);
}

static bool is_same_key(const struct store_sweep *sweep, size_t a, size_t b)
{
    return b < sweep->change_count && slice_equal(sweep->changes[a].key, sweep->changes[b].key);
}

/* Finds the one version that a change superseded. Earlier ones were removed when their successors
 * were compacted. */
static enum store_err find(struct store_writer *w, struct store_sweep *sweep, bool *ret_ended)
{
    *ret_ended = sweep->at == sweep->change_count;
    if (*ret_ended) {
        qsort(sweep->superseded, sweep->superseded_count, sizeof *sweep->superseded,
              revision_order);
        return STORE_OK;
    }
    size_t at = sweep->at++;
    const struct change *change = &sweep->changes[at];
    sweep->item_bytes = change->key.size;
    struct kv_record before = { 0 };
    bool found = is_same_key(sweep, at, at + 1);
    if (found)
        before.mod = sweep->changes[at + 1].mod;
    enum store_err err = found ? STORE_OK
                               : key_tree_get(w->txn, w->store->trees.key, change->key,
                                              change->mod.main - 1, &before, &found);
    if (err == STORE_OK && found)
        sweep->superseded[sweep->superseded_count++] = before.mod;
    return err;
}

/* Estimates the bytes dirtied by each of `count` removals in tree order: a leaf and occasionally a
 * merged neighbor, shared with any other removals on that leaf. */
static uint64_t removal_cost(const struct store_writer *w, MDB_dbi tree, size_t count)
{
    uint64_t leaf_bytes = w->store->page_bytes + w->store->page_bytes / 4;
    MDB_stat stat;
    if (mdb_stat(w->txn, tree, &stat) != 0 || stat.ms_leaf_pages >= count)
        return leaf_bytes;
    return leaf_bytes * stat.ms_leaf_pages / count;
}

static enum store_err remove_next(struct store_writer *w, struct store_sweep *sweep,
                                  bool *ret_ended)
{
    *ret_ended = sweep->at == sweep->superseded_count;
    if (*ret_ended)
        return STORE_OK;
    MDB_dbi tree = w->store->trees.rev;
    enum store_err err = rev_tree_remove(w->txn, tree, sweep->superseded[sweep->at++]);
    store_repack_on_removed(w->store, 2); /* its row in the key tree follows */
    size_t count = sweep->at - sweep->packed_count;
    uint64_t count_max =
        min_u64(w->store->dirty_bytes_max / w->store->page_bytes / 2, PACK_REMOVALS_MAX);
    if (err == STORE_OK && (count == count_max || sweep->at == sweep->superseded_count)) {
        err = store_repack_between(w, sweep->superseded + sweep->packed_count, count);
        sweep->packed_count = sweep->at;
    }
    return err == STORE_OK ? store_writer_reserve(w, removal_cost(w, tree, sweep->superseded_count))
                           : err;
}

struct pruning {
    struct store_writer *writer;
    int64_t revision; /* of the change */
    uint64_t dirty_bytes;
};

static enum store_err on_pruned(void *owner, const struct kv_record *record)
{
    struct pruning *p = owner;
    if (record->mod.main < p->revision)
        return STORE_OK;
    MDB_dbi tree = p->writer->store->trees.rev;
    p->dirty_bytes += removal_cost(p->writer, tree, 1);
    return rev_tree_remove(p->writer->txn, tree, record->mod);
}

/* Prunes a key once per sweep, at its newest change. */
static enum store_err prune(struct store_writer *w, struct store_sweep *sweep, bool *ret_ended)
{
    *ret_ended = sweep->at == sweep->change_count;
    if (*ret_ended)
        return STORE_OK;
    size_t at = sweep->at++;
    const struct change *change = &sweep->changes[at];
    sweep->item_bytes = change->key.size;
    if (at > 0 && is_same_key(sweep, at - 1, at))
        return STORE_OK;
    bool inclusive = change->tombstone && change->mod.main < sweep->compact_revision;
    MDB_dbi tree = w->store->trees.key;
    struct pruning p = { .writer = w,
                         .revision = change->mod.main,
                         .dirty_bytes = removal_cost(w, tree, sweep->change_count) };
    enum store_err err =
        key_tree_prune(w->txn, tree, change->key, change->mod.main, inclusive, on_pruned, &p);
    return err == STORE_OK ? store_writer_reserve(w, p.dirty_bytes) : err;
}

/* ---- the driver ---- */

/* Tombstones at the compact revision itself were kept, so the next compaction must restart there,
 * even if it was requested during this one. */
static void next_sweep(struct store_writer *w, struct store_sweep *sweep)
{
    w->publish.compacted_revision = sweep->collected_to;
    if (sweep->collected_to == sweep->compact_revision) {
        store_sweep_drop(w->store);
        return;
    }
    sweep->change_count = 0;
    sweep->superseded_count = 0;
    sweep->packed_count = 0;
    sweep->weight = 0;
    sweep->repaid = 0;
    arena_reset(&sweep->keys);
}

static void debt_repay(struct store *s, struct store_sweep *sweep)
{
    enum phase phase = sweep->phase;
    size_t count = phase == PHASE_REMOVE ? sweep->superseded_count : sweep->change_count;
    uint64_t done = sweep->weight * percent_before[phase + 1] / 100;
    if (phase != PHASE_COLLECT && count > 0) {
        uint64_t share = done - sweep->weight * percent_before[phase] / 100;
        done -= share / count * (count - sweep->at);
    }
    s->next_debt -= min_u64(s->next_debt, done - sweep->repaid);
    sweep->repaid = done;
}

static enum store_err sweep_step(struct store_writer *w, struct store_sweep *sweep)
{
    static enum store_err (*const phases[PHASE_COUNT])(struct store_writer *, struct store_sweep *,
                                                       bool *) = {
        [PHASE_COLLECT] = collect,
        [PHASE_FIND] = find,
        [PHASE_REMOVE] = remove_next,
        [PHASE_PRUNE] = prune,
    };
    bool ended = false;
    sweep->item_bytes = 0;
    enum store_err err = phases[sweep->phase](w, sweep, &ended);
    debt_repay(w->store, sweep);
    if (err != STORE_OK || !ended)
        return err;
    sweep->at = 0;
    sweep->phase = (sweep->phase + 1) % PHASE_COUNT;
    if (sweep->phase == PHASE_COLLECT)
        next_sweep(w, sweep);
    return STORE_OK;
}

enum store_err store_compact(struct store_writer *w, struct store_flush *flush)
{
    struct store *s = w->store;
    uint64_t debt_max = max_u64(s->next_debt, flush->debt_max);
    s->next_debt += w->added_weight * DEBT_PERCENT / 100;
    if (s->compact_limit > target_of(flush))
        s->compact_limit = target_of(flush);
    ASSERT(w->publish.compacted_revision <= w->publish.compact_revision);
    flush->compaction_pending = false;
    if (s->sweep != NULL && is_past_end(w, s->sweep))
        store_sweep_drop(s); /* a snapshot has started, and needs some of these rows */
    for (uint64_t rows = 0; w->publish.compacted_revision < compact_end(w); rows++) {
        flush->compaction_pending =
            s->next_debt <= debt_max &&
            (rows >= flush->compact_rows_max || (rows > 0 && store_cleanup_is_overdue(w)));
        if (flush->compaction_pending)
            return STORE_OK;
        enum store_err err = s->sweep != NULL ? STORE_OK : sweep_begin(w, flush);
        if (err == STORE_OK)
            err = sweep_step(w, s->sweep);
        if (err != STORE_OK)
            return err;
        if (s->sweep != NULL)
            rows += s->sweep->item_bytes / ROW_BYTES;
    }
    store_sweep_drop(s);
    s->next_debt = 0;
    return STORE_OK;
}
