/* Tests that free pages are returned to the filesystem while everything else stays readable: after
 * a restart, for readers of an older state, and in the state that a crash restores. */
#include <criterion/criterion.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/checksum.h"
#include "storage/store/prewarm.h"
#include "storage/store/write.h"
#include "storage/tree/page_size.h"
#include "storage/tree/rev.h"
#include "tests/support/store_model.h"
#include "tests/unit/storage/kernel_pages.h"

enum { KEYS = 400, VALUE_BYTES = 6000 };

static struct store_rig rig;
static int64_t revision = 1;

static int extra_patch_level;

char *mdb_version(int *major, int *minor, int *patch)
{
    char *(*real)(int *, int *, int *) = dlsym(RTLD_NEXT, "mdb_version");
    char *text = real(major, minor, patch);
    if (patch)
        *patch += extra_patch_level;
    return text;
}

int fallocate(int fd, int mode, off_t offset, off_t size)
{
    if (rig.store != nullptr)
        cr_assert(offset % getpagesize() == 0 && size % getpagesize() == 0);
    return (int)syscall(SYS_fallocate, fd, mode, offset, size);
}

static void setup(void)
{
    store_rig_init(&rig);
    cr_assert_eq(store_rig_open(&rig), STORE_OK, "%s", rig.error.message);
}

static void teardown(void)
{
    store_rig_done(&rig);
}

TestSuite(store_reclaim, .init = setup, .fini = teardown);

static struct store_flush flush(struct memtable *memtable, int64_t compact_revision, bool reclaim)
{
    struct store_flush f = store_rig_flush_of(&rig, memtable, NULL, 0);
    f.state.revision = revision;
    f.state.compact_revision = compact_revision;
    f.reclaim = reclaim;
    enum store_err err = store_rig_flush(&rig, &f);
    cr_assert_eq(err, STORE_OK, "%s", store_strerror(err));
    return f;
}

/* So that values are not compressed. */
static void random_fill(uint8_t *bytes, size_t size, uint64_t seed)
{
    struct prng prng = prng_seeded(seed);
    for (size_t i = 0; i < size; i++)
        bytes[i] = (uint8_t)prng_next(&prng);
}

/* Puts all keys once. */
static void fill(char letter)
{
    static uint8_t value[VALUE_BYTES];
    random_fill(value, sizeof value, (uint64_t)letter);
    struct memtable *memtable = memtable_new(hash_seed_fixed(1));
    revision++;
    for (int i = 0; i < KEYS; i++) {
        char key[16];
        int size = snprintf(key, sizeof key, "key%05d", i);
        struct kv_record record =
            store_rig_record(slice_of(key, (size_t)size), slice_of(value, sizeof value),
                             (struct kv_revision){ revision, (uint32_t)i });
        record.create_revision = 2; /* the first fill */
        record.version = revision - 1;
        record.checksum = kv_record_checksum(&record);
        cr_assert(memtable_insert(memtable, &record));
    }
    flush(memtable, store_published(rig.store)->compact_revision, false);
    memtable_unref(memtable);
}

static uint64_t rows_hash(MDB_txn *txn, MDB_dbi tree, uint64_t hash)
{
    MDB_cursor *cursor;
    MDB_val key;
    MDB_val row;
    cr_assert_eq(mdb_cursor_open(txn, tree, &cursor), MDB_SUCCESS);
    while (mdb_cursor_get(cursor, &key, &row, MDB_NEXT) == MDB_SUCCESS) {
        hash = hash * 31 + checksum(slice_of(key.mv_data, key.mv_size), 0);
        hash = hash * 31 + checksum(slice_of(row.mv_data, row.mv_size), 0);
    }
    mdb_cursor_close(cursor);
    return hash;
}

