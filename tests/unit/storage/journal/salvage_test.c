#include <criterion/criterion.h>
#include <errno.h>

#include "base/assert.h"
#include "base/checksum.h"
#include "storage/journal/format.h"
#include "tests/support/journal_rig.h"

/* Tests damage below the durable watermark. The journal continues with the entries that still
 * verify, and never loses the term and vote. */

enum { PAGE = JOURNAL_ALIGN_BYTES, BATCHES = 6, BATCH_PAGES = 2 };

static struct raft_hard_state hard_before;

/* Writes two hard states, then BATCHES batches of one entry and two pages each, to segment 1. */
static struct journal_rig *journal_rig_filled(uint64_t seed)
{
    struct journal_rig *rig = journal_rig_new(seed);
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
    journal_rig_write_now(rig, &(struct journal_rig_batch){ .hard = { .term = 4, .vote = 1 } });
    journal_rig_write_now(rig, &(struct journal_rig_batch){ .hard = { .term = 5, .vote = 2 } });
    for (int i = 0; i < BATCHES; i++) {
        journal_rig_append(rig, 1, 5000);
    }
    hard_before = rig->durable.hard;
    journal_rig_close(rig);
    return rig;
}

static uint64_t batch_at(uint64_t i)
{
    return (3 + i * BATCH_PAGES) * PAGE;
}

/* Opens the journal with salvage, checks that the recovered entries are a prefix of the model, and
 * truncates the model to match. */
static enum journal_err salvage(struct journal_rig *rig)
{
    rig->options.salvage = true;
    enum journal_err err = journal_open(&rig->j, &rig->options, rig->flushed, &rig->recovery);
    rig->options.salvage = false;
    if (err == JOURNAL_OK) {
        const struct journal_recovery *r = &rig->recovery;
        rig->durable.last = rig->flushed.index + r->entry_count;
        for (size_t i = 0; i < r->entry_count; i++) {
            uint64_t index = rig->flushed.index + 1 + i;
            cr_assert_eq(r->entries[i].pos.index, index);
            cr_assert_eq(checksum(r->entries[i].bytes, 0), rig->durable.sums[index]);
        }
        cr_assert_leq(r->hard.commit, rig->durable.last);
        rig->durable.hard = r->hard;
    }
    journal_recovery_done(&rig->recovery);
    return err;
}

static void expect_usable(struct journal_rig *rig)
{
    cr_assert_eq(rig->durable.hard.term, hard_before.term);
    cr_assert_eq(rig->durable.hard.vote, hard_before.vote);
    journal_rig_append(rig, 2, 5000);
    fake_io_crash(rig->fake, FAKE_CRASH_POWER);
    journal_rig_reboot(rig);
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK, "%s", rig->recovery.error.message);
    for (int i = 0; i < 30; i++) {
        journal_rig_append(rig, 1, 5000);
        journal_rig_flush(rig, rig->durable.last);
    }
    journal_rig_close(rig);
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK, "%s", rig->recovery.error.message);
}

Test(journal_salvage, the_end_is_known_unless_the_newest_write_is_damaged)
{
    for (uint64_t batch = 0; batch < BATCHES; batch++) {
        struct journal_rig *rig = journal_rig_filled(1 + batch);
        struct journal_end end;
        fake_disk_flip(fake_io_disk(rig->fake), journal_rig_segment_path(1), batch_at(batch) + 777,
                       8);
        enum journal_err err = journal_find_end(&rig->options, false, &end);
        cr_assert_eq(err, batch == BATCHES - 1 ? JOURNAL_E_CORRUPT : JOURNAL_OK);
        cr_assert(err != JOURNAL_OK || (end.pos.index == BATCHES && !end.is_torn));
        cr_assert_eq(journal_find_end(&rig->options, true, &end), JOURNAL_OK);
        cr_assert_eq(end.hard.term, 0, "nothing has been set aside");
        cr_assert_eq(salvage(rig), JOURNAL_OK);
        cr_assert_eq(journal_find_end(&rig->options, true, &end), err);
        cr_assert(err != JOURNAL_OK || (end.pos.index == BATCHES && end.hard.vote == 2));
        journal_rig_free(rig);
    }
}

