/* journal.h: the write-ahead log: a ring of preallocated segments, with one sync per batch.
 *
 * Each write is a batch that holds the hard state and consecutive canonical entries
 * (proto/entry.h), and becomes durable atomically. An entry replaces any earlier entries at or
 * above its index. Entries are later flushed to LMDB, after which journal_release frees their
 * segments. A batch may also be a reset, which records that a snapshot has replaced the log up to a
 * position.
 *
 * Besides the segments, there are two slots with a copy of the term and vote, which are synced
 * before the write that changes them completes, and two slots with the durable watermark, which are
 * written lazily after a sync. format.h describes the layout.
 *
 * Owner:    the caller keeps the entries' bytes alive until the write completes.
 * Lifetime: open .. close, with no write in flight.
 * Thread:   the event loop. Only journal_open blocks; segments are created by a job.
 * Bounds:   one write in flight, and options.segment_count_max segments (then JOURNAL_E_FULL).
 * Errors:   JOURNAL_E_IO is final: stop the node, never retry (I6). */
#ifndef STORAGE_JOURNAL_JOURNAL_H
#define STORAGE_JOURNAL_JOURNAL_H

#include "base/assert.h"
#include "base/error.h"
#include "base/io.h"
#include "base/older_format.h"
#include "raft/types.h"

#define JOURNAL_ERRORS(X)                                                              \
    X(JOURNAL_OK, "ok")                                                                \
    X(JOURNAL_E_NOMEM, "out of memory")                                                \
    X(JOURNAL_E_IO, "the journal cannot be read or written")                           \
    X(JOURNAL_E_NOSPACE, "no disk space for the journal")                              \
    X(JOURNAL_E_FULL, "all journal segments are in use until a flush frees them")      \
    X(JOURNAL_E_TOO_LARGE, "a batch does not fit in a journal segment")                \
    X(JOURNAL_E_VERSION, "the journal was written by a newer version of this program") \
    X(JOURNAL_E_OLDER, "the journal " OLDER_FORMAT_TEXT)                               \
    X(JOURNAL_E_FOREIGN, "the journal belongs to another cluster or data directory")   \
    X(JOURNAL_E_CORRUPT, "durable journal entries are damaged")

enum journal_err { JOURNAL_ERRORS(ERROR_CONSTANT) };

const char *journal_strerror(enum journal_err err);

struct journal;
struct cipher_keys;

struct journal_options {
    struct io *io; /* borrowed, outlives the journal */
    int dir_fd;    /* borrowed: the data directory, parent of "journal" */
    /* multiple of JOURNAL_ALIGN_BYTES, [64 KiB, 1 GiB]; an existing journal keeps its size */
    uint64_t segment_bytes;
    uint64_t batch_bytes_min;   /* unless a batch of this size does not fit; at most 256 MiB */
    uint32_t segment_count_max; /* [3, 1024] */
    uint64_t cluster_id;
    struct slice incarnation;       /* 16 bytes, of the data directory */
    const struct cipher_keys *keys; /* copied; NULL: entries are not encrypted */
    bool direct;                    /* use O_DIRECT instead of the page cache */
    bool salvage;                   /* on damage, drop everything after it and continue */
    bool drops_entries;             /* with salvage: keep only term and vote, even if undamaged */
    bool must_exist;                /* a missing journal is damage, because votes are lost */
};

enum { JOURNAL_ALIGN_BYTES = 4096 };

/* The result of journal_open, with the entries after `flushed` to be replayed in order. */
struct journal_recovery {
    struct raft_hard_state hard; /* the newest in any batch or slot; zero for an empty journal */
    struct raft_entry *entries;  /* positions, types and bytes; each holds a block reference */
    size_t entry_count;
    uint64_t torn_bytes; /* size of the dropped, unacknowledged tail; 0: clean end */
    bool salvaged;       /* durable data was dropped; `error` has the details */
    struct error error;  /* what is damaged and where, for the operator */
};

/* Opens and recovers the journal. Blocking. `flushed` is the end of LMDB's log: entries up to it
 * are skipped, and later ones must continue it in index and term. Since `flushed` was once durable
 * in this journal (I3), a journal that ends before it or has a lower term is damaged. Everything
 * that was read is synced before JOURNAL_OK is returned, because it may have been only in a cache
 * (I6). JOURNAL_E_CORRUPT, _VERSION and _FOREIGN leave the files untouched and describe the problem
 * in ret_recovery->error.
 *
 * With options.salvage, damage is tolerated as long as the term and vote are certain, either from
 * two intact hard-state slots or from a batch header newer than everything known to be durable. The
 * journal keeps the valid entries that continue `flushed`, as many as fit in one batch, and
 * continues in a new generation and directory. The same happens if the store has been reset to {0,
 * 0} and the journal does not reach back that far. The node has then lost acknowledged entries, so
 * the repair marker must be durable before this call (I7). JOURNAL_E_CORRUPT then means that the
 * vote may be lost too. */
enum journal_err journal_open(struct journal **ret_j, const struct journal_options *options,
                              struct raft_pos flushed, struct journal_recovery *ret_recovery)
    MUST_USE;

/* Reports what journal_open would find without changing anything, for tools that inspect an offline
 * data directory. Uses only the options io, dir_fd, cluster_id and incarnation. Blocking. */
enum journal_err journal_peek(const struct journal_options *options, struct raft_pos flushed,
                              struct journal_recovery *ret_recovery) MUST_USE;

