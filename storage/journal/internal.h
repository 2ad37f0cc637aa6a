/* internal.h: declarations that the journal's files share.
 *
 *   journal.c           opening and closing, writes, completions
 *   segments.c  the ring: making, taking, releasing segments
 *   slots.c     single writes, and the two files of two slots: hard state, marks
 *   scan.c      reads segments and finds the chain of batches
 *   recover.c   decides whether the journal is torn or corrupt; repairs it
 *   salvage.c   continues after damage with what still verifies
 *   place.c     the directories that a salvage makes and leaves behind
 *   replay.c    reads the entries of the chain
 *   format.c    the format on disk
 */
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
    /* Size of a segment's beginning, header included. It is all zeros in a segment that is not in
     * use. Recovery looks at all of it, because single blocks may never have reached the disk. */
    JOURNAL_BEGINNING_BYTES = 32 << 10,
    JOURNAL_MARK_INTERVAL_MS = 100,
    JOURNAL_MARK_BYTES = 8 << 20,
    JOURNAL_RETRY_MS = 1,
    JOURNAL_ROOM_RETRY_MS = 500, /* on a full disk: each try fills the room that is left */
};

struct journal_segment {
    struct list link; /* on journal.live or journal.free */
    uint32_t id;      /* its file is named after it */
    int fd;
    uint64_t generation;
    uint64_t end;            /* offset of its next batch */
    uint64_t prev_index_min; /* the least prev.index of its durable batches; UINT64_MAX: none */
};

/* One write at a time. When the io is busy, the write is tried again a little later. */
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

/* A file of two pages that are written in turn, so the page that is not being written stays
 * readable. */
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
    bool rests; /* in a job: pauses often, to let other writes through */
    uint64_t bytes;
    uint32_t id;
};

/* Makes one segment in a job. The job touches nothing but this struct. */
struct journal_maker {
    struct io_job job;
    struct journal *j;
    bool running;
    struct journal_new_segment wanted;
    struct journal_segment *segment; /* its fd is -errno after a failure */
};

struct journal_pending_write {
    bool active;
    bool waiting; /* for a segment that is being made */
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
    bool failed;               /* for good (I6) */
    bool no_room;              /* the disk was full when the last new segment was made */
    uint64_t no_room_until_ms; /* with no_room: until then, only a release that frees something
                                * tries again */
    bool closing;
    void (*close_fn)(void *owner);
    void *close_owner;
    struct journal_owner owner;
    uint64_t segment_bytes;
    uint32_t segment_count_max;

    struct list live; /* in order of generation; the last one is written to */
    struct list free; /* segments whose contents are no longer needed */
    uint32_t live_count;
    uint32_t free_count;
    uint32_t id_last;
    uint64_t generation; /* the highest ever assigned or seen */
    struct journal_maker maker;

    uint64_t number; /* of the last durable write; 0: none yet */
    uint64_t sum;
    struct raft_hard_state hard;
    struct raft_pos last; /* where the log ends */
    uint64_t flushed_index;

    uint8_t *buffer; /* aligned, segment_bytes: a page for the header, then the batch */
    struct journal_pending_write write;
    struct journal_op op;
    struct journal_slots slots;
    struct journal_slots marks;
    struct timer mark_timer;
    uint64_t marked_number;
    uint64_t unmarked_bytes;

    uint64_t written_bytes;
    uint64_t write_count;
};

/* NULL when no segment is in use yet. */
static inline struct journal_segment *journal_current(const struct journal *j)
{
    return list_is_empty(&j->live) ? NULL : LIST_ENTRY(j->live.prev, struct journal_segment, link);
}

/* Fails the journal for good: every later call is refused (I6). */
void journal_fail(struct journal *j);

/* ---- journal.c ---- */

/* Continues the write that waited for a segment. Either the segment is ready now, or there will be
 * none. */
void journal_write_resume(struct journal *j);

/* Frees the journal if it is closing and nothing is running any more. */
void journal_close_check(struct journal *j);

enum journal_err journal_err_of(int64_t negative_errno);

/* ---- segments.c ---- */

/* A description of a new segment with the same settings as the journal's other segments. */
struct journal_new_segment journal_new_segment(const struct journal *j, uint32_t id);
/* Makes a segment file that is filled with zeros; file and name are durable. Blocking. Returns the
 * fd, or -errno. */
int journal_segment_make(const struct journal_new_segment *n);
enum { JOURNAL_SEGMENT_NAME_BYTES = 16 };
void journal_segment_name(char *to, uint32_t id);
extern const char journal_segment_name_unfinished[];

struct journal_segment *journal_segment_new(uint32_t id);
/* Closes and frees a segment of the free list; its file stays. */
void journal_segment_forget(struct journal *j, struct journal_segment *s);

/* Makes sure that a spare segment is ready or being made. False when neither is possible. */
bool journal_spare_keep(struct journal *j);

/* Makes the next free segment the one that is written to. The free list must not be empty. */
void journal_segment_take(struct journal *j);

/* ---- place.c ---- */

/* Opens j->dir_fd. It stays below 0 when there is no journal and none is to be made. Completes a
 * switch of directories that a crash interrupted. */
enum journal_err journal_place_open(struct journal *j, bool makes_it) MUST_USE;

