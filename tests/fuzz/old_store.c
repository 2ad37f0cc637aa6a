/* Fuzzes the conversion of a store of format 9, whose trees hold the rows of the input.
 *
 * An input is a flags byte, and then rows: the tree (1), the sizes of the key (1) and the value
 * (2), the key and the value. A conversion that succeeds must give a store that a scrub can read.
 */
#include <stdlib.h>

#include "base/bytes.h"
#include "storage/convert/transfer.h"
#include "storage/tree/key_internal.h"
#include "storage/tree/rev_record.h"
#include "storage/tree/table.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/reseal.h"
#include "tests/support/store_rig.h"
#include "tests/support/tree_env.h"

enum : uint8_t { INPUT_UNSEALED = 1, INPUT_SMALL_STEPS = 2 };
enum : size_t { REV_KEY_BYTES = 16, ROWS_MAX = 64 };

static struct tree_env env;

static void env_close(void)
{
    tree_env_done(&env);
}

static void env_open(void)
{
    if (env.env != nullptr)
        return;
    tree_env_init(&env);
    tree_env_commit(&env);
    ASSERT(atexit(env_close) == 0);
}

static void row_add(const struct old_store *old, struct fuzz_reader *r, bool seals)
{
    enum old_tree tree = fuzz_u8(r) % OLD_TREES;
    size_t key_bytes = fuzz_u8(r);
    size_t value_bytes = fuzz_u16(r);
    struct slice key = fuzz_take(r, key_bytes);
    struct slice value = fuzz_take(r, value_bytes);
    if (key.size == 0)
        return;
    MDB_val k = key_tree_val(key);
    MDB_val v = { .mv_size = value.size };
    ASSERT(mdb_put(old->txn, old->trees[tree], &k, &v, MDB_RESERVE) == MDB_SUCCESS);
    slice_copy(v.mv_data, value);
    if (seals && tree == OLD_TREE_KEY)
        reseal_key_row(key, v.mv_data, v.mv_size);
    if (seals && tree == OLD_TREE_REV && key.size == REV_KEY_BYTES)
        reseal_record((struct kv_revision){ (int64_t)get_be64(key.data), get_be32(key.data + 8) },
                      v.mv_data, v.mv_size);
}

/* The counts and the log are copied alike, so they share a tree. */
static void trees_fill(struct old_store *old, struct fuzz_reader *r, bool seals)
{
    old->trees[OLD_TREE_KEY] = env.dbi;
    ASSERT(mdb_dbi_open(env.txn, "rev", MDB_CREATE, &old->trees[OLD_TREE_REV]) == MDB_SUCCESS);
    ASSERT(mdb_dbi_open(env.txn, "log", MDB_CREATE, &old->trees[OLD_TREE_LOG]) == MDB_SUCCESS);
    ASSERT(table_tree_open(env.txn, MDB_CREATE, &old->trees[OLD_TREE_TABLE]) == STORE_OK);
    old->trees[OLD_TREE_COUNT] = old->trees[OLD_TREE_LOG];
    for (size_t i = 0; i < ROWS_MAX && r->left.size > 0; i++)
        row_add(old, r, seals);
    for (size_t tree = 0; tree < OLD_TREES; tree++) {
        MDB_stat stat;
        ASSERT(mdb_stat(env.txn, old->trees[tree], &stat) == MDB_SUCCESS);
        old->rows[tree] = stat.ms_entries;
    }
}

/* STORE_E_GONE is not among these, because it would blame the new store for the old one's rows. */
static bool is_verdict(enum store_err err)
{
    return err == STORE_OK || err == STORE_E_CORRUPT || err == STORE_E_VERSION;
}

static enum store_err convert(struct slice input)
{
    struct fuzz_reader r = { input };
    uint8_t flags = fuzz_u8(&r);
    struct store_rig rig;
    env_open();
    store_rig_init(&rig);
    rig.options.dirty_bytes_max = 64 << 10;
    ASSERT(store_rig_open(&rig) == STORE_OK);
    struct old_store old = { .env = env.env, .txn = env.txn, .meta.state = rig.state };
    old.meta.state.revision = 20;
    trees_fill(&old, &r, (flags & INPUT_UNSEALED) == 0);
    const struct store_convert_options options = { .step_bytes =
                                                       flags & INPUT_SMALL_STEPS ? 300 : 0 };
    enum store_err err = transfer_run(&old, rig.store, TRANSFER_BEGIN, &options);
    ASSERT(is_verdict(err));
    store_rig_close(&rig);
    if (err == STORE_OK && store_rig_open(&rig) == STORE_OK)
        ASSERT(is_verdict(store_rig_scrub(rig.store)));
    store_rig_done(&rig);
    mdb_txn_abort(env.txn);
    ASSERT(mdb_txn_begin(env.env, nullptr, 0, &env.txn) == MDB_SUCCESS);
    return err;
}

