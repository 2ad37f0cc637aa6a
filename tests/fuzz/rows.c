/* Fuzzes the record rows of the store's key and rev trees. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "storage/tree/key_internal.h"
#include "storage/tree/rev.h"
#include "tests/fuzz/fuzz.h"
#include "tests/support/tree_env.h"

enum {
    FORMAT_WRITTEN = 2, /* for single records; runs use format 3 */
    CHECK_BYTES = 4,
    SUM_BYTES = 8,
    MORE_BYTES = 100,
    ARENA_BYTES = 1 << 20
};

/* ---- the key tree ---- */

static void check_seal(struct slice row_key, uint8_t *row, size_t size)
{
    if (size < CHECK_BYTES)
        return;
    uint64_t sum = checksum(slice_of(row, size - CHECK_BYTES), checksum(row_key, 0));
    put_le32(row + size - CHECK_BYTES, (uint32_t)sum);
}

/* Checks that the encoding is canonical: an accepted row in a current format must re-encode to the
 * same bytes. */
static void key_row_run(int64_t revision, uint8_t *row, size_t size, bool seals)
{
    struct key_tree_row_key key;
    key_tree_row_key_encode(
        &(struct key_tree_fields){ 0, slice_of_text("key"), KEY_TREE_RECORD, revision }, &key);
    struct slice row_key = slice_of(key.bytes, key.size);
    if (seals)
        check_seal(row_key, row, size);
    struct key_tree_run run;
    enum store_err err = key_tree_row_verify(row_key, slice_of(row, size));
    if (err == STORE_OK)
        err = key_tree_run_decode(slice_of(row, size), revision, &run);
    ASSERT(err == STORE_OK || err == STORE_E_CORRUPT || err == STORE_E_VERSION);
    if (err != STORE_OK || row[0] < FORMAT_WRITTEN)
        return;
    uint8_t again[KEY_TREE_RUN_ROW_BYTES_MAX];
    ASSERT(key_tree_run_encode(row_key, run.records, run.count, again) == size);
    ASSERT(memcmp(again, row, size) == 0);
}

/* ---- the rev tree ---- */

/* Recomputes the checksum of a single-row record, provided that the row otherwise decodes. */
static void sum_seal(int64_t revision, uint8_t *row, size_t size)
{
    struct kv_record record = { .mod = { .main = revision } };
    uint32_t key_bytes;
    size_t header_bytes;
    if (record_row_decode(slice_of(row, size), &record, &key_bytes, &header_bytes) != STORE_OK ||
        size - header_bytes != (uint64_t)key_bytes + record.value_bytes)
        return;
    record.key = slice_of(row + header_bytes, key_bytes);
    record.value = slice_of(row + header_bytes + key_bytes, record.value_bytes);
    put_le64(row + header_bytes - SUM_BYTES, kv_record_checksum(&record));
}

static void rev_chunk_put(struct tree_env *env, MDB_dbi dbi, int64_t revision, uint32_t chunk,
                          struct slice row)
{
    uint8_t key[16] = { 0 };
    put_be64(key, (uint64_t)revision);
    put_be32(key + 12, chunk);
    MDB_val k = { .mv_size = sizeof key, .mv_data = key };
    MDB_val v = key_tree_val(row);
    ASSERT(mdb_put(env->txn, dbi, &k, &v, 0) == 0);
}

/* Stores the row as chunk 0, followed by a second chunk that is read if the lengths require it. */
static void rev_row_run(int64_t revision, uint8_t *row, size_t size, bool seals)
{
    static const uint8_t more[MORE_BYTES];
    static struct tree_env env;
    static MDB_dbi dbi;
    static bool is_open; /* one environment for all runs */
    if (!is_open) {
        tree_env_init(&env);
        ASSERT(rev_tree_open(env.txn, &dbi) == STORE_OK);
        tree_env_commit(&env);
        is_open = true;
    }
    if (seals)
        sum_seal(revision, row, size);
    struct kv_revision mod = { .main = revision };
    rev_chunk_put(&env, dbi, revision, 0, slice_of(row, size));
    rev_chunk_put(&env, dbi, revision, 1, slice_of(more, sizeof more));
    struct arena arena;
    arena_init(&arena, ARENA_BYTES);
    struct kv_record got;
    MDB_cursor *cursor;
    ASSERT(mdb_cursor_open(env.txn, dbi, &cursor) == 0);
    struct kv_record key;
    bool found;
    enum store_err key_err = rev_tree_next_key(env.txn, dbi, mod, &arena, &key, &found);
    ASSERT(key_err == STORE_OK || key_err == STORE_E_CORRUPT || key_err == STORE_E_NOMEM);
    enum store_err err = rev_tree_get(cursor, mod, &arena, &got);
    ASSERT(err != STORE_OK || (key_err == STORE_OK && slice_equal(key.key, got.key)));
    mdb_cursor_close(cursor);
    ASSERT(err == STORE_OK || err == STORE_E_CORRUPT || err == STORE_E_NOMEM);
    if (err == STORE_OK)
        ASSERT(kv_record_checksum(&got) == got.checksum && got.value.size == got.value_bytes);
    arena_done(&arena);
    mdb_txn_abort(env.txn); /* a long transaction would fill up with the pages of deleted rows */
    ASSERT(mdb_txn_begin(env.env, NULL, 0, &env.txn) == 0);
}

