/* Tests what becomes of dead rows: they stop counting at once, and their space follows later. */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "storage/store/write.h"
#include "storage/tree/key_block_format.h"
#include "tests/support/store_rig.h"
#include "tests/unit/storage/blocks_check.h"
#include "tests/unit/storage/disk_calls.h"

enum : uint32_t { KEYS_MAX = 40000, VALUE_BYTES_MAX = 8000 };

static struct store_rig rig;
static int64_t revision = 1;
static struct kv_record newest[KEYS_MAX]; /* only the numbers are valid */
static const char *prefix = "key";
static size_t value_bytes = 200;
static bool lacks_disk_space;

static void setup(void)
{
    store_rig_init_in(&rig, "/var/tmp"); /* one test is too large for a container's /dev/shm */
    cr_assert_eq(store_rig_open(&rig), STORE_OK, "%s", rig.error.message);
}

static void teardown(void)
{
    store_rig_done(&rig);
}

TestSuite(collect, .init = setup, .fini = teardown);

static struct store_flush flush(const struct memtable *memtable, bool compacts, bool reclaims)
{
    struct store_flush f = store_rig_flush_of(&rig, memtable, nullptr, 0);
    f.state.revision = revision;
    f.state.compact_revision = compacts ? revision : f.state.compact_revision;
    f.reclaim = reclaims;
    f.lacks_disk_space = lacks_disk_space;
    cr_assert_eq(store_rig_flush(&rig, &f), STORE_OK);
    return f;
}

/* Goes one revision further, so that no tombstone is kept. */
static void compact(void)
{
    revision++;
    cr_assert_not(flush(nullptr, true, false).compaction_pending);
}

/* Every word of a value identifies its revision, and no value can be compressed. */
static uint64_t value_word(int64_t main, size_t at)
{
    return checksum_u64((uint64_t)main, at);
}

/* Puts or deletes every stride-th key in [first, end). */
static void keys_change(uint32_t first, uint32_t end, uint32_t stride, bool deletes)
{
    static uint8_t value[VALUE_BYTES_MAX];
    struct memtable *memtable = memtable_new(hash_seed_fixed(1));
    for (uint32_t i = first; i < end; i += stride) {
        char text[16];
        struct slice key = slice_of(text, (size_t)snprintf(text, sizeof text, "%s%05u", prefix, i));
        struct kv_revision mod = { .main = ++revision };
        for (size_t at = 0; at < value_bytes; at += 8)
            put_le64(value + at, value_word(revision, at));
        struct kv_record record = deletes
                                      ? store_rig_tombstone(key, mod)
                                      : store_rig_record(key, slice_of(value, value_bytes), mod);
        if (!deletes && newest[i].version > 0) {
            record.create_revision = newest[i].create_revision;
            record.version = newest[i].version + 1;
            record.checksum = kv_record_checksum(&record);
        }
        newest[i] = record;
        ASSERT(memtable_insert(memtable, &record));
    }
    flush(memtable, false, false);
    memtable_unref(memtable);
}

static MDB_txn *reader(void)
{
    MDB_txn *txn;
    cr_assert_eq(mdb_txn_begin(rig.store->env, nullptr, MDB_RDONLY, &txn), MDB_SUCCESS);
    return txn;
}

static struct blocks_stats stats(bool of_keys)
{
    MDB_txn *txn = reader();
    struct blocks_stats s = of_keys ? blocks_check_keys(txn, rig.store->trees.key.blocks)
                                    : blocks_check_records(txn, rig.store->trees.rev);
    mdb_txn_abort(txn);
    return s;
}

static int file_get(void)
{
    int fd;
    cr_assert_eq(mdb_env_get_fd(rig.store->env, &fd), MDB_SUCCESS);
    return fd;
}

/* ---- the size in use ---- */

/* Otherwise a compaction would not end a NOSPACE alarm. */
Test(collect, the_size_in_use_falls_before_any_block_is_rewritten)
{
    keys_change(0, 20000, 1, false);
    uint64_t once = store_usage(rig.store).in_use_bytes;
    keys_change(0, 20000, 4, false);
    cr_assert_gt(store_usage(rig.store).in_use_bytes, once + once / 5);
    uint32_t block_count = stats(false).block_count;
    compact();
    cr_assert_eq(stats(false).block_count, block_count);
    cr_assert_lt(store_usage(rig.store).in_use_bytes, once + once / 50);
}

Test(collect, a_compaction_rewrites_blocks_that_are_mostly_dead)
{
    keys_change(0, KEYS_MAX, 1, false);
    struct blocks_stats once[] = { stats(false), stats(true) };
    for (uint32_t first = 1; first < 4; first++)
        keys_change(first, KEYS_MAX, 4, true);
    compact();
    for (int of_keys = 0; of_keys < 2; of_keys++) {
        cr_assert_eq(stats(of_keys).row_count, KEYS_MAX / 4);
        cr_assert_leq(stats(of_keys).block_count, once[of_keys].block_count / 3 + 1);
    }
}

