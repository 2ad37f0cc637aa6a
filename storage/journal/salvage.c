/* Rebuilds a damaged journal (I7). Acknowledged entries may be lost. The caller has already
 * recorded that durably (repair_marker.h), so keeping entries only saves transferring them again.
 * The hard state, however, must be exact: a forgotten vote could elect two leaders in one term. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/number.h"
#include "base/sort.h"
#include "storage/journal/internal.h"

struct salvage {
    struct journal *j;
    struct raft_pos flushed;
    struct journal_recovery *recovery;
    struct journal_scan scan;
    struct journal_slots_found slots;
    struct raft_hard_state hard;
    struct error why;
};

/* Undoes journal_scan_segments, except for the buffer. */
static void files_close(struct journal *j)
{
    while (!list_is_empty(&j->free))
        journal_segment_forget(j, LIST_ENTRY(j->free.next, struct journal_segment, link));
    ASSERT(list_is_empty(&j->live)); /* a damaged journal has no live segments */
    struct journal_slots *files[] = { &j->slots, &j->watermark };
    for (size_t i = 0; i < 2; i++) {
        if (files[i]->fd >= 0)
            j->io->ops->file_close(j->io, files[i]->fd);
        files[i]->fd = -1;
        files[i]->sequence = 0;
    }
}

static void scan_state_reset(struct journal *j)
{
    files_close(j);
    free(j->buffer);
    j->buffer = NULL;
    j->last = (struct raft_pos){ 0 };
}

static enum journal_err read_all(struct salvage *s)
{
    struct journal *j = s->j;
    struct journal_slots_found found;
    enum journal_err err = journal_scan_segments(j, &s->scan);
    if (err == JOURNAL_OK)
        err = journal_slots_load(&j->slots, &s->slots);
    if (err == JOURNAL_OK)
        err = journal_slots_load(&j->watermark, &found);
    if (err == JOURNAL_OK)
        err = journal_scan_all(j, &s->scan);
    for (size_t i = 0; i < 2 && err == JOURNAL_OK; i++)
        if (found.verdicts[i] == JOURNAL_VERDICT_OK && found.pages[i].a > s->scan.known_durable)
            s->scan.known_durable = found.pages[i].a;
    return err;
}

/* ---- the vote ---- */

/* Returns whether the slots are certain to hold the last vote. A vote counts only once its slot is
 * durable, and the slots alternate, so if both are intact the later one has it. After the very
 * first write, the other slot is still blank. */
static bool slots_are_certain(const struct journal_slots_found *slots)
{
    uint64_t number[2] = { 0 };
    for (size_t i = 0; i < 2; i++)
        if (slots->verdicts[i] == JOURNAL_VERDICT_OK)
            number[i] = slots->pages[i].number;
    if (number[0] > 0 && number[1] > 0)
        return true;
    return number[0] == 0 && number[1] == 1 && slots->verdicts[0] == JOURNAL_VERDICT_BLANK;
}

static enum journal_err hard_salvage(struct salvage *s)
{
    const struct journal_scan *scan = &s->scan;
    s->hard = scan->hard;
    bool agrees = journal_hard_merge_slots(&s->hard, &s->slots) && scan->votes_agree;
    /* Every header carries the hard state at the time of writing, so a header newer than everything
     * known to be durable has the latest one. */
    bool header_is_certain = scan->newest_header > 0 && scan->newest_header >= scan->known_durable;
    bool is_certain = slots_are_certain(&s->slots) || header_is_certain;
    if (agrees && is_certain && s->hard.term >= s->flushed.term)
        return JOURNAL_OK;
    size_t why_size = strcspn(s->why.message, ";"); /* strip the hint */
    return FAIL(s->scan.error, JOURNAL_E_CORRUPT, "%.*s, and the last vote is %s; %s",
                why_size < 60 ? (int)why_size : 60, s->why.message, agrees ? "lost" : "in doubt",
                journal_hint);
}

