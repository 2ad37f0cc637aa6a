#include <criterion/criterion.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/prng.h"
#include "storage/tree/dictionary.h"
#include "storage/tree/rev_write.h"
#include "tests/support/record_expect.h"
#include "tests/support/store_rig.h"
#include "tests/support/tree_env.h"
#include "tests/unit/storage/blocks_check.h"

/* One write transaction that is never committed, so that its pages can be damaged in place. */
static struct tree_env env;
static MDB_txn *txn;
static MDB_dbi dbi;
static struct arena arena;
static size_t block_bytes = 4096 - BLOCK_TREE_HEADER_BYTES;

static void setup(void)
{
    tree_env_init(&env);
    txn = env.txn;
    cr_assert_eq(rev_tree_open(txn, MDB_CREATE, &dbi), STORE_OK);
    arena_init(&arena, 1 << 28);
}

static void teardown(void)
{
    arena_done(&arena);
    tree_env_done(&env);
}

TestSuite(rev_tree, .init = setup, .fini = teardown);

static enum store_err record_try_put(const struct kv_record *record, size_t *ret_bytes)
{
    struct rev_writer *w;
    cr_assert_eq(rev_writer_open(txn, dbi, block_bytes, &w), STORE_OK);
    enum store_err err = rev_writer_put(w, record, ret_bytes);
    if (err == STORE_OK)
        err = rev_writer_finish(w);
    rev_writer_close(w);
    return err;
}

static size_t record_put(const struct kv_record *record)
{
    size_t bytes;
    cr_assert_eq(record_try_put(record, &bytes), STORE_OK);
    return bytes;
}

static enum store_err record_get(struct kv_revision mod, struct arena *to, struct kv_record *ret)
{
    struct rev_cursor cursor = {};
    ASSERT(rev_cursor_open(&cursor, txn, dbi) == STORE_OK);
    enum store_err err = rev_cursor_get(&cursor, mod, to, ret);
    rev_cursor_close(&cursor);
    return err;
}

static enum store_err record_remove(struct kv_revision mod)
{
    size_t count;
    size_t ranges;
    return rev_tree_remove(txn, dbi, &mod, 1, &count, &ranges);
}

static uint8_t filler[1 << 16];

static struct slice fill(size_t size, uint8_t seed)
{
    struct prng p = prng_seeded(seed);
    for (size_t i = 0; i < size; i++)
        filler[i] = (uint8_t)prng_next(&p);
    return slice_of(filler, size);
}

static void record_expect(const struct kv_record *got, const struct kv_record *want)
{
    cr_assert(slice_equal(got->key, want->key));
    cr_assert(slice_equal(got->value, want->value));
    record_expect_metadata(got, want);
}

static struct blocks_stats stats(void)
{
    return blocks_check_records(txn, dbi);
}

/* Returns the range that has this byte of the record at mod. */
static struct block_range range_at(struct kv_revision mod, uint32_t offset)
{
    const struct block_position position = rev_position_of(mod, offset);
    struct block_range range;
    MDB_cursor *cursor;
    cr_assert_eq(mdb_cursor_open(txn, dbi, &cursor), 0);
    cr_assert_eq(block_tree_find(cursor, block_position_slice(&position), &range), STORE_OK);
    mdb_cursor_close(cursor);
    return range;
}

static struct rev_piece piece_at(struct kv_revision mod, uint32_t offset)
{
    const struct block_range range = range_at(mod, offset);
    struct rev_block block;
    struct rev_piece piece;
    cr_assert_eq(rev_block_open(&range, &block), STORE_OK);
    cr_assert_eq(rev_block_piece(&block, rev_block_search(&block, mod), &piece), STORE_OK);
    return piece;
}

static uint8_t *writable(struct slice bytes)
{
    return (uint8_t *)(uintptr_t)bytes.data;
}

