/* store.h: the LMDB environment: the log store, the key space, and a row that describes them. The
 * only module (with its internal files) that touches LMDB.
 *
 * Trees (named databases; see access.h for the rows):
 *   meta  one row, holdfastpb.StoreMeta with a checksum
 *   log   index -> canonical entry (proto/entry.h)
 *   rev   (revision, sub, chunk) -> the whole record, long values in chunks; append-only
 *   key   (user key, revision descending) -> the record without its value
 *   count (level, boundary) -> number of live keys up to the next boundary
 *         (storage/tree/count.h)
 *   part  (row key, log index descending) -> a row of the state beside the keys
 *         (storage/tree/table.h)
 * The meta row says what is published. Rows of rev and key above its revision, and rows of log and
 * part above its applied index, are leftovers of an interrupted flush: readers do not see them, and
 * writing them again changes nothing (I3). Counts are always those of the published revision.
 *
 * Owner:    the caller; open .. close with no job running and no view open.
 * Thread:   opening blocks. Writing happens in one job at a time. Reading: views (storage/kv/kv.h)
 *           and store_log_read, any thread.
 * Bounds:   map_bytes of address space; a write transaction stays under dirty_bytes_max, so a
 *           flush takes several.
 * Errors:   STORE_E_IO, _NOSPACE in a write are final: stop the node (I6). _CORRUPT: the row's
 *           own checksum fails; report it and stop (repair from the leader is built on this).
 */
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
    STORE_HOLDS_MAX = 8, /* snapshots being sent (storage/snapshot/source.h) */
};

struct store;
struct cipher_keys;

struct store_options {
    struct io *io;            /* borrowed */
    const char *path;         /* a directory, made when missing */
    uint64_t map_bytes;       /* address space, not memory: terabytes are fine */
    uint64_t dirty_bytes_max; /* of one write transaction, [64 KiB, 256 MiB]; at least 16 pages */
    uint32_t readers_max;
    uint64_t cluster_id;
    /* Encrypt entries, keys with their values; NULL: nothing is. Copied. A store is encrypted from
     * its beginning or never. */
    const struct cipher_keys *keys;
};

/* The published state, in memory. A plain value, except that `membership` is a view. */
struct store_state {
    struct raft_pos applied;
    int64_t revision;
    int64_t compact_revision;   /* what clients are told: older history is gone */
    int64_t compacted_revision; /* up to here superseded rows are really removed */
    uint64_t state_hash;        /* of the data */
    uint64_t cluster_hash;      /* of the members and the feature level */
    /* An estimate of the space that deleting all live keys would take: a tombstone repeats its key.
     * The store maintains it; a flush ignores the caller's value. */
    uint64_t tombstone_bytes;
    uint32_t feature_level;
    struct slice membership;   /* holdfastpb.Membership, opaque here */
    struct raft_pos log_start; /* the log begins after this position */
    /* Where each term of (log_start, applied] starts; the first one begins right after log_start.
     * At the cap the log gives up its oldest term. */
    struct raft_term_start term_starts[STORE_TERM_STARTS_MAX];
    uint32_t term_start_count;
};

/* Blocking. A new environment starts, durably, with revision 1, feature level 1 and everything else
 * zero. Before returning STORE_OK, the environment is synced (I6). ret_state->membership lives as
 * long as the store. `error` tells the operator more about an error. */
enum store_err store_open(struct store **ret_s, const struct store_options *options,
                          struct store_state *ret_state, struct error *error) MUST_USE;

void store_close(struct store *s); /* NULL is fine */

/* ---- the writer: one job at a time ---- */

/* One flush. It writes a frozen memtable and the log entries up to state.applied, and then
 * publishes `state`. After that it removes log entries below log_keep_index, and versions that a
 * compaction superseded: for these it looks at compact_rows_max rows, and the next flush goes on.
 * Everything that the struct points to must stay valid until done. After a flush has failed, all
 * later ones fail with its error, and the published state stays that of the last successful one. */
struct store_flush {
    const struct memtable *memtable; /* frozen; NULL: no keys changed */
    /* The entries of (log_begin, state.applied], consecutive. log_begin is the published applied
     * position or a later one. If it is later, the log gives up all entries up to it and begins
     * there. */
    struct raft_pos log_begin;
    const struct raft_entry *entries;
    size_t entry_count;
    struct store_state state; /* except log_start, term_starts and compacted_revision: the store
                               * sets these itself, after the trim and the compaction */
    /* Changes above state.revision belong to an entry that is not complete. They are written but
     * not published. The flush that publishes them sets ends_spill: their revision only deletes
     * keys, and some of its rows are in the store already. */
    bool ends_spill;
    uint64_t log_keep_index; /* entries from this index on stay */
    uint64_t compact_rows_max;
    bool reclaim;      /* afterwards, free pages are given back to the filesystem */
    enum io_lane lane; /* on a busy machine, who waits for it decides how it gets on */
    void (*done)(struct store_flush *flush); /* called on the loop */
    void *owner;
    /* Filled when done. */
    enum store_err err;
    bool compaction_pending; /* more remains to be removed: flush again when there is time */
    bool reclaim_pending;    /* more free pages remain: flush again with reclaim */
    int reclaim_errno;       /* not 0: nothing more can be given back, and this is why */
    uint64_t took_us;
    /* Internal. */
    struct store *store;
    struct io_job job;
};

/* Begins a flush; no other may be running. It takes its time unless it is hurried. */
void store_flush_begin(struct store *s, struct store_flush *flush);

/* Says how full memory is, in permille; a flush makes room in it. From 1000 on, the flush goes as
 * fast as it can. The value also applies to later flushes. */
void store_flush_demand(struct store *s, uint32_t permille);

/* How much of its rows the running flush has written, in permille. The loop's thread. */
uint32_t store_flush_progress(const struct store *s);

/* Makes the store that of another cluster, from the next flush on. For a restore. */
void store_set_cluster(struct store *s, uint64_t cluster_id);

/* Whether a flush would remove more superseded versions: compaction up to compact_revision is not
 * done, and no snapshot that is being sent delays it. The loop's thread. */
bool store_may_compact(const struct store *s, int64_t compact_revision);

/* The published state after the last flush that is done; valid until the next one is. The loop's
 * thread. */
const struct store_state *store_published(const struct store *s);

/* For Status: how much of the disk the file takes, and how much of that is in use. The loop's
 * thread; no disk access. */
struct store_usage {
    uint64_t file_bytes;
    uint64_t in_use_bytes; /* without the log store */
};
struct store_usage store_usage(const struct store *s);

/* How long LMDB's commits took, without the rests that a flush takes in them; as of the last flush.
 * The loop's thread. */
const struct histogram *store_commit_times(const struct store *s);

/* ---- the log store ---- */

/* Reads entries from first_index on, up to bytes_max, but at least one. They are in one new block,
 * and the caller owns its only reference (each entry views the block without a reference of its
 * own). *ret_count is the number of entries read, at most count_max. STORE_E_GONE when the log does
 * not have first_index. Any thread; blocking, so call it inside a job. */
enum store_err store_log_read(struct store *s, uint64_t first_index, uint32_t bytes_max,
                              struct raft_entry *ret_entries, size_t count_max, size_t *ret_count,
                              struct block **ret_block) MUST_USE;

#endif
