/* Compares the rev tree with an array, through random appends, repeats, removals and rewrites. */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "base/number.h"
#include "storage/tree/rev_write.h"
#include "tests/support/store_rig.h"
#include "tests/support/tree_env.h"
#include "tests/unit/storage/blocks_check.h"

enum : size_t { RECORDS_MAX = 1 << 16, NOISE_BYTES = 4 << 20, REMOVALS_MAX = 512 };

static struct tree_env env;
static struct inline_io io;
static struct prng prng;
static struct arena arena;
static MDB_dbi dbi;
static size_t block_bytes;
static uint8_t noise[NOISE_BYTES]; /* the second half can be compressed */

static struct kv_record records[RECORDS_MAX];
static bool is_removed[RECORDS_MAX];
static size_t record_count;
static size_t repeatable; /* the records from here on may be put again, since none is removed */

/* The states that the runs have been in. */
static struct {
    bool has_inner_piece; /* a block that neither begins nor ends its record */
    bool has_wide_subs;
    bool has_early_end; /* a block that ended because its codes had no bits left */
    bool has_full_index;
    bool has_dead_block;
    bool has_blockless_end;
    bool has_repeated;
    bool has_shrunk;
} reached;

static uint64_t below(uint64_t bound)
{
    return prng_below(&prng, bound);
}

/* ---- changes ---- */

static struct kv_revision mod_next(bool is_dense)
{
    struct kv_revision mod =
        record_count > 0 ? records[record_count - 1].mod : (struct kv_revision){ .main = 1 };
    uint64_t choice = is_dense ? 99 : below(100);
    if (choice < 2)
        return (struct kv_revision){ .main = mod.main + ((int64_t)1 << below(50)) };
    if (choice < 4)
        return (struct kv_revision){ mod.main + 1, UINT32_MAX >> below(32) };
    if (choice < 30 && mod.sub < UINT32_MAX)
        return (struct kv_revision){ mod.main, mod.sub + 1 };
    return (struct kv_revision){ .main = mod.main + 1 };
}

static struct slice noise_of(size_t size)
{
    return slice_of(noise + below(NOISE_BYTES - size), size);
}

static void record_add(bool is_dense)
{
    const size_t sizes_max[] = { 1, 20, 20, 200, 200, 200, 1500, block_bytes / 16 };
    size_t size_max = below(30) == 0 ? 4 * block_bytes : sizes_max[below(8)];
    struct kv_revision mod = mod_next(is_dense);
    struct slice key = noise_of(1 + below(!is_dense && below(60) == 0 ? 2 * block_bytes : 4));
    ASSERT(record_count < RECORDS_MAX);
    is_removed[record_count] = false;
    records[record_count++] =
        below(8) == 0 ? store_rig_tombstone(key, mod)
                      : store_rig_record(key, noise_of(is_dense ? 0 : below(size_max)), mod);
}

/* Adds `count` records. A flush that is repeated first puts some old ones. */
static void append(size_t count, bool is_dense)
{
    size_t old_count = record_count;
    size_t first = old_count - (below(3) == 0 ? below(old_count - repeatable + 1) : 0);
    struct rev_writer *w;
    while (count-- > 0)
        record_add(is_dense);
    ASSERT(rev_writer_open(env.txn, dbi, block_bytes, &w) == STORE_OK);
    for (size_t i = first; i < record_count; i++) {
        size_t bytes;
        ASSERT(rev_writer_put(w, &records[i], &bytes) == STORE_OK);
        ASSERT((bytes == 0) == (i < old_count));
    }
    ASSERT(rev_writer_finish(w) == STORE_OK);
    rev_writer_close(w);
    reached.has_repeated |= first < old_count;
}