Test(rev_tree, golden_bytes)
{
    struct kv_record record = {
        .key = slice_of_text("key"),
        .value = slice_of_text("value"),
        .mod = { .main = 0x0102030405060708, .sub = 0x0a0b0c0d },
        .create_revision = 0x0102030405060708 - 0x111,
        .version = 0x12,
        .lease = 0x1314,
        .value_bytes = 5,
        .checksum = 0x2122232425262728,
    };
    record_put(&record);
    static const uint8_t golden[] = { 2,    2, /* format, flags */
                                      3,       /* key bytes */
                                      5,       /* value bytes */
                                      0x91, 2, /* mod - create revision */
                                      0x12,    /* version */
                                      0x14, 0x13, 0,    0,    0,    0,    0,    0,    /* lease */
                                      0x28, 0x27, 0x26, 0x25, 0x24, 0x23, 0x22, 0x21, /* sum */
                                      'k',  'e',  'y',  'v',  'a',  'l',  'u',  'e' };
    cr_assert(slice_equal(piece_at(record.mod, 0).bytes, slice_of(golden, sizeof golden)));
    cr_assert_eq(mdb_drop(txn, dbi, 0), 0);
    cr_assert_eq(rev_tree_open(txn, MDB_CREATE, &dbi), STORE_OK);
    record.tombstone = true;
    record.lease = 0;
    record.create_revision = 0x11;
    record_put(&record);
    static const uint8_t without[] = { 2,    1, /* format, flags */
                                       3,    5, /* sizes */
                                       0xf7, 0x8d, 0x98, 0xa8, 0xc0, 0xe0, 0x80, 0x81,
                                       0x01, /* mod - create revision */
                                       0x12, /* version */
                                       0x28, 0x27, 0x26, 0x25, 0x24, 0x23, 0x22, 0x21, /* sum */
                                       'k',  'e',  'y',  'v',  'a',  'l',  'u',  'e' };
    cr_assert(slice_equal(piece_at(record.mod, 0).bytes, slice_of(without, sizeof without)));
}

static void round_trip_expect(size_t key_bytes, size_t value_bytes)
{
    struct kv_revision mod = { .main = 7, .sub = (uint32_t)value_bytes };
    struct slice bytes = fill(key_bytes + value_bytes, (uint8_t)value_bytes);
    struct kv_record want = store_rig_record(slice_of(bytes.data, key_bytes),
                                             slice_of(bytes.data + key_bytes, value_bytes), mod);
    struct kv_record got;
    cr_assert_eq(mdb_drop(txn, dbi, 0), 0);
    cr_assert_eq(rev_tree_open(txn, MDB_CREATE, &dbi), STORE_OK);
    size_t stored_bytes = record_put(&want);
    size_t capacity = block_bytes - 12; /* an entry and its check */
    cr_assert_eq(stats().block_count, (stored_bytes + capacity - 1) / capacity);
    cr_assert_eq(record_get(mod, &arena, &got), STORE_OK);
    record_expect(&got, &want);
}

/* Uses all sizes around the ends of two blocks, where the key or value is split. */
Test(rev_tree, round_trip)
{
    round_trip_expect(1, 0);
    round_trip_expect(9000, 30000);
    for (size_t less = 0; less < 60; less++) {
        round_trip_expect(block_bytes - less, 0);
        round_trip_expect(36, block_bytes - less - 36);
        round_trip_expect(block_bytes - 30, block_bytes - less + 10);
    }
}

Test(rev_tree, small_records_stay_whole_and_need_no_allocation)
{
    struct arena none;
    struct kv_record want;
    struct kv_record got;
    arena_init(&none, 0);
    for (int64_t main = 1; main <= 300; main++) {
        want = store_rig_record(slice_of_text("k"), fill(100, 1), (struct kv_revision){ main, 0 });
        record_put(&want);
        cr_assert_eq(record_get(want.mod, &none, &got), STORE_OK);
        record_expect(&got, &want);
    }
    want = store_rig_record(slice_of_text("k"), fill(9000, 1), (struct kv_revision){ 301, 0 });
    record_put(&want);
    cr_assert_eq(record_get(want.mod, &none, &got), STORE_E_NOMEM);
    arena_done(&none);
}

static uint64_t number_pick(struct prng *prng)
{
    return prng_below(prng, 3) << prng_below(prng, 30);
}

Test(rev_tree, positions_sort_by_revision_and_then_by_offset)
{
    struct prng prng = prng_seeded(3);
    for (int i = 0; i < 5000; i++) {
        struct kv_revision mods[2];
        uint32_t offsets[2];
        struct block_position at[2];
        for (int k = 0; k < 2; k++) {
            mods[k].main = (int64_t)(number_pick(&prng) << 32 * (i % 2));
            mods[k].sub = (uint32_t)number_pick(&prng);
            offsets[k] = (uint32_t)number_pick(&prng);
            at[k] = rev_position_of(mods[k], offsets[k]);
        }
        int want = rev_compare(mods[0], mods[1]);
        if (want == 0)
            want = (offsets[0] > offsets[1]) - (offsets[0] < offsets[1]);
        int got = block_position_compare(block_position_slice(at), block_position_slice(at + 1));
        cr_assert_eq((got > 0) - (got < 0), want);
    }
}

