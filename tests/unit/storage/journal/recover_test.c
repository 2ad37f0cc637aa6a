#include <criterion/criterion.h>
#include <errno.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "storage/journal/format.h"
#include "tests/support/journal_rig.h"

enum { PAGE = JOURNAL_ALIGN_BYTES };

/* Kills the process before it writes the final watermark. */
static void kill_now(struct journal_rig *rig)
{
    fake_io_crash(rig->fake, FAKE_CRASH_PROCESS);
    journal_rig_reboot(rig);
}

/* Writes seven batches of two pages each to segment 1, then either closes the journal, which writes
 * the watermark, or kills the process. */
static struct journal_rig *journal_rig_filled(bool marked)
{
    struct journal_rig *rig = journal_rig_new(1);
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
    for (int i = 0; i < 7; i++)
        journal_rig_append(rig, 1, 5000);
    if (marked) {
        journal_rig_close(rig);
        return rig;
    }
    kill_now(rig);
    return rig;
}

static void expect_corrupt(struct journal_rig *rig, const char *what, uint64_t at)
{
    cr_assert_eq(journal_rig_open(rig), JOURNAL_E_CORRUPT, "%s at %lu", what, at);
    cr_assert_gt(strlen(rig->recovery.error.message), 20,
                 "%s at %lu: the message must give the location", what, at);
}

Test(journal_recover, bit_flip_below_the_watermark_is_corruption)
{
    struct journal_rig *rig = journal_rig_filled(true);
    struct fake_disk *disk = fake_io_disk(rig->fake);
    struct prng prng = prng_seeded(3);
    uint64_t end = PAGE + 7 * 2 * PAGE;
    for (int i = 0; i < 300; i++) {
        uint64_t at = prng_below(&prng, end);
        uint8_t mask = (uint8_t)(1u << prng_below(&prng, 8));
        fake_disk_flip(disk, journal_rig_segment_path(1), at, mask);
        expect_corrupt(rig, "flip", at);
        fake_disk_flip(disk, journal_rig_segment_path(1), at, mask);
    }
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK,
                 "the failed opens must not have changed anything");
    cr_assert_eq(rig->recovery.torn_bytes, 0);
    journal_rig_free(rig);
}

Test(journal_recover, bit_flip_in_a_batch_known_to_be_durable_is_corruption)
{
    struct journal_rig *rig = journal_rig_filled(false);
    struct fake_disk *disk = fake_io_disk(rig->fake);
    struct prng prng = prng_seeded(4);
    uint64_t end = PAGE + 6 * 2 * PAGE; /* all but the last */
    for (int i = 0; i < 300; i++) {
        uint64_t at = PAGE + prng_below(&prng, end - PAGE);
        fake_disk_flip(disk, journal_rig_segment_path(1), at, 0x10);
        expect_corrupt(rig, "flip", at);
        fake_disk_flip(disk, journal_rig_segment_path(1), at, 0x10);
    }
    journal_rig_free(rig);
}

Test(journal_recover, bit_flip_in_the_last_batch_above_the_watermark_is_a_torn_tail)
{
    for (uint64_t at = 0; at < (uint64_t)2 * PAGE; at += 97) {
        struct journal_rig *rig = journal_rig_filled(false);
        struct fake_disk *disk = fake_io_disk(rig->fake);
        fake_disk_flip(disk, journal_rig_segment_path(1), PAGE + 6 * 2 * PAGE + at, 0x01);
        rig->durable.last--; /* nothing records it as durable */
        rig->durable.hard.commit = 0;
        cr_assert_eq(journal_rig_open(rig), JOURNAL_OK, "at %lu", at);
        cr_assert_gt(rig->recovery.torn_bytes, 0, "at %lu", at);
        journal_rig_append(rig, 1, 100);
        kill_now(rig);
        cr_assert_eq(journal_rig_open(rig), JOURNAL_OK, "must continue after a torn tail, at %lu",
                     at);
        cr_assert_eq(rig->recovery.torn_bytes, 0);
        journal_rig_free(rig);
    }
}