/* ---- entries to keep ---- */

static int number_order(const void *a, const void *b, void *owner)
{
    (void)owner;
    uint64_t left = ((const struct journal_found_batch *)a)->header.number;
    uint64_t right = ((const struct journal_found_batch *)b)->header.number;
    return left < right ? -1 : left > right;
}

/* Selects the newest batch that can continue the store's log, and its contiguous successors. Orders
 * them newest first, as in the recovery chain. */
static void chain_select(struct journal_scan *scan, uint64_t flushed_index)
{
    struct journal_found_batch *all = scan->chain;
    size_t count = scan->chain_count;
    sort_stable(all, count, sizeof *all, number_order, NULL);
    size_t from = count;
    while (from > 0 && all[from - 1].header.prev.index > flushed_index &&
           all[from - 1].header.reset != JOURNAL_RESET_DROP)
        from--;
    scan->chain_count = 0;
    if (from == 0 || all[from - 1].header.prev.index > flushed_index)
        return;
    from--;
    size_t end = from + 1;
    while (end < count && journal_batch_continues(&all[end - 1], &all[end]))
        end++;
    memmove(all, all + from, (end - from) * sizeof *all);
    scan->chain_count = end - from;
    for (size_t low = 0, high = scan->chain_count; low + 1 < high; low++, high--) {
        struct journal_found_batch swap = all[low];
        all[low] = all[high - 1];
        all[high - 1] = swap;
    }
}

static void entries_drop(struct journal_recovery *recovery, size_t from)
{
    for (size_t i = from; i < recovery->entry_count; i++)
        block_unref(recovery->entries[i].block);
    recovery->entry_count = from;
}

/* Keeps as many entries as fit in one batch. */
static void entries_fit(const struct journal *j, struct journal_recovery *recovery)
{
    uint64_t space = journal_batch_bytes_max(j);
    for (size_t i = 0; i < recovery->entry_count; i++) {
        if (recovery->entries[i].bytes.size > space) {
            entries_drop(recovery, i);
            return;
        }
        space -= recovery->entries[i].bytes.size;
    }
}

static enum journal_err entries_keep(struct salvage *s)
{
    struct journal *j = s->j;
    chain_select(&s->scan, s->flushed.index);
    enum journal_err err = journal_replay(j, &s->scan, s->flushed, s->recovery);
    if (err == JOURNAL_E_CORRUPT) {
        entries_drop(s->recovery, 0);
        err = JOURNAL_OK;
    }
    if (j->drops_entries)
        entries_drop(s->recovery, 0);
    entries_fit(j, s->recovery);
    size_t count = s->recovery->entry_count;
    j->last = count > 0 ? s->recovery->entries[count - 1].pos : s->flushed;
    if (s->hard.commit > j->last.index)
        s->hard.commit = j->last.index;
    return err;
}

/* ---- the new generation ---- */

/* Adds the first segment of the new directory. */
static enum journal_err segment_add(struct journal *j)
{
    struct journal_segment *s = journal_segment_new(1);
    if (!s)
        return JOURNAL_E_NOMEM;
    struct journal_new_segment params = journal_new_segment(j, s->id);
    s->fd = journal_segment_create(&params);
    if (s->fd < 0) {
        enum journal_err err = journal_err_of(s->fd);
        free(s);
        return err;
    }
    s->generation = ++j->generation;
    j->id_last = s->id;
    list_push_back(&j->live, &s->link);
    j->live_count++;
    return JOURNAL_OK;
}

/* Returns a write number above any found in a header or the watermark, or 0 if there is none. */
static uint64_t number_next(const struct journal_scan *scan)
{
    return 1 + max_u64(scan->known_durable, scan->newest_header);
}

