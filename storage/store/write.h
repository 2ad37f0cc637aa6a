/* write.h: struct store, and the transactions of a write job. Shared by store*.c only.
 *
 * A job writes through a store_writer, and announces how much it is about to dirty. When the open
 * transaction has no room for that, it is committed and the next one begins. Each commit carries a
 * meta row. As long as rows of the flush are still missing, this row repeats the previous one,
 * except for the layer ids taken since: so an id in a committed row is never given out again.
 * Thread: the job's. Errors: any is final for the store (I6). */
#ifndef STORAGE_STORE_WRITE_H
#define STORAGE_STORE_WRITE_H

#include "storage/store/access.h"
#include "storage/store/meta.h"
#include "storage/store/pace.h"
#include "storage/tree/key.h"

enum {
    STORE_DIRTY_BYTES_MAX = 256 << 20, /* half the number of pages at which LMDB 0.9.24 spills */
    STORE_DIRTY_BYTES_MIN = 64 << 10,
    STORE_DIRTY_PAGES_MIN = 16, /* raises the limit of a store with large pages */
    STORE_MEMBERSHIP_BYTES_MAX = 192 << 10,
    STORE_OWN_READERS = 2, /* besides the caller's: store_log_read, the count of free pages */
    STORE_TREES = 6,
};

struct store_trees {
    MDB_dbi meta;
    MDB_dbi log;
    MDB_dbi rev;
    MDB_dbi key;
    MDB_dbi count;
    MDB_dbi part;
};

struct store {
    struct io *io;
    struct cipher *cipher; /* also on env, for the trees; NULL: nothing is encrypted */
    MDB_env *env;
    const void *map; /* LMDB's map; NULL: not guarded yet */
    struct store_trees trees;
    uint64_t cluster_id;
    struct hash_seed count_seed; /* of the count tree; fixed once the store is open */
    /* LMDB's page size. It belongs to the file, not to the running kernel: LMDB takes the kernel's
     * page size, up to 32 KiB, when it creates the file. */
    uint64_t page_bytes;
    uint64_t dirty_bytes_max;
    struct store_pace pace;
    /* Fields of the loop. */
    bool busy; /* a job is running */
    uint64_t began_us;
    struct store_state published;
    struct store_usage usage;
    struct histogram commit_times;
    struct list holds; /* list of store_hold */
    uint32_t hold_count;
    uint8_t *membership;     /* memory of published.membership; NULL: that is in open_arena */
    struct arena open_arena; /* memory of the state that store_open returned */
    /* Fields of the job while it runs. */
    enum store_err failed; /* error of an earlier job: nothing is written any more (I6) */
    /* Limits that the holds set when the job began: changes above these keep what they
     * superseded. */
    int64_t compact_limit;     /* a revision */
    int64_t part_limit;        /* a log index, for the rows beside the keys */
    struct store_sweep *sweep; /* of the compaction (compact.c); NULL: none under way */
    uint64_t next_layer_id;
    uint64_t reclaim_page; /* where giving back continues (reclaim.h) */
    struct store_state next;
    struct store_usage next_usage;
    struct histogram next_commit_times;
};

struct store_writer {
    struct store *store;
    MDB_txn *txn;
    struct store_state publish;  /* the state in the next commit's meta row */
    uint64_t dirty_bytes;        /* of the open transaction, estimated */
    struct key_tree_writer keys; /* in the open transaction */
};

enum store_err store_writer_begin(struct store_writer *w, struct store *s) MUST_USE;

/* How much a row of the log or rev tree dirties. It may share a page with its neighbours or have
 * its own. */
uint64_t store_row_dirty_bytes(const struct store *s, size_t row_bytes);

/* How much a put in random order dirties. It copies its leaf; now and then it also splits the leaf
 * or copies a branch page. */
uint64_t store_leaf_dirty_bytes(const struct store *s);

/* Makes room for bytes that are about to be dirtied, or for a few that have just been dirtied. */
enum store_err store_writer_reserve(struct store_writer *w, uint64_t bytes) MUST_USE;

/* Puts a run of changes of one key into the key tree (key_tree_put), and makes room for it.
 * Cheapest when keys come in order. */
enum store_err store_writer_put_keys(struct store_writer *w, const struct kv_record *records,
                                     size_t count) MUST_USE;

/* Commits the open transaction. After STORE_OK none is open. */
enum store_err store_writer_commit(struct store_writer *w) MUST_USE;

/* Begins the next transaction after a commit. */
enum store_err store_writer_next(struct store_writer *w) MUST_USE;