/* The last write is torn, but its header is intact and records the previous write as durable. */
Test(journal_recover, header_of_a_torn_write_still_proves_durability)
{
    struct journal_rig *rig = journal_rig_filled(false);
    struct fake_disk *disk = fake_io_disk(rig->fake);
    fake_disk_flip(disk, journal_rig_segment_path(1), PAGE + 6 * 2 * PAGE + 5000, 0x01);
    fake_disk_flip(disk, journal_rig_segment_path(1), PAGE + 5 * 2 * PAGE + 5000, 0x01);
    expect_corrupt(rig, "payloads of the last two batches", 0);
    journal_rig_free(rig);
}

/* Entries that are already in the store are not needed, so damage to them does not matter. */
Test(journal_recover, damage_to_flushed_entries_is_harmless)
{
    struct journal_rig *rig = journal_rig_filled(true);
    fake_disk_flip(fake_io_disk(rig->fake), journal_rig_segment_path(1), PAGE + 2 * 2 * PAGE + 300,
                   0xff);
    expect_corrupt(rig, "flip in the third batch", 0);
    rig->flushed = (struct raft_pos){ .term = 1, .index = 3 };
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
    journal_rig_free(rig);
}

Test(journal_recover, missing_or_truncated_segment_is_corruption)
{
    struct journal_rig *rig = journal_rig_new(1);
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
    for (int i = 0; i < 20; i++)
        journal_rig_append(rig, 1, 7000);
    journal_rig_close(rig);
    struct io *io = fake_io_io(rig->fake);
    int dir_fd = io->ops->dir_open(io, rig->root_fd, "journal", 0);
    cr_assert_eq(io->ops->file_rename(io, dir_fd, "00000001.seg", "kept"), 0);
    expect_corrupt(rig, "oldest segment missing", 0);
    cr_assert_eq(io->ops->file_rename(io, dir_fd, "kept", "00000001.seg"), 0);
    cr_assert_eq(io->ops->file_rename(io, dir_fd, "00000003.seg", "kept"), 0);
    expect_corrupt(rig, "newest segment missing", 0);
    uint8_t byte = 1;
    int fd = io->ops->file_open(io, dir_fd, "00000003.seg", IO_OPEN_CREATE);
    cr_assert_eq(io->ops->file_write_now(io, fd, slice_of(&byte, 1), 100), 0);
    io->ops->file_close(io, fd);
    expect_corrupt(rig, "newest segment truncated", 0);
    io->ops->file_close(io, dir_fd);
    journal_rig_free(rig);
}

Test(journal_recover, journal_that_ends_before_the_store_is_corruption)
{
    struct journal_rig *rig = journal_rig_new(1);
    rig->flushed = (struct raft_pos){ .term = 1, .index = 9 };
    expect_corrupt(rig, "no journal at all", 0);
    rig->flushed = (struct raft_pos){ 0 };
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
    journal_rig_append(rig, 3, 100);
    journal_rig_close(rig);
    rig->flushed = (struct raft_pos){ .term = 1, .index = 4 };
    expect_corrupt(rig, "log too short", 0);
    rig->flushed = (struct raft_pos){ .term = 2, .index = 3 };
    expect_corrupt(rig, "term mismatch at the store's last entry", 0);
    rig->flushed = (struct raft_pos){ .term = 2, .index = 2 };
    expect_corrupt(rig, "term mismatch before the first entry to replay", 0);
    rig->flushed = (struct raft_pos){ .term = 1, .index = 2 };
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
    journal_rig_free(rig);
}

Test(journal_recover, rejects_a_journal_from_another_cluster_or_directory)
{
    struct journal_rig *rig = journal_rig_filled(true);
    rig->options.cluster_id++;
    cr_assert_eq(journal_rig_open(rig), JOURNAL_E_FOREIGN);
    rig->options.cluster_id--;
    rig->incarnation[15] ^= 1;
    cr_assert_eq(journal_rig_open(rig), JOURNAL_E_FOREIGN);
    cr_assert(strstr(rig->recovery.error.message, "journal/00000001.seg"), "%s",
              rig->recovery.error.message);
    rig->incarnation[15] ^= 1;
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
    journal_rig_free(rig);
}

