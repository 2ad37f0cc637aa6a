/* internal.h: declarations shared by the journal's source files.
 *
 *   journal.c   open, close, writes and completions
 *   segments.c  the segment ring: creating, activating and releasing segments
 *   slots.c     single writes, and the two-slot files for the hard state and the watermark
 *   scan.c      reads segments and finds the chain of batches
 *   recover.c   distinguishes a torn write from corruption, and cleans up after it
 *   salvage.c   rebuilds a damaged journal from what is still valid
 *   dirs.c      the directories that a salvage creates and sets aside
 *   replay.c    reads the entries of the chain
 *   format.c    the on-disk format */
#ifndef STORAGE_JOURNAL_INTERNAL_H
#define STORAGE_JOURNAL_INTERNAL_H

#include "base/error.h"
#include "base/list.h"
#include "base/timer.h"
#include "storage/journal/format.h"
#include "storage/journal/journal.h"

enum {
    JOURNAL_SEGMENT_IDS_MAX = 1024,
    JOURNAL_SEGMENT_BYTES_MIN = 64 << 10,
    JOURNAL_SEGMENT_BYTES_MAX = 1 << 30,
    /* Size of the segment prefix, including the header, that is all zeros in an unused segment.
     * Recovery checks all of it, because individual blocks may never have reached the disk. */
    JOURNAL_PREFIX_BYTES = 32 << 10,
    JOURNAL_WATERMARK_MS = 100,
    JOURNAL_WATERMARK_BYTES = 8 << 20,
    JOURNAL_RETRY_MS = 1,
    JOURNAL_NOSPACE_RETRY_MS = 500, /* on a full disk, each attempt fills the remaining space */
};

struct journal_segment {
    struct list link; /* on journal.live or journal.free */
    uint32_t id;      /* determines the file name */
    int fd;
    uint64_t generation;
    uint64_t end;            /* offset of the next batch */
    uint64_t prev_index_min; /* lowest prev.index of its durable batches; UINT64_MAX: none */
};

/* A single write, retried after a short delay if the I/O queue is full. */
struct journal_op {
    struct journal *j;
    int fd;
    struct slice bytes;
    uint64_t offset;
    enum io_write_flags flags;
    void (*done)(struct journal *j);
    struct timer retry;
    bool busy;
};

/* A file of two pages that are written alternately, so that one is always intact. */
struct journal_slots {
    enum journal_page_kind kind;
    int fd;
    uint8_t *page; /* aligned */
    uint64_t sequence;
    struct journal_op op;
};

struct journal_new_segment {
    struct io *io;
    int dir_fd;
    bool direct;
    bool is_throttled; /* in a job: pause often to let other writes through */
    uint64_t bytes;
    uint32_t id;
};

/* A job that creates one segment. It touches nothing outside this struct. */
struct journal_prealloc {
    struct io_job job;
    struct journal *j;
    bool running;
    struct journal_new_segment params;
    struct journal_segment *segment; /* its fd is -errno after a failure */
};

struct journal_pending_write {
    bool active;
    bool waiting; /* for a segment to be created */
    struct journal_batch_header header;
    struct raft_pos last; /* end of the log after this write */
    uint64_t size;
    uint64_t sum;
    journal_done_fn *fn;
    void *owner;
};

struct journal {
    struct io *io;
    int parent_fd; /* the data directory: borrowed */
    int dir_fd;
    bool direct;
    bool salvage;
    bool drops_entries;
    bool must_exist;
    bool failed;                /* permanently (I6) */
    bool no_space;              /* the last attempt to create a segment found the disk full */
    uint64_t no_space_until_ms; /* with no_space: earliest retry, unless a segment is freed */
    bool closing;
    void (*close_fn)(void *owner);
    void *close_owner;
    struct journal_owner owner;
    uint64_t segment_bytes;
    uint32_t segment_count_max;

    struct list live; /* ordered by generation; writes go to the last */
    struct list free; /* segments whose contents are no longer needed */
    uint32_t live_count;
    uint32_t free_count;
    uint32_t id_last;
    uint64_t generation; /* highest ever assigned or seen */
    struct journal_prealloc prealloc;

    uint64_t number; /* of the last durable write; 0: none yet */
    uint64_t sum;
    struct raft_hard_state hard;
    struct raft_pos last; /* end of the log */
    uint64_t flushed_index;