/* Hashes the live rows of both trees of blocks, wherever they are. Reading verifies them. */
static uint64_t records_hash_in(MDB_txn *txn)
{
    const struct store_trees *t = &rig.store->trees;
    struct rev_cursor revs = {};
    struct key_index_cursor *keys;
    struct kv_record record = {};
    struct arena arena;
    uint64_t hash = 0;
    bool found = true;
    arena_init(&arena, 1 << 20);
    ASSERT(rev_cursor_open(&revs, txn, t->rev) == STORE_OK);
    for (; found; record.mod.sub++, arena_reset(&arena)) {
        ASSERT(rev_cursor_seek(&revs, record.mod, REV_WANT_RECORD, &arena, &record, &found) ==
               STORE_OK);
        hash = hash * 31 + record.checksum;
    }
    rev_cursor_close(&revs);
    arena_done(&arena);
    ASSERT(key_index_cursor_open(txn, t->key, INT64_MAX, true, &keys) == STORE_OK);
    ASSERT(key_index_cursor_seek(keys, slice_of(nullptr, 0), &record, &found) == STORE_OK);
    while (found) {
        hash = hash * 31 + checksum(record.key, record.checksum);
        ASSERT(key_index_cursor_next(keys, &record, &found) == STORE_OK);
    }
    key_index_cursor_close(keys);
    return hash;
}

/* Hashes all rows that a transaction sees. */
static uint64_t state_hash(MDB_txn *txn)
{
    const struct store_trees *t = &rig.store->trees;
    return rows_hash(txn, t->meta, rows_hash(txn, t->count, records_hash_in(txn)));
}

static MDB_txn *reader(void)
{
    MDB_txn *txn;
    cr_assert_eq(mdb_txn_begin(rig.store->env, NULL, MDB_RDONLY, &txn), MDB_SUCCESS);
    return txn;
}

static uint64_t hash_now(void)
{
    MDB_txn *txn = reader();
    uint64_t hash = state_hash(txn);
    mdb_txn_abort(txn);
    return hash;
}

static uint64_t disk_bytes(void)
{
    return store_usage(rig.store).file_bytes;
}

/* Reclaims until nothing is pending. */
static void reclaim(void)
{
    struct store_flush f;
    do {
        f = flush(NULL, store_published(rig.store)->compact_revision, true);
        cr_assert_eq(f.reclaim_errno, 0);
    } while (f.reclaim_pending);
}

/* Overwrites all values twice and compacts, which frees two thirds of the file. */
static void make_free_pages(void)
{
    fill('a');
    fill('b');
    fill('c');
    flush(NULL, revision, false);
}

static void expect_reclaim_keeps_live_data(void)
{
    make_free_pages();
    uint64_t before = disk_bytes();
    uint64_t hash = hash_now();
    reclaim();
    cr_expect_lt(disk_bytes(), before / 2);
    cr_expect_eq(hash_now(), hash);
    store_rig_reopen(&rig);
    cr_expect_eq(hash_now(), hash);
    fill('d'); /* LMDB writes into the holes */
    flush(NULL, revision, true);
    cr_expect_lt(disk_bytes(), before + before / 10);
}

/* Replaces the store, and continues on a kernel with this page size. */
static void recreate_on_kernel(long page_bytes)
{
    teardown();
    kernel_pages_simulate((int)page_bytes);
    setup();
    MDB_stat stat;
    cr_assert_eq(mdb_env_stat(rig.store->env, &stat), MDB_SUCCESS);
    cr_assert_eq(stat.ms_psize, STORE_PAGE_BYTES);
}

Test(store_reclaim, file_shrinks_with_4_kib_pages)
{
    recreate_on_kernel(4 << 10);
    expect_reclaim_keeps_live_data();
}

Test(store_reclaim, an_unknown_version_of_lmdb_is_left_alone)
{
    make_free_pages();
    uint64_t before = disk_bytes();
    extra_patch_level = 70;
    cr_assert_eq(flush(NULL, store_published(rig.store)->compact_revision, true).reclaim_errno,
                 ENOTSUP);
    cr_assert_geq(disk_bytes(), before);
}