static void page_reseal_as(struct fake_disk *disk, const char *path, uint64_t at, uint32_t format)
{
    uint8_t page[PAGE];
    fake_disk_peek(disk, path, at, page, PAGE);
    put_le32(page + 16, format);
    put_le64(page, checksum(slice_of(page + 8, PAGE - 8), 0));
    fake_disk_poke(disk, path, at, slice_of(page, PAGE));
}

Test(journal_recover, distinguishes_other_versions_from_damage)
{
    static const char *const paths[] = { "journal/00000001.seg", "journal/hard", "journal/mark" };
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        struct journal_rig *rig = journal_rig_filled(true);
        uint64_t at = i == 2 ? PAGE : 0; /* the first watermark is in the second slot */
        page_reseal_as(fake_io_disk(rig->fake), paths[i], at, JOURNAL_PAGE_FORMAT - 1);
        cr_assert_eq(journal_rig_open(rig), JOURNAL_E_OLDER, "%s", paths[i]);
        page_reseal_as(fake_io_disk(rig->fake), paths[i], at, JOURNAL_PAGE_FORMAT + 1);
        cr_assert_eq(journal_rig_open(rig), JOURNAL_E_VERSION, "%s", paths[i]);
        journal_rig_free(rig);
    }
    struct journal_rig *rig = journal_rig_filled(true);
    struct journal_owner owner = journal_owner_of(7, rig->incarnation);
    uint8_t header[JOURNAL_BATCH_HEADER_BYTES];
    struct fake_disk *disk = fake_io_disk(rig->fake);
    fake_disk_peek(disk, journal_rig_segment_path(1), PAGE, header, sizeof header);
    put_le32(header + 24, JOURNAL_BATCH_FORMAT_ENCRYPTED + 1);
    put_le64(header + 8, checksum(slice_of(header + 16, sizeof header - 16), owner.seed));
    fake_disk_poke(disk, journal_rig_segment_path(1), PAGE, slice_of(header, sizeof header));
    cr_assert_eq(journal_rig_open(rig), JOURNAL_E_VERSION, "a batch");
    cr_assert(strstr(rig->recovery.error.message, "byte 4096"), "%s", rig->recovery.error.message);
    journal_rig_free(rig);
}

/* 1. A two-page write is torn and loses its second page. Recovery drops it.
 * 2. The same entries are written again, with a vote.
 * 3. Only the second page of that write reaches the disk. The first write must not reappear. */
Test(journal_recover, dropped_torn_write_never_reappears)
{
    struct journal_rig *rig = journal_rig_filled(false);
    struct fake_disk *disk = fake_io_disk(rig->fake);
    uint64_t at = PAGE + 6 * 2 * PAGE;
    uint8_t lost[PAGE];
    uint8_t before[PAGE];
    uint8_t zeros[PAGE] = { 0 };
    fake_disk_peek(disk, journal_rig_segment_path(1), at + PAGE, lost, PAGE);
    fake_disk_poke(disk, journal_rig_segment_path(1), at + PAGE, slice_of(zeros, PAGE));
    rig->durable.last--;
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
    cr_assert_eq(rig->recovery.torn_bytes, 2 * PAGE);
    struct journal_rig_state kept = rig->durable;
    kill_now(rig);
    fake_disk_peek(disk, journal_rig_segment_path(1), at, before, PAGE);
    cr_assert(journal_is_zero(before, PAGE), "the next batch's position must be zeroed");

    fake_disk_poke(disk, journal_rig_segment_path(1), at + PAGE, slice_of(lost, PAGE));
    rig->durable = kept;
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK,
                 "the dropped batch is complete except for its header");
    journal_rig_free(rig);
}

/* A segment's header and first batch are lost, but the second batch survives and records the first
 * as durable. The simulator found this by losing two blocks of a short journal. */
