/* journal.h: the durable front of the log: a ring of pre-written segments, with one sync per batch.
 *
 * A write (batch) carries the hard state and consecutive canonical entries (proto/entry.h) and
 * becomes durable as a whole. An entry whose index is at or below that of earlier entries replaces
 * these and all after them. LMDB takes the entries over later; journal_release then frees the
 * segments. A batch may be a reset: a snapshot has replaced everything up to a position.
 *
 * On disk (format.h has the offsets): each segment has a header {magic, format, cluster,
 * incarnation, generation}; each batch begins at a multiple of JOURNAL_ALIGN_BYTES with {magic,
 * format, write number, generation, hard state, position before its first entry, the write number
 * known durable when it was submitted, sizes, reset, the previous batch's checksum, its own
 * checksum}. Beside the segments there are two slots that repeat term and vote (synced before the
 * write that changes them completes), and two slots that say how far the journal is durable
 * (written lazily after a sync).
 *
 * Owner:    the caller keeps the entries' bytes alive until the write completes.
 * Lifetime: open .. close, with no write in flight.
 * Thread:   the loop's. Only journal_open blocks; making segments is a job.
 * Bounds:   one write in flight. At most options.segment_count_max segments; past that,
 *           JOURNAL_E_FULL.
 * Errors:   JOURNAL_E_IO is final: stop the node, never retry (I6). */
#ifndef STORAGE_JOURNAL_JOURNAL_H
#define STORAGE_JOURNAL_JOURNAL_H

#include "base/assert.h"
#include "base/error.h"
#include "base/io.h"
#include "raft/types.h"

#define JOURNAL_ERRORS(X)                                                              \
    X(JOURNAL_OK, "ok")                                                                \
    X(JOURNAL_E_NOMEM, "out of memory")                                                \
    X(JOURNAL_E_IO, "the journal cannot be read or written")                           \
    X(JOURNAL_E_NOSPACE, "no room on the disk for the journal")                        \
    X(JOURNAL_E_FULL, "all journal segments are in use until a flush frees them")      \
    X(JOURNAL_E_TOO_LARGE, "a batch does not fit in a journal segment")                \
    X(JOURNAL_E_VERSION, "the journal was written by a newer version of this program") \
    X(JOURNAL_E_FOREIGN, "the journal belongs to another cluster or data directory")   \
    X(JOURNAL_E_CORRUPT, "durable entries of the journal are damaged")

#define JOURNAL_ENUM_ENTRY(name, text) name,
enum journal_err { JOURNAL_ERRORS(JOURNAL_ENUM_ENTRY) };
#undef JOURNAL_ENUM_ENTRY

const char *journal_strerror(enum journal_err err);

struct journal;
struct cipher_keys;

struct journal_options {
    struct io *io;              /* borrowed, outlives the journal */
    int dir_fd;                 /* borrowed: the data directory; "journal" is made in it */
    uint64_t segment_bytes;     /* multiple of JOURNAL_ALIGN_BYTES, [64 KiB, 1 GiB]; for a new
                                 * journal: an existing one keeps its size */
    uint32_t segment_count_max; /* [3, 1024] */
    uint64_t cluster_id;
    struct slice incarnation;       /* 16 bytes, of the data directory */
    const struct cipher_keys *keys; /* encrypt the entries; NULL: none do. Copied */
    bool direct;                    /* use O_DIRECT instead of the page cache */
    bool salvage;                   /* on damage, drop what lies behind it and go on */
    bool drops_entries;             /* with salvage: keep only term and vote, even without damage */
    bool must_exist;                /* a missing journal counts as damage: its votes are gone */
};

enum { JOURNAL_ALIGN_BYTES = 4096 };

/* What journal_open found. The entries are those after `flushed`, which are to be replayed in
 * order. */
struct journal_recovery {
    struct raft_hard_state hard; /* the newest in batches and slots; zero for a blank journal */
    struct raft_entry *entries;  /* positions, types and bytes; each holds a block reference */
    size_t entry_count;
    uint64_t torn_bytes; /* dropped at the end, never acknowledged; 0: clean end */
    bool salvaged;       /* some durable contents were dropped: `error` says which */
    struct error error;  /* after an error: what is damaged and where, for the operator */
};

/* Blocking. `flushed` is where LMDB's log ends: entries up to it are skipped; later ones must
 * continue it in index and agree in term. `flushed` was durable in this journal once (I3), so a
 * journal that ends before it, or knows only a lower term, is damaged. Before returning JOURNAL_OK,
 * everything that was read is synced again (I6), because it may have been only in a cache.
 * JOURNAL_E_CORRUPT, _VERSION and _FOREIGN leave the files as they are; ret_recovery->error says
 * where the problem is.
 *
 * With options.salvage, damage is no error as long as term and vote are still known for sure: from
 * two sound hard-state slots, or from the header of a batch that is newer than everything known to
 * be durable. The journal then keeps those entries that still verify and continue `flushed`, as
 * many as fit in one batch, and goes on in a new generation and directory. The same happens when
 * the store begins anew, at {0, 0}, and the journal cannot continue from there. The node has then
 * lost entries that it had confirmed. So the caller's repair mark (repair_mark.h) must be durable
 * before the call, and the node confirms nothing until it has caught up (I7). JOURNAL_E_CORRUPT:
 * the node's vote may be lost, too. */
