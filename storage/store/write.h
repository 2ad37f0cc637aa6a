/* write.h: struct store, and the transactions of a write job. Internal to storage/.
 *
 * A job writes through a store_writer, and declares how many bytes it is about to dirty. If they do
 * not fit in the open transaction, that is committed and a new one starts. Every commit writes a
 * meta row. Until all rows of the flush are written, it repeats the previous meta row except for
 * the next layer ID, so that an ID in a committed row is never reused.
 *
 * Thread: the job's. Errors: all are final for the store (I6). */
#ifndef STORAGE_STORE_WRITE_H
#define STORAGE_STORE_WRITE_H

#include "storage/store/meta.h"
#include "storage/store/pace.h"
#include "storage/tree/block_tree.h"
#include "storage/tree/key_index.h"
#include "storage/tree/pack.h"
#include "storage/tree/page_size.h"

enum {
    STORE_DIRTY_BYTES_MAX = 256 << 20, /* half the number of pages at which LMDB 0.9.24 spills */
    STORE_DIRTY_BYTES_MIN = 64 << 10,
    STORE_DIRTY_BLOCKS = 32, /* a smaller transaction makes the blocks smaller */
    /* A random put copies its leaf, and occasionally splits it or copies a branch page. */
    STORE_LEAF_DIRTY_BYTES = STORE_PAGE_BYTES + STORE_PAGE_BYTES / 8,
    STORE_MEMBERSHIP_BYTES_MAX = 192 << 10,
    STORE_OWN_READERS = 2, /* beyond the caller's: store_log_read, and one for the write job */
    STORE_TREES = 7,
};

struct store_trees {
    MDB_dbi meta;
    MDB_dbi log;
    MDB_dbi rev;
    struct key_index key;
    MDB_dbi count;
    MDB_dbi table; /* named "part" on disk */
};

/* The progress of repacking (repack.c). */
struct store_repack {
    uint32_t tree;
    struct pack_key next;
    uint64_t rows_owed;
    bool is_thorough; /* the pass was requested */
};

enum store_collect_effort {
    STORE_COLLECT_CHEAP,
    STORE_COLLECT_THOROUGH,
    STORE_COLLECT_PURGE, /* also leaves no dead row in the file */
};

/* The progress of collection (collect.c). */
struct store_collect {
    bool is_pending;
    enum store_collect_effort effort;
    bool is_in_keys;
    struct block_position at;
    bool is_past;         /* a range that ends there is done */
    uint64_t range_count; /* done so far */
};

struct store {
    struct io *io;
    struct cipher *cipher; /* also in env's user context; NULL: no encryption */
    MDB_env *env;
    const void *map; /* LMDB's map; NULL: not known to the fault handler */
    struct store_trees trees;
    uint64_t cluster_id;
    struct hash_seed count_seed; /* of the count tree; fixed once the store is open */
    uint64_t dirty_bytes_max;
    size_t block_bytes; /* of new blocks, without LMDB's header */
    struct store_pace pace;
    /* Owned by the event loop. */
    bool busy; /* a job is running */
    uint64_t began_us;
    struct store_state published;
    struct store_usage usage;
    struct histogram commit_times;
    uint64_t reclaim_us; /* when free pages are reclaimed unless they are reused; 0: too few */
    uint64_t spare_bytes_left; /* usage.spare_bytes at its lowest since the last reclaim */
    bool has_cleanup;          /* the last flush has left some of its cleanup unfinished */
    uint64_t debt;       /* see store_compaction_debt */
    struct list pins;    /* list of store_pin */
    uint32_t pin_count;
    int64_t read_floor;      /* see store_pin_reads */
    uint8_t *membership;     /* backs published.membership; NULL: it is in open_arena */
    struct arena open_arena; /* backs the state that store_open returned */
    bool is_append_only;     /* see store_set_append_only */
    /* Owned by the job while it runs. */
    atomic_bool is_damaged; /* set by any thread; see store_is_damaged */
    enum store_err failed;  /* an earlier job's error; prevents all further writes (I6) */
    /* Limits set by the pins when the job started. Versions superseded by changes above them are
     * kept. */
    int64_t compact_limit;     /* a revision */
    int64_t table_limit;       /* a log index, for system table rows */
    struct store_sweep *sweep; /* compaction in progress (compact.c); NULL: none */
    uint64_t next_layer_id;
    struct store_repack repack;
    struct store_collect collect;
    bool is_reclaiming;    /* a reclaim has begun, and is not complete */
    bool is_purging;       /* it drops all dead rows */
    uint64_t reclaim_page; /* where it resumes (reclaim.h) */
    bool lacks_holes;      /* the file system has refused to punch one */
    struct store_state next;
    struct store_usage next_usage;
    uint64_t next_debt;
    struct histogram next_commit_times;
};

