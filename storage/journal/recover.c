#include <errno.h>
#include <stdlib.h>

#include "storage/journal/internal.h"

const char journal_hint[] = "remove this member and re-add it with an empty data directory";

/* ---- hard state ---- */

bool journal_hard_merge(struct raft_hard_state *hard, struct raft_hard_state other)
{
    if (other.term == hard->term && hard->vote != 0 && other.vote != 0 && other.vote != hard->vote)
        return false;
    if (other.term > hard->term)
        hard->vote = other.vote;
    else if (other.term == hard->term && other.vote != 0)
        hard->vote = other.vote;
    if (other.term > hard->term)
        hard->term = other.term;
    if (other.commit > hard->commit)
        hard->commit = other.commit;
    return true;
}

bool journal_hard_merge_slots(struct raft_hard_state *hard, const struct journal_slots_found *slots)
{
    bool agrees = true;
    for (size_t i = 0; i < 2; i++) {
        if (slots->verdicts[i] != JOURNAL_VERDICT_OK)
            continue;
        struct raft_hard_state slot = { .term = slots->pages[i].a, .vote = slots->pages[i].b };
        agrees = journal_hard_merge(hard, slot) && agrees;
    }
    return agrees;
}

static enum journal_err hard_recover(struct journal *j, struct journal_scan *scan,
                                     const struct journal_slots_found *slots)
{
    struct raft_hard_state hard = { 0 };
    bool agrees = true;
    for (size_t i = 0; i < scan->chain_count; i++)
        agrees = journal_hard_merge(&hard, scan->chain[i].header.hard) && agrees;
    agrees = journal_hard_merge_slots(&hard, slots) && agrees;
    j->hard = hard;
    if (!agrees)
        return FAIL(scan->error, JOURNAL_E_CORRUPT,
                    "the journal has votes for two candidates in one term; %s", journal_hint);
    /* The newest batch has the same term and vote as the slots, so damaged slots can hide a vote
     * only if there are no batches. */
    bool slots_are_bad =
        slots->verdicts[0] == JOURNAL_VERDICT_BAD && slots->verdicts[1] == JOURNAL_VERDICT_BAD;
    if (scan->chain_count == 0 && slots_are_bad)
        return FAIL(scan->error, JOURNAL_E_CORRUPT,
                    "journal/hard: both copies of the term and vote are damaged; %s", journal_hint);
    return JOURNAL_OK;
}

/* ---- torn or corrupt ---- */

static enum journal_err report_missing(struct journal_scan *scan, uint64_t number)
{
    const struct journal_found_batch *next =
        scan->chain_count > 0 ? &scan->chain[scan->chain_count - 1] : NULL;
    if (scan->damaged)
        error_set(scan->error, "journal/%08u.seg, byte 0: the header is damaged; %s",
                  scan->damaged->id, journal_hint);
    else if (next && number < next->header.number)
        error_set(scan->error,
                  "durable write %llu is missing before journal/%08u.seg, byte %llu; %s",
                  (unsigned long long)number, next->segment->id, (unsigned long long)next->offset,
                  journal_hint);
    else
        error_set(scan->error,
                  "durable write %llu is missing; the journal ends with write %llu in %08u.seg; %s",
                  (unsigned long long)number,
                  (unsigned long long)(next ? scan->chain[0].header.number : 0),
                  next ? scan->chain[0].segment->id : 0, journal_hint);
    return JOURNAL_E_CORRUPT;
}

/* Reports damage if a batch known to be durable is missing from the chain (I7). Other missing
 * batches were never acknowledged, and everything before the chain is in the store. */
static enum journal_err chain_check(struct journal_scan *scan)
{
    uint64_t newest = scan->chain_count > 0 ? scan->chain[0].header.number : 0;
    uint64_t oldest = scan->chain_count > 0 ? scan->chain[scan->chain_count - 1].header.number : 0;
    if (!scan->chain_is_complete)
        return report_missing(scan, oldest - 1);
    if (scan->known_durable > newest)
        return report_missing(scan, scan->known_durable);
    if (scan->damaged && scan->damaged_number >= oldest && scan->damaged_number > 0)
        return report_missing(scan, scan->damaged_number);
    return JOURNAL_OK;
}

