#include <criterion/criterion.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "storage/journal/format.h"
#include "tests/support/journal_rig.h"

/* Tests resets, in which a snapshot replaces part of the log: which entries are kept or dropped,
 * and which segments are freed. */

static const struct raft_pos snapshot_pos = { .term = 3, .index = 40 };

static struct journal_rig *journal_rig_with(int batches)
{
    struct journal_rig *rig = journal_rig_new(1);
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
    for (int i = 0; i < batches; i++)
        journal_rig_append(rig, 1, 5000);
    return rig;
}

static void drop(struct journal_rig *rig, uint32_t count)
{
    journal_rig_write_now(rig, &(struct journal_rig_batch){ .hard = { .term = 3 },
                                                            .prev_index = snapshot_pos.index,
                                                            .term = 3,
                                                            .count = count,
                                                            .payload_bytes = 100,
                                                            .reset = JOURNAL_RESET_DROP,
                                                            .reset_pos = snapshot_pos });
}

static void kill_now(struct journal_rig *rig)
{
    fake_io_crash(rig->fake, FAKE_CRASH_PROCESS);
    journal_rig_reboot(rig);
}

Test(journal_reset, drops_the_log_and_continues_after_the_snapshot)
{
    for (uint32_t count = 0; count <= 2; count++) {
        struct journal_rig *rig = journal_rig_with(7);
        drop(rig, count);
        journal_rig_switch(rig);
        journal_rig_append(rig, 3, 100);
        cr_assert_eq(rig->durable.last, 40 + count + 3);
        kill_now(rig);
        cr_assert_eq(journal_rig_open(rig), JOURNAL_OK); /* also checks the entries */
        cr_assert_eq(rig->flushed.index, 40);
        journal_rig_flush(rig, rig->durable.last - 1);
        journal_rig_close(rig);
        cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
        journal_rig_free(rig);
    }
}

Test(journal_reset, keeps_entries_after_the_snapshot)
{
    struct journal_rig *rig = journal_rig_with(7);
    journal_rig_write_now(rig,
                          &(struct journal_rig_batch){ .hard = { .term = 2 },
                                                       .reset = JOURNAL_RESET_KEEP,
                                                       .reset_pos = { .term = 1, .index = 5 } });
    kill_now(rig);
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
    cr_assert_eq(rig->flushed.index, 5, "startup completes the switch");
    cr_assert_eq(rig->durable.last, 7);
    journal_rig_append(rig, 1, 100);
    journal_rig_close(rig);
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
    journal_rig_free(rig);
}

/* After a reset, the journal is not a valid log for a store that lacks the snapshot. */
Test(journal_reset, reset_without_its_snapshot_is_corruption)
{
    struct journal_rig *rig = journal_rig_with(7);
    drop(rig, 1);
    journal_rig_append(rig, 1, 100);
    journal_rig_close(rig);
    rig->snapshot = (struct raft_pos){ 0 };
    rig->flushed = (struct raft_pos){ .term = 1, .index = 7 };
    cr_assert_eq(journal_rig_open(rig), JOURNAL_E_CORRUPT);
    cr_assert(strstr(rig->recovery.error.message, "snapshot"), "%s", rig->recovery.error.message);
    rig->flushed = (struct raft_pos){ .term = 2, .index = 40 };
    cr_assert_eq(journal_rig_open(rig), JOURNAL_E_CORRUPT, "term mismatch at the reset position");
    rig->flushed = snapshot_pos;
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
    journal_rig_free(rig);
}

Test(journal_reset, frees_older_segments)
{
    struct journal_rig *rig = journal_rig_with(20);
    cr_assert_geq(journal_usage(rig->j).segments_in_use, 3);
    drop(rig, 0);
    cr_assert_geq(journal_usage(rig->j).segments_in_use, 3, "nothing is freed before the switch");
    journal_rig_switch(rig);
    cr_assert_eq(journal_usage(rig->j).segments_in_use, 1);
    for (int i = 0; i < 20; i++)
        journal_rig_append(rig, 1, 5000);
    journal_rig_close(rig);
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
    journal_rig_free(rig);
}