struct store_writer {
    struct store *store;
    MDB_txn *txn;
    struct store_state publish;  /* the state in the next commit's meta row */
    uint64_t dirty_bytes;        /* of the open transaction, estimated */
    struct key_tree_writer delta; /* in the open transaction */
    struct rev_writer *revs;      /* likewise; NULL: closed */
    uint64_t added_weight;       /* of the records written so far (store_record_weight) */
    uint64_t cleanup_end_us;     /* deadline for compaction and cleanup */
};

/* The next flush must wait for this one, and on a cold store each row may take a disk read. */
enum { STORE_CLEANUP_US = 250000 };

bool store_cleanup_is_overdue(const struct store_writer *w);

/* Commits durably, and returns LMDB's result. LMDB syncs its data pages, but relies on O_DSYNC for
 * the meta page, so this syncs once more where that flag may be ignored. */
int store_txn_commit(const struct store *s, MDB_txn *txn) MUST_USE;

enum store_err store_writer_begin(struct store_writer *w, struct store *s) MUST_USE;

/* Estimates the bytes dirtied by a row that may share a page with its neighbors or have its own. */
uint64_t store_row_dirty_bytes(size_t row_bytes);

/* Accounts for bytes that are about to be dirtied, or for a few that just were. */
enum store_err store_writer_reserve(struct store_writer *w, uint64_t bytes) MUST_USE;

/* Commits the open transaction. After STORE_OK none is open. */
enum store_err store_writer_commit(struct store_writer *w) MUST_USE;

/* Starts the next transaction after a commit. */
enum store_err store_writer_renew(struct store_writer *w) MUST_USE;

/* Aborts the open transaction, if there is one. */
void store_writer_abort(struct store_writer *w);

/* Measures usage from LMDB's free list and the file's allocated size. Returns the last known usage
 * if the list cannot be read. */
struct store_usage store_usage_measure(struct store *s);

/* ---- the flush ---- */

/* A memtable's net effect on one key: 1 if created, -1 if deleted, 0 if its changes cancel out. */
struct store_count_delta {
    const struct memtable_node *node; /* any node of the key */
    int delta;
};

/* All such changes in a memtable, in key order. They are collected during a scan that is needed
 * anyway, because each node visited is a cache miss. */
struct store_count_deltas {
    int64_t from; /* only revisions in (from, to] count */
    int64_t to;
    struct store_count_delta *items;
    size_t count;
    size_t capacity;
};

/* Writes a memtable's records to the key index, and adds them to `deltas`. `revision` is about to
 * be published. */
enum store_err store_keys_flush(struct store_writer *w, const struct memtable *memtable,
                                int64_t revision, struct store_count_deltas *deltas) MUST_USE;

/* Appends a snapshot's records to the key index. They must be ordered by key, and then newest
 * first. Values are not needed. */
enum store_err store_keys_load(struct store_writer *w, const struct kv_record *records,
                               size_t count) MUST_USE;

/* Appends a record to the rev tree (rev_writer_put). The tree cannot be read until the next commit
 * or store_revs_end. */
enum store_err store_rev_write(struct store_writer *w, const struct kv_record *record) MUST_USE;
enum store_err store_revs_end(struct store_writer *w) MUST_USE;

/* ---- system table rows (storage/tree/table.h) ---- */

/* Writes a memtable's table rows. Changes up to log index `index` are about to be published. */
enum store_err store_tables_write(struct store_writer *w, const struct memtable *memtable,
                                  int64_t index) MUST_USE;

/* Removes the versions superseded by changes up to w->publish.applied, unless a pin needs them.
 * Handles up to count_max changes. w->publish must be the state of the next commit. */
enum store_err store_tables_clean(struct store_writer *w, uint64_t count_max) MUST_USE;