Test(rev_tree, scans_in_revision_order)
{
    static const struct kv_revision mods[] = { { 2, 0 }, { 2, 1 }, { 2, 7 }, { 5, 0 }, { 300, 0 } };
    enum { COUNT = sizeof mods / sizeof mods[0] };
    for (size_t i = 0; i < COUNT; i++) {
        struct kv_record record = store_rig_record(slice_of_text("key"), fill(5000, 1), mods[i]);
        record_put(&record);
    }
    struct kv_revision at = { 0, 0 };
    struct kv_record got;
    bool found;
    for (size_t i = 0; i < COUNT; i++) {
        cr_assert_eq(rev_tree_next(txn, dbi, at, &arena, &got, &found), STORE_OK);
        cr_assert(found);
        cr_assert_eq(got.mod.main, mods[i].main);
        cr_assert_eq(got.mod.sub, mods[i].sub);
        at = (struct kv_revision){ got.mod.main, got.mod.sub + 1 };
    }
    cr_assert_eq(rev_tree_next(txn, dbi, at, &arena, &got, &found), STORE_OK);
    cr_assert_not(found);
}

Test(rev_tree, removes_all_pieces_and_no_others)
{
    for (int64_t main = 1; main <= 3; main++) {
        struct kv_record record =
            store_rig_record(slice_of_text("key"), fill(20000, 3), (struct kv_revision){ main, 0 });
        record_put(&record);
    }
    struct blocks_stats before = stats();
    for (int again = 0; again < 2; again++) { /* removing it again succeeds */
        cr_assert_eq(record_remove((struct kv_revision){ 2, 0 }), STORE_OK);
        cr_assert_eq(stats().row_count, 2);
        cr_assert_gt(stats().dead_bytes, 20000);
        cr_assert_eq(stats().live_bytes + stats().dead_bytes, before.live_bytes);
    }
    struct kv_record got;
    cr_assert_eq(record_get((struct kv_revision){ 2, 0 }, &arena, &got), STORE_E_CORRUPT,
                 "callers look up only records that the key tree references");
    cr_assert_eq(record_get((struct kv_revision){ 1, 0 }, &arena, &got), STORE_OK);
    cr_assert_eq(record_get((struct kv_revision){ 3, 0 }, &arena, &got), STORE_OK);
}

/* After an interrupted flush, the same records are rewritten in the middle of the tree. */
Test(rev_tree, put_is_idempotent)
{
    static const size_t value_bytes[] = { 0,    9,    100,  1900, 1980, 2000, 2040, 4020, 4030,
                                          4040, 4060, 8000, 8105, 8120, 8130, 8140, 20000 };
    enum { COUNT = sizeof value_bytes / sizeof value_bytes[0] };
    struct kv_record want[COUNT];
    for (size_t i = 0; i < COUNT; i++) {
        struct kv_revision mod = { .main = (int64_t)i + 1 };
        want[i] = store_rig_record(slice_of_text("key"), fill(value_bytes[i], 1), mod);
        record_put(&want[i]);
    }
    uint64_t live_bytes = stats().live_bytes;
    struct kv_record got;
    for (int written = 0; written < 2; written++) {
        for (size_t i = 0; i < COUNT; i++) {
            arena_reset(&arena);
            cr_assert_eq(record_get(want[i].mod, &arena, &got), STORE_OK);
            record_expect(&got, &want[i]);
        }
        for (size_t i = 0; i < COUNT; i++)
            cr_assert_eq(record_put(&want[i]), 0);
    }
    cr_assert_eq(stats().live_bytes, live_bytes);
}

Test(rev_tree, put_rejects_a_repeat_that_differs)
{
    size_t bytes;
    struct kv_record record =
        store_rig_record(slice_of_text("k"), fill(5, 1), (struct kv_revision){ .main = 4 });
    record_put(&record);
    record = store_rig_record(record.key, fill(5, 2), record.mod);
    cr_assert_eq(record_try_put(&record, &bytes), STORE_E_CORRUPT);
    record = store_rig_record(record.key, fill(5, 1), (struct kv_revision){ .main = 3 });
    cr_assert_eq(record_try_put(&record, &bytes), STORE_E_CORRUPT);
}