/* ---- a full disk ---- */

Test(collect, a_compaction_leaves_little_garbage_if_disk_space_is_low)
{
    keys_change(0, 20000, 1, false);
    uint32_t block_count = stats(false).block_count;
    keys_change(0, 20000, 4, false);
    lacks_disk_space = true;
    compact();
    cr_assert_leq(stats(false).block_count, block_count + 1);
}

static uint64_t written_bytes;

static bool on_call(struct disk_call call)
{
    written_bytes += call.size;
    return false;
}

/* Fences and the slack of pages take a fifth of these blocks, and no rewrite changes that. */
Test(collect, full_blocks_of_long_keys_are_not_rewritten_again)
{
    struct memtable *memtable = memtable_new(hash_seed_fixed(1));
    for (int i = 0; i < 8000; i++) {
        uint8_t key[440];
        revision++;
        for (size_t at = 0; at < sizeof key; at += 8)
            put_le64(key + at, value_word(revision, at));
        struct kv_record record = store_rig_record(slice_of(key, sizeof key), slice_of_text("v"),
                                                   (struct kv_revision){ .main = revision });
        ASSERT(memtable_insert(memtable, &record));
    }
    flush(memtable, false, false);
    memtable_unref(memtable);
    lacks_disk_space = true;
    compact();
    disk_calls_watch(on_call);
    compact();
    cr_assert(written_bytes > 0 && written_bytes < BLOCK_TREE_BYTES_MAX);
}

/* These blocks end at their limit of pieces, with a tenth of their space unused. */
Test(collect, slow_full_blocks_of_records_are_not_rewritten_again)
{
    prefix = "";
    value_bytes = 0;
    for (int round = 0; round < 8; round++)
        keys_change(0, KEYS_MAX, 1, false);
    disk_calls_watch(on_call);
    for (int pass = 0; pass < 2; pass++) {
        written_bytes = 0;
        for (int flushes = 0; flush(nullptr, false, true).reclaim_pending;)
            cr_assert_lt(++flushes, 20);
    }
    cr_assert_lt(written_bytes, BLOCK_TREE_BYTES_MAX, "%lu", written_bytes);
}

/* No rewrite of these blocks would otherwise be worthwhile. */
static void little_garbage_expect_collected(void)
{
    value_bytes = VALUE_BYTES_MAX;
    rig.io.now_us = 1000;
    keys_change(0, 22000, 1, false);
    keys_change(0, 22000, 20, true);
    compact();
    cr_assert_gt(stats(false).dead_bytes, store_usage(rig.store).in_use_bytes / 25);
    lacks_disk_space = true;
    int flushes = 0;
    do {
        cr_assert_lt(++flushes, 40);
        flush(nullptr, false, false);
    } while (store_wants_cleanup(rig.store));
    cr_assert_eq(stats(false).dead_bytes, 0);
    flush(nullptr, false, false);
    cr_assert_not(store_wants_cleanup(rig.store));
}

Test(collect, slow_a_little_garbage_is_returned_once_disk_space_is_low)
{
    little_garbage_expect_collected();
}

/* The file cannot shrink, but it must not grow while it holds dead rows. */
Test(collect, slow_garbage_is_collected_on_a_full_disk_without_holes)
{
    rig.store->lacks_holes = true;
    little_garbage_expect_collected();
}

Test(collect, slow_old_garbage_is_returned_once_disk_space_is_low)
{
    value_bytes = VALUE_BYTES_MAX;
    rig.io.now_us = 1000;
    keys_change(0, 22000, 1, false);
    keys_change(0, 22000, 3, false);
    compact();
    struct store_usage before = store_usage(rig.store);
    cr_assert_gt(stats(false).dead_bytes, before.in_use_bytes / 4);
    cr_assert_not(store_wants_cleanup(rig.store));
    lacks_disk_space = true;
    int flushes = 0;
    do {
        cr_assert_lt(++flushes, 20);
        flush(nullptr, false, false);
    } while (store_wants_cleanup(rig.store));
    cr_assert_lt(store_usage(rig.store).file_bytes, before.in_use_bytes + before.in_use_bytes / 10);
    flush(nullptr, false, false);
    cr_assert_not(store_wants_cleanup(rig.store));
}

/* ---- Defragment ---- */

static bool file_has_value(struct slice file, int64_t main)
{
    uint8_t word[8];
    put_le64(word, value_word(main, 0));
    return memmem(file.data, file.size, word, sizeof word) != nullptr;
}

/* Returns how many of the first puts of every stride-th key can be found in the file. */
static uint32_t first_value_count(uint32_t end, uint32_t stride)
{
    size_t size = (size_t)lseek(file_get(), 0, SEEK_END);
    void *file = mmap(nullptr, size, PROT_READ, MAP_SHARED, file_get(), 0);
    uint32_t count = 0;
    cr_assert_neq(file, MAP_FAILED);
    for (uint32_t i = 0; i < end; i += stride)
        count += file_has_value(slice_of(file, size), 2 + i);
    munmap(file, size);
    return count;
}