/* ---- live key counts (tree/count.h) ---- */

/* Returns STORE_E_NOMEM or STORE_OK. On success, call store_count_deltas_done before the memtable
 * is freed. */
enum store_err store_count_deltas_begin(struct store_count_deltas *c,
                                        const struct memtable *memtable, int64_t from, int64_t to)
    MUST_USE;

/* Adds the next record. Call it once per record, in memtable order. */
void store_count_deltas_add(struct store_count_deltas *c, const struct memtable_node *node);

void store_count_deltas_done(struct store_count_deltas *c);

/* Updates the counts from revision deltas->from to deltas->to in one transaction. That
 * transaction is still open on return, and must publish deltas->to. */
enum store_err store_counts_flush(struct store_writer *w, const struct store_count_deltas *deltas)
    MUST_USE;

/* Likewise for a revision that only deletes keys, and whose rows are all in the rev tree. */
enum store_err store_counts_flush_deletes(struct store_writer *w, int64_t revision) MUST_USE;

/* Counts the records of a store_keys_load. key_before is the last key of the previous call, or
 * empty. */
enum store_err store_counts_load(struct store_writer *w, struct slice key_before,
                                 const struct kv_record *records, size_t count) MUST_USE;

/* ---- the log ---- */

/* Sets the position that the next entry follows. If pos is after the applied position, the log
 * restarts there and the next trim removes the older rows. */
void store_log_begin(struct raft_pos pos, struct store_state *state);

/* Writes the entry's rows, and records its term in `state`. */
enum store_err store_log_append(struct store_writer *w, const struct raft_entry *entry,
                                struct store_state *state) MUST_USE;

/* Like store_log_read, in the caller's read transaction. */
enum store_err store_log_read_in(struct store *s, MDB_txn *txn, uint64_t first_index,
                                 uint32_t bytes_max, struct raft_entry *ret_entries,
                                 size_t count_max, size_t *ret_count, struct block **ret_block)
    MUST_USE;

/* Removes entries below keep_index or up to log_start, and updates w->publish. */
enum store_err store_log_trim(struct store_writer *w, uint64_t keep_index) MUST_USE;

/* ---- compaction ---- */

struct store_sweep;

/* Returns the highest revision that the pins allow to be compacted, or INT64_MAX if there are
 * none. Releases expired pins. */
int64_t store_pins_limit(struct store *s);

/* Returns the corresponding limit for system table rows, as a log index. */
int64_t store_tables_limit(const struct store *s);

/* Estimates the work of writing a record, or of removing the one that it supersedes, in bytes. */
static inline uint64_t store_record_weight(const struct kv_record *record)
{
    enum { ROW_WEIGHT = 512 };
    return ROW_WEIGHT + record->key.size + record->value_bytes;
}

/* Removes one slice of the versions that `flush` allows to be compacted, but not past the store's
 * compact_limit. A slice ends at the deadline or after compact_rows_max rows, where a long key
 * counts as several, unless the debt is too high. Sets compaction_pending if work remains. */
enum store_err store_compact(struct store_writer *w, struct store_flush *flush) MUST_USE;

/* Discards the state of a compaction in progress, so that the next one starts over. */
void store_sweep_drop(struct store *s);

/* ---- collection ---- */

/* Begins a pass over all blocks, with at least the effort of one that is pending. */
void store_collect_begin(struct store *s, enum store_collect_effort effort);

/* Handles the next run of a pending pass in the open transaction. Adds what that took to *cost, in
 * rows of a compaction. */
enum store_err store_collect_step(struct store_writer *w, uint64_t *cost) MUST_USE;

/* Continues a pending pass, on the terms of store_repack. */
enum store_err store_collect(struct store_writer *w, uint64_t cost_max) MUST_USE;

/* ---- repacking ---- */

void store_repack_on_removed(struct store *s, uint64_t row_count);

/* Begins a complete pass. */
void store_repack_all(struct store *s);

/* Continues the pass, for about as long as compacting cost_max rows would take, and for one step
 * past the deadline. No transaction may be open, and none is open after STORE_OK. Work remains
 * while s->repack.rows_owed is not 0. */
enum store_err store_repack(struct store_writer *w, uint64_t cost_max) MUST_USE;

#endif