Test(journal_recover, segment_with_a_zeroed_start_is_not_mistaken_for_a_free_one)
{
    struct journal_rig *rig = journal_rig_new(1);
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
    while (journal_usage(rig->j).segments_in_use < 2)
        journal_rig_append(rig, 1, 5000);
    journal_rig_append(rig, 1, 100);
    kill_now(rig);
    uint8_t zeros[3 * PAGE] = { 0 };
    fake_disk_poke(fake_io_disk(rig->fake), journal_rig_segment_path(2), 0,
                   slice_of(zeros, sizeof zeros));
    cr_assert_eq(journal_rig_open(rig), JOURNAL_E_CORRUPT);
    cr_assert(strstr(rig->recovery.error.message, "durable write "), "%s",
              rig->recovery.error.message);
    journal_rig_free(rig);
}

/* The newest batch, unacknowledged and only in the page cache, frees the older segments. A recovery
 * that crashes partway must not clear those segments and then lose that batch. */
Test(journal_recover, clears_nothing_before_the_chain_is_durable)
{
    for (uint64_t seed = 1; seed <= 200; seed++) {
        struct journal_rig *rig = journal_rig_new(seed);
        cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
        for (int i = 0; i < 6; i++)
            journal_rig_append(rig, 1, 7000);
        struct journal_rig_batch rewrite_all = {
            .hard = { .term = 2 }, .prev_index = 0, .term = 2, .count = 2, .payload_bytes = 7000
        };
        cr_assert_eq(journal_rig_write(rig, &rewrite_all), JOURNAL_OK);
        fake_io_crash(rig->fake, FAKE_CRASH_PROCESS);
        journal_rig_reboot(rig);
        fake_io_crash_at(rig->fake, 1 + seed % 40, FAKE_CRASH_POWER);
        enum journal_err err = journal_rig_open(rig);
        cr_assert(err == JOURNAL_OK || fake_io_is_dead(rig->fake));
        if (!fake_io_is_dead(rig->fake))
            fake_io_crash(rig->fake, FAKE_CRASH_POWER);
        journal_rig_reboot(rig);
        err = journal_rig_open(rig);
        cr_assert_eq(err, JOURNAL_OK, "seed %lu: %s", seed, rig->recovery.error.message);
        journal_rig_free(rig);
    }
}

/* I6: whatever recovery returns must be durable, even if it was read from the page cache. */
Test(journal_recover, syncs_what_it_read_from_the_page_cache)
{
    for (uint64_t seed = 1; seed <= 100; seed++) {
        struct journal_rig *rig = journal_rig_new(seed);
        cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
        journal_rig_append(rig, 2, 100);
        struct journal_rig_batch vote = { .hard = { .term = 5, .vote = 3 } };
        cr_assert_eq(journal_rig_write(rig, &vote), JOURNAL_OK);
        fake_io_crash(rig->fake, FAKE_CRASH_PROCESS);
        journal_rig_reboot(rig);
        cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
        fake_io_crash(rig->fake, FAKE_CRASH_POWER);
        journal_rig_reboot(rig);
        cr_assert_eq(journal_rig_open(rig), JOURNAL_OK); /* compares with the previous recovery */
        journal_rig_free(rig);
    }
}

Test(journal_recover, two_votes_in_one_term_are_corruption)
{
    struct journal_rig *rig = journal_rig_new(2);
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
    journal_rig_write_now(rig, &(struct journal_rig_batch){ .hard = { .term = 4, .vote = 2 } });
    journal_rig_close(rig);
    struct journal_owner owner = journal_owner_of(7, rig->incarnation);
    uint8_t page[PAGE];
    struct journal_page other = { .number = 99, .a = 4, .b = 3 };
    journal_page_encode(page, JOURNAL_PAGE_HARD, &owner, &other);
    fake_disk_poke(fake_io_disk(rig->fake), "journal/hard", 0, slice_of(page, PAGE));
    expect_corrupt(rig, "conflicting vote in a slot", 0);
    journal_rig_free(rig);
}