/* ---- both ---- */

/* An input is a flag that selects resealing, the revision (2 bytes) and the row. Each tree gets an
 * exactly sized copy of the row, so that a sanitizer detects reads past its end. */
static void row_run(struct slice input)
{
    struct fuzz_reader r = { input };
    bool seals = fuzz_u8(&r) % 4 != 0;
    int64_t revision = fuzz_u16(&r) + 1;
    void (*const runs[])(int64_t, uint8_t *, size_t, bool) = { key_row_run, rev_row_run };
    for (size_t i = 0; i < sizeof runs / sizeof runs[0]; i++) {
        uint8_t *copy = malloc(r.left.size + (r.left.size == 0));
        ASSERT(copy != NULL);
        if (r.left.size > 0)
            memcpy(copy, r.left.data, r.left.size);
        runs[i](revision, copy, r.left.size, seals);
        free(copy);
    }
}

static void seed_add(fuzz_seed_fn *add, void *owner, const char *name, struct slice numbers,
                     struct slice rest)
{
    static struct fuzz_writer w;
    w.size = 0;
    fuzz_put_u8(&w, 1);
    fuzz_put_u16(&w, 299);
    fuzz_put(&w, numbers);
    fuzz_put(&w, rest);
    add(owner, name, slice_of(w.bytes, w.size));
}

static void compressed_seed_add(fuzz_seed_fn *add, void *owner)
{
    static const char value[1024] = "kubelet has sufficient memory available";
    struct kv_record record = { .key = slice_of_text("key"),
                                .value = slice_of(value, sizeof value),
                                .value_bytes = sizeof value,
                                .mod = { .main = 300 },
                                .create_revision = 300,
                                .version = 1 };
    record.checksum = kv_record_checksum(&record);
    struct tree_env env;
    MDB_dbi dbi;
    MDB_cursor *cursor;
    size_t bytes;
    struct slice row;
    tree_env_init(&env);
    ASSERT(rev_tree_open(env.txn, &dbi) == STORE_OK);
    ASSERT(rev_tree_put(env.txn, dbi, &record, &bytes) == STORE_OK);
    ASSERT(mdb_cursor_open(env.txn, dbi, &cursor) == 0);
    ASSERT(rev_tree_find(cursor, record.mod, &row) == STORE_OK);
    seed_add(add, owner, "compressed", row, slice_of(NULL, 0));
    mdb_cursor_close(cursor);
    tree_env_done(&env);
}

static void row_seeds(fuzz_seed_fn *add, void *owner)
{
    static const uint8_t filler[REV_TREE_CHUNK_BYTES];
    struct slice check = slice_of(filler, CHECK_BYTES);
    struct slice key_and_value = slice_of_text("keyvalue");
    struct kv_record record = {
        .mod = { .main = 300 }, .create_revision = 9, .version = 150, .value_bytes = 5
    };
    uint8_t bytes[RECORD_ROW_BYTES_MAX];
    struct slice numbers = slice_of(bytes, record_row_encode(&record, 3, bytes));
    seed_add(add, owner, "key", numbers, check);
    seed_add(add, owner, "rev", numbers, key_and_value);
    record.lease = 0x1122334455667788;
    numbers.size = record_row_encode(&record, 3, bytes);
    seed_add(add, owner, "lease-key", numbers, check);
    seed_add(add, owner, "lease-rev", numbers, key_and_value);
    record = (struct kv_record){ .mod = { .main = 300 }, .tombstone = true };
    numbers.size = record_row_encode(&record, 3, bytes);
    seed_add(add, owner, "tombstone-key", numbers, check);
    seed_add(add, owner, "tombstone-rev", numbers, slice_of_text("key"));
    const struct kv_record run[] = {
        { .mod = { .main = 310 }, .create_revision = 9, .version = 3, .value_bytes = 5 },
        { .mod = { .main = 305 }, .create_revision = 9, .version = 2, .value_bytes = 5 },
        { .mod = { .main = 300 }, .tombstone = true },
    };
    struct key_tree_row_key key = { 0 };
    uint8_t row[KEY_TREE_RUN_ROW_BYTES_MAX];
    size_t size = key_tree_run_encode(slice_of(key.bytes, key.size), run, 3, row);
    seed_add(add, owner, "run", slice_of(row, size - CHECK_BYTES), check);
    /* A record in two rows. The second has the right size but wrong contents, so it is read and
     * then rejected. */
    record = (struct kv_record){ .mod = { .main = 300 }, .create_revision = 300 };
    enum { KEY_BYTES = 80, NUMBERS_BYTES = 15 };
    record.value_bytes = REV_TREE_CHUNK_BYTES + MORE_BYTES - NUMBERS_BYTES - KEY_BYTES;
    numbers.size = record_row_encode(&record, KEY_BYTES, bytes);
    ASSERT(numbers.size == NUMBERS_BYTES);
    seed_add(add, owner, "two-rows", numbers,
             slice_of(filler, REV_TREE_CHUNK_BYTES - NUMBERS_BYTES));
    compressed_seed_add(add, owner);
}

const struct fuzz_target fuzz_row = { "row", 60000, row_run, row_seeds, NULL };
