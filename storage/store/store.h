/* store.h: the LMDB environment, which holds the log, the keyspace and a meta row that describes
 * them.
 *
 * Trees (named databases; storage/tree has the row formats):
 *   meta  one row, holdfastpb.StoreMeta with a checksum
 *   log   index -> canonical entry (proto/entry.h)
 *   rev   (revision, sub) -> the whole record, in blocks
 *   index (user key, revision descending) -> the record without its value, in blocks
 *   key   the same rows until they move to a block; with `index`, this forms the key index
 *   count (level, boundary) -> number of live keys up to the next boundary (storage/tree/count.h)
 *   part  (row key, log index descending) -> a system table row, e.g. a lease (tree/table.h)
 * The meta row defines what is published. Records and keys above its revision, and rows of log
 * and part above its applied index, are left over from an interrupted flush. Readers do not see
 * them, and rewriting them is idempotent (I3). The counts always match the published revision.
 *
 * Owner:    the caller; open .. close, with no job running and no view open.
 * Thread:   opening blocks. One job writes at a time. Any thread may read, through views
 *           (storage/kv/kv.h) or store_log_read.
 * Bounds:   map_bytes of address space. A write transaction stays under dirty_bytes_max, so a flush
 *           takes several.
 * Errors:   STORE_E_IO and _NOSPACE from a write are final: stop the node (I6). _CORRUPT means that
 *           a row has a bad checksum: report it and stop, so that the leader can repair the
 *           node. */
#ifndef STORAGE_STORE_STORE_H
#define STORAGE_STORE_STORE_H

#include "base/arena.h"
#include "base/error.h"
#include "base/histogram.h"
#include "base/io.h"
#include "raft/types.h"
#include "storage/memory/memtable.h"
#include "storage/tree/err.h"

enum {
    STORE_TERM_STARTS_MAX = 256,
    STORE_PINS_MAX = 8, /* outgoing snapshots (storage/snapshot/source.h) */
    /* Pages that stay free for this long are reclaimed: three of Kubernetes' compaction intervals.
     */
    STORE_SPARSE_US = 15 * 60 * 1000000,
};

struct store;
struct cipher_keys;

struct store_options {
    struct io *io;            /* borrowed */
    const char *path;         /* a directory, created if missing */
    uint64_t map_bytes;       /* address space; reduced to store_map_bytes_max */
    uint64_t dirty_bytes_max; /* per write transaction, [64 KiB, 256 MiB]; see STORE_DIRTY_BLOCKS */
    uint32_t readers_max;
    uint64_t cluster_id;
    /* Keys that encrypt entries and records, copied; NULL: no encryption. This is fixed when the
     * store is created. */
    const struct cipher_keys *keys;
};

/* The published state, in memory. A plain value, except that `membership` is borrowed. */
struct store_state {
    struct raft_pos applied;
    /* The last entry after `applied` whose rows a spill or an interrupted flush may have written;
     * 0: none. Nothing removes those rows, so exactly the same entries must be applied again. */
    uint64_t unpublished_index;
    int64_t revision;
    int64_t compact_revision;   /* as reported to clients; older history is unavailable */
    int64_t compacted_revision; /* superseded rows are physically removed up to here */
    uint64_t state_hash;        /* of the data */
    uint64_t cluster_hash;      /* of the members and the feature level */
    /* Estimated space needed to delete all live keys, since a tombstone repeats its key. Maintained
     * by the store; a flush ignores the caller's value. */
    uint64_t tombstone_bytes;
    uint32_t feature_level;
    struct slice membership;   /* holdfastpb.Membership, opaque here */
    struct raft_pos log_start; /* the log starts after this position */
    /* The first index of each term in (log_start, applied], starting right after log_start. At the
     * cap, the log drops its oldest term. */
    struct raft_term_start term_starts[STORE_TERM_STARTS_MAX];
    uint32_t term_start_count;
};

/* Opens and syncs the environment (I6). Blocking. A new one is created durably, with revision 1,
 * feature level 1 and everything else zero. ret_state->membership lives as long as the store. On
 * failure, `error` has details for the operator. */
enum store_err store_open(struct store **ret_s, const struct store_options *options,
                          struct store_state *ret_state, struct error *error) MUST_USE;

void store_close(struct store *s); /* accepts NULL */

/* ---- writing: one job at a time ---- */

/* A flush writes a frozen memtable and the log entries up to state.applied, and publishes `state`.
 * It then removes log entries below log_keep_index and compacts up to compact_rows_max rows,
 * leaving the rest for the next flush. Everything that the struct points to must stay valid until
 * done. After a failure, all later flushes fail with the same error, and the published state stays
 * at the last successful flush. */