/* Checks that the journal has reached the store's position, since only entries that were durable
 * here can have been flushed (I3). */
static enum journal_err flushed_check(struct journal *j, struct journal_scan *scan,
                                      struct raft_pos flushed)
{
    if (j->last.index >= flushed.index && j->hard.term >= flushed.term)
        return JOURNAL_OK;
    return FAIL(
        scan->error, JOURNAL_E_CORRUPT,
        "the journal ends at index %llu, term %llu, but the store is at index %llu, term %llu; %s",
        (unsigned long long)j->last.index, (unsigned long long)j->hard.term,
        (unsigned long long)flushed.index, (unsigned long long)flushed.term, journal_hint);
}

/* ---- adopting the chain ---- */

/* Moves the chain's segments to the live list, oldest first. All others stay on the free list. */
static void chain_adopt(struct journal *j, const struct journal_scan *scan)
{
    for (size_t i = scan->chain_count; i > 0; i--) {
        const struct journal_found_batch *batch = &scan->chain[i - 1];
        struct journal_segment *s = batch->segment;
        if (journal_current(j) != s) {
            list_move_back(&j->live, &s->link);
            j->free_count--;
            j->live_count++;
        }
        if (batch->header.prev.index < s->prev_index_min)
            s->prev_index_min = batch->header.prev.index;
        s->end = batch->offset + journal_batch_bytes(batch->header.payload_bytes);
    }
    if (scan->chain_count == 0)
        return;
    j->number = scan->chain[0].header.number;
    j->sum = scan->chain[0].sum;
}

/* Adds to *torn_bytes the size of a torn next write at this offset, if there is one. */
static enum journal_err torn_measure(struct journal *j, const struct journal_segment *s,
                                     uint64_t at, uint64_t generation, uint64_t *torn_bytes)
{
    int64_t got = j->io->ops->file_read(j->io, s->fd, j->buffer, JOURNAL_ALIGN_BYTES, at);
    if (got != JOURNAL_ALIGN_BYTES)
        return JOURNAL_E_IO;
    if (!journal_batch_resembles(j->buffer, j->number + 1, generation, j->sum))
        return JOURNAL_OK;
    struct journal_batch_header header;
    struct slice page = slice_of(j->buffer, JOURNAL_ALIGN_BYTES);
    uint64_t bytes = JOURNAL_ALIGN_BYTES;
    if (journal_batch_header_decode(page, &j->owner, &header) == JOURNAL_VERDICT_OK)
        bytes = journal_batch_bytes(header.payload_bytes);
    *torn_bytes += bytes;
    return JOURNAL_OK;
}

static enum journal_err zeros_put(struct journal *j, const struct journal_segment *s, uint64_t at,
                                  size_t size)
{
    memset(j->buffer, 0, size);
    int err = j->io->ops->file_write_now(j->io, s->fd, slice_of(j->buffer, size), at);
    return err != 0 ? journal_err_of(err) : JOURNAL_OK;
}

/* Ensures that a dropped write cannot be resurrected. Otherwise this could happen:
 * 1. Write N is torn: its header page reaches the disk, but a later page does not. Recovery drops
 *    it.
 * 2. The node writes a new N at the same offset, with the same entries in that later page.
 * 3. Power fails after the later page reaches the disk, but before the new header page does. The
 *    old N is now complete, perhaps with a vote that contradicts the slot written for the new N.
 * So before anything is written, durably zero every offset at which N could have started: the end
 * of the chain, and as much of the start of each free segment as recovery inspects. */
static enum journal_err torn_clear(struct journal *j, struct journal_recovery *recovery)
{
    struct journal_segment *current = journal_current(j);
    enum journal_err err = JOURNAL_OK;
    if (current && current->end < j->segment_bytes) {
        err = torn_measure(j, current, current->end, current->generation, &recovery->torn_bytes);
        if (err == JOURNAL_OK)
            err = zeros_put(j, current, current->end, JOURNAL_ALIGN_BYTES);
    }
    for (struct list *l = j->free.next; l != &j->free && err == JOURNAL_OK; l = l->next) {
        struct journal_segment *s = LIST_ENTRY(l, struct journal_segment, link);
        uint64_t next =
            s->generation > (current ? current->generation : 0) ? s->generation : j->generation + 1;
        err = torn_measure(j, s, JOURNAL_ALIGN_BYTES, next, &recovery->torn_bytes);
        if (err == JOURNAL_OK)
            err = zeros_put(j, s, 0, JOURNAL_PREFIX_BYTES);
        s->generation = 0;
    }
    return err;
}

