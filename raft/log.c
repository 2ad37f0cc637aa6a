#include "raft/log.h"

#include "base/assert.h"
#include "base/number.h"

static uint64_t end_offset(const struct raft_log *log, uint64_t index)
{
    if (index < log->first)
        return log->bytes_before;
    return log->end_offsets[raft_log_slot(log, index)];
}

uint64_t raft_log_bytes(const struct raft_log *log, uint64_t after, uint64_t up_to)
{
    ASSERT(after <= up_to && up_to <= log->last.index);
    return end_offset(log, up_to) - end_offset(log, after);
}

static uint64_t pinned_bytes(const struct raft_log *log)
{
    return raft_log_bytes(log, log->flushed, log->last.index);
}

/* ---- capacity ---- */

/* Returns whether a slot is free, or can be freed because its entry is in the log store. */
static bool has_slot(const struct raft_log *log)
{
    return log->last.index - log->flushed < log->capacity;
}

uint64_t raft_log_free_bytes(const struct raft_log *log)
{
    uint64_t used = pinned_bytes(log);
    return !has_slot(log) || used >= log->bytes_max ? 0 : log->bytes_max - used;
}

/* The byte limit has three exceptions. A NOOP needs only a slot, because a leader cannot commit
 * without an entry of its own term (Raft §5.4.2), so space would never be freed. So does a
 * configuration: it must get through when the current members cannot keep up, and configurations
 * are small and come one at a time. Finally, an entry larger than the whole window is admitted if
 * it is the only one. */
bool raft_log_admits(const struct raft_log *log, enum raft_entry_type type, uint64_t bytes)
{
    if (!has_slot(log))
        return false;
    return type != RAFT_ENTRY_COMMAND || bytes <= raft_log_free_bytes(log) ||
           pinned_bytes(log) == 0;
}

static void drop_first(struct raft_log *log)
{
    uint32_t slot = raft_log_slot(log, log->first);
    block_unref(log->entries[slot].block);
    log->entries[slot] = (struct raft_entry){ 0 };
    log->bytes_before = log->end_offsets[slot];
    log->first++;
}

static void evict_first(struct raft_log *log)
{
    ASSERT(log->first <= log->flushed);
    drop_first(log);
}

void raft_log_evict(struct raft_log *log)
{
    enum { EVICT_ENTRIES_MAX = 256, EVICT_BYTES_MAX = 1 << 20 };
    if (log->first > log->flushed)
        return;
    uint64_t flushed = end_offset(log, log->flushed);
    uint64_t up_to = log->bytes_before + EVICT_BYTES_MAX;
    for (int i = 0; i < EVICT_ENTRIES_MAX && log->first <= log->flushed; i++) {
        if (flushed - log->bytes_before <= log->bytes_keep || log->bytes_before >= up_to)
            break;
        evict_first(log);
    }
}

/* ---- updates ---- */

/* In a ring of twice the size, an entry's slot is either its old one or that slot's copy. */
static void make_slot(struct raft_log *log)
{
    size_t count = log->slot_count;
    if (count == log->capacity) {
        evict_first(log);
        return;
    }
    memcpy(log->entries + count, log->entries, count * sizeof *log->entries);
    memcpy(log->persist_seqs + count, log->persist_seqs, count * sizeof *log->persist_seqs);
    memcpy(log->end_offsets + count, log->end_offsets, count * sizeof *log->end_offsets);
    log->slot_count *= 2;
}

void raft_log_append(struct raft_log *log, const struct raft_entry *entry, uint64_t persist_seq)
{
    ASSERT(entry->pos.index == log->last.index + 1);
    ASSERT(entry->pos.term >= log->last.term);
    ASSERT(has_slot(log));
    if (log->last.index + 1 - log->first == log->slot_count)
        make_slot(log);
    if (log->run_count == 0 || entry->pos.term != log->last.term)
        raft_log_add_run(log, (struct raft_term_start){ entry->pos.term, entry->pos.index });
    uint32_t slot = raft_log_slot(log, entry->pos.index);
    log->entries[slot] = *entry;
    block_ref(entry->block);
    log->persist_seqs[slot] = persist_seq;
    log->end_offsets[slot] = end_offset(log, log->last.index) + entry->bytes.size;
    log->last = entry->pos;
}