/* The slots duplicate the hard state in the newest batch, so any one copy is enough. */
Test(journal_recover, damaged_slot_is_rewritten)
{
    for (int slots = 1; slots <= 3; slots++) {
        struct journal_rig *rig = journal_rig_new(2);
        struct fake_disk *disk = fake_io_disk(rig->fake);
        cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
        journal_rig_write_now(rig, &(struct journal_rig_batch){ .hard = { .term = 4, .vote = 2 } });
        journal_rig_close(rig);
        for (uint64_t i = 0; i < 2; i++)
            if (slots & 1 << i)
                fake_disk_flip(disk, "journal/hard", i * PAGE + 60, 0x40);
        cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
        journal_rig_close(rig);
        struct journal_owner owner = journal_owner_of(7, rig->incarnation);
        for (uint64_t i = 0; i < 2; i++) {
            uint8_t page[PAGE];
            struct journal_page found = { 0 };
            fake_disk_peek(disk, "journal/hard", i * PAGE, page, PAGE);
            cr_assert_eq(journal_page_decode(page, JOURNAL_PAGE_HARD, &owner, &found),
                         JOURNAL_VERDICT_OK);
            cr_assert(found.a == 4 && found.b == 2);
        }
        journal_rig_free(rig);
    }
}

/* A slot is trusted even if its batch was torn, because the vote may have been cast. */
Test(journal_recover, slot_ahead_of_the_batches_is_trusted)
{
    struct journal_rig *rig = journal_rig_new(2);
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
    journal_rig_append(rig, 1, 100);
    journal_rig_close(rig);
    struct journal_owner owner = journal_owner_of(7, rig->incarnation);
    uint8_t page[PAGE];
    struct journal_page vote = { .number = 99, .a = 8, .b = 3 };
    journal_page_encode(page, JOURNAL_PAGE_HARD, &owner, &vote);
    fake_disk_poke(fake_io_disk(rig->fake), "journal/hard", PAGE, slice_of(page, PAGE));
    rig->durable.hard.term = 8;
    rig->durable.hard.vote = 3;
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
    journal_rig_free(rig);
}

/* Whatever the files contain, journal_open must succeed or return an error. */
Test(journal_recover, random_damage_never_trips_an_assert)
{
    for (uint64_t seed = 1; seed <= 150; seed++) {
        struct journal_rig *rig = journal_rig_filled(seed % 2 == 0);
        struct fake_disk *disk = fake_io_disk(rig->fake);
        struct prng prng = prng_seeded(seed);
        static const char *const paths[] = { "journal/00000001.seg", "journal/hard",
                                             "journal/mark" };
        for (uint64_t n = 1 + prng_below(&prng, 6); n > 0; n--) {
            const char *path = paths[prng_below(&prng, 3)];
            int64_t size = fake_disk_path_size(disk, path);
            if (size > 0)
                fake_disk_flip(disk, path,
                               prng_below(&prng, (uint64_t)size) / PAGE * PAGE +
                                   prng_below(&prng, 128),
                               (uint8_t)(1 + prng_below(&prng, 255)));
        }
        struct journal *j = NULL;
        struct journal_recovery r;
        enum journal_err err = journal_open(&j, &rig->options, rig->flushed, &r);
        cr_assert(err == JOURNAL_OK || err == JOURNAL_E_CORRUPT, "%s", journal_strerror(err));
        cr_assert(err != JOURNAL_OK || r.entry_count >= 6, "only the last batch may be lost");
        journal_recovery_done(&r);
        rig->j = j;
        journal_rig_free(rig);
    }
}

/* A segment header and its first batch are one write. If that batch is intact, an invalid header is
 * corruption, even though nothing records the batch as durable yet. */
Test(journal_recover, damaged_segment_header_is_corruption)
{
    struct journal_rig *rig = journal_rig_new(1);
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
    uint32_t near_max = (uint32_t)journal_batch_bytes_max(rig->j) - 64;
    journal_rig_append(rig, 1, near_max);
    journal_rig_append(rig, 1, near_max);
    kill_now(rig);
    fake_disk_flip(fake_io_disk(rig->fake), journal_rig_segment_path(2), 50, 0x04);
    expect_corrupt(rig, "header", 50);
    cr_assert(strstr(rig->recovery.error.message, "journal/00000002.seg, byte 0"), "%s",
              rig->recovery.error.message);
    journal_rig_free(rig);
}