enum journal_err journal_open(struct journal **ret_j, const struct journal_options *options,
                              struct raft_pos flushed, struct journal_recovery *ret_recovery)
    MUST_USE;

/* Reports what journal_open would find, and changes nothing. For tools that inspect a data
 * directory that is not in use. Only the options io, dir_fd, cluster_id and incarnation are used.
 * Blocking. */
enum journal_err journal_peek(const struct journal_options *options, struct raft_pos flushed,
                              struct journal_recovery *ret_recovery) MUST_USE;

/* Finds the newest reset in the journal. Needs no `flushed` and changes nothing. For a start that
 * finds a snapshot beside the store (snapshot/switch.h). The reset that it returns is durable.
 * Blocking. *ret_found is false when there is no journal, and when there is damage newer than the
 * reset. */
enum journal_err journal_find_reset(const struct journal_options *options, bool *ret_found,
                                    struct raft_pos *ret_pos) MUST_USE;

/* A salvage does not change the damaged journal. It keeps it beside the new one as "journal.lost"
 * until the caller has recovered everything from other nodes.
 * journal_lost_restore puts it back in place of the current journal, which must be closed. This is
 * no longer allowed once the node has taken part in decisions. Without a journal.lost, it tidies up
 * what an earlier call left undone.
 * journal_lost_remove deletes it.
 * Both block, are durable, and may be called again after a crash. */
enum journal_err journal_lost_restore(struct io *io, int data_dir_fd, bool *ret_restored) MUST_USE;
enum journal_err journal_lost_remove(struct io *io, int data_dir_fd) MUST_USE;

/* Frees what a recovery holds. */
void journal_recovery_done(struct journal_recovery *recovery);

/* A reset records that a snapshot was installed: from then on the store alone is responsible for
 * everything up to reset_pos. The store at that position is complete and durable before the journal
 * records the reset (snapshot/switch.h). */
enum journal_reset {
    JOURNAL_RESET_NONE = 0,
    JOURNAL_RESET_DROP = 1, /* the log is dropped and begins anew after reset_pos */
    JOURNAL_RESET_KEEP = 2, /* the log contains reset_pos and goes on: later entries stay */
};

struct journal_batch {
    enum journal_reset reset;
    struct raft_pos reset_pos; /* with a reset; hard.term is at least its term. With
                                * JOURNAL_RESET_DROP, `prev` equals it, with or without entries. */
    struct raft_hard_state hard;
    struct raft_pos prev;             /* position before the first entry; ignored without entries:
                                       * the header then repeats the end of the log */
    const struct slice *entries;      /* canonical bytes, consecutive indexes */
    const struct raft_pos *positions; /* one per entry */
    uint32_t entry_count;             /* may be 0: only the hard state is written */
};

typedef void journal_done_fn(void *owner, enum journal_err err);

/* Begins a write; only one may be in flight. `fn` runs when the batch and (if term or vote changed)
 * the hard-state slot are durable, or when the write failed. It then gets JOURNAL_E_IO, and so does
 * every later call. If the next segment is still being made, the write waits for it. If that
 * segment cannot be made because the disk is full, the write waits until a release (journal_usage:
 * is_stuck). JOURNAL_E_FULL, _TOO_LARGE: nothing began. */
enum journal_err journal_write(struct journal *j, const struct journal_batch *batch,
                               journal_done_fn *fn, void *owner) MUST_USE;

bool journal_is_writing(const struct journal *j);

/* The most bytes of entries that one batch can hold. The caller splits its entries accordingly; a
 * larger batch fails with JOURNAL_E_TOO_LARGE. */
uint64_t journal_batch_bytes_max(const struct journal *j);

/* Call when LMDB durably holds everything up to flushed_index (I4). This frees the segments older
 * than the newest batch whose prev.index is at or below flushed_index, oldest first, but never the
 * segment being written. So writing the live tail again, from the flushed position on, frees
 * everything older. The tail must be rewritten in one batch: if only a part of it were written and
 * nothing followed, the log would end there. Starts a job that makes the next segment when none is
 * ready; if the last such job found the disk full, not before 500 ms have passed. */
void journal_release(struct journal *j, uint64_t flushed_index);

/* For flow control and status. room_bytes: how much can still be written before a flush must free
 * something. release_index: the oldest segment in use becomes free once the log is flushed up to
 * this index (0: it is the only segment). When room is short and release_index is far off, the
 * caller writes its live tail again. */
struct journal_usage {
    uint64_t room_bytes;
    uint64_t release_index;
    uint64_t size_bytes;    /* size of all segments on disk */
    uint64_t written_bytes; /* since open, headers and padding included */
    uint64_t write_count;
    uint32_t segments_in_use;
    bool is_stuck; /* a write waits for a segment, but the disk is full */
};
struct journal_usage journal_usage(const struct journal *j);

/* From now on every write fails with JOURNAL_E_IO. A write that waits for a segment fails at
 * once. */
void journal_stop(struct journal *j);

/* Ends jobs and closes the files. No write may be in flight. `fn` runs when the journal is gone,
 * which may take a while if a segment is being made; it may also run inside the call. j may be
 * NULL: then fn runs at once. */
void journal_close(struct journal *j, void (*fn)(void *owner), void *owner);

#endif