static uint64_t batch_build(struct salvage *s)
{
    struct journal *j = s->j;
    uint64_t number = number_next(&s->scan);
    uint8_t *to = j->buffer + JOURNAL_ALIGN_BYTES + journal_batch_entries_at(&j->owner);
    uint8_t *at = to;
    for (size_t i = 0; i < s->recovery->entry_count; i++) {
        struct slice bytes = s->recovery->entries[i].bytes;
        memcpy(at, bytes.data, bytes.size);
        at += bytes.size;
    }
    bool is_encrypted = j->owner.cipher && at > to;
    const struct journal_batch_header header = {
        .number = number,
        .generation = j->generation,
        .hard = s->hard,
        .prev = s->flushed,
        .known_durable = number - 1,
        .entry_count = (uint32_t)s->recovery->entry_count,
        .payload_bytes = (uint32_t)(at - to) + (is_encrypted ? CIPHER_BYTES : 0),
        .is_encrypted = is_encrypted,
        .reset = JOURNAL_RESET_DROP,
        .reset_pos = s->flushed,
    };
    j->sum = journal_batch_finalize(j->buffer + JOURNAL_ALIGN_BYTES, &j->owner, &header);
    j->number = header.number;
    j->hard = header.hard;
    return journal_batch_bytes(header.payload_bytes);
}

static enum journal_err batch_write(struct salvage *s)
{
    struct journal *j = s->j;
    struct journal_segment *segment = journal_current(j);
    uint64_t size = batch_build(s);
    struct journal_page page = { .number = segment->generation, .a = j->segment_bytes };
    journal_page_encode(j->buffer, JOURNAL_PAGE_SEGMENT, &j->owner, &page);
    struct slice bytes = slice_of(j->buffer, JOURNAL_ALIGN_BYTES + size);
    int err = j->io->ops->file_write_now(j->io, segment->fd, bytes, 0);
    if (err == 0)
        err = j->io->ops->file_sync_now(j->io, segment->fd);
    segment->end = JOURNAL_ALIGN_BYTES + size;
    segment->prev_index_min = s->flushed.index;
    return err == 0 ? JOURNAL_OK : journal_err_of(err);
}

/* Writes the replacement journal. The old one is set aside unchanged, so that it can be restored.
 * After a crash before the switch, the next startup finds the same damage; after the switch, it
 * finds a journal that starts with the new batch. */
static enum journal_err rebuild(struct salvage *s)
{
    struct journal *j = s->j;
    if (number_next(&s->scan) == 0)
        return FAIL(s->scan.error, JOURNAL_E_CORRUPT,
                    "the journal has an impossible write number; %s", journal_hint);
    files_close(j);
    struct journal_page hard = { .a = s->hard.term, .b = s->hard.vote };
    enum journal_err err = journal_dir_begin(j);
    if (err == JOURNAL_OK)
        err = journal_slots_repair(&j->slots, &hard);
    if (err == JOURNAL_OK)
        err = journal_slots_repair(&j->watermark, NULL);
    if (err == JOURNAL_OK)
        err = segment_add(j);
    if (err == JOURNAL_OK)
        err = batch_write(s);
    return err == JOURNAL_OK ? journal_dir_switch(j) : err;
}

enum journal_err journal_salvage(struct journal *j, struct raft_pos flushed,
                                 struct journal_recovery *recovery)
{
    struct salvage s = { .j = j, .flushed = flushed, .recovery = recovery };
    s.why = recovery->error;
    s.scan = (struct journal_scan){ .salvages = true, .error = &recovery->error };
    scan_state_reset(j);
    enum journal_err err = read_all(&s);
    if (err == JOURNAL_OK)
        err = hard_salvage(&s);
    if (err == JOURNAL_OK)
        err = entries_keep(&s);
    if (err == JOURNAL_OK)
        err = rebuild(&s);
    journal_scan_done(&s.scan);
    if (err != JOURNAL_OK)
        return err;
    recovery->error = s.why;
    recovery->salvaged = true;
    return JOURNAL_OK;
}
