/* Fuzzes the rows of the store's key tree, and the records of its rev tree. */
#include <stdlib.h>

#include "base/assert.h"
#include "storage/tree/key_internal.h"
#include "storage/tree/rev_record.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/reseal.h"
#include "tests/support/tree_env.h"

enum {
    FORMAT_WRITTEN = 2, /* for single records; runs use format 3 */
    CHECK_BYTES = 4,
    ARENA_BYTES = 1 << 20
};

/* ---- the key tree ---- */

/* Checks that the encoding is canonical: an accepted row in a current format must re-encode to the
 * same bytes. */
static void key_row_run(int64_t revision, uint8_t *row, size_t size, bool seals)
{
    struct key_tree_row_key key;
    key_tree_row_key_encode(
        &(struct key_tree_fields){ 0, slice_of_text("key"), KEY_TREE_RECORD, revision }, &key);
    struct slice row_key = slice_of(key.bytes, key.size);
    if (seals)
        reseal_key_row(row_key, row, size);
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

static struct tree_env env; /* only says that records are not encrypted */

static void env_close(void)
{
    tree_env_done(&env);
}

static MDB_txn *txn_get(void)
{
    if (env.env == NULL) {
        tree_env_init(&env);
        ASSERT(atexit(env_close) == 0);
    }
    return env.txn;
}

/* A record that can be read whole can be read in the other forms, with the same key. */
static void rev_row_run(int64_t revision, uint8_t *row, size_t size, bool seals)
{
    struct kv_revision mod = { .main = revision };
    if (seals)
        reseal_record(mod, row, size);
    struct arena arena;
    arena_init(&arena, ARENA_BYTES);
    struct kv_record whole;
    enum store_err err =
        rev_record_decode(txn_get(), mod, slice_of(row, size), REV_WANT_RECORD, &arena, &whole);
    ASSERT(err == STORE_OK || err == STORE_E_CORRUPT || err == STORE_E_NOMEM);
    if (err == STORE_OK)
        ASSERT(kv_record_checksum(&whole) == whole.checksum && kv_record_has_value(&whole));
    for (enum rev_wanted wanted = REV_WANT_KEY; wanted <= REV_WANT_STORED; wanted++) {
        struct kv_record part;
        enum store_err part_err =
            rev_record_decode(txn_get(), mod, slice_of(row, size), wanted, &arena, &part);
        ASSERT(part_err == STORE_OK || part_err == STORE_E_CORRUPT || part_err == STORE_E_NOMEM);
        ASSERT(err != STORE_OK || (part_err == STORE_OK && slice_equal(part.key, whole.key)));
    }
    arena_done(&arena);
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
    static struct fuzz_writer w;
    struct rev_encoded encoded;
    ASSERT(rev_record_encode(txn_get(), &record, &encoded) == STORE_OK);
    w.size = 0;
    for (size_t i = 0; i < 3; i++)
        fuzz_put(&w, encoded.parts[i]);
    rev_encoded_done(&encoded);
    seed_add(add, owner, "compressed", slice_of(w.bytes, w.size), slice_of(NULL, 0));
}

static void row_seeds(fuzz_seed_fn *add, void *owner)
{
    static const uint8_t filler[CHECK_BYTES];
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
    compressed_seed_add(add, owner);
}

const struct fuzz_target fuzz_row = { "row", 60000, row_run, row_seeds, NULL };
