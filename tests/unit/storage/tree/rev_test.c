#include "storage/tree/rev.h"

#include <criterion/criterion.h>
#include <stdlib.h>

#include "base/checksum.h"
#include "base/prng.h"
#include "storage/tree/dictionary.h"
#include "tests/support/record_expect.h"
#include "tests/support/store_rig.h"

/* An environment with only a rev tree, and one write transaction that is never committed. */
static struct store_rig rig;
static MDB_env *env;
static MDB_txn *txn;
static MDB_dbi dbi;
static struct arena arena;

static void setup(void)
{
    store_rig_init(&rig);
    cr_assert_eq(mdb_env_create(&env), 0);
    cr_assert_eq(mdb_env_set_mapsize(env, 1 << 28), 0);
    cr_assert_eq(mdb_env_set_maxdbs(env, 1), 0);
    cr_assert_eq(mdb_env_open(env, rig.path, MDB_NOSUBDIR, 0600), 0);
    cr_assert_eq(mdb_txn_begin(env, NULL, 0, &txn), 0);
    cr_assert_eq(rev_tree_open(txn, &dbi), STORE_OK);
    arena_init(&arena, 1 << 28);
}

static void teardown(void)
{
    arena_done(&arena);
    mdb_txn_abort(txn);
    mdb_env_close(env);
    store_rig_done(&rig);
}

TestSuite(rev_tree, .init = setup, .fini = teardown);

static size_t record_put(const struct kv_record *record)
{
    size_t bytes;
    cr_assert_eq(rev_tree_put(txn, dbi, record, &bytes), STORE_OK);
    return bytes;
}