/* Finds the newest reset without changing anything, for a startup that finds a snapshot next to the
 * store (snapshot/switch.h). The reset returned is durable. *ret_found is false if there is no
 * journal, or if there is damage after the reset. Blocking. */
enum journal_err journal_find_reset(const struct journal_options *options, bool *ret_found,
                                    struct raft_pos *ret_pos) MUST_USE;

struct journal_end {
    struct raft_hard_state hard;
    struct raft_pos pos;
    bool is_torn; /* a later write was begun, but is not known to have been durable */
};

/* Finds where the log ends, whatever happened to the store and to earlier writes. With `is_lost`,
 * reads journal.lost instead. The result is zero if there is no such journal, and JOURNAL_E_CORRUPT
 * means that the newest durable write is damaged. Blocking. */
enum journal_err journal_find_end(const struct journal_options *options, bool is_lost,
                                  struct journal_end *ret_end) MUST_USE;

/* A salvage quarantines the damaged journal as "journal.lost" until the node has recovered
 * everything from its peers.
 *
 * journal_quarantine_undo puts it back in place of the current journal, which must be closed. This
 * is not allowed once the node has taken part in consensus again. If there is no journal.lost, it
 * finishes the cleanup of an earlier call. journal_quarantine_remove deletes it.
 *
 * Both are blocking and durable, and safe to repeat after a crash. */
enum journal_err journal_quarantine_undo(struct io *io, int data_dir_fd, bool *ret_undone) MUST_USE;
enum journal_err journal_quarantine_remove(struct io *io, int data_dir_fd) MUST_USE;

/* Frees the recovered entries. */
void journal_recovery_done(struct journal_recovery *recovery);

/* A reset records that a snapshot was installed, so that only the store holds the state up to
 * reset_pos. The new store must be complete and durable before the reset is written
 * (snapshot/switch.h). */
enum journal_reset {
    JOURNAL_RESET_NONE = 0,
    JOURNAL_RESET_DROP = 1, /* the log is dropped and restarts after reset_pos */
    JOURNAL_RESET_KEEP = 2, /* the log contains reset_pos; later entries are kept */
};

struct journal_batch {
    enum journal_reset reset;
    /* for a reset; its term is at most hard.term. With JOURNAL_RESET_DROP, `prev` must equal it
     * even without entries. */
    struct raft_pos reset_pos;
    struct raft_hard_state hard;
    /* position before the first entry; without entries, the header records the end of the log
     * instead */
    struct raft_pos prev;
    const struct slice *entries;      /* canonical bytes, consecutive indexes */
    const struct raft_pos *positions; /* one per entry */
    uint32_t entry_count;             /* may be 0: only the hard state is written */
};

typedef void journal_done_fn(void *owner, enum journal_err err);

/* Starts a write; only one may be in flight. `fn` runs when the batch is durable, along with the
 * hard-state slot if the term or vote changed. If the write fails, `fn` and all later calls get
 * JOURNAL_E_IO. The write waits if the next segment is still being created, or, if the disk is
 * full, until a segment is released (journal_usage.is_stuck). On JOURNAL_E_FULL or _TOO_LARGE,
 * nothing was started. */
enum journal_err journal_write(struct journal *j, const struct journal_batch *batch,
                               journal_done_fn *fn, void *owner) MUST_USE;

bool journal_is_writing(const struct journal *j);

/* Returns the maximum total size of the entries in one batch. A larger batch fails with
 * JOURNAL_E_TOO_LARGE. */
uint64_t journal_batch_bytes_max(const struct journal *j);

/* Returns the same for the next write, if it is not to depend on a segment being created or
 * released. It accounts for the write in flight, and only the next write reduces it. */
uint64_t journal_ready_bytes(const struct journal *j);

/* Call this once LMDB durably holds everything up to flushed_index (I4). Frees the segments older
 * than the newest batch whose prev.index is at or below flushed_index, oldest first, but never the
 * current segment. Rewriting the live tail from the flushed position therefore frees everything
 * older. The tail must be rewritten in one batch, because a crash after a partial rewrite would
 * truncate the log. If no free segment is ready, starts a job to create one, though not within 500
 * ms of finding the disk full. */
void journal_release(struct journal *j, uint64_t flushed_index);

/* Statistics for flow control and status. free_bytes is how much can be written before a flush must
 * free a segment. The oldest segment in use becomes free once the log is flushed up to
 * release_index (0 if it is the only segment). When space is low and release_index is far ahead,
 * the caller rewrites the live tail. */
struct journal_usage {
    uint64_t free_bytes;
    uint64_t release_index;
    uint64_t size_bytes;    /* size of all segments on disk */
    uint64_t written_bytes; /* since open, including headers and padding */
    uint64_t write_count;
    uint32_t segments_in_use;
    bool is_stuck; /* a write is waiting for a segment, but the disk is full */
};
struct journal_usage journal_usage(const struct journal *j);

/* Fails all later writes with JOURNAL_E_IO, and immediately fails one that is waiting for a
 * segment. */
void journal_stop(struct journal *j);

/* Waits for jobs and closes the files. No write may be in flight. `fn` runs once the journal is
 * freed, either inside the call or later, for example if a segment is being created. If j is NULL,
 * fn runs immediately. */
void journal_close(struct journal *j, void (*fn)(void *owner), void *owner);

#endif
