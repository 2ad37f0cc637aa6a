#include "tests/support/journal_rig.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/checksum.h"
#include "proto/entry.h"
#include "storage/disk/cipher.h"

enum { JOURNAL_RIG_BYTES = JOURNAL_RIG_SEGMENT_BYTES * 2 };

static const struct cipher_keys keys = { .count = 2 };

struct journal_rig *journal_rig_new(uint64_t seed)
{
    struct journal_rig *rig = calloc(1, sizeof *rig);
    ASSERT(rig);
    rig->fake = fake_io_new(seed);
    rig->chance = prng_seeded(~seed);
    rig->root_fd = fake_io_root(rig->fake);
    rig->bytes = malloc(JOURNAL_RIG_BYTES);
    ASSERT(rig->bytes);
    memset(rig->incarnation, 0x5a, sizeof rig->incarnation);
    rig->options = (struct journal_options){
        .io = fake_io_io(rig->fake),
        .dir_fd = rig->root_fd,
        .segment_bytes = JOURNAL_RIG_SEGMENT_BYTES,
        .segment_count_max = 4,
        .cluster_id = 7,
        .incarnation = slice_of(rig->incarnation, sizeof rig->incarnation),
        .direct = seed % 2 == 0,
        .keys = seed % 3 == 0 ? &keys : NULL,
    };
    return rig;
}

void journal_rig_free(struct journal_rig *rig)
{
    journal_rig_close(rig);
    fake_io_free(rig->fake);
    free(rig->bytes);
    free(rig);
}

/* ---- checks against the model ---- */

static bool log_matches(const struct journal_rig *rig, const struct journal_rig_state *state)
{
    const struct journal_recovery *r = &rig->recovery;
    if (r->entry_count != state->last - rig->flushed.index)
        return false;
    for (size_t i = 0; i < r->entry_count; i++) {
        const struct raft_entry *entry = &r->entries[i];
        uint64_t index = rig->flushed.index + 1 + i;
        if (entry->pos.index != index || entry->pos.term != state->terms[index] ||
            checksum(entry->bytes, 0) != state->sums[index])
            return false;
    }
    return true;
}

static bool vote_matches(struct raft_hard_state hard, const struct journal_rig_state *state)
{
    return hard.term == state->hard.term && hard.vote == state->hard.vote;
}

/* Checks the recovered state. The term and vote of the write in flight may reach their slot before
 * its batch is on disk. */
static void recovery_check(struct journal_rig *rig)
{
    struct raft_hard_state hard = rig->recovery.hard;
    bool is_pending =
        rig->in_flight && log_matches(rig, &rig->pending) && vote_matches(hard, &rig->pending);
    bool is_durable =
        log_matches(rig, &rig->durable) && (vote_matches(hard, &rig->durable) ||
                                            (rig->in_flight && vote_matches(hard, &rig->pending)));
    cr_assert(is_pending || is_durable,
              "recovered neither the state before the write in flight (%d) nor the one after it: "
              "%zu entries, term %lu, vote %lu; durable %lu after %lu, term %lu, vote %lu",
              rig->in_flight, rig->recovery.entry_count, hard.term, hard.vote, rig->durable.last,
              rig->flushed.index, rig->durable.hard.term, rig->durable.hard.vote);
    cr_assert_geq(hard.commit, rig->durable.hard.commit);
    if (!is_durable)
        rig->durable = rig->pending;
    rig->durable.hard = hard;
    rig->in_flight = false;
}

static void snapshot_recover(struct journal_rig *rig)
{
    bool found = false;
    struct raft_pos pos = { 0 };
    if (rig->snapshot.index == 0 || journal_find_reset(&rig->options, &found, &pos) != JOURNAL_OK)
        return; /* journal_open will report any error */
    if (found && pos.index == rig->snapshot.index && pos.term == rig->snapshot.term) {
        rig->flushed = pos;
        /* When the log ends at the reset, this term is the only difference between the states
         * before and after it. */
        rig->durable.terms[pos.index] = pos.term;
    }
    rig->snapshot = (struct raft_pos){ 0 };
}

enum journal_err journal_rig_open(struct journal_rig *rig)
{
    ASSERT(!rig->j);
    snapshot_recover(rig);
    enum journal_err err = journal_open(&rig->j, &rig->options, rig->flushed, &rig->recovery);
    if (err == JOURNAL_OK)
        recovery_check(rig);
    else
        cr_assert_eq(rig->recovery.entry_count, 0, "a failed open must return no entries");
    journal_recovery_done(&rig->recovery);
    return err;
}

static void on_closed(void *owner)
{
    *(bool *)owner = true;
}

void journal_rig_close(struct journal_rig *rig)
{
    fake_io_run(rig->fake);
    if (!rig->j)
        return;
    bool closed = false;
    journal_close(rig->j, on_closed, &closed);
    rig->j = NULL;
    for (int turn = 0; turn < 1000 && !closed; turn++) {
        fake_io_run(rig->fake);
        fake_io_advance(rig->fake, 1);
    }
    cr_assert(closed, "the journal did not close");
}