/* Drops what is not committed. Does nothing when no transaction is open. */
void store_writer_abort(struct store_writer *w);

/* Reads LMDB's list of free pages, and how much of the disk the file takes. Returns the last known
 * usage when the list cannot be read. */
struct store_usage store_usage_measure(struct store *s);

/* ---- the flush ---- */

/* How a memtable changes one key: 1: the key now lives, -1: it no longer lives, 0: its changes
 * cancel out. */
struct store_count_change {
    const struct memtable_node *node; /* any node of the key */
    int change;
};

/* All such changes of a memtable, in key order. The code that walks the whole memtable anyway notes
 * them, because each node of such a walk is a cache miss. */
struct store_count_changes {
    int64_t from; /* only revisions in (from, to] count */
    int64_t to;
    struct store_count_change *items;
    size_t count;
    size_t capacity;
};

/* Writes a memtable to the key tree in sorted order, so that neighbours share a page. It needs no
 * values. `revision` is about to be published. If `changes` is not NULL, also notes there how these
 * rows change the counts. */
enum store_err store_keys_write(struct store_writer *w, const struct memtable *memtable,
                                int64_t revision, struct store_count_changes *changes) MUST_USE;

/* Writes a record to the rev tree. Cheapest in the order of revisions. */
enum store_err store_rev_write(struct store_writer *w, const struct kv_record *record) MUST_USE;

/* ---- the rows beside the keys (storage/tree/table.h) ---- */

/* Writes the rows that a memtable has beside its keys. Changes up to the log index `index` are
 * about to be published. */
enum store_err store_parts_write(struct store_writer *w, const struct memtable *memtable,
                                 int64_t index) MUST_USE;

/* Removes the versions that changes up to w->publish.applied superseded, unless a hold needs them.
 * Handles up to notes_max changes. w->publish must be the state of the next commit. */
enum store_err store_parts_clean(struct store_writer *w, uint64_t notes_max) MUST_USE;

/* ---- the counts of live keys (tree/count.h) ---- */

/* Returns STORE_E_NOMEM, or STORE_OK: then call store_count_changes_done before the memtable is
 * freed. */
enum store_err store_count_changes_begin(struct store_count_changes *c,
                                         const struct memtable *memtable, int64_t from, int64_t to)
    MUST_USE;

/* Notes the next record. Call it once for each record, in the order of the memtable. */
void store_count_changes_note(struct store_count_changes *c, const struct memtable_node *node);

void store_count_changes_done(struct store_count_changes *c);

/* Updates the counts from revision changes->from to changes->to in one transaction. That
 * transaction is still open on return, and must publish the latter revision. */
enum store_err store_counts_flush(struct store_writer *w, const struct store_count_changes *changes)
    MUST_USE;

/* The same for a revision that only deletes keys, and whose rows are all in the rev tree. */
enum store_err store_counts_delete(struct store_writer *w, int64_t revision) MUST_USE;

/* The same for the rows of a snapshot, which may come in any state. Call it before the rows are
 * written. Takes several transactions. */
enum store_err store_counts_batch(struct store_writer *w, const struct memtable *memtable) MUST_USE;

/* ---- the log ---- */

/* Sets the position after which the next entry follows. pos is the applied position or a later one.
 * If it is later, the log begins there, and the next trim removes the older rows. */
void store_log_begin(struct raft_pos pos, struct store_state *state);

/* Writes the entry's rows, and records its term in `state`. */
enum store_err store_log_append(struct store_writer *w, const struct raft_entry *entry,
                                struct store_state *state) MUST_USE;

/* Removes entries below keep_index (and those that state->log_start already gives up), and updates
 * w->publish. */
enum store_err store_log_trim(struct store_writer *w, uint64_t keep_index) MUST_USE;

/* ---- compaction ---- */

struct store_sweep;

/* The highest revision that the holds allow to compact now; INT64_MAX without holds. Ends holds
 * whose deadline has passed. */
int64_t store_holds_limit(struct store *s);

/* The same limit for the rows beside the keys, as a log index. */
int64_t store_parts_limit(const struct store *s);

/* Removes the versions that revisions up to w->publish.compact_revision superseded, but not past
 * the store's compact_limit. Looks at rows_max rows at most, where a long key counts as several.
 * *ret_pending: the next flush goes on. */
enum store_err store_compact(struct store_writer *w, uint64_t rows_max, bool *ret_pending) MUST_USE;

/* Frees what a compaction in the middle of its work remembers. The next one begins anew. */
void store_sweep_drop(struct store *s);

#endif