static void run(struct slice input)
{
    convert(input);
}

/* ---- seeds ---- */

static void row_put(struct fuzz_writer *w, enum old_tree tree, struct slice key, struct slice value)
{
    fuzz_put_u8(w, tree);
    fuzz_put_u8(w, (unsigned)key.size);
    fuzz_put_u16(w, value.size);
    fuzz_put(w, key);
    fuzz_put(w, value);
}

static void record_put(struct fuzz_writer *w, const struct kv_record *record, size_t chunk_bytes)
{
    static struct fuzz_writer joined;
    struct rev_encoded encoded;
    uint8_t key[REV_KEY_BYTES];
    ASSERT(rev_record_encode(env.txn, record, &encoded) == STORE_OK);
    joined.size = 0;
    for (size_t i = 0; i < 3; i++)
        fuzz_put(&joined, encoded.parts[i]);
    rev_encoded_done(&encoded);
    put_be64(key, (uint64_t)record->mod.main);
    put_be32(key + 8, record->mod.sub);
    struct fuzz_reader r = { slice_of(joined.bytes, joined.size) };
    for (uint32_t chunk = 0; r.left.size > 0; chunk++) {
        put_be32(key + 12, chunk);
        row_put(w, OLD_TREE_REV, slice_of(key, sizeof key), fuzz_take(&r, chunk_bytes));
    }
}

/* The records are of one key, newest first. */
static void run_put(struct fuzz_writer *w, const struct kv_record *records, size_t count)
{
    struct key_tree_row_key key;
    uint8_t row[KEY_TREE_RUN_ROW_BYTES_MAX];
    key_tree_row_key_encode(&(struct key_tree_fields){ .segment = records->key,
                                                       .revision = records[count - 1].mod.main },
                            &key);
    struct slice row_key = slice_of(key.bytes, key.size);
    row_put(w, OLD_TREE_KEY, row_key,
            slice_of(row, key_tree_run_encode(row_key, records, count, row)));
}

static void seeds(fuzz_seed_fn *add, void *owner)
{
    static const struct {
        const char *name;
        uint8_t flags;
        size_t value_bytes;
        size_t chunk_bytes;
        size_t run_count;
    } shapes[] = {
        { "records", 0, 3, 100, 1 },
        { "runs", INPUT_SMALL_STEPS, 3, 100, 3 },
        { "chunks", INPUT_SMALL_STEPS, 60, 50, 3 },
        { "compressed", 0, 2000, 50, 2 },
    };
    static const uint8_t value[2000];
    static struct fuzz_writer w;
    env_open();
    for (size_t s = 0; s < sizeof shapes / sizeof *shapes; s++) {
        struct kv_record records[6];
        w.size = 0;
        fuzz_put_u8(&w, shapes[s].flags);
        for (size_t i = 0; i < 6; i++) {
            struct slice key = slice_of_text(i < shapes[s].run_count ? "a" : "b");
            const struct kv_revision mod = { .main = 22 - 4 * (int64_t)i };
            records[i] = i == 0
                             ? store_rig_tombstone(key, mod)
                             : store_rig_record(key, slice_of(value, shapes[s].value_bytes), mod);
            record_put(&w, &records[i], shapes[s].chunk_bytes);
        }
        for (size_t i = 0; i < 6; i += shapes[s].run_count)
            run_put(&w, records + i, shapes[s].run_count);
        row_put(&w, OLD_TREE_LOG, slice_of_text("an index"), slice_of_text("an entry"));
        ASSERT(convert(slice_of(w.bytes, w.size)) == STORE_OK);
        add(owner, shapes[s].name, slice_of(w.bytes, w.size));
    }
}

/* Changes a few bytes in place, so that the rows keep their sizes. */
static size_t bytes_change(struct prng *prng, uint8_t *bytes, size_t size, size_t)
{
    for (uint64_t count = 1 + prng_below(prng, 2); size > 0 && count > 0; count--)
        bytes[prng_below(prng, size)] = (uint8_t)(prng_next(prng) >> 56 >> prng_below(prng, 9));
    return size;
}

const struct fuzz_target fuzz_old_store = { "old_store", 1000, run, seeds, bytes_change };