/* Checks that bit flips in each piece, and truncations of the record, are detected. */
static void damage_expect(const struct kv_record *record, size_t record_bytes)
{
    static uint8_t joined[sizeof filler];
    struct kv_record got;
    for (uint32_t offset = 0; offset < record_bytes;) {
        struct slice piece = piece_at(record->mod, offset).bytes;
        for (size_t bit = 0; bit < piece.size * 8; bit += bit < 60 * 8 ? 1 : 61) {
            writable(piece)[bit / 8] ^= (uint8_t)(1u << bit % 8);
            arena_reset(&arena);
            cr_assert_eq(record_get(record->mod, &arena, &got), STORE_E_CORRUPT, "%u, bit %zu",
                         offset, bit);
            writable(piece)[bit / 8] ^= (uint8_t)(1u << bit % 8);
        }
        slice_copy(joined + offset, piece);
        offset += (uint32_t)piece.size;
    }
    for (size_t cut = 0; cut < record_bytes; cut += cut < 60 ? 1 : 17)
        cr_assert_eq(rev_record_decode(txn, record->mod, slice_of(joined, cut), REV_WANT_RECORD,
                                       &arena, &got),
                     STORE_E_CORRUPT, "truncated to %zu", cut);
    cr_assert_eq(record_get(record->mod, &arena, &got), STORE_OK);
}

Test(rev_tree, detects_damage)
{
    struct kv_record small = store_rig_record(slice_of_text("key"), slice_of_text("some value"),
                                              (struct kv_revision){ 1, 0 });
    struct kv_record large =
        store_rig_record(slice_of_text("key"), fill(9000, 1), (struct kv_revision){ 2, 0 });
    struct kv_record tombstone =
        store_rig_tombstone(slice_of_text("key"), (struct kv_revision){ 3, 0 });
    struct kv_record leased =
        store_rig_record(slice_of_text("key"), slice_of_text("v"), (struct kv_revision){ 4, 0 });
    leased.lease = 0x1122334455667788;
    leased.checksum = kv_record_checksum(&leased);
    const struct kv_record *records[] = { &small, &large, &tombstone, &leased };
    for (size_t i = 0; i < sizeof records / sizeof records[0]; i++)
        damage_expect(records[i], record_put(records[i]));
}

/* The header claims a huge length, but the size to allocate comes from the block's summary. */
Test(rev_tree, bogus_length_is_not_allocated)
{
    struct kv_record record =
        store_rig_record(slice_of_text("key"), fill(5000, 1), (struct kv_revision){ 1, 0 });
    record_put(&record);
    record.value_bytes = 117 << 20;
    cr_assert_gt(record_row_encode(&record, 3, writable(piece_at(record.mod, 0).bytes)), 0);
    struct arena small;
    struct kv_record got;
    arena_init(&small, 1 << 20);
    cr_assert_eq(record_get(record.mod, &small, &got), STORE_E_CORRUPT);
    arena_done(&small);
}

/* Half of the bytes are random, so the frame is about half as large. */
static struct kv_record compressible(size_t size, int64_t revision)
{
    struct slice value = fill(size, 3);
    for (size_t i = 0; i < size; i++)
        filler[i] &= 0x0f;
    return store_rig_record(slice_of_text("key"), value, (struct kv_revision){ revision, 0 });
}

Test(rev_tree, large_values_are_compressed)
{
    static const size_t sizes[] = { 1023, 1024, 3000, 8100, 8200, 60000 };
    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        struct kv_record got;
        struct kv_record record = compressible(sizes[i], 2 + (int64_t)i);
        record_put(&record);
        cr_assert_eq(record_get(record.mod, &arena, &got), STORE_OK);
        record_expect(&got, &record);
    }
    cr_assert_lt(stats().live_bytes, 48 << 10);
}

static enum store_err key_get(struct kv_revision mod, struct kv_record *ret)
{
    bool found;
    struct rev_cursor cursor = {};
    ASSERT(rev_cursor_open(&cursor, txn, dbi) == STORE_OK);
    enum store_err err = rev_cursor_seek(&cursor, mod, REV_WANT_KEY, &arena, ret, &found);
    rev_cursor_close(&cursor);
    cr_assert(err != STORE_OK || found);
    return err;
}

static void key_expect(const struct kv_record *got, struct kv_record want)
{
    want.value.size = 0;
    record_expect(got, &want);
}

