/* log.h: the in-memory window of the log, the terms of older entries, and the log's cursors.
 *
 *   start <= flushed <= applied <= applying <= commit <= last
 *   flushed <= durable <= last
 *   first - 1 <= flushed: entries that are not in the log store are always in memory
 *
 * Owner:    struct raft, whose memory holds the arrays. Each entry in the window holds one
 *           reference to its block.
 * Bounds:   `capacity` entries. runs_capacity exceeds that, so the runs always cover the window.
 *           When the runs are full, the oldest are discarded and `start` advances. */
#ifndef RAFT_LOG_H
#define RAFT_LOG_H

#include "raft/types.h"

struct raft_log {
    /* The window: parallel ring buffers, addressed by log index. They double within their arrays
     * when they are full, so memory that a member has never needed stays untouched. */
    struct raft_entry *entries;
    uint64_t *persist_seqs; /* of the ready that emitted the entry; non-decreasing */
    uint64_t *end_offsets;  /* cumulative size, including this entry */
    uint32_t slot_count;    /* of the rings; a power of two */
    uint32_t capacity;      /* of the arrays; likewise */
    uint64_t bytes_max;     /* limit for the entries after `flushed` */
    uint64_t bytes_keep;    /* flushed entries beyond this are evicted, a few per step */

    struct raft_pos start; /* committed; nothing before it is known */
    uint64_t first;        /* first index in the window; last.index + 1 when it is empty */
    struct raft_pos last;
    uint64_t bytes_before; /* the running sum before `first` */

    uint64_t commit;
    uint64_t durable;  /* durable on this node */
    uint64_t applying; /* passed to the caller to be applied */
    uint64_t applied;
    uint64_t flushed;

    /* The terms of (start, last]: run i ends where run i + 1 begins. */
    struct raft_term_start *runs;
    uint32_t run_count;
    uint32_t runs_capacity;
};

enum { RAFT_LOG_RUNS_SPARE = 1024 }; /* for terms that have left the window */

static inline uint32_t raft_log_slot(const struct raft_log *log, uint64_t index)
{
    return (uint32_t)(index & (log->slot_count - 1));
}

static inline bool raft_log_has(const struct raft_log *log, uint64_t index)
{
    return index >= log->first && index <= log->last.index;
}

/* Returns false if the term is unknown: before start or after the last entry. */
bool raft_log_term(const struct raft_log *log, uint64_t index, uint64_t *ret_term);

/* Finds the last position at or below `index` whose term is at most `term`. Returns false if it
 * would be before start. */
bool raft_log_last_of_term(const struct raft_log *log, uint64_t index, uint64_t term,
                           struct raft_pos *ret_pos);

/* Returns the total size of the entries in (after, up_to], which must be in the window. */
uint64_t raft_log_bytes(const struct raft_log *log, uint64_t after, uint64_t up_to);

/* Returns the free space in the window, in bytes. */
uint64_t raft_log_free_bytes(const struct raft_log *log);

/* Returns whether an entry of this type and size can be appended. */
bool raft_log_admits(const struct raft_log *log, enum raft_entry_type type, uint64_t bytes);

/* Appends the entry after `last` and takes a reference. raft_log_admits must have allowed it. */
void raft_log_append(struct raft_log *log, const struct raft_entry *entry, uint64_t persist_seq);

/* Removes the entries from `index` on, which must all be uncommitted. */
void raft_log_truncate(struct raft_log *log, uint64_t index);

/* Resets the log after a snapshot up to pos has been installed durably. The entries after pos are
 * either all kept or all discarded. */
void raft_log_reset_to(struct raft_log *log, struct raft_pos pos, bool keeps_rest);

/* Marks the entries emitted by readies up to persist_seq as durable. */
void raft_log_on_durable(struct raft_log *log, uint64_t persist_seq);

void raft_log_on_flushed(struct raft_log *log, uint64_t index);

/* Evicts some of the flushed entries that exceed bytes_keep. A flush can make a hundred thousand
 * entries evictable at once, and evicting them in one step would take milliseconds. Each step
 * evicts more entries than it appends. */
void raft_log_evict(struct raft_log *log);

/* Records that a term starts at `first_index`, right after the last known entry. */
void raft_log_add_run(struct raft_log *log, struct raft_term_start run);

void raft_log_release(struct raft_log *log);

#endif