/* Syncs the segments, because what was read may have been only in a cache (I6). */
static enum journal_err segments_sync(struct journal *j, struct list *segments)
{
    for (struct list *l = segments->next; l != segments; l = l->next) {
        struct journal_segment *s = LIST_ENTRY(l, struct journal_segment, link);
        int err = j->io->ops->file_sync_now(j->io, s->fd);
        if (err != 0)
            return journal_err_of(err);
    }
    return JOURNAL_OK;
}

static enum journal_err first_segment_create(struct journal *j)
{
    if (j->live_count + j->free_count > 0)
        return JOURNAL_OK;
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
    list_push_back(&j->free, &s->link);
    j->free_count++;
    j->id_last = s->id;
    return JOURNAL_OK;
}

static enum journal_err unfinished_remove(struct journal *j)
{
    int err = j->io->ops->file_remove(j->io, j->dir_fd, journal_segment_name_unfinished);
    return err == 0 || err == -ENOENT ? JOURNAL_OK : JOURNAL_E_IO;
}

/* Syncs the chain before clearing anything. Its newest batch may be unacknowledged and only in a
 * cache, yet be the reason that older segments count as free. Clearing them and then losing that
 * batch would lose their contents too. */
static enum journal_err repair(struct journal *j, const struct journal_slots_found *slots,
                               struct journal_recovery *recovery)
{
    bool slot_is_newest = false;
    for (size_t i = 0; i < 2; i++)
        slot_is_newest = slot_is_newest ||
                         (slots->verdicts[i] == JOURNAL_VERDICT_OK &&
                          slots->pages[i].a == j->hard.term && slots->pages[i].b == j->hard.vote);
    bool slot_is_bad =
        slots->verdicts[0] == JOURNAL_VERDICT_BAD || slots->verdicts[1] == JOURNAL_VERDICT_BAD;
    struct journal_page hard = { .a = j->hard.term, .b = j->hard.vote };
    bool rewrite = slot_is_bad || !slot_is_newest;
    enum journal_err err = unfinished_remove(j);
    if (err == JOURNAL_OK)
        err = journal_slots_repair(&j->slots, rewrite ? &hard : NULL);
    if (err == JOURNAL_OK)
        err = journal_slots_repair(&j->watermark, NULL);
    if (err == JOURNAL_OK)
        err = segments_sync(j, &j->live);
    if (err == JOURNAL_OK)
        err = torn_clear(j, recovery);
    if (err == JOURNAL_OK)
        err = first_segment_create(j);
    if (err == JOURNAL_OK)
        err = segments_sync(j, &j->live);
    if (err == JOURNAL_OK)
        err = segments_sync(j, &j->free);
    if (err == JOURNAL_OK && j->io->ops->dir_sync(j->io, j->dir_fd) != 0)
        err = JOURNAL_E_IO;
    return err;
}

/* Detects a missing journal. The hard-state file is durable from the first open onwards. */
static enum journal_err existence_check(const struct journal *j, struct journal_scan *scan)
{
    if (!j->must_exist || j->slots.fd >= 0 || scan->chain_count > 0)
        return JOURNAL_OK;
    return FAIL(scan->error, JOURNAL_E_CORRUPT, "the journal is missing; %s", journal_hint);
}

/* Finds and checks the batches after flushed_index, and the hard state. */
static enum journal_err chain_find(struct journal *j, struct journal_scan *scan,
                                   uint64_t flushed_index, struct journal_slots_found *ret_slots)
{
    struct journal_slots_found found;
    enum journal_err err = journal_scan_segments(j, scan);
    if (err == JOURNAL_OK)
        err = journal_slots_load(&j->slots, ret_slots);
    if (err == JOURNAL_OK)
        err = journal_slots_load(&j->watermark, &found);
    if (err == JOURNAL_OK)
        err = journal_scan_chain(j, scan, flushed_index);
    if (err != JOURNAL_OK)
        return err;
    for (size_t i = 0; i < 2; i++)
        if (found.verdicts[i] == JOURNAL_VERDICT_OK && found.pages[i].a > scan->known_durable)
            scan->known_durable = found.pages[i].a;
    err = existence_check(j, scan);
    if (err == JOURNAL_OK)
        err = chain_check(scan);
    return err == JOURNAL_OK ? hard_recover(j, scan, ret_slots) : err;
}