    uint8_t *buffer; /* aligned, segment_bytes: a page for the header, then the batch */
    struct journal_pending_write write;
    struct journal_op op;
    struct journal_slots slots; /* the term and vote */
    struct journal_slots watermark;
    struct timer watermark_timer;
    uint64_t watermark_number;
    uint64_t watermark_lag_bytes;

    uint64_t written_bytes;
    uint64_t write_count;
};

/* Returns NULL if no segment is in use yet. */
static inline struct journal_segment *journal_current(const struct journal *j)
{
    return list_is_empty(&j->live) ? NULL : LIST_ENTRY(j->live.prev, struct journal_segment, link);
}

/* Fails the journal permanently, so that all later calls are rejected (I6). */
void journal_fail(struct journal *j);

/* ---- journal.c ---- */

/* Resumes a write that is waiting for a segment, if one is now ready or the journal has failed. */
void journal_write_resume(struct journal *j);

/* Frees the journal if it is closing and no work is in flight. */
void journal_close_check(struct journal *j);

enum journal_err journal_err_of(int64_t negative_errno);

/* ---- segments.c ---- */

/* Returns the parameters for a new segment of this journal. */
struct journal_new_segment journal_new_segment(const struct journal *j, uint32_t id);
/* Durably fills the file with zeros from this offset up to n->bytes. Returns 0 or -errno. */
int journal_segment_zero(const struct journal_new_segment *n, int fd, uint64_t from);
/* Durably creates a zero-filled segment file. Blocking. Returns the fd, or -errno. */
int journal_segment_create(const struct journal_new_segment *n);
enum { JOURNAL_SEGMENT_NAME_BYTES = 16 };
void journal_segment_name(char *to, uint32_t id);
extern const char journal_segment_name_unfinished[];

struct journal_segment *journal_segment_new(uint32_t id);
/* Closes and frees a segment on the free list, leaving its file in place. */
void journal_segment_forget(struct journal *j, struct journal_segment *s);

/* Ensures that a free segment is ready or being created. Returns false if that is impossible. */
bool journal_free_segment_ensure(struct journal *j);

/* Makes the next free segment the current one. The free list must not be empty. */
void journal_segment_activate(struct journal *j);

/* ---- dirs.c ---- */

extern const char journal_grow_name[];

/* Makes the recovered journal's segments large enough for a batch of this size. Blocking. */
enum journal_err journal_grow(struct journal *j, uint64_t batch_bytes) MUST_USE;

/* Completes a journal_grow that was interrupted. Call it before the scan. */
enum journal_err journal_grow_resume(struct journal *j) MUST_USE;

/* Opens j->dir_fd, which stays negative if there is no journal and `create` is false. Completes a
 * directory switch that was interrupted by a crash. */
enum journal_err journal_dir_open(struct journal *j, bool create) MUST_USE;

/* Opens journal.lost as j->dir_fd, which stays negative if there is none. */
enum journal_err journal_dir_open_lost(struct journal *j) MUST_USE;

/* Points j->dir_fd at a new, empty directory next to the journal. The journal's files must be
 * closed. */
enum journal_err journal_dir_begin(struct journal *j) MUST_USE;

/* Installs the new directory as the journal and sets the old one aside. The new files must already
 * be synced. */
enum journal_err journal_dir_switch(struct journal *j) MUST_USE;

/* ---- slots.c ---- */

void journal_op_init(struct journal_op *op, struct journal *j, void (*done)(struct journal *j));

/* Returns false if submission fails. The journal has then failed, and nothing is in flight. */
bool journal_op_begin(struct journal_op *op) MUST_USE;

bool journal_slots_init(struct journal_slots *s, struct journal *j, enum journal_page_kind kind,
                        void (*done)(struct journal *j)) MUST_USE;

/* Writes the older of the two slots. */
bool journal_slots_write(struct journal_slots *s, const struct journal_page *page,
                         enum io_write_flags flags) MUST_USE;

/* Reads both slots at open; a missing file counts as blank. Blocking. Returns JOURNAL_OK, _VERSION,
 * _FOREIGN or _IO. */
struct journal_slots_found {
    enum journal_verdict verdicts[2];
    struct journal_page pages[2];
};
enum journal_err journal_slots_load(struct journal_slots *s, struct journal_slots_found *ret_found)
    MUST_USE;

/* Creates the file if it is missing, writes `page` to both slots unless it is NULL, and syncs.
 * Blocking; called at open. */