Test(journal_salvage, keeps_entries_before_a_damaged_page)
{
    for (uint64_t page = 0; page < 3 + BATCHES * BATCH_PAGES; page++) {
        if (page == 1 || page == 2)
            continue; /* no entries, so the chain need not reach them */
        struct journal_rig *rig = journal_rig_filled(1 + page);
        fake_disk_flip(fake_io_disk(rig->fake), journal_rig_segment_path(1), page * PAGE + 77,
                       0x08);
        cr_assert_eq(journal_rig_open(rig), JOURNAL_E_CORRUPT, "page %lu", page);
        cr_assert_eq(salvage(rig), JOURNAL_OK, "page %lu: %s", page, rig->recovery.error.message);
        cr_assert(rig->recovery.salvaged);
        cr_assert_gt(strlen(rig->recovery.error.message), 20);
        /* A damaged segment header loses all of the segment's batches. */
        cr_assert_eq(rig->durable.last, page < 3 ? 0 : (page - 3) / BATCH_PAGES, "page %lu", page);
        expect_usable(rig);
        journal_rig_free(rig);
    }
}

/* A member votes in term 5 and then loses its entire journal, while its store is empty or also
 * lost. If it were treated as a new member, it could vote in term 5 again. */
Test(journal_salvage, missing_journal_is_corruption_if_it_must_exist)
{
    struct journal_rig *rig = journal_rig_new(31);
    rig->options.must_exist = true;
    cr_assert_eq(journal_rig_open(rig), JOURNAL_E_CORRUPT);
    cr_assert(strstr(rig->recovery.error.message, "journal is missing"), "%s",
              rig->recovery.error.message);
    cr_assert_eq(salvage(rig), JOURNAL_E_CORRUPT, "the vote is unknown");
    cr_assert_eq(journal_rig_open(rig), JOURNAL_E_CORRUPT,
                 "a failed open must not create a journal");
    rig->options.must_exist = false;
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
    journal_rig_close(rig);
    rig->options.must_exist = true;
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK, "an empty journal counts as existing: %s",
                 rig->recovery.error.message);
    journal_rig_free(rig);
}

Test(journal_salvage, intact_journal_opens_normally)
{
    struct journal_rig *rig = journal_rig_filled(1);
    rig->options.salvage = true;
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
    cr_assert_not(rig->recovery.salvaged);
    journal_rig_free(rig);
}

/* The store was lost and recreated, but the journal no longer holds the start of the log. */
Test(journal_salvage, drops_a_log_that_does_not_continue_a_blank_store)
{
    struct journal_rig *rig = journal_rig_filled(1);
    rig->flushed = (struct raft_pos){ .term = 5, .index = 4 };
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
    for (int i = 0; i < 30; i++) {
        journal_rig_append(rig, 1, 5000);
        journal_rig_flush(rig, rig->durable.last);
    }
    hard_before = rig->durable.hard;
    journal_rig_close(rig);
    rig->flushed = (struct raft_pos){ 0 };
    cr_assert_eq(journal_rig_open(rig), JOURNAL_E_CORRUPT);
    cr_assert_eq(salvage(rig), JOURNAL_OK, "%s", rig->recovery.error.message);
    cr_assert(rig->recovery.salvaged);
    cr_assert_eq(rig->durable.last, 0);
    expect_usable(rig);
    journal_rig_free(rig);
}

Test(journal_salvage, keeps_a_complete_log_for_a_blank_store)
{
    struct journal_rig *rig = journal_rig_filled(1);
    cr_assert_eq(salvage(rig), JOURNAL_OK);
    cr_assert_not(rig->recovery.salvaged);
    cr_assert_eq(rig->durable.last, BATCHES);
    journal_rig_free(rig);
}

