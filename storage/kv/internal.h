/* internal.h: declarations shared within this directory. */
#ifndef STORAGE_KV_INTERNAL_H
#define STORAGE_KV_INTERNAL_H

#include "base/list.h"
#include "storage/kv/kv.h"
#include "storage/memory/chunks.h"
#include "storage/memory/memtable.h"
#include "storage/store/access.h"
#include "storage/tree/key_blocks.h"
#include "storage/tree/rev.h"

enum {
    /* Memory for one decrypted row. Rows must not accumulate, because clients control how many a
     * view reads, and running out of memory during apply would stop every member. */
    KV_DECRYPTED_BYTES_MAX = 2 * KV_ROW_BYTES_MAX,
};

struct kv {
    struct store *store;
    struct store_handles trees;
    struct chunk_pool pool; /* memory for memtables */
    struct memtable *active;
    struct memtable *older; /* NULL: none; older than the active one, newer than the frozen ones */
    bool older_is_ended;
    struct memtable *frozen[KV_FROZEN_MAX]; /* oldest first */
    size_t frozen_count;
    struct kv_view *views; /* all views, open and idle */
    uint32_t views_max;
    struct list idle_views;
    uint32_t open_count;
    /* Cache of what the meta row publishes in LMDB transaction visible_txn_id, so that the row is
     * read only once per transaction. */
    size_t visible_txn_id;
    struct store_visible visible;
};

struct kv_view {
    struct kv *kv;
    struct list link;                             /* idle views */
    struct memtable *memtables[KV_MEMTABLES_MAX]; /* newest first; each holds a reference */
    size_t memtable_count;
    MDB_txn *txn;                 /* lives as long as the pool; reset while idle */
    int64_t published;            /* tree records above this revision are invisible (I3) */
    int64_t published_index;      /* likewise for system table rows, as a log index */
    struct key_index_cursor *keys; /* reused by the next scan; NULL before the first */
    MDB_cursor *counts;           /* reused cursor on the count tree */
    struct rev_cursor values;     /* reused cursor on the rev tree; stays at the last value */
    bool values_are_bound;        /* `values` is bound to the current transaction */
    struct key_blocks lookups;    /* reused by point lookups */
    struct block_draft lookups_range;
    bool is_scanning;
    struct arena decrypted; /* decrypted system table rows, until the view is closed */
};

enum kv_err kv_err_of_store(enum store_err err);

/* Like kv_insert_row, for any memtable. */
enum kv_err kv_insert_row_into(struct memtable *memtable, struct kv_record *row) MUST_USE;

/* Loads the key and value of a record from the key tree, and checks that they match it. */
enum kv_err kv_view_load(struct kv_view *view, struct arena *arena, struct kv_record *record)
    MUST_USE;

/* Opens view->values, or renews it once per transaction. */
enum kv_err kv_view_values_open(struct kv_view *view) MUST_USE;

/* Merges all sources of a view in key order, over the records with mod.main <= revision. Returns
 * the newest record of each key, or with every_version all of them, newest first. Tombstones are
 * included. A record in both a memtable and the tree is returned once. A view supports one merge at
 * a time. */
struct kv_merge {
    struct kv_view *view;
    struct key_interval keys;
    int64_t revision;
    bool every_version;
    const struct memtable_node *nodes[KV_MEMTABLES_MAX]; /* NULL: this memtable is exhausted */
    struct kv_record row;                                /* the tree's next record */
    bool row_found;
    bool tree_only;    /* all memtables are exhausted; only the tree is left */
    uint32_t sources;  /* bit i: the last record came from source i; the tree is the last source */
    uint64_t segments; /* of the keys returned since kv_merge_take_segments */
};

/* The merge spends no time on long keys past the end of the interval, but may still return such a
 * key, so the caller must check the end too. */
enum kv_err kv_merge_open(struct kv_merge *m, struct kv_view *view, const struct key_interval *keys,
                          int64_t revision, bool every_version) MUST_USE;

/* If *ret_has_value is false, the record comes from the key tree and its value is not loaded. The
 * key is valid until the next call. */
enum kv_err kv_merge_next(struct kv_merge *m, struct kv_record *ret_record, bool *ret_has_value,
                          bool *ret_found) MUST_USE;

/* Returns the work on long keys since the last call, in segments (storage/tree/key.h): the layers
 * entered or left, and the full segments of the keys returned, which are compared and copied. */
uint64_t kv_merge_take_segments(struct kv_merge *m);

void kv_merge_close(struct kv_merge *m);

#endif