Test(store_reclaim, free_pages_are_not_prewarmed)
{
    make_free_pages();
    struct store_prewarm pass = { 0 };
    store_prewarm_begin(&pass, rig.store);
    while (!pass.is_complete)
        cr_assert_eq(store_prewarm_step(&pass, rig.path), 0);
    store_prewarm_done(&pass);
    cr_expect_geq(pass.bytes, store_usage(rig.store).in_use_bytes);
    cr_expect_lt(pass.bytes, disk_bytes() / 2);
}

Test(store_reclaim, file_shrinks_with_16_kib_pages)
{
    recreate_on_kernel(16 << 10);
    expect_reclaim_keeps_live_data();
}

Test(store_reclaim, file_shrinks_with_64_kib_pages)
{
    recreate_on_kernel(64 << 10);
    expect_reclaim_keeps_live_data();
}

Test(store_reclaim, open_reader_keeps_its_view)
{
    fill('a');
    MDB_txn *old = reader();
    uint64_t hash = state_hash(old);
    make_free_pages();
    reclaim();
    cr_expect_eq(state_hash(old), hash);
    uint64_t held = disk_bytes();
    mdb_txn_abort(old);
    reclaim();
    cr_expect_lt(disk_bytes(), held);
}

/* Overwrites the newer of LMDB's two meta pages, so that it opens the state before the last
 * commit. */
static void lose_last_commit(size_t page_bytes)
{
    enum { TXN_OFFSET = 16 + 24 + 2 * 48 + 8 }; /* page header, MDB_meta up to mm_txnid */
    char path[STORE_RIG_PATH_BYTES + 16];
    static uint8_t pages[2][STORE_PAGE_BYTES];
    snprintf(path, sizeof path, "%s/db", rig.path);
    int fd = open(path, O_RDWR);
    uint64_t txns[2];
    for (int i = 0; i < 2; i++) {
        cr_assert_eq(pread(fd, pages[i], page_bytes, i * (off_t)page_bytes), (ssize_t)page_bytes);
        memcpy(&txns[i], pages[i] + TXN_OFFSET, sizeof txns[i]);
    }
    int newer = txns[1] > txns[0];
    cr_assert_eq(txns[newer], txns[!newer] + 1);
    cr_assert_eq(pwrite(fd, pages[!newer], page_bytes, newer * (off_t)page_bytes),
                 (ssize_t)page_bytes);
    close(fd);
}

/* The last commit frees only a few pages, which are at risk only if they adjoin other free ones.
 * Each round therefore places them differently. */
Test(store_reclaim, previous_commit_stays_readable_after_a_crash)
{
    make_free_pages();
    uint64_t hash = hash_now();
    for (int round = 0; round < 12; round++) {
        for (int i = 0; i < round % 4; i++)
            flush(NULL, revision, false);
        cr_assert_not(flush(NULL, revision, true).reclaim_pending);
        store_rig_close(&rig);
        lose_last_commit(STORE_PAGE_BYTES);
        cr_assert_eq(store_rig_open(&rig), STORE_OK, "%s", rig.error.message);
        cr_assert_eq(hash_now(), hash);
    }
}

/* ---- repacking ---- */

struct pattern {
    size_t value_bytes_min;
    size_t value_bytes_max;
    uint32_t stride; /* one key in this many survives */
};

/* Puts the keys whose number is a multiple of `stride`, or deletes the others. The keys are in
 * random order, and each always gets the same revision. */