/* The reset's snapshot is gone, so the store's state is kept and the whole log is dropped. */
Test(journal_salvage, drops_a_reset_without_its_snapshot)
{
    struct journal_rig *rig = journal_rig_filled(1);
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
    journal_rig_write_now(rig,
                          &(struct journal_rig_batch){ .hard = { .term = 6, .vote = 3 },
                                                       .prev_index = 100,
                                                       .term = 6,
                                                       .count = 2,
                                                       .reset = JOURNAL_RESET_DROP,
                                                       .reset_pos = { .term = 6, .index = 100 } });
    hard_before = rig->durable.hard;
    journal_rig_close(rig);
    rig->snapshot = (struct raft_pos){ 0 };
    rig->flushed = (struct raft_pos){ .term = 5, .index = 3 };
    cr_assert_eq(journal_rig_open(rig), JOURNAL_E_CORRUPT);
    cr_assert_eq(salvage(rig), JOURNAL_OK, "%s", rig->recovery.error.message);
    cr_assert_eq(rig->durable.last, 3);
    expect_usable(rig);
    journal_rig_free(rig);
}

/* ---- the vote ---- */

static void slot_damage(struct journal_rig *rig, uint64_t slot)
{
    fake_disk_flip(fake_io_disk(rig->fake), "journal/hard", slot * PAGE + 60, 0x40);
}

Test(journal_salvage, vote_is_recovered_from_both_slots_or_the_newest_header)
{
    static const struct {
        bool slot_is_bad[2];
        bool newest_is_bad;
        enum journal_err err;
    } cases[] = {
        { { false, false }, false, JOURNAL_OK },      { { false, false }, true, JOURNAL_OK },
        { { true, false }, false, JOURNAL_OK },       { { false, true }, false, JOURNAL_OK },
        { { true, true }, false, JOURNAL_OK },        { { true, false }, true, JOURNAL_E_CORRUPT },
        { { false, true }, true, JOURNAL_E_CORRUPT }, { { true, true }, true, JOURNAL_E_CORRUPT },
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct journal_rig *rig = journal_rig_filled(1);
        struct fake_disk *disk = fake_io_disk(rig->fake);
        fake_disk_flip(disk, journal_rig_segment_path(1), batch_at(2) + 5000, 1);
        for (uint64_t slot = 0; slot < 2; slot++)
            if (cases[i].slot_is_bad[slot])
                slot_damage(rig, slot);
        if (cases[i].newest_is_bad)
            fake_disk_flip(disk, journal_rig_segment_path(1), batch_at(BATCHES - 1) + 50, 1);
        cr_assert_eq(salvage(rig), cases[i].err, "case %zu: %s", i, rig->recovery.error.message);
        if (cases[i].err == JOURNAL_OK) {
            expect_usable(rig);
        } else {
            cr_assert(strstr(rig->recovery.error.message, "vote is lost"), "%s",
                      rig->recovery.error.message);
            cr_assert_eq(salvage(rig), JOURNAL_E_CORRUPT, "nothing must have changed");
        }
        journal_rig_free(rig);
    }
}

Test(journal_salvage, missing_journal_means_the_vote_is_lost)
{
    struct journal_rig *rig = journal_rig_new(1);
    rig->flushed = (struct raft_pos){ .term = 5, .index = 9 };
    cr_assert_eq(salvage(rig), JOURNAL_E_CORRUPT);
    cr_assert(strstr(rig->recovery.error.message, "vote is lost"), "%s",
              rig->recovery.error.message);
    journal_rig_free(rig);
}

Test(journal_salvage, conflicting_votes_cannot_be_salvaged)
{
    struct journal_rig *rig = journal_rig_filled(1);
    struct journal_owner owner = journal_owner_of(7, rig->incarnation);
    uint8_t page[PAGE];
    struct journal_page other = { .number = 99, .a = 5, .b = 3 };
    journal_page_encode(page, JOURNAL_PAGE_HARD, &owner, &other);
    fake_disk_poke(fake_io_disk(rig->fake), "journal/hard", PAGE, slice_of(page, PAGE));
    cr_assert_eq(salvage(rig), JOURNAL_E_CORRUPT);
    cr_assert(strstr(rig->recovery.error.message, "in doubt"), "%s", rig->recovery.error.message);
    journal_rig_free(rig);
}