static void damage_is_detected_or_harmless(const struct kv_record *record, struct slice row)
{
    uint8_t *bytes = writable(row);
    for (size_t bit = 0; bit < 8 * row.size; bit++) {
        struct kv_record got;
        bytes[bit / 8] ^= (uint8_t)(1 << bit % 8);
        arena_reset(&arena);
        enum store_err err = record_get(record->mod, &arena, &got);
        if (err == STORE_OK)
            record_expect(&got, record);
        else
            cr_assert_eq(err, STORE_E_CORRUPT, "bit %zu", bit);
        err = key_get(record->mod, &got);
        if (err == STORE_OK)
            key_expect(&got, *record);
        else
            cr_assert_eq(err, STORE_E_CORRUPT, "bit %zu", bit);
        bytes[bit / 8] ^= (uint8_t)(1 << bit % 8);
    }
}

Test(rev_tree, any_damage_to_a_compressed_record_is_detected_or_harmless)
{
    struct kv_record record = compressible(2000, 2);
    record_put(&record);
    damage_is_detected_or_harmless(&record, piece_at(record.mod, 0).bytes);
}

Test(rev_tree, dictionary_never_changes)
{
    cr_assert_eq(checksum(dictionary_bytes(), 0), 0xc809efe10df6bae9);
}

/* Stores these bytes as the only record. */
static void bytes_put(struct kv_revision mod, struct slice bytes)
{
    static struct rev_builder builder;
    const struct block_position end = block_position_copy(range_at(mod, 0).last);
    MDB_cursor *cursor;
    rev_builder_reset(&builder, block_bytes);
    rev_builder_add(&builder, &(struct rev_piece){ mod, 0, (uint32_t)bytes.size, bytes });
    cr_assert_eq(mdb_cursor_open(txn, dbi, &cursor), 0);
    cr_assert_eq(block_tree_remove(cursor, block_position_slice(&end)), STORE_OK);
    cr_assert_eq(
        rev_builder_write(&builder, cursor, slice_of(nullptr, 0), block_position_slice(&end)),
        STORE_OK);
    mdb_cursor_close(cursor);
}

/* This row is only read, because the output of zstd depends on its version. */
Test(rev_tree, golden_compressed_row)
{
    static const char value[1024] = "kubelet has sufficient memory available";
    static const char format_5[] =
        "\x05\x1c\x00\x00\x00"                                         /* format, frame size */
        "\xcb\xa8\xf6\xb0"                                             /* key check */
        "\x02\x00\x03\x80\x08\x00\x01\xee\x4d\x6c\x56\x67\x96\x18\xac" /* header */
        "key"
        "\x28\xb5\x2f\xfd\x61\x01\x00\x03\x8d\x00\x00\x08\x00\x04\xfc\xd5\x71\x6f\x1b\x5e"
        "\x77\x84\x51\x74\x60\x80\x08\x4f";
    struct kv_record want = store_rig_record(slice_of_text("key"), slice_of(value, sizeof value),
                                             (struct kv_revision){ 2, 1 });
    struct kv_record got;
    bytes_put(want.mod, slice_of(format_5, sizeof format_5 - 1));
    cr_assert_eq(record_get(want.mod, &arena, &got), STORE_OK);
    record_expect(&got, &want);
    cr_assert_eq(key_get(want.mod, &got), STORE_OK);
    key_expect(&got, want);
    damage_is_detected_or_harmless(&want, piece_at(want.mod, 0).bytes);
}

Test(rev_tree, dictionary_shrinks_small_objects)
{
    struct slice lease = slice_of_text(
        "{\"apiVersion\":\"coordination.k8s.io/v1\",\"kind\":\"Lease\",\"metadata\":{"
        "\"managedFields\":[{\"apiVersion\":\"coordination.k8s.io/v1\",\"fieldsType\":\"FieldsV1\","
        "\"fieldsV1\":{\"f:metadata\":{\"f:ownerReferences\":{}},\"f:spec\":{\"f:holderIdentity\":{"
        "},"
        "\"f:leaseDurationSeconds\":{},\"f:renewTime\":{}}},\"manager\":\"kubelet\","
        "\"operation\":\"Update\"}],\"name\":\"node-1\",\"namespace\":\"kube-node-lease\"},"
        "\"spec\":{\"holderIdentity\":\"node-1\",\"leaseDurationSeconds\":40}}");
    struct kv_record record =
        store_rig_record(slice_of_text("key"), lease, (struct kv_revision){ 2, 0 });
    cr_assert_lt(record_put(&record), lease.size / 2);
}