static void pattern_write(const struct pattern *p, uint32_t stride, bool deletes)
{
    enum { TOTAL_BYTES = 12 << 20, ROW_BYTES = 120 };
    static uint8_t value[32 << 10];
    random_fill(value, sizeof value, 1);
    uint32_t count = (uint32_t)(TOTAL_BYTES / (p->value_bytes_max + ROW_BYTES));
    struct memtable *memtable = memtable_new(hash_seed_fixed(1));
    for (uint32_t i = 0; i < count; i++) {
        char text[32];
        uint64_t hash = checksum(slice_of(&i, sizeof i), 0);
        struct slice key = slice_of(text, (size_t)snprintf(text, sizeof text, "/registry/%016llx",
                                                           (unsigned long long)hash));
        size_t bytes = p->value_bytes_min + hash % (p->value_bytes_max - p->value_bytes_min + 1);
        struct kv_revision mod = { 2 + i + (deletes ? count : 0), 0 };
        struct kv_record record = deletes ? store_rig_tombstone(key, mod)
                                          : store_rig_record(key, slice_of(value, bytes), mod);
        if ((i % stride == 0) != deletes)
            cr_assert(memtable_insert(memtable, &record));
    }
    revision = 2 + (deletes ? 2 : 1) * (int64_t)count;
    flush(memtable, 0, false);
    memtable_unref(memtable);
}

static uint64_t records_hash(void)
{
    MDB_txn *txn = reader();
    uint64_t hash = records_hash_in(txn);
    mdb_txn_abort(txn);
    return hash;
}

/* Flushes as a node would, in small steps. */
static void clean_up(void)
{
    struct store_flush f;
    do {
        f = store_rig_flush_of(&rig, NULL, NULL, 0);
        f.state.compact_revision = revision;
        f.compact_rows_max = 20000;
        cr_assert_eq(store_rig_flush(&rig, &f), STORE_OK);
    } while (f.compaction_pending || store_wants_cleanup(rig.store));
}

static void expect_repacked(const struct pattern *p, long page_bytes)
{
    recreate_on_kernel(page_bytes);
    pattern_write(p, p->stride, false);
    uint64_t bytes_max = store_usage(rig.store).in_use_bytes * 5 / 4;
    uint64_t hash = records_hash();
    recreate_on_kernel(page_bytes);
    pattern_write(p, 1, false);
    pattern_write(p, p->stride, true);
    clean_up();
    cr_expect_leq(store_usage(rig.store).in_use_bytes, bytes_max, "%zu bytes", p->value_bytes_max);
    reclaim();
    cr_expect_leq(disk_bytes(), bytes_max, "%zu bytes", p->value_bytes_max);
    cr_assert_eq(records_hash(), hash);
}

static void expect_all_repacked(long page_bytes)
{
    static const struct pattern patterns[] = {
        { 8, 8, 3 },       { 256, 256, 2 },  { 600, 600, 3 },   { 1000, 1000, 3 },
        { 1900, 1900, 2 }, { 100, 2500, 3 }, { 5000, 5000, 2 }, { 10, 30000, 3 },
    };
    for (size_t i = 0; i < sizeof patterns / sizeof *patterns; i++)
        expect_repacked(&patterns[i], page_bytes);
}

Test(store_reclaim, slow_sparse_leaves_are_repacked_with_4_kib_pages)
{
    expect_all_repacked(4 << 10);
}

/* At some of these sizes, three rows leave no space for a spacer. */
Test(store_reclaim, slow_rows_that_fill_a_leaf_exactly_are_repacked)
{
    for (size_t bytes = 1270; bytes < 1300; bytes += 4)
        expect_repacked(&(struct pattern){ bytes, bytes, 3 }, 4 << 10);
}

Test(store_reclaim, pages_that_stay_free_are_reclaimed_without_a_request)
{
    for (char letter = 'a'; letter <= 'p'; letter++)
        fill(letter);
    clean_up();
    uint64_t before = disk_bytes();
    rig.io.now_us += STORE_SPARSE_US / 2;
    cr_assert_not(store_wants_cleanup(rig.store));
    rig.io.now_us += STORE_SPARSE_US;
    cr_assert(store_wants_cleanup(rig.store));
    clean_up();
    cr_expect_lt(disk_bytes(), before / 8);
}