/* So few rows are dead that no rewrite frees a block. Small flushes leave old copies of each. */
Test(collect, defragment_leaves_no_compacted_value_in_the_file)
{
    enum { KEYS = 6000, STRIDE = 300 };
    if (getpagesize() != STORE_PAGE_BYTES)
        cr_skip_test("free pages are returned only in units of the kernel's pages");
    for (uint32_t first = 0; first < KEYS; first += 500)
        keys_change(first, first + 500, 1, false);
    keys_change(0, KEYS, 2 * STRIDE, false);
    keys_change(STRIDE, KEYS, 2 * STRIDE, true);
    compact();
    cr_assert_eq(first_value_count(KEYS, STRIDE), KEYS / STRIDE);
    for (int flushes = 0; flush(nullptr, false, true).reclaim_pending;)
        cr_assert_lt(++flushes, 20);
    cr_assert_eq(stats(false).dead_bytes + stats(true).dead_bytes, 0);
    cr_assert_eq(first_value_count(KEYS, STRIDE), 0);
}

/* The last third of the blocks is not worth a rewrite, so the automatic pass would leave it. */
Test(collect, slow_defragment_during_an_automatic_reclaim_drops_every_dead_row)
{
    value_bytes = VALUE_BYTES_MAX;
    rig.io.now_us = 1000;
    keys_change(0, 30000, 1, false);
    keys_change(0, 20000, 3, true);
    keys_change(20000, 30000, 300, true);
    compact();
    rig.io.now_us += STORE_SPARSE_US;
    struct store_flush f = store_rig_flush_of(&rig, nullptr, nullptr, 0);
    f.compact_rows_max = 1;
    cr_assert_eq(store_rig_flush(&rig, &f), STORE_OK);
    cr_assert(f.is_automatic && f.reclaim_pending);
    for (int flushes = 0; flush(nullptr, false, true).reclaim_pending;)
        cr_assert_lt(++flushes, 40);
    cr_assert_eq(stats(false).dead_bytes, 0);
}

/* ---- scans ---- */

/* Returns the number of rows that a scan of all keys meets, including tombstones. */
static uint32_t scanned_count(void)
{
    MDB_txn *txn = reader();
    struct key_index_cursor *cursor;
    struct kv_record record;
    bool found;
    uint32_t count = 0;
    cr_assert_eq(key_index_cursor_open(txn, rig.store->trees.key, revision, false, &cursor),
                 STORE_OK);
    enum store_err err = key_index_cursor_seek(cursor, slice_of(nullptr, 0), &record, &found);
    for (; err == STORE_OK && found; count++)
        err = key_index_cursor_next(cursor, &record, &found);
    cr_assert_eq(err, STORE_OK);
    key_index_cursor_close(cursor);
    mdb_txn_abort(txn);
    return count;
}

/* Overwrites the pages of the first key block that have no live row, so that reading one fails.
 * Returns their number. */
static uint32_t dead_pages_erase(void)
{
    static const uint8_t zeros[STORE_PAGE_BYTES];
    MDB_txn *txn = reader();
    MDB_cursor *cursor;
    struct block_range range;
    struct key_block_reader r;
    uint32_t count = 0;
    cr_assert_eq(mdb_cursor_open(txn, rig.store->trees.key.blocks, &cursor), MDB_SUCCESS);
    cr_assert_eq(block_tree_find(cursor, slice_of(nullptr, 0), &range), STORE_OK);
    cr_assert_eq(key_block_open(&r, &range), STORE_OK);
    off_t end = range.block.data + range.block.size - (const uint8_t *)rig.store->map;
    for (size_t page = 0; page < r.page_count; page++) {
        if (memcmp(r.masks + page * KEY_BLOCK_PAGE_MASKS_BYTES, zeros,
                   KEY_BLOCK_PAGE_MASKS_BYTES) != 0)
            continue;
        off_t at = end - (off_t)((r.page_count - page) * r.page_bytes);
        cr_assert_eq(pwrite(file_get(), zeros, r.page_bytes, at), r.page_bytes);
        count++;
    }
    mdb_cursor_close(cursor);
    mdb_txn_abort(txn);
    return count;
}

/* The index is one block, which a rewrite cannot shrink. */
Test(collect, a_scan_does_not_visit_compacted_tombstones)
{
    keys_change(0, 4000, 1, false);
    keys_change(100, 3900, 1, true);
    cr_assert_eq(scanned_count(), 4000);
    compact();
    cr_assert_eq(scanned_count(), 200);
    cr_assert_gt(dead_pages_erase(), 35);
    cr_assert_eq(scanned_count(), 200);
}