/* ---- files ---- */

Test(journal_salvage, continues_without_a_missing_or_truncated_segment)
{
    for (int kind = 0; kind < 4; kind++) {
        struct journal_rig *rig = journal_rig_filled(1);
        cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
        for (int i = 0; i < 12; i++)
            journal_rig_append(rig, 1, 7000);
        hard_before = rig->durable.hard;
        journal_rig_close(rig);
        struct io *io = fake_io_io(rig->fake);
        int dir_fd = io->ops->dir_open(io, rig->root_fd, "journal", 0);
        const char *name = kind < 2 ? "00000001.seg" : "00000003.seg";
        cr_assert_eq(io->ops->file_remove(io, dir_fd, name), 0);
        if (kind % 2 == 1) {
            uint8_t byte = 1;
            int fd = io->ops->file_open(io, dir_fd, name, IO_OPEN_CREATE);
            cr_assert_eq(io->ops->file_write_now(io, fd, slice_of(&byte, 1), 100), 0);
            io->ops->file_close(io, fd);
        }
        io->ops->file_close(io, dir_fd);
        cr_assert_eq(journal_rig_open(rig), JOURNAL_E_CORRUPT);
        cr_assert_eq(salvage(rig), JOURNAL_OK, "kind %d: %s", kind, rig->recovery.error.message);
        expect_usable(rig);
        journal_rig_free(rig);
    }
}

Test(journal_salvage, repeated_salvage_does_not_grow_the_journal)
{
    struct journal_rig *rig = journal_rig_filled(1);
    for (int i = 0; i < 50; i++) {
        cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
        journal_rig_append(rig, 3, 5000);
        journal_rig_append(rig, 3, 5000);
        journal_rig_close(rig);
        struct fake_disk *disk = fake_io_disk(rig->fake);
        uint32_t id = 1;
        while (fake_disk_path_size(disk, journal_rig_segment_path(id)) <= 0)
            id++;
        for (uint32_t each = id; each < id + 4; each++)
            if (fake_disk_path_size(disk, journal_rig_segment_path(each)) > 0)
                fake_disk_flip(disk, journal_rig_segment_path(each), 2 * PAGE + 100, 0xff);
        cr_assert_eq(salvage(rig), JOURNAL_OK, "%s", rig->recovery.error.message);
        cr_assert_leq(id, 8);
        journal_rig_close(rig);
    }
    journal_rig_free(rig);
}

/* If the valid entries exceed one batch, the leader resends the rest. */
Test(journal_salvage, keeps_as_many_entries_as_fit_in_one_batch)
{
    struct journal_rig *rig = journal_rig_filled(1);
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
    for (int i = 0; i < 15; i++)
        journal_rig_append(rig, 1, 6000);
    hard_before = rig->durable.hard;
    journal_rig_close(rig);
    struct fake_disk *disk = fake_io_disk(rig->fake);
    uint32_t newest = 1;
    while (fake_disk_path_size(disk, journal_rig_segment_path(newest + 1)) > 0)
        newest++;
    uint8_t zeros[PAGE] = { 0 };
    uint32_t id = newest;
    for (; id > 1; id--) {
        uint8_t page[PAGE];
        fake_disk_peek(disk, journal_rig_segment_path(id), 0, page, PAGE);
        if (!journal_is_zero(page, PAGE))
            break;
    }
    fake_disk_poke(disk, journal_rig_segment_path(id), PAGE, slice_of(zeros, PAGE));
    cr_assert_eq(salvage(rig), JOURNAL_OK, "%s", rig->recovery.error.message);
    cr_assert_gt(rig->durable.last, 7);
    expect_usable(rig);
    journal_rig_free(rig);
}

/* ---- crashes and I/O errors during salvage ---- */