static enum store_err record_get(struct kv_revision mod, struct arena *to, struct kv_record *ret)
{
    MDB_cursor *cursor;
    cr_assert_eq(mdb_cursor_open(txn, dbi, &cursor), 0);
    enum store_err err = rev_tree_get(cursor, mod, to, ret);
    mdb_cursor_close(cursor);
    return err;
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

static size_t row_count(void)
{
    MDB_stat stat;
    cr_assert_eq(mdb_stat(txn, dbi, &stat), 0);
    return stat.ms_entries;
}

static struct slice row_raw(const uint8_t key[16])
{
    MDB_val k = { 16, (void *)(uintptr_t)key };
    MDB_val v;
    cr_assert_eq(mdb_get(txn, dbi, &k, &v), 0);
    return slice_of(v.mv_data, v.mv_size);
}

static void row_replace(const uint8_t key[16], struct slice row)
{
    MDB_val k = { 16, (void *)(uintptr_t)key };
    MDB_val v = { row.size, (void *)(uintptr_t)row.data };
    cr_assert_eq(mdb_put(txn, dbi, &k, &v, 0), 0);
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
    static const uint8_t key[16] = { 1, 2, 3, 4, 5, 6, 7, 8, 0xa, 0xb, 0xc, 0xd, 0, 0, 0, 0 };
    static const uint8_t golden[] = { 2,    2, /* format, flags */
                                      3,       /* key bytes */
                                      5,       /* value bytes */
                                      0x91, 2, /* mod - create revision */
                                      0x12,    /* version */
                                      0x14, 0x13, 0,    0,    0,    0,    0,    0,    /* lease */
                                      0x28, 0x27, 0x26, 0x25, 0x24, 0x23, 0x22, 0x21, /* sum */
                                      'k',  'e',  'y',  'v',  'a',  'l',  'u',  'e' };
    cr_assert(slice_equal(row_raw(key), slice_of(golden, sizeof golden)));
    cr_assert_eq(rev_tree_remove(txn, dbi, record.mod), STORE_OK);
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
    cr_assert(slice_equal(row_raw(key), slice_of(without, sizeof without)));
}

/* Uses sizes around the row boundary, where the key or value is split. */
Test(rev_tree, round_trip)
{
    static const struct {
        size_t key_bytes, value_bytes, rows;
    } rows[] = {
        { 1, 0, 1 },       { 20, 256, 1 },      { 36, 4029, 1 },    { 36, 4030, 2 },
        { 4065, 0, 1 },    { 4066, 0, 2 },      { 5000, 1, 2 },     { 4064, 4080, 2 },
        { 4064, 4081, 3 }, { 9000, 30000, 13 }, { 100, 58000, 15 }, { 20, 1977, 1 },
        { 20, 1978, 4 },   { 20, 3665, 6 },     { 20, 3666, 1 },    { 100, 60000, 19 },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct kv_revision mod = { .main = (int64_t)i + 1, .sub = (uint32_t)i };
        struct slice bytes = fill(rows[i].key_bytes + rows[i].value_bytes, (uint8_t)i);
        struct kv_record want =
            store_rig_record(slice_of(bytes.data, rows[i].key_bytes),
                             slice_of(bytes.data + rows[i].key_bytes, rows[i].value_bytes), mod);
        size_t before = row_count();
        for (int again = 0; again < 2; again++) {
            record_put(&want);
            cr_assert_eq(row_count() - before, rows[i].rows, "%zu", i);
            struct kv_record got;
            cr_assert_eq(record_get(mod, &arena, &got), STORE_OK);
            record_expect(&got, &want);
        }
    }
}

Test(rev_tree, single_row_needs_no_allocation)
{
    struct kv_record want =
        store_rig_record(slice_of_text("k"), slice_of_text("v"), (struct kv_revision){ 5, 0 });
    record_put(&want);
    struct arena none;
    arena_init(&none, 0);
    struct kv_record got;
    cr_assert_eq(record_get(want.mod, &none, &got), STORE_OK);
    record_expect(&got, &want);
    want = store_rig_record(slice_of_text("k"), fill(9000, 1), (struct kv_revision){ 6, 0 });
    record_put(&want);
    cr_assert_eq(record_get(want.mod, &none, &got), STORE_E_NOMEM);
    arena_done(&none);
}

/* The comparator must agree with LMDB's default order, even for malformed keys. */
Test(rev_tree, order_matches_lmdbs_default)
{
    MDB_cursor *cursor;
    struct prng prng = prng_seeded(3);
    for (int i = 0; i < 2000; i++) {
        uint8_t key[17];
        for (size_t j = 0; j < sizeof key; j++)
            key[j] = (uint8_t)(prng_below(&prng, 3) * 0x7f);
        MDB_val k = { prng_below(&prng, 4) == 0 ? 1 + prng_below(&prng, 17) : 16, key };
        MDB_val v = { 0, key };
        cr_assert_eq(mdb_put(txn, dbi, &k, &v, 0), 0);
    }
    cr_assert_eq(mdb_cursor_open(txn, dbi, &cursor), 0);
    struct slice before = slice_of(NULL, 0);
    size_t count = 0;
    MDB_val k;
    MDB_val v;
    for (; mdb_cursor_get(cursor, &k, &v, MDB_NEXT) == 0; count++) {
        struct slice key = slice_of(k.mv_data, k.mv_size);
        cr_assert_lt(slice_compare(before, key), 0);
        before = key;
    }
    mdb_cursor_close(cursor);
    cr_assert_gt(count, 1000);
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

Test(rev_tree, removes_all_chunks_and_no_others)
{
    for (int64_t main = 1; main <= 3; main++) {
        struct kv_record record =
            store_rig_record(slice_of_text("key"), fill(20000, 3), (struct kv_revision){ main, 0 });
        record_put(&record);
    }
    size_t before = row_count();
    for (int again = 0; again < 2; again++) { /* removing it again succeeds */
        cr_assert_eq(rev_tree_remove(txn, dbi, (struct kv_revision){ 2, 0 }), STORE_OK);
        cr_assert_eq(row_count(), before / 3 * 2);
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
    size_t rows = row_count();
    struct kv_record got;
    for (int written = 0; written < 2; written++) {
        for (size_t i = 0; i < COUNT; i++) {
            arena_reset(&arena);
            cr_assert_eq(record_get(want[i].mod, &arena, &got), STORE_OK);
            record_expect(&got, &want[i]);
        }
        for (size_t i = 0; i < COUNT; i++)
            record_put(&want[i]);
    }
    cr_assert_eq(row_count(), rows);
}

/* Checks that bit flips in each row, and truncations of it, are detected. */
static void damage_expect(const struct kv_record *record, size_t rows)
{
    uint8_t damaged[REV_TREE_CHUNK_BYTES];
    for (size_t chunk = 0; chunk < rows; chunk++) {
        uint8_t key[16] = { 0 };
        key[7] = (uint8_t)record->mod.main;
        key[15] = (uint8_t)chunk;
        struct slice row = row_raw(key);
        size_t size = row.size;
        memcpy(damaged, row.data, size);
        struct kv_record got;
        for (size_t bit = 0; bit < size * 8; bit += bit < 60 * 8 ? 1 : 61) {
            damaged[bit / 8] ^= (uint8_t)(1u << bit % 8);
            row_replace(key, slice_of(damaged, size));
            arena_reset(&arena);
            cr_assert_eq(record_get(record->mod, &arena, &got), STORE_E_CORRUPT, "row %zu bit %zu",
                         chunk, bit);
            damaged[bit / 8] ^= (uint8_t)(1u << bit % 8);
        }
        for (size_t cut = 0; cut < size; cut += cut < 60 ? 1 : 17) {
            row_replace(key, slice_of(damaged, cut));
            arena_reset(&arena);
            cr_assert_eq(record_get(record->mod, &arena, &got), STORE_E_CORRUPT,
                         "row %zu truncated to %zu", chunk, cut);
        }
        row_replace(key, slice_of(damaged, size));
    }
    struct kv_record whole;
    cr_assert_eq(record_get(record->mod, &arena, &whole), STORE_OK);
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
    for (size_t i = 0; i < sizeof records / sizeof records[0]; i++) {
        size_t rows = records[i] == &large ? 3 : 1;
        record_put(records[i]);
        damage_expect(records[i], rows);
    }
}

/* Chunk 0 claims a huge length, and the chunk after it has the size that a last chunk would
 * have. */
Test(rev_tree, bogus_length_allocates_no_memory)
{
    struct kv_record record =
        store_rig_record(slice_of_text("key"), fill(5000, 1), (struct kv_revision){ 1, 0 });
    record_put(&record);
    static const uint8_t key[16] = { 0, 0, 0, 0, 0, 0, 0, 1 };
    uint8_t row[REV_TREE_CHUNK_BYTES];
    memcpy(row, row_raw(key).data, sizeof row);
    record.value_bytes = 117 << 20;
    cr_assert_lt(record_row_encode(&record, 3, row), sizeof row);
    row_replace(key, slice_of(row, sizeof row));
    struct kv_record got;
    cr_assert_eq(record_get(record.mod, &arena, &got), STORE_E_CORRUPT);
    cr_assert_eq(arena.total_bytes, 0);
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
    MDB_stat stat;
    cr_assert_eq(mdb_stat(txn, dbi, &stat), 0);
    cr_assert_lt(stat.ms_overflow_pages * stat.ms_psize, 48 << 10);
}

static enum store_err key_get(struct kv_revision mod, struct kv_record *ret)
{
    bool found;
    enum store_err err = rev_tree_next_key(txn, dbi, mod, &arena, ret, &found);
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
    uint8_t *bytes = (uint8_t *)(uintptr_t)row.data; /* in a dirty page, and so writable */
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
    for (uint8_t chunk = 0; chunk < row_count(); chunk++)
        damage_is_detected_or_harmless(&record, row_raw((uint8_t[16]){ [7] = 2, [15] = chunk }));
}

Test(rev_tree, dictionary_never_changes)
{
    cr_assert_eq(checksum(dictionary_bytes(), 0), 0xc809efe10df6bae9);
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
    static const uint8_t key[16] = { [7] = 2, [11] = 1 };
    struct kv_record got;
    row_replace(key, slice_of(format_5, sizeof format_5 - 1));
    cr_assert_eq(record_get(want.mod, &arena, &got), STORE_OK);
    record_expect(&got, &want);
    cr_assert_eq(key_get(want.mod, &got), STORE_OK);
    key_expect(&got, want);
    damage_is_detected_or_harmless(&want, row_raw(key));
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
    static const size_t key_sizes[] = { 3, 700, 9000 }; /* the longer ones span chunks */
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

/* Uncut, two of the compressed records would take a page, and so would each of the others. */
Test(rev_tree, records_of_awkward_sizes_fill_their_pages)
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

/* An interrupted flush may have cut the record differently, for example before an upgrade. */
Test(rev_tree, leftover_chunks_are_ignored_and_removed)
{
    struct kv_record got;
    bool found;
    struct kv_record record = compressible(2000, 2);
    record_put(&record);
    for (uint8_t chunk = (uint8_t)row_count(); chunk < 5; chunk++)
        row_replace((uint8_t[16]){ [7] = 2, [15] = chunk }, slice_of_text("leftover"));
    record_put(&record);
    cr_assert_eq(record_get(record.mod, &arena, &got), STORE_OK);
    record_expect(&got, &record);
    cr_assert_eq(rev_tree_next(txn, dbi, (struct kv_revision){ 2, 1 }, &arena, &got, &found),
                 STORE_OK);
    cr_assert_not(found);
    cr_assert_eq(rev_tree_remove(txn, dbi, record.mod), STORE_OK);
    cr_assert_eq(row_count(), 0);
}

/* Puts revisions 2 to `last`, and then changes the 3 in its row's key, without moving the row. */
static void revision_damage(int64_t last, uint8_t revision)
{
    for (int64_t main = 2; main <= last; main++) {
        struct kv_record record =
            store_rig_record(slice_of_text("k"), fill(5, 1), (struct kv_revision){ .main = main });
        record_put(&record);
    }
    uint8_t *value = (uint8_t *)(uintptr_t)row_raw((uint8_t[16]){ [7] = 3 }).data;
    value[7 - 16] = revision; /* the key precedes it, in a page that the transaction owns */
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
    cr_assert_eq(rev_tree_remove(txn, dbi, (struct kv_revision){ .main = 2 }), STORE_E_CORRUPT);
}

Test(rev_tree, put_does_not_go_before_a_damaged_row)
{
    size_t bytes;
    revision_damage(3, 7);
    struct kv_record record =
        store_rig_record(slice_of_text("k"), fill(5, 1), (struct kv_revision){ .main = 4 });
    cr_assert_eq(rev_tree_put(txn, dbi, &record, &bytes), STORE_E_CORRUPT);
}