Test(rev_tree, keys_are_read_without_decompressing)
{
    static const uint8_t zeros[1 << 20];
    static const size_t key_sizes[] = { 3, 700, 9000 }; /* the longest spans blocks */
    for (size_t i = 0; i < sizeof key_sizes / sizeof *key_sizes; i++) {
        struct kv_record got;
        struct kv_record record =
            store_rig_record(fill(key_sizes[i], 1), slice_of(zeros, sizeof zeros),
                             (struct kv_revision){ 2, (uint32_t)i });
        record_put(&record);
        cr_assert_eq(key_get(record.mod, &got), STORE_OK);
        key_expect(&got, record);
    }
    cr_assert_lt(arena.total_bytes, sizeof zeros);
}

/* Uncut, two of the compressed records would take a block, and so would each of the others. */
Test(rev_tree, records_of_awkward_sizes_fill_their_blocks)
{
    size_t bytes = 0;
    for (int64_t main = 1; main <= 400; main++) {
        struct kv_revision mod = { .main = main };
        struct kv_record record = main <= 200
                                      ? compressible(2600, main)
                                      : store_rig_record(slice_of_text("key"), fill(2200, 1), mod);
        bytes += record_put(&record);
    }
    MDB_stat stat;
    cr_assert_eq(mdb_stat(txn, dbi, &stat), 0);
    cr_assert_lt((stat.ms_leaf_pages + stat.ms_overflow_pages) * stat.ms_psize, bytes + bytes / 5);
}

/* An interrupted flush may have encoded the record differently, for example before an upgrade. */
Test(rev_tree, a_repeated_record_keeps_its_first_encoding)
{
    static uint8_t plain[3000];
    struct kv_record got;
    struct kv_record record = compressible(2000, 2);
    size_t size = record_row_encode(&record, (uint32_t)record.key.size, plain);
    slice_copy(plain + size, record.key);
    slice_copy(plain + size + record.key.size, record.value);
    bytes_put(record.mod, slice_of(plain, size + record.key.size + record.value.size));
    cr_assert_eq(record_put(&record), 0);
    cr_assert_eq(record_get(record.mod, &arena, &got), STORE_OK);
    record_expect(&got, &record);
    cr_assert_eq(record_remove(record.mod), STORE_OK);
    cr_assert_eq(stats().live_bytes, 0);
}

/* Puts revisions 2 to `last`, and then changes the 3 in the block's index. */
static void revision_damage(int64_t last, uint64_t revision)
{
    enum { END_BITS = 18 };
    for (int64_t main = 2; main <= last; main++) {
        struct kv_record record =
            store_rig_record(slice_of_text("k"), fill(5, 1), (struct kv_revision){ .main = main });
        record_put(&record);
    }
    uint8_t *entry = writable(range_at((struct kv_revision){ .main = 3 }, 0).block) + 8;
    put_le64(entry, (revision - 2) << END_BITS | get_le64(entry) % (1 << END_BITS));
}

Test(rev_tree, seek_does_not_skip_a_damaged_revision)
{
    struct kv_record got;
    bool found;
    revision_damage(4, 2);
    cr_assert_eq(rev_tree_next(txn, dbi, (struct kv_revision){ 3, 0 }, &arena, &got, &found),
                 STORE_E_CORRUPT);
    cr_assert_eq(rev_tree_next(txn, dbi, (struct kv_revision){ 2, 1 }, &arena, &got, &found),
                 STORE_E_CORRUPT);
}

Test(rev_tree, remove_does_not_take_a_damaged_row_with_the_same_key)
{
    revision_damage(3, 2);
    cr_assert_eq(record_remove((struct kv_revision){ .main = 2 }), STORE_E_CORRUPT);
}

Test(rev_tree, put_does_not_go_before_a_damaged_row)
{
    size_t bytes;
    revision_damage(3, 7);
    struct kv_record record =
        store_rig_record(slice_of_text("k"), fill(5, 1), (struct kv_revision){ .main = 4 });
    cr_assert_eq(record_try_put(&record, &bytes), STORE_E_CORRUPT);
}

/* The new block's checks would vouch for the damage. */
Test(rev_tree, rewrite_does_not_copy_a_damaged_index)
{
    revision_damage(40, 2);
    cr_assert_eq(rev_tree_rewrite(txn, dbi, block_bytes, slice_of(nullptr, 0), 1), STORE_E_CORRUPT);
}