void journal_rig_reboot(struct journal_rig *rig)
{
    journal_rig_close(rig);
    cr_assert_eq(fake_disk_open_count(fake_io_disk(rig->fake)), 0);
    fake_io_reboot(rig->fake);
    rig->root_fd = fake_io_root(rig->fake);
    rig->options.dir_fd = rig->root_fd;
}

/* ---- writing ---- */

static void on_written(void *owner, enum journal_err err)
{
    struct journal_rig *rig = owner;
    rig->completed = err;
    rig->completed_count++;
    if (err != JOURNAL_OK)
        return; /* the write may or may not be on disk */
    rig->durable = rig->pending;
    rig->in_flight = false;
}

static size_t entry_make(struct journal_rig *rig, uint8_t *to, struct raft_pos pos,
                         uint32_t payload_bytes)
{
    struct entry_header header = { .type = RAFT_ENTRY_COMMAND,
                                   .pos = pos,
                                   .request_id = ++rig->request_id,
                                   .payload_bytes = payload_bytes };
    memset(to + entry_payload_offset(&header), (int)rig->request_id & 0xff, payload_bytes);
    entry_finalize(to, &header);
    return entry_size_bytes(&header);
}

enum journal_err journal_rig_write(struct journal_rig *rig, const struct journal_rig_batch *batch)
{
    ASSERT(batch->count <= JOURNAL_RIG_BATCH_MAX);
    ASSERT(batch->prev_index + batch->count <= JOURNAL_RIG_INDEX_MAX);
    ASSERT(batch->reset == JOURNAL_RESET_DROP || batch->prev_index <= rig->durable.last);
    struct slice entries[JOURNAL_RIG_BATCH_MAX];
    struct raft_pos positions[JOURNAL_RIG_BATCH_MAX];
    struct journal_rig_state next = rig->durable;
    size_t used = 0;
    next.hard = batch->hard;
    if (batch->count > 0)
        next.last = batch->prev_index;
    if (batch->reset == JOURNAL_RESET_DROP) {
        next.last = batch->reset_pos.index;
        next.terms[next.last] = batch->reset_pos.term;
    }
    for (uint32_t i = 0; i < batch->count; i++) {
        uint64_t index = ++next.last;
        positions[i] = (struct raft_pos){ .term = batch->term, .index = index };
        ASSERT(used + batch->payload_bytes + ENTRY_HEADER_BYTES_MAX <= JOURNAL_RIG_BYTES);
        size_t size = entry_make(rig, rig->bytes + used, positions[i], batch->payload_bytes);
        entries[i] = slice_of(rig->bytes + used, size);
        used += size;
        next.terms[index] = batch->term;
        next.sums[index] = checksum(entries[i], 0);
    }
    struct journal_batch request = {
        .hard = batch->hard,
        .reset = batch->reset,
        .reset_pos = batch->reset_pos,
        .prev = { .term = next.terms[batch->prev_index], .index = batch->prev_index },
        .entries = entries,
        .positions = positions,
        .entry_count = batch->count,
    };
    enum journal_err err = journal_write(rig->j, &request, on_written, rig);
    if (err != JOURNAL_OK)
        return err; /* no write was started */
    if (batch->reset != JOURNAL_RESET_NONE)
        rig->snapshot = batch->reset_pos;
    rig->pending = next;
    rig->in_flight = true;
    return err;
}

void journal_rig_write_now(struct journal_rig *rig, const struct journal_rig_batch *batch)
{
    uint64_t before = rig->completed_count;
    cr_assert_eq(journal_rig_write(rig, batch), JOURNAL_OK);
    fake_io_run(rig->fake);
    cr_assert_eq(rig->completed_count, before + 1, "expected exactly one completion");
    cr_assert_eq(rig->completed, JOURNAL_OK);
}

void journal_rig_append(struct journal_rig *rig, uint32_t count, uint32_t payload_bytes)
{
    struct raft_hard_state hard = rig->durable.hard;
    if (hard.term == 0)
        hard.term = 1;
    journal_rig_write_now(rig, &(struct journal_rig_batch){ .hard = hard,
                                                            .prev_index = rig->durable.last,
                                                            .term = hard.term,
                                                            .count = count,
                                                            .payload_bytes = payload_bytes });
}

void journal_rig_switch(struct journal_rig *rig)
{
    ASSERT(rig->snapshot.index >= rig->flushed.index);
    rig->flushed = rig->snapshot;
    rig->snapshot = (struct raft_pos){ 0 };
    journal_release(rig->j, rig->flushed.index);
}

void journal_rig_flush(struct journal_rig *rig, uint64_t index)
{
    ASSERT(rig->snapshot.index == 0);
    ASSERT(index <= rig->durable.last);
    if (index > rig->flushed.index)
        rig->flushed = (struct raft_pos){ .term = rig->durable.terms[index], .index = index };
    journal_release(rig->j, rig->flushed.index);
}

const char *journal_rig_segment_path(uint32_t id)
{
    static char path[32];
    IGNORE(snprintf(path, sizeof path, "journal/%08u.seg", id), "it fits");
    return path;
}