/* Scans, checks and replays the journal without changing it. */
static enum journal_err inspect(struct journal *j, struct journal_scan *scan,
                                struct raft_pos flushed, struct journal_slots_found *ret_slots,
                                struct journal_recovery *recovery)
{
    enum journal_err err = chain_find(j, scan, flushed.index, ret_slots);
    if (err == JOURNAL_OK)
        err = journal_replay(j, scan, flushed, recovery);
    return err == JOURNAL_OK ? flushed_check(j, scan, flushed) : err;
}

/* Every batch ends the log, so this recovers the journal as if the store had all that precedes the
 * newest one. */
enum journal_err journal_recover_end(struct journal *j, struct journal_end *ret_end)
{
    struct journal_recovery recovery = { 0 };
    struct journal_scan scan = { .error = &recovery.error };
    struct journal_slots_found slots;
    enum journal_err err = chain_find(j, &scan, UINT64_MAX, &slots);
    if (err == JOURNAL_OK && scan.chain_count > 0) {
        err = journal_replay(j, &scan, scan.chain[0].header.prev, &recovery);
        ret_end->is_torn = scan.newest_header > scan.chain[0].header.number;
    }
    ret_end->hard = j->hard;
    ret_end->pos = j->last;
    journal_recovery_done(&recovery);
    journal_scan_done(&scan);
    return err;
}

/* The caller switches stores based on this reset, which may be only in a cache, so sync it first
 * (I6). */
enum journal_err journal_recover_reset(struct journal *j, bool *ret_found, struct raft_pos *ret_pos)
{
    struct error error;
    struct journal_scan scan = { .error = &error };
    enum journal_err err = journal_scan_segments(j, &scan);
    if (err == JOURNAL_OK)
        err = journal_scan_chain(j, &scan, 0);
    for (size_t i = 0; i < scan.chain_count && err == JOURNAL_OK && !*ret_found; i++) {
        *ret_found = scan.chain[i].header.reset != JOURNAL_RESET_NONE;
        *ret_pos = scan.chain[i].header.reset_pos;
    }
    if (err == JOURNAL_OK && *ret_found)
        err = segments_sync(j, &j->free);
    journal_scan_done(&scan);
    return err;
}

enum journal_err journal_recover_peek(struct journal *j, struct raft_pos flushed,
                                      struct journal_recovery *recovery)
{
    struct journal_scan scan = { .keeps_payloads = true, .error = &recovery->error };
    struct journal_slots_found slots;
    enum journal_err err = inspect(j, &scan, flushed, &slots, recovery);
    journal_scan_done(&scan);
    recovery->hard = j->hard;
    if (err != JOURNAL_OK)
        journal_recovery_done(recovery);
    return err;
}

enum journal_err journal_recover(struct journal *j, struct raft_pos flushed,
                                 struct journal_recovery *recovery)
{
    struct journal_scan scan = { .keeps_payloads = true, .error = &recovery->error };
    struct journal_slots_found slots;
    enum journal_err err = inspect(j, &scan, flushed, &slots, recovery);
    if (err == JOURNAL_OK && j->drops_entries && recovery->entry_count > 0)
        err = JOURNAL_E_CORRUPT; /* set it aside as if it were damaged */
    if (err == JOURNAL_OK) {
        chain_adopt(j, &scan);
        err = repair(j, &slots, recovery);
    }
    journal_scan_done(&scan);
    if (err == JOURNAL_E_CORRUPT && j->salvage) {
        journal_recovery_done(recovery);
        err = journal_salvage(j, flushed, recovery);
    }
    if (err != JOURNAL_OK) {
        journal_recovery_done(recovery);
        return err;
    }
    recovery->hard = j->hard;
    j->flushed_index = flushed.index;
    j->watermark_number = 0;
    return JOURNAL_OK;
}