Test(journal_salvage, slow_crash_at_any_step_preserves_the_vote)
{
    static const enum fake_crash kinds[] = { FAKE_CRASH_PROCESS, FAKE_CRASH_POWER };
    for (uint64_t nth = 1; nth <= 400; nth++) {
        struct journal_rig *rig = journal_rig_filled(nth);
        fake_disk_flip(fake_io_disk(rig->fake), journal_rig_segment_path(1), batch_at(3) + 10, 1);
        fake_io_crash_at(rig->fake, nth / 2, kinds[nth % 2]);
        enum journal_err err = salvage(rig);
        bool died = fake_io_is_dead(rig->fake);
        cr_assert(err == JOURNAL_OK || died, "step %lu: %s", nth / 2, rig->recovery.error.message);
        if (!died)
            fake_io_crash(rig->fake, FAKE_CRASH_POWER);
        journal_rig_reboot(rig);
        cr_assert_eq(salvage(rig), JOURNAL_OK, "step %lu: %s", nth / 2,
                     rig->recovery.error.message);
        cr_assert_eq(rig->durable.last, 3);
        expect_usable(rig);
        journal_rig_free(rig);
    }
}

Test(journal_salvage, slow_failure_at_any_step_is_reported)
{
    static const enum fake_io_kind kinds[] = { FAKE_IO_WRITE, FAKE_IO_SYNC, FAKE_IO_DIR_OP };
    int reported = 0;
    for (size_t k = 0; k < 3; k++) {
        for (uint64_t nth = 1; nth <= 30; nth++) {
            struct journal_rig *rig = journal_rig_filled(nth);
            fake_disk_flip(fake_io_disk(rig->fake), journal_rig_segment_path(1), batch_at(3) + 10,
                           1);
            fake_io_fail(rig->fake, kinds[k], nth, ENOSPC);
            enum journal_err err = salvage(rig);
            cr_assert(err == JOURNAL_OK || err == JOURNAL_E_NOSPACE || err == JOURNAL_E_IO, "%s",
                      journal_strerror(err));
            reported += err != JOURNAL_OK;
            journal_rig_close(rig);
            fake_io_fail(rig->fake, kinds[k], 0, 0);
            cr_assert_eq(salvage(rig), JOURNAL_OK, "%s", rig->recovery.error.message);
            cr_assert_eq(rig->durable.hard.vote, hard_before.vote);
            journal_rig_free(rig);
        }
    }
    cr_assert_gt(reported, 10);
}

/* Whatever the files contain, salvage must return an error or preserve the vote. */
Test(journal_salvage, slow_random_damage_never_trips_an_assert)
{
    int saved = 0;
    for (uint64_t seed = 1; seed <= 300; seed++) {
        struct journal_rig *rig = journal_rig_filled(seed);
        struct fake_disk *disk = fake_io_disk(rig->fake);
        struct prng prng = prng_seeded(seed);
        static const char *const paths[] = { "journal/00000001.seg", "journal/00000002.seg",
                                             "journal/hard", "journal/mark" };
        for (uint64_t n = 1 + prng_below(&prng, 6); n > 0; n--) {
            const char *path = paths[prng_below(&prng, 4)];
            int64_t size = fake_disk_path_size(disk, path);
            if (size > 0)
                fake_disk_flip(disk, path,
                               prng_below(&prng, (uint64_t)size) / PAGE * PAGE +
                                   prng_below(&prng, 128),
                               (uint8_t)(1 + prng_below(&prng, 255)));
        }
        enum journal_err err = salvage(rig);
        cr_assert(err == JOURNAL_OK || err == JOURNAL_E_CORRUPT, "%s", journal_strerror(err));
        if (err == JOURNAL_OK) {
            saved++;
            cr_assert_eq(rig->durable.hard.term, hard_before.term, "seed %lu", seed);
            cr_assert_eq(rig->durable.hard.vote, hard_before.vote, "seed %lu", seed);
        }
        journal_rig_free(rig);
    }
    cr_assert_gt(saved, 150);
}

/* ---- journal.lost ---- */

/* Damages and salvages a journal, then undoes the damage in journal.lost. *ret_all is the original
 * contents. */