static bool find(struct journal_rig *rig, struct raft_pos *ret_pos)
{
    bool found;
    cr_assert_eq(journal_find_reset(&rig->options, &found, ret_pos), JOURNAL_OK);
    return found;
}

Test(journal_reset, finds_the_newest_reset)
{
    struct journal_rig *rig = journal_rig_new(1);
    struct raft_pos pos;
    cr_assert_not(find(rig, &pos), "there is no journal");
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
    journal_rig_append(rig, 3, 100);
    journal_rig_close(rig);
    cr_assert_not(find(rig, &pos));
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
    drop(rig, 2);
    journal_rig_switch(rig);
    journal_rig_append(rig, 1, 100);
    journal_rig_write_now(rig, &(struct journal_rig_batch){ .hard = { .term = 3, .vote = 1 } });
    journal_rig_close(rig);
    cr_assert(find(rig, &pos));
    cr_assert(pos.index == 40 && pos.term == 3);
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
    journal_rig_write_now(rig,
                          &(struct journal_rig_batch){ .hard = { .term = 4 },
                                                       .reset = JOURNAL_RESET_KEEP,
                                                       .reset_pos = { .term = 3, .index = 42 } });
    journal_rig_close(rig);
    cr_assert(find(rig, &pos));
    cr_assert(pos.index == 42 && pos.term == 3);
    fake_disk_flip(fake_io_disk(rig->fake), journal_rig_segment_path(1),
                   (uint64_t)JOURNAL_ALIGN_BYTES * 3, 1);
    cr_assert(find(rig, &pos), "damage before the reset does not hide it");
    journal_rig_free(rig);
}

/* The reset may be only in the page cache, but the store is switched on the strength of it. */
Test(journal_reset, found_reset_is_durable)
{
    for (uint64_t seed = 1; seed <= 100; seed++) {
        struct journal_rig *rig = journal_rig_new(seed);
        cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
        journal_rig_append(rig, 2, 100);
        struct journal_rig_batch reset = { .hard = { .term = 3 },
                                           .prev_index = 40,
                                           .reset = JOURNAL_RESET_DROP,
                                           .reset_pos = snapshot_pos };
        cr_assert_eq(journal_rig_write(rig, &reset), JOURNAL_OK);
        fake_io_step(rig->fake);
        fake_io_crash(rig->fake, FAKE_CRASH_PROCESS);
        journal_rig_reboot(rig);
        struct raft_pos pos;
        bool found = find(rig, &pos);
        fake_io_crash(rig->fake, FAKE_CRASH_POWER);
        journal_rig_reboot(rig);
        cr_assert_eq(find(rig, &pos), found, "seed %lu", seed);
        cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
        journal_rig_free(rig);
    }
}

/* Format 1 was never released. */
Test(journal_reset, refuses_batches_of_format_1)
{
    struct journal_rig *rig = journal_rig_with(3);
    journal_rig_close(rig);
    struct fake_disk *disk = fake_io_disk(rig->fake);
    struct journal_owner owner = journal_owner_of(7, rig->incarnation);
    uint64_t prev_sum = 0;
    for (uint64_t i = 0; i < 3; i++) {
        enum { BATCH = 2 * JOURNAL_ALIGN_BYTES };
        uint8_t batch[BATCH];
        uint64_t at = JOURNAL_ALIGN_BYTES + i * BATCH;
        fake_disk_peek(disk, journal_rig_segment_path(1), at, batch, BATCH);
        put_le32(batch + 24, 1);
        put_le64(batch + 96, prev_sum);
        put_le64(batch + 8, checksum(slice_of(batch + 16, 112), owner.seed));
        prev_sum = checksum(slice_of(batch + 8, BATCH - 8), owner.seed);
        put_le64(batch, prev_sum);
        fake_disk_poke(disk, journal_rig_segment_path(1), at, slice_of(batch, BATCH));
    }
    cr_assert_eq(journal_rig_open(rig), JOURNAL_E_OLDER, "%s", rig->recovery.error.message);
    cr_assert(strstr(rig->recovery.error.message, OLDER_FORMAT_TEXT));
    journal_rig_free(rig);
}