/* Also passes records that are gone already, and revisions that never had one. */
static void some_remove(void)
{
    struct kv_revision mods[2 * REMOVALS_MAX];
    size_t count = 0;
    size_t length = 1 + below(min_u64(record_count, REMOVALS_MAX) / (1 + below(4)) + 1);
    size_t first =
        below(4) == 0 ? record_count - min_u64(length, record_count) : below(record_count);
    size_t end = min_u64(first + min_u64(length, REMOVALS_MAX), record_count);
    uint64_t percent = below(2) == 0 ? 100 : below(100);
    for (size_t i = first; i < end; i++) {
        const struct kv_revision gap = { records[i].mod.main, records[i].mod.sub + 1 };
        if (below(100) < percent) {
            mods[count++] = records[i].mod;
            is_removed[i] = true;
        }
        if (below(10) == 0 && gap.sub > 0 && i + 1 < end &&
            rev_compare(gap, records[i + 1].mod) < 0)
            mods[count++] = gap;
    }
    repeatable = max_u64(repeatable, end);
    for (size_t at = 0, done = 0; at < count; at += done) {
        size_t ranges;
        ASSERT(rev_tree_remove(env.txn, dbi, mods + at, count - at, &done, &ranges) == STORE_OK);
        ASSERT(done > 0 && done <= count - at);
    }
}

/* The new blocks may have another size, as after a change of the options. */
static void some_rewrite(void)
{
    const struct block_position position =
        rev_position_of(records[below(record_count)].mod, (uint32_t)below(2 * block_bytes));
    struct block_range range;
    MDB_cursor *cursor;
    uint32_t count = 1;
    ASSERT(mdb_cursor_open(env.txn, dbi, &cursor) == MDB_SUCCESS);
    ASSERT(block_tree_find(cursor, block_position_slice(&position), &range) == STORE_OK);
    for (uint64_t count_max = below(17); count < count_max && !block_range_is_last(&range); count++)
        ASSERT(block_tree_next(cursor, range.last, &range) == STORE_OK);
    mdb_cursor_close(cursor);
    struct blocks_stats before = blocks_check_records(env.txn, dbi);
    size_t bytes = below(8) == 0 ? 4096 - BLOCK_TREE_HEADER_BYTES : block_bytes;
    ASSERT(rev_tree_rewrite(env.txn, dbi, bytes, block_position_slice(&position), count) ==
           STORE_OK);
    struct blocks_stats after = blocks_check_records(env.txn, dbi);
    ASSERT(after.dead_bytes <= before.dead_bytes);
    reached.has_shrunk |= after.block_count < before.block_count;
}

/* ---- comparison ---- */

static void record_expect(const struct kv_record *got, size_t at, bool has_value)
{
    const struct kv_record *want = &records[at];
    ASSERT(rev_compare(got->mod, want->mod) == 0 && got->checksum == want->checksum);
    ASSERT(got->tombstone == want->tombstone && got->value_bytes == want->value_bytes);
    ASSERT(slice_equal(got->key, want->key));
    ASSERT(!has_value || slice_equal(got->value, want->value));
}

static size_t live_from(size_t at)
{
    while (at < record_count && is_removed[at])
        at++;
    return at;
}

/* The next live record must be the first from `at` on. Returns its place. */
static size_t seek_expect(struct rev_cursor *c, struct kv_revision mod, size_t at)
{
    enum rev_wanted wanted = (enum rev_wanted)below(3);
    struct kv_record got;
    bool found;
    at = live_from(at);
    arena_reset(&arena);
    ASSERT(rev_cursor_seek(c, mod, wanted, &arena, &got, &found) == STORE_OK);
    ASSERT(found == (at < record_count));
    if (found)
        record_expect(&got, at, wanted == REV_WANT_RECORD);
    return at;
}

static struct kv_revision mod_after(size_t at)
{
    struct kv_revision mod = records[at].mod;
    return (struct kv_revision){ mod.main + (mod.sub == UINT32_MAX), mod.sub + 1 };
}

static void get_expect(struct rev_cursor *c, size_t at)
{
    struct kv_record got;
    arena_reset(&arena);
    enum store_err err = rev_cursor_get(c, records[at].mod, &arena, &got);
    ASSERT(err == (is_removed[at] ? STORE_E_CORRUPT : STORE_OK));
    if (err == STORE_OK)
        record_expect(&got, at, true);
}