enum journal_err journal_slots_repair(struct journal_slots *s, const struct journal_page *page)
    MUST_USE;

const char *journal_slots_name(enum journal_page_kind kind);

/* Writes the watermark or schedules it for later. Called after each durable write. */
void journal_watermark_schedule(struct journal *j, uint64_t written_bytes);
void journal_watermark_timer_fn(void *owner);
/* Writes the final watermark before closing. */
void journal_watermark_finish(struct journal *j);

/* ---- scan.c ---- */

struct journal_found_batch {
    struct journal_segment *segment;
    uint64_t offset;
    uint64_t sum;
    struct journal_batch_header header;
    struct block *payload; /* NULL unless the scan keeps payloads; owned by the scan */
};

struct journal_found_segment {
    struct journal_segment *segment;
    enum journal_verdict verdict;
};

/* The results of a scan. */
struct journal_scan {
    bool salvages;                          /* input: skip unusable segments */
    bool keeps_payloads;                    /* input: keep the chain's payloads in memory */
    struct journal_found_segment *segments; /* newest generation first, then those without one */
    size_t segment_count;
    struct journal_found_batch *chain; /* newest first, back to `flushed` */
    size_t chain_count;
    size_t chain_capacity;
    bool chain_is_complete;          /* it reaches back to `flushed`, or nothing was written */
    uint64_t known_durable;          /* highest write number recorded as durable */
    uint64_t newest_header;          /* highest write number of any header */
    struct raft_hard_state hard;     /* the latest in any header */
    bool votes_agree;                /* no two headers have conflicting votes */
    struct journal_segment *damaged; /* a segment with a bad header; NULL: none */
    uint64_t damaged_number;         /* highest write number found in it */
    struct error *error;             /* borrowed; message for the operator */
};

/* Opens the existing segments and reads their headers. Sets j->segment_bytes to their size. */
enum journal_err journal_scan_segments(struct journal *j, struct journal_scan *scan) MUST_USE;

bool journal_batch_continues(const struct journal_found_batch *older,
                             const struct journal_found_batch *newer);

/* Collects into scan->chain, unordered, every valid batch in the segments that have a valid
 * header. */
enum journal_err journal_scan_all(struct journal *j, struct journal_scan *scan) MUST_USE;

/* Follows the chain back from the newest batch, stopping at a reset that drops the older log. */
enum journal_err journal_scan_chain(struct journal *j, struct journal_scan *scan,
                                    uint64_t flushed_index) MUST_USE;

void journal_scan_done(struct journal_scan *scan);

/* ---- replay.c ---- */

/* Puts the entries after `flushed` into `recovery`, and sets j->last to the end of the log. */
enum journal_err journal_replay(struct journal *j, struct journal_scan *scan,
                                struct raft_pos flushed, struct journal_recovery *recovery)
    MUST_USE;

/* ---- salvage.c ---- */

/* Runs after recovery has found damage. Saves whatever is usable before dropping the rest. Returns
 * JOURNAL_E_CORRUPT if the term and vote cannot be established with certainty. */
enum journal_err journal_salvage(struct journal *j, struct raft_pos flushed,
                                 struct journal_recovery *recovery) MUST_USE;

/* ---- recover.c ---- */

/* Runs recovery read-only. */
enum journal_err journal_recover_peek(struct journal *j, struct raft_pos flushed,
                                      struct journal_recovery *recovery) MUST_USE;

extern const char journal_hint[];

/* Sets *hard to the later of the two states, never lowering a term or undoing a vote. Returns false
 * if they conflict. */
bool journal_hard_merge(struct raft_hard_state *hard, struct raft_hard_state other);

/* Merges both slots into *hard in the same way. */
bool journal_hard_merge_slots(struct raft_hard_state *hard,
                              const struct journal_slots_found *slots);

/* Implements journal_find_end. */
enum journal_err journal_recover_end(struct journal *j, struct journal_end *ret_end) MUST_USE;

/* Implements journal_find_reset, syncing what it reads. */
enum journal_err journal_recover_reset(struct journal *j, bool *ret_found, struct raft_pos *ret_pos)
    MUST_USE;

/* Runs the full recovery: scan, check, replay, repair, sync. */
enum journal_err journal_recover(struct journal *j, struct raft_pos flushed,
                                 struct journal_recovery *recovery) MUST_USE;

#endif