static struct journal_rig *journal_rig_set_aside(uint64_t seed, struct journal_rig_state *ret_all)
{
    struct journal_rig *rig = journal_rig_filled(seed);
    *ret_all = rig->durable;
    struct fake_disk *disk = fake_io_disk(rig->fake);
    fake_disk_flip(disk, journal_rig_segment_path(1), batch_at(2) + 10, 1);
    cr_assert_eq(salvage(rig), JOURNAL_OK, "%s", rig->recovery.error.message);
    cr_assert_eq(rig->durable.last, 2);
    journal_rig_close(rig);
    fake_disk_flip(disk, "journal.lost/00000001.seg", batch_at(2) + 10, 1);
    return rig;
}

static enum journal_err restore(struct journal_rig *rig, bool *ret_restored)
{
    return journal_quarantine_undo(fake_io_io(rig->fake), rig->root_fd, ret_restored);
}

Test(journal_quarantine, is_restored_unchanged)
{
    struct journal_rig_state all;
    struct journal_rig *rig = journal_rig_set_aside(1, &all);
    bool restored;
    cr_assert_eq(restore(rig, &restored), JOURNAL_OK);
    cr_assert(restored);
    rig->durable = all;
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK, "%s", rig->recovery.error.message);
    journal_rig_close(rig);
    cr_assert_eq(restore(rig, &restored), JOURNAL_OK);
    cr_assert_not(restored, "there is nothing left to restore");
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
    journal_rig_free(rig);
}

/* If the journal is damaged again during repair, journal.lost stays the first copy, which is the
 * complete one. */
Test(journal_quarantine, keeps_the_first_copy)
{
    struct journal_rig_state all;
    struct journal_rig *rig = journal_rig_set_aside(1, &all);
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK);
    journal_rig_append(rig, 1, 5000);
    journal_rig_append(rig, 1, 5000);
    journal_rig_close(rig);
    fake_disk_flip(fake_io_disk(rig->fake), journal_rig_segment_path(1), 2 * PAGE + 100, 0xff);
    cr_assert_eq(salvage(rig), JOURNAL_OK, "%s", rig->recovery.error.message);
    journal_rig_close(rig);
    bool restored;
    cr_assert_eq(restore(rig, &restored), JOURNAL_OK);
    cr_assert(restored);
    rig->durable = all;
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK, "%s", rig->recovery.error.message);
    journal_rig_free(rig);
}

Test(journal_quarantine, cannot_be_restored_after_removal)
{
    struct journal_rig_state all;
    struct journal_rig *rig = journal_rig_set_aside(1, &all);
    cr_assert_eq(journal_quarantine_remove(fake_io_io(rig->fake), rig->root_fd), JOURNAL_OK);
    bool restored;
    cr_assert_eq(restore(rig, &restored), JOURNAL_OK);
    cr_assert_not(restored);
    cr_assert_eq(journal_rig_open(rig), JOURNAL_OK, "%s", rig->recovery.error.message);
    journal_rig_free(rig);
}

/* Takes up to 2,200 calls, because two directories are emptied name by name. */
Test(journal_quarantine, restore_survives_a_crash_at_any_step)
{
    for (uint64_t step = 0; step <= 2200; step += step < 20 || step > 1020 ? 1 : 97) {
        struct journal_rig_state all;
        struct journal_rig *rig = journal_rig_set_aside(step, &all);
        fake_io_crash_at(rig->fake, step, step % 2 ? FAKE_CRASH_POWER : FAKE_CRASH_PROCESS);
        bool restored;
        IGNORE(restore(rig, &restored), "it may crash");
        bool died = fake_io_is_dead(rig->fake);
        if (!died)
            fake_io_crash(rig->fake, FAKE_CRASH_POWER);
        journal_rig_reboot(rig);
        cr_assert_eq(restore(rig, &restored), JOURNAL_OK);
        rig->durable = all;
        cr_assert_eq(journal_rig_open(rig), JOURNAL_OK, "step %lu: %s", step,
                     rig->recovery.error.message);
        journal_rig_free(rig);
        if (!died)
            return;
    }
    cr_assert_fail("the restore takes more steps than were tested");
}