static void blocks_note(MDB_cursor *cursor)
{
    struct block_range range;
    ASSERT(block_tree_find(cursor, slice_of(nullptr, 0), &range) == STORE_OK);
    for (; !block_range_is_last(&range);) {
        struct rev_block b;
        ASSERT(rev_block_open(&range, &b) == STORE_OK);
        reached.has_inner_piece |= b.count == 1 && b.first_offset > 0 && b.unfinished_bytes > 0;
        reached.has_wide_subs |= b.sub_bits == 32;
        reached.has_early_end |= range.live_bytes + range.dead_bytes < range.block.size / 2;
        reached.has_full_index |= b.count == REV_BLOCK_PIECES_MAX;
        reached.has_dead_block |= range.live_bytes == 0;
        ASSERT(block_tree_next(cursor, range.last, &range) == STORE_OK);
    }
    reached.has_blockless_end |= range.block.size == 0 && range.after.size > 0;
}

/* One cursor serves all reads, which mixes scans with lookups. */
static void tree_expect(void)
{
    struct rev_cursor c = {};
    uint64_t count = 0;
    ASSERT(rev_cursor_open(&c, env.txn, dbi) == STORE_OK);
    for (size_t at = seek_expect(&c, (struct kv_revision){}, 0); at < record_count; count++) {
        if (below(20) == 0)
            get_expect(&c, below(record_count));
        at = seek_expect(&c, mod_after(at), at + 1);
    }
    for (int i = 0; i < 20; i++) {
        size_t at = below(record_count);
        seek_expect(&c, records[at].mod, at);
        seek_expect(&c, mod_after(at), at + 1);
        get_expect(&c, at);
    }
    blocks_note(c.rows);
    rev_cursor_close(&c);
    ASSERT(blocks_check_records(env.txn, dbi).row_count == count);
}

/* ---- runs ---- */

/* dense_count tiny records come first. */
static void run(uint64_t seed, size_t disk_bytes, int steps, size_t dense_count)
{
    struct cipher *cipher = seed % 2 != 0 ? cipher_new(&io.io, &store_rig_keys) : nullptr;
    prng = prng_seeded(seed);
    block_bytes = disk_bytes - BLOCK_TREE_HEADER_BYTES;
    record_count = repeatable = 0;
    tree_env_init(&env);
    ASSERT(mdb_env_set_userctx(env.env, cipher) == MDB_SUCCESS);
    ASSERT(rev_tree_open(env.txn, MDB_CREATE, &dbi) == STORE_OK);
    if (cipher != nullptr)
        cipher_new_nonce(cipher);
    append(1 + dense_count, true);
    for (int step = 0; step < steps; step++) {
        uint64_t choice = below(10);
        if (choice < 4)
            append(below(40), false);
        else if (choice < 7)
            some_remove();
        else
            some_rewrite();
        if (below(3) == 0)
            tree_env_commit(&env);
        tree_expect();
    }
    tree_env_done(&env);
    cipher_free(cipher);
}

static void setup(void)
{
    prng = prng_seeded(1);
    for (size_t i = 0; i < NOISE_BYTES; i++)
        noise[i] = (uint8_t)below(i < NOISE_BYTES / 2 ? 256 : 16);
    inline_io_init(&io);
    arena_init(&arena, 1 << 28);
}

static void teardown(void)
{
    arena_done(&arena);
}

TestSuite(rev_model, .init = setup, .fini = teardown);

/* Odd seeds are encrypted. */
static void small_blocks_run(uint64_t first_seed, uint64_t count)
{
    for (uint64_t seed = first_seed; seed < first_seed + count; seed++)
        run(seed, BLOCK_TREE_BYTES_MIN << seed / 2 % 3, 100, 0);
    cr_expect(reached.has_inner_piece && reached.has_wide_subs && reached.has_early_end);
    cr_expect(reached.has_dead_block && reached.has_blockless_end);
    cr_expect(reached.has_repeated && reached.has_shrunk);
}

Test(rev_model, small_blocks)
{
    small_blocks_run(0, 6);
}

Test(rev_model, slow_small_blocks)
{
    small_blocks_run(6, 120);
}

Test(rev_model, slow_large_blocks)
{
    for (uint64_t seed = 0; seed < 4; seed++)
        run(seed, BLOCK_TREE_BYTES_MAX, 40, 2 * REV_BLOCK_PIECES_MAX);
    cr_expect(reached.has_full_index && reached.has_inner_piece && reached.has_shrunk);
}