/* The right number at the right offset is not enough: a batch must chain to the previous one. */
Test(journal_recover, batch_from_another_history_does_not_chain)
{
    struct journal_rig *rig = journal_rig_filled(false);
    struct journal_owner owner = journal_owner_of(7, rig->incarnation);
    uint8_t batch[PAGE] = { 0 };
    struct journal_batch_header next = { .number = 8,
                                         .generation = 1,
                                         .hard = { .term = 1 },
                                         .prev = { .term = 1, .index = 7 },
                                         .known_durable = 7,
                                         .prev_sum = 12345 };
    journal_batch_finalize(batch, &owner, &next);
    fake_disk_poke(fake_io_disk(rig->fake), journal_rig_segment_path(1), PAGE + 7 * 2 * PAGE,
                   slice_of(batch, PAGE));
    expect_corrupt(rig, "wrong previous checksum", 0);
    journal_rig_free(rig);
}

/* Recovery durably zeroes the free segments; see torn_clear. */
Test(journal_recover, zeroes_free_segments)
{
    for (uint64_t seed = 1; seed <= 50; seed++) {
        struct journal_rig *rig = journal_rig_new(seed);
        cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
        for (int i = 0; i < 30; i++) {
            journal_rig_append(rig, 1, 20000);
            journal_rig_flush(rig, rig->durable.last);
        }
        kill_now(rig);
        cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
        cr_assert_eq(journal_usage(rig->j).segments_in_use, 1);
        fake_io_crash(rig->fake, FAKE_CRASH_POWER);
        journal_rig_reboot(rig);
        int blank = 0;
        struct fake_disk *disk = fake_io_disk(rig->fake);
        uint32_t count = 0;
        for (uint32_t id = 1; fake_disk_path_size(disk, journal_rig_segment_path(id)) > 0; id++) {
            uint8_t pages[2 * PAGE];
            fake_disk_peek(disk, journal_rig_segment_path(id), 0, pages, sizeof pages);
            blank += journal_is_zero(pages, sizeof pages);
            count++;
        }
        cr_assert_geq(count, 2);
        cr_assert_eq(blank, (int)count - 1, "seed %lu", seed);
        journal_rig_free(rig);
    }
}

/* The number of reads must not depend on the number of batches, or it would dominate a long
 * recovery. */
Test(journal_recover, reads_each_segment_once)
{
    uint64_t reads[2];
    for (int i = 0; i < 2; i++) {
        struct journal_rig *rig = journal_rig_new(1);
        cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
        for (int batches = i == 0 ? 2 : 12; batches > 0; batches--)
            journal_rig_append(rig, 1, 100);
        kill_now(rig);
        uint64_t before = fake_io_count(rig->fake, FAKE_IO_READ);
        cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
        reads[i] = fake_io_count(rig->fake, FAKE_IO_READ) - before;
        journal_rig_free(rig);
    }
    cr_assert_eq(reads[0], reads[1], "%lu for two batches, %lu for twelve", reads[0], reads[1]);
}

/* A write that landed after recovery had read the segment could overwrite a later batch (I6). */
Test(journal_recover, waits_for_the_last_write_of_a_killed_process)
{
    static uint8_t zeros[2 * PAGE], batch[2 * PAGE];
    struct journal_rig *rig = journal_rig_filled(false);
    struct fake_disk *disk = fake_io_disk(rig->fake);
    const char *path = journal_rig_segment_path(1);
    const uint64_t last = PAGE + 6 * sizeof batch;
    fake_disk_peek(disk, path, last, batch, sizeof batch);
    fake_disk_poke(disk, path, last, slice_of(zeros, sizeof zeros));
    int dir_fd = fake_disk_open_dir(disk, rig->root_fd, "journal", false);
    int fd = fake_disk_open(disk, dir_fd, strchr(path, '/') + 1, false, false);
    fake_disk_write_late(disk, fd, slice_of(batch, sizeof batch), last);
    fake_disk_close(disk, fd);
    fake_disk_close(disk, dir_fd);
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK); /* checks that all seven batches are there */
    journal_rig_free(rig);
}
