#include "backup/restore/etcd_log.h"

#include <criterion/criterion.h>
#include <stdlib.h>

#include "backup/restore/directory.h"
#include "rpc/loop/loop.h"
#include "tests/support/wal_maker.h"

enum { SECTOR_BYTES = 512 };

static char dir[] = "/tmp/holdfast-wal-XXXXXX";
static struct loop *loop;
static struct wal_maker maker;
static struct etcd_log wal;
static struct error error;

/* Returns the record's offset. */
static size_t entry_add(uint64_t term, uint64_t index)
{
    uint8_t data[2 * SECTOR_BYTES];
    memset(data, 'x', sizeof data);
    return wal_maker_entry(&maker, (struct etcd_entry){ .pos = { .term = term, .index = index },
                                                        .data = slice_of(data, sizeof data) });
}

static bool read_after(uint64_t applied_index)
{
    wal_maker_save(&maker, dir);
    etcd_log_done(&wal);
    return etcd_log_read(&wal, loop_io(loop), dir, applied_index, &error);
}

/* Entries 1 and 2 of term 1, of which the first is known to be committed. */
static void setup(void)
{
    const struct loop_options options = loop_options_offline(1);
    cr_assert_not_null(mkdtemp(dir));
    cr_assert_eq(loop_open(&loop, &options, &error), LOOP_OK);
    wal_maker_begin(&maker);
    entry_add(1, 1);
    entry_add(1, 2);
    wal_maker_hard(&maker, 1, 3, 1);
}

static void done(void)
{
    etcd_log_done(&wal);
    loop_close(loop);
    directory_remove(dir);
}

TestSuite(etcd_log, .init = setup, .fini = done);

Test(etcd_log, has_the_vote_and_uncommitted_entries)
{
    cr_assert(read_after(1), "%s", error.message);
    cr_assert(wal.member_id == 1 && wal.cluster_id == 2 && wal.applied.term == 1);
    cr_assert(wal.hard.term == 1 && wal.hard.vote == 3 && wal.hard.commit == 1);
    cr_assert_eq(wal.entry_count, 1);
    cr_assert_eq(etcd_log_entry(&wal, 0).pos.index, 2);
}

Test(etcd_log, an_entry_replaces_all_from_its_index)
{
    entry_add(1, 3);
    wal_maker_save(&maker, dir);
    wal_maker_begin(&maker);
    entry_add(2, 2);
    cr_assert(read_after(1));
    cr_assert_eq(wal.entry_count, 1);
    cr_assert_eq(etcd_log_entry(&wal, 0).pos.term, 2);
    cr_assert(read_after(2));
    cr_assert(wal.entry_count == 0 && wal.applied.term == 2);
    cr_assert(read_after(3));
    cr_assert_eq(wal.applied.term, 0);
}

Test(etcd_log, a_snapshot_counts_once_it_is_committed)
{
    wal_maker_snapshot(&maker, 2, 9, 0);
    cr_assert(read_after(1));
    cr_assert(wal.snapshot.index == 0 && wal.entry_count == 1);
    entry_add(2, 10);
    cr_assert_not(read_after(1));
    wal_maker_hard(&maker, 2, 0, 9);
    cr_assert(read_after(1));
    cr_assert(wal.snapshot.index == 9 && wal.entry_count == 0);
    cr_assert(read_after(9));
    cr_assert(wal.applied.term == 2 && wal.entry_count == 1);
}

Test(etcd_log, a_snapshot_replaces_conflicting_entries)
{
    entry_add(1, 3);
    wal_maker_snapshot(&maker, 2, 2, 0);
    wal_maker_hard(&maker, 2, 0, 2);
    cr_assert(read_after(2));
    cr_assert(wal.applied.term == 2 && wal.entry_count == 0);
}

Test(etcd_log, a_torn_write_is_dropped_only_at_the_end)
{
    size_t torn = (entry_add(1, 3) / SECTOR_BYTES + 1) * SECTOR_BYTES;
    memset(maker.file + torn, 0, maker.size - torn);
    cr_assert(read_after(1), "%s", error.message);
    cr_assert_eq(wal.entry_count, 1);
    wal_maker_hard(&maker, 1, 3, 3);
    cr_assert_not(read_after(1));
}

Test(etcd_log, no_flipped_bit_loses_a_record)
{
    size_t begin = entry_add(1, 3);
    wal_maker_hard(&maker, 4, 5, 2);
    for (size_t at = begin; at < maker.size; at = at == begin + 32 ? maker.size - 40 : at + 1) {
        for (unsigned bit = 0; bit < 8; bit++) {
            maker.file[at] ^= (uint8_t)(1u << bit);
            cr_assert(!read_after(1) || (wal.entry_count == 2 && wal.hard.vote == 5 &&
                                         etcd_log_entry(&wal, 1).pos.term == 1),
                      "byte %zu of %zu, bit %u", at - begin, maker.size - begin, bit);
            maker.file[at] ^= (uint8_t)(1u << bit);
        }
    }
}

Test(etcd_log, zeros_before_other_records_are_damage)
{
    size_t at = entry_add(1, 3);
    entry_add(1, 4);
    memset(maker.file + at, 0, SECTOR_BYTES);
    cr_assert_not(read_after(1));
}

Test(etcd_log, a_missing_file_is_damage)
{
    wal_maker_save(&maker, dir);
    wal_maker_begin(&maker);
    wal_maker_hard(&maker, 2, 1, 1);
    wal_maker_begin(&maker);
    cr_assert_not(read_after(1));
}