struct store_flush {
    const struct memtable *memtable; /* frozen; NULL: no keys changed */
    /* The consecutive entries of (log_begin, state.applied]. log_begin is at or after the published
     * applied position. If it is after, the log drops all entries up to it and starts there. */
    struct raft_pos log_begin;
    const struct raft_entry *entries;
    size_t entry_count;
    /* the store sets log_start, term_starts and compacted_revision itself, after trimming and
     * compaction */
    struct store_state state;
    /* Changes above state.revision are from a partly applied entry. A spill writes them
     * without publishing them. The flush that publishes them sets ends_spill. Their revision only
     * deletes keys, and some of its rows are already in the store. */
    bool ends_spill;
    uint64_t log_keep_index; /* entries from this index on are kept */
    uint64_t compact_rows_max;
    uint64_t sweep_bytes_max; /* memory for compaction; 0: 16 MiB */
    /* The flush compacts beyond compact_rows_max rather than raise store_compaction_debt above
     * this. */
    uint64_t debt_max;
    /* Afterwards, drop all dead rows, repack the trees and return the free pages to the filesystem.
     * The store sets this itself until that is complete, and after STORE_SPARSE_US. */
    bool reclaim;
    bool lacks_disk_space; /* dead rows and free pages are then not left for later */
    enum io_pool pool;                       /* determines its priority on a busy machine */
    void (*done)(struct store_flush *flush); /* called on the loop */
    void *owner;
    /* Set on completion. */
    enum store_err err;
    bool compaction_pending; /* more remains to be removed: flush again when idle */
    bool reclaim_pending;    /* reclaiming is not complete: flush again */
    int reclaim_errno;       /* if nonzero, why nothing more can be reclaimed */
    uint64_t took_us;
    /* Internal. */
    bool is_automatic; /* only the store has set `reclaim` */
    struct store *store;
    struct io_job job;
};

/* Starts a flush; no other may be running. It is throttled according to store_flush_pressure. */
void store_flush_begin(struct store *s, struct store_flush *flush);

/* Reports how full memory is, in permille. From 1000 up, flushes run at full speed. The value also
 * applies to later flushes. */
void store_flush_pressure(struct store *s, uint32_t permille);

/* Returns the progress of the running flush, in permille. Event loop only. */
uint32_t store_flush_progress(const struct store *s);

/* Returns a number that changes whenever the running flush advances, even within a commit. */
uint32_t store_flush_activity(const struct store *s);

/* Returns whether a flush would remove more superseded versions: compaction has not reached
 * compact_revision, and no outgoing snapshot holds it back. Event loop only. */
bool store_may_compact(const struct store *s, int64_t compact_revision);

/* Returns how much compaction is needed to stay ahead of the flushes so far, in units of about a
 * byte of records. It is 0 unless the last flush has left some pending. Event loop only. */
uint64_t store_compaction_debt(const struct store *s);

/* Returns whether the scrub or an outgoing snapshot has met damage, or a reader has reported some.
 * The store keeps working, and the scrub fails from then on. Any thread. */
bool store_is_damaged(const struct store *s);
void store_set_damaged(struct store *s);

/* Makes flushes keep all versions, so that they do not meet damage in old ones: nothing is
 * compacted or repacked until the store is opened again. Call it before the first flush. */
void store_set_append_only(struct store *s);
bool store_is_append_only(const struct store *s);

/* Rebuilds the count tree from the keys, in one transaction. Changes nothing if it fails, for
 * example because a key is damaged. Blocks; call it before the store is used. */
enum store_err store_counts_rebuild(struct store *s) MUST_USE;

/* Returns whether a flush would collect blocks, repack leaves or reclaim free pages. Event loop
 * only. */
bool store_wants_cleanup(const struct store *s);

/* Returns the state published by the last completed flush, valid until the next one completes.
 * Event loop only. */
const struct store_state *store_published(const struct store *s);

/* The file's disk usage, and how much of that is in use. As in etcd, neither includes the Raft log,
 * which has its own limits and is not freed by compaction. Event loop only; does no I/O. */
struct store_usage {
    uint64_t file_bytes;
    uint64_t in_use_bytes; /* at most file_bytes; excludes dead rows and the slack of blocks */
    /* Dead rows and free pages that cleanup could make available again. Without holes, that
     * excludes the free pages, which writes reuse, and none of it counts in file_bytes. */
    uint64_t spare_bytes;
    uint64_t log_bytes;
    uint64_t key_tree_bytes; /* the key index's part of in_use_bytes */
};
struct store_usage store_usage(const struct store *s);

/* Returns LMDB commit durations as of the last flush, excluding throttling pauses. Event loop
 * only. */
const struct histogram *store_commit_times(const struct store *s);

/* ---- the log store ---- */

/* Reads entries starting at first_index, up to bytes_max and count_max, but at least one. They all
 * point into one new block, whose only reference belongs to the caller. Returns STORE_E_GONE if
 * first_index is not in the log. Thread-safe but blocking, so call it from a job. */
enum store_err store_log_read(struct store *s, uint64_t first_index, uint32_t bytes_max,
                              struct raft_entry *ret_entries, size_t count_max, size_t *ret_count,
                              struct block **ret_block) MUST_USE;

#endif