void raft_log_truncate(struct raft_log *log, uint64_t index)
{
    ASSERT(index > log->commit);
    ASSERT(index >= log->first && index <= log->last.index);
    uint64_t last_term;
    bool known = raft_log_term(log, index - 1, &last_term);
    ASSERT(known);
    for (uint64_t i = index; i <= log->last.index; i++) {
        uint32_t slot = raft_log_slot(log, i);
        block_unref(log->entries[slot].block);
        log->entries[slot] = (struct raft_entry){ 0 };
    }
    log->last = (struct raft_pos){ .term = last_term, .index = index - 1 };
    while (log->run_count > 0 && log->runs[log->run_count - 1].first_index >= index)
        log->run_count--;
    /* The journal still ends with the removed entries until their replacements are durable. */
    if (log->durable >= index)
        log->durable = index - 1;
}

/* Tracks durability by sequence number rather than by index, so that an entry is not mistaken for
 * the one it replaced:
 *   1. index 7 is emitted with persist_seq 3
 *   2. another leader's index 7 replaces it, with persist_seq 4
 *   3. write 3 completes, which says nothing about the index 7 now in the window. */
void raft_log_on_durable(struct raft_log *log, uint64_t persist_seq)
{
    while (log->durable < log->last.index &&
           log->persist_seqs[raft_log_slot(log, log->durable + 1)] <= persist_seq)
        log->durable++;
}

void raft_log_on_flushed(struct raft_log *log, uint64_t index)
{
    ASSERT(index <= log->applied);
    if (index > log->flushed)
        log->flushed = index;
}

void raft_log_release(struct raft_log *log)
{
    for (uint64_t i = log->first; i <= log->last.index; i++)
        block_unref(log->entries[raft_log_slot(log, i)].block);
    log->first = log->last.index + 1;
}

/* ---- terms ---- */

/* There are more runs than slots in the window, so the oldest runs lie before the window. */
static void forget_oldest_runs(struct raft_log *log)
{
    uint32_t count = RAFT_LOG_RUNS_SPARE / 2;
    ASSERT(count < log->run_count && log->runs[count].first_index <= log->first);
    log->start.term = log->runs[count - 1].term;
    log->start.index = log->runs[count].first_index - 1;
    log->run_count -= count;
    memmove(log->runs, log->runs + count, log->run_count * sizeof log->runs[0]);
}

void raft_log_add_run(struct raft_log *log, struct raft_term_start run)
{
    if (log->run_count == log->runs_capacity)
        forget_oldest_runs(log);
    ASSERT(log->run_count < log->runs_capacity);
    log->runs[log->run_count++] = run;
}

/* Returns the number of runs that start at or below `index`. */
static uint32_t runs_up_to(const struct raft_log *log, uint64_t index)
{
    uint32_t low = 0;
    uint32_t high = log->run_count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (log->runs[middle].first_index <= index)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

bool raft_log_term(const struct raft_log *log, uint64_t index, uint64_t *ret_term)
{
    if (index < log->start.index || index > log->last.index)
        return false;
    uint32_t count = runs_up_to(log, index);
    *ret_term = count == 0 ? log->start.term : log->runs[count - 1].term;
    return true;
}

bool raft_log_last_of_term(const struct raft_log *log, uint64_t index, uint64_t term,
                           struct raft_pos *ret_pos)
{
    if (index > log->last.index)
        index = log->last.index;
    if (index < log->start.index)
        return false;
    uint32_t count = runs_up_to(log, index);
    while (count > 0 && log->runs[count - 1].term > term) {
        index = log->runs[count - 1].first_index - 1;
        count--;
    }
    if (count == 0 && log->start.term > term)
        return false;
    ret_pos->index = index;
    ret_pos->term = count == 0 ? log->start.term : log->runs[count - 1].term;
    return true;
}

/* ---- after a snapshot ---- */

/* Keeps only the runs of (after, last]. */
static void forget_runs(struct raft_log *log, uint64_t after)
{
    uint32_t before = after < log->last.index ? runs_up_to(log, after + 1) - 1 : log->run_count;
    log->run_count -= before;
    memmove(log->runs, log->runs + before, log->run_count * sizeof log->runs[0]);
    if (log->run_count > 0)
        log->runs[0].first_index = after + 1;
}

void raft_log_reset_to(struct raft_log *log, struct raft_pos pos, bool keeps_rest)
{
    ASSERT(pos.index > log->applied);
    ASSERT(keeps_rest ? pos.index <= log->last.index : pos.index > log->commit);
    uint64_t drop_last = keeps_rest ? pos.index : log->last.index;
    while (log->first <= drop_last)
        drop_first(log);
    forget_runs(log, drop_last);
    if (!keeps_rest) {
        log->last = pos;
        log->first = pos.index + 1;
        log->durable = pos.index;
    }
    log->start = pos;
    log->commit = max_u64(log->commit, pos.index);
    log->durable = max_u64(log->durable, pos.index);
    log->applying = max_u64(log->applying, pos.index);
    log->applied = pos.index;
    log->flushed = pos.index;
}