/* Makes j->dir_fd a blank directory beside the journal's. The journal's files must be closed. */
enum journal_err journal_place_begin(struct journal *j) MUST_USE;

/* Makes the new directory, whose files have each been synced by now, the journal. The previous
 * journal is set aside. */
enum journal_err journal_place_switch(struct journal *j) MUST_USE;

/* ---- slots.c ---- */

void journal_op_init(struct journal_op *op, struct journal *j, void (*done)(struct journal *j));

/* False: the write failed at once, the journal has failed, and nothing is in flight. */
bool journal_op_begin(struct journal_op *op) MUST_USE;

bool journal_slots_init(struct journal_slots *s, struct journal *j, enum journal_page_kind kind,
                        void (*done)(struct journal *j)) MUST_USE;

/* Writes the older of the two slots. */
bool journal_slots_write(struct journal_slots *s, const struct journal_page *page,
                         enum io_write_flags flags) MUST_USE;

/* Blocking, at open. Reads both slots; a missing file counts as blank. Returns JOURNAL_OK,
 * _VERSION, _FOREIGN or _IO. */
struct journal_slots_found {
    enum journal_verdict verdicts[2];
    struct journal_page pages[2];
};
enum journal_err journal_slots_load(struct journal_slots *s, struct journal_slots_found *ret_found)
    MUST_USE;

/* Blocking, at open. Makes the file when it is missing, writes `page` into both slots unless it is
 * NULL, and syncs. */
enum journal_err journal_slots_repair(struct journal_slots *s, const struct journal_page *page)
    MUST_USE;

const char *journal_slots_name(enum journal_page_kind kind);

/* Called after a durable write. Decides whether to write a mark now, soon, or not yet. */
void journal_mark_schedule(struct journal *j, uint64_t written_bytes);
void journal_mark_timer_fn(void *owner);
/* Writes the last mark before closing. */
void journal_mark_last(struct journal *j);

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

/* What a scan found in the files. */
struct journal_scan {
    bool salvages;                          /* set by the caller: leave out what cannot be used */
    bool keeps_payloads;                    /* set by the caller: keep the chain's payloads in
                                             * memory */
    struct journal_found_segment *segments; /* newest generation first, then those without one */
    size_t segment_count;
    struct journal_found_batch *chain; /* newest first, back to where `flushed` begins */
    size_t chain_count;
    size_t chain_capacity;
    bool chain_is_whole;         /* its oldest batch starts at or before `flushed`, or nothing was
                                  * written */
    uint64_t known_durable;      /* highest write number that any header calls durable */
    uint64_t newest_header;      /* highest write number of any header */
    struct raft_hard_state hard; /* the latest one of all headers seen */
    bool votes_agree;            /* the hard states of the headers do not contradict each
                                  * other */
    struct journal_segment *damaged; /* a segment whose own header fails; NULL: none */
    uint64_t damaged_number;         /* the highest write number found in it */
    struct error *error;             /* for the operator: borrowed */
};

/* Opens the existing segments and reads their headers. Sets j->segment_bytes to their size. */
enum journal_err journal_scan_segments(struct journal *j, struct journal_scan *scan) MUST_USE;

bool journal_batch_continues(const struct journal_found_batch *older,
                             const struct journal_found_batch *newer);

/* Collects into scan->chain, in no order, every batch that verifies in the segments whose header
 * verifies. */
enum journal_err journal_scan_all(struct journal *j, struct journal_scan *scan) MUST_USE;

/* Follows the chain back from the newest batch. It goes no further than a reset that drops
 * everything older. */
enum journal_err journal_scan_chain(struct journal *j, struct journal_scan *scan,
                                    uint64_t flushed_index) MUST_USE;

void journal_scan_done(struct journal_scan *scan);

/* ---- replay.c ---- */

/* Puts the entries after `flushed` into `recovery`, and sets j->last to the end of the log. */
enum journal_err journal_replay(struct journal *j, struct journal_scan *scan,
                                struct raft_pos flushed, struct journal_recovery *recovery)
    MUST_USE;

/* ---- salvage.c ---- */

/* Replaces recovery after that has found damage. Keeps what can be kept, and drops the rest only
 * after that. JOURNAL_E_CORRUPT when term and vote are not known for sure. */
enum journal_err journal_salvage(struct journal *j, struct raft_pos flushed,
                                 struct journal_recovery *recovery) MUST_USE;

/* ---- recover.c ---- */

/* Recovers without changing anything. */
enum journal_err journal_recover_peek(struct journal *j, struct raft_pos flushed,
                                      struct journal_recovery *recovery) MUST_USE;

extern const char journal_advice[];

/* Sets *hard to the later of the two states; never lowers a term or undoes a vote. False: the two
 * contradict each other. */
bool journal_hard_join(struct raft_hard_state *hard, struct raft_hard_state other);

/* Joins the states of both slots into *hard in the same way. */
bool journal_hard_join_slots(struct raft_hard_state *hard, const struct journal_slots_found *slots);

/* Does the work of journal_find_reset: reads, and syncs what it read. */
enum journal_err journal_recover_reset(struct journal *j, bool *ret_found, struct raft_pos *ret_pos)
    MUST_USE;

/* The whole recovery: scan, judge, replay, repair, sync. */
enum journal_err journal_recover(struct journal *j, struct raft_pos flushed,
                                 struct journal_recovery *recovery) MUST_USE;

#endif
