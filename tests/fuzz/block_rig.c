#include "tests/fuzz/block_rig.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/number.h"
#include "storage/tree/key_internal.h"

/* Any higher kind is an operation. */
enum kind : uint8_t {
    DAMAGE_VALUE,
    DAMAGE_KEY,
    DAMAGE_SIZE,
    DAMAGE_REMOVE,
    FORGE_SUMMARY,
    FORGE_SUMMARY_SIZE,
    FORGE_AFTER_SIZE,
    FORGE_BOUND,
    FORGE_BLOCK,
    FORGE_BLOCK_START,
    OPERATE,
    KINDS = 2 * OPERATE,
};

/* A step is its kind (1), and the fields of struct block_step (1, 2, 4). */
enum : size_t { STEP_BYTES = 8, STEPS_MAX = 48 };

/* The summary's format. */
enum : size_t { CHECK_BYTES = 4, AT_AFTER_BYTES = 24, AT_AFTER = 26 };

bool block_rig_read_ok(const struct block_rig *rig, enum store_err err)
{
    ASSERT(err == STORE_OK || (err == STORE_E_CORRUPT && rig->is_damaged) ||
           (err == STORE_E_NOMEM && rig->is_forged));
    return err == STORE_OK;
}

bool block_rig_write_ok(struct block_rig *rig, enum store_err err)
{
    rig->has_failed |= !block_rig_read_ok(rig, err);
    return !rig->has_failed;
}

uint32_t block_rig_walk(const struct block_rig *rig, struct slice position, uint32_t count_max,
                        block_rig_visit_fn *visit)
{
    MDB_cursor *cursor;
    struct block_range range;
    uint32_t count = 0;
    ASSERT(mdb_cursor_open(rig->txn, rig->dbi, &cursor) == MDB_SUCCESS);
    enum store_err err = block_tree_find(cursor, position, &range);
    while (err == STORE_OK) {
        err = visit != nullptr ? visit(&range) : STORE_OK;
        if (err != STORE_OK || ++count == count_max || block_range_is_last(&range))
            break;
        err = block_tree_next(cursor, range.last, &range);
    }
    mdb_cursor_close(cursor);
    return block_rig_read_ok(rig, err) ? count : 0;
}

/* ---- patches ----
 *
 * The whole tree was written in the open transaction, so its rows can be changed in place. */

struct row {
    MDB_val key;
    MDB_val value;
};

/* Moves to the nth row, or with wants_summary to the first summary from there on. */
static bool row_find(MDB_cursor *cursor, size_t nth, bool wants_summary, struct row *ret_row)
{
    MDB_stat stat;
    ASSERT(mdb_stat(mdb_cursor_txn(cursor), mdb_cursor_dbi(cursor), &stat) == MDB_SUCCESS);
    for (size_t i = 0; i < stat.ms_entries; i++) {
        ASSERT(mdb_cursor_get(cursor, &ret_row->key, &ret_row->value,
                              i == 0 ? MDB_FIRST : MDB_NEXT) == MDB_SUCCESS);
        struct slice key = key_tree_slice(&ret_row->key);
        bool is_summary =
            key.size > 1 && key.data[key.size - 1] == 0 && ret_row->value.mv_size >= AT_AFTER;
        if (i >= nth % stat.ms_entries && (is_summary || !wants_summary))
            return true;
    }
    return false;
}

/* Overwrites as many bytes as the value needs. */
static void bytes_patch(MDB_val bytes, size_t at, uint32_t value)
{
    uint8_t *data = bytes.mv_data;
    for (at %= max_u64(bytes.mv_size, 1); at < bytes.mv_size; at++) {
        data[at] = (uint8_t)value;
        value >>= 8;
        if (value == 0)
            break;
    }
}

/* Replaces the bytes in [from, to) of the cursor's row with `size` others: the same, and zeros. */
static void row_splice(MDB_cursor *cursor, struct row *row, size_t from, size_t to, size_t size)
{
    const uint8_t *old = row->value.mv_data;
    uint8_t key[KEY_TREE_ROW_KEY_BYTES_MAX];
    size_t rest = row->value.mv_size - to;
    uint8_t *bytes = calloc(1, from + size + rest + 1);
    ASSERT(bytes != nullptr && row->key.mv_size <= sizeof key);
    memcpy(bytes, old, from + min_u64(size, to - from));
    memcpy(bytes + from + size, old + to, rest);
    row->key.mv_data = memcpy(key, row->key.mv_data, row->key.mv_size);
    row->value = (MDB_val){ .mv_size = from + size + rest, .mv_data = bytes };
    ASSERT(mdb_cursor_put(cursor, &row->key, &row->value, MDB_CURRENT) == MDB_SUCCESS);
    ASSERT(mdb_cursor_get(cursor, &row->key, &row->value, MDB_GET_CURRENT) == MDB_SUCCESS);
    free(bytes);
}

static void damage(MDB_cursor *cursor, enum kind kind, struct row row, struct block_step step)
{
    if (kind == DAMAGE_VALUE)
        bytes_patch(row.value, step.at, step.value);
    else if (kind == DAMAGE_KEY)
        bytes_patch(row.key, step.at, step.value);
    else if (kind == DAMAGE_SIZE)
        row_splice(cursor, &row, 0, row.value.mv_size, step.at % (2 * row.value.mv_size + 1));
    else
        ASSERT(mdb_cursor_del(cursor, 0) == MDB_SUCCESS);
}

static void summary_seal(struct row row)
{
    uint8_t *bytes = row.value.mv_data;
    if (row.value.mv_size < CHECK_BYTES)
        return;
    uint64_t sum = checksum(slice_of(bytes + CHECK_BYTES, row.value.mv_size - CHECK_BYTES), 0);
    put_le32(bytes, (uint32_t)checksum(key_tree_slice(&row.key), sum));
}

/* Changes a range's last position wherever it occurs: in the keys of its two rows, and in the next
 * summary. */
static void bound_forge(MDB_cursor *cursor, struct row row, struct block_step step)
{
    size_t size = row.key.mv_size - 1; /* without the row's kind */
    const void *last = row.key.mv_data;
    bytes_patch((MDB_val){ size, row.key.mv_data }, step.at, step.value);
    struct row next;
    if (mdb_cursor_get(cursor, &next.key, &next.value, MDB_NEXT) != MDB_SUCCESS)
        return;
    if (next.key.mv_size == row.key.mv_size)
        memcpy(next.key.mv_data, last, size);
    if (mdb_cursor_get(cursor, &next.key, &next.value, MDB_NEXT) != MDB_SUCCESS ||
        next.value.mv_size < AT_AFTER + size)
        return;
    memcpy((uint8_t *)next.value.mv_data + AT_AFTER, last, size);
    summary_seal(next);
}

static void summary_forge(MDB_cursor *cursor, enum kind kind, struct row *row,
                          struct block_step step)
{
    size_t size = row->value.mv_size;
    size_t end = min_u64(AT_AFTER + get_le16((uint8_t *)row->value.mv_data + AT_AFTER_BYTES), size);
    if (kind == FORGE_SUMMARY) {
        bytes_patch(row->value, step.at, step.value);
    } else if (kind == FORGE_SUMMARY_SIZE) {
        row_splice(cursor, row, 0, size, step.at % (2 * size));
    } else if (kind == FORGE_AFTER_SIZE) {
        uint16_t after_bytes = step.at % (2 * BLOCK_TREE_HEAD_BYTES_MAX);
        row_splice(cursor, row, AT_AFTER, end, after_bytes);
        put_le16((uint8_t *)row->value.mv_data + AT_AFTER_BYTES, after_bytes);
    } else if (kind == FORGE_BOUND) {
        bound_forge(cursor, *row, step);
    }
    summary_seal(*row);
}

/* A block begins with the index or the fences that lead to the rest. */
static void forge(const struct block_subject *subject, MDB_cursor *cursor, enum kind kind,
                  struct row row, struct block_step step, bool is_intact)
{
    struct block_range range;
    summary_forge(cursor, kind, &row, step);
    enum store_err err = block_tree_find(cursor, key_tree_slice(&row.key), &range);
    ASSERT(err == STORE_OK || !is_intact || kind < FORGE_BLOCK); /* the seal is valid */
    if (err != STORE_OK || range.block.size == 0)
        return;
    if (kind == FORGE_BLOCK || kind == FORGE_BLOCK_START)
        bytes_patch(key_tree_val(range.block), kind == FORGE_BLOCK ? step.at : step.at % 256,
                    step.value);
    if (subject->seal != nullptr)
        subject->seal(&range);
}

static void patch(const struct block_subject *subject, struct block_rig *rig, enum kind kind,
                  struct block_step step)
{
    bool forges = kind >= FORGE_SUMMARY;
    MDB_cursor *cursor;
    struct row row;
    ASSERT(mdb_cursor_open(rig->txn, rig->dbi, &cursor) == MDB_SUCCESS);
    if (row_find(cursor, step.which, forges, &row)) {
        if (forges)
            forge(subject, cursor, kind, row, step, !rig->is_damaged);
        else
            damage(cursor, kind, row, step);
        rig->is_damaged = true;
        rig->is_forged |= forges;
    }
    mdb_cursor_close(cursor);
}

/* ---- scripts ---- */

static struct tree_env env;

static void env_close(void)
{
    tree_env_done(&env);
}

/* Most sizes end where LMDB's allocation does, so that a sanitizer detects a read past a block. */
void block_rig_run(const struct block_subject *subject, struct slice input)
{
    static const size_t sizes[] = { BLOCK_TREE_BYTES_MIN, 4 << 10, 4 << 10, 20 << 10 };
    if (env.env == nullptr) {
        tree_env_init(&env);
        tree_env_commit(&env);
        ASSERT(atexit(env_close) == 0);
    }
    struct fuzz_reader r = { input };
    uint8_t variant = fuzz_u8(&r);
    struct block_rig rig = { .env = &env,
                             .txn = env.txn,
                             .block_bytes = sizes[variant % 4] - BLOCK_TREE_HEADER_BYTES,
                             .prng = prng_seeded(variant) };
    env.next_layer_id = 1;
    subject->build(&rig);
    for (size_t i = 0; i < STEPS_MAX && r.left.size >= STEP_BYTES && !rig.has_failed; i++) {
        const uint8_t *bytes = fuzz_take(&r, STEP_BYTES).data;
        const struct block_step step = { bytes[1], get_le16(bytes + 2), get_le32(bytes + 4) };
        if (bytes[0] % KINDS >= OPERATE)
            subject->operate(&rig, step);
        else
            patch(subject, &rig, bytes[0] % KINDS, step);
    }
    mdb_txn_abort(env.txn);
    ASSERT(mdb_txn_begin(env.env, nullptr, 0, &env.txn) == MDB_SUCCESS);
}

static void step_draw(struct prng *prng, uint8_t kind, uint8_t to[STEP_BYTES])
{
    to[0] = kind;
    to[1] = (uint8_t)prng_next(prng);
    put_le16(to + 2, (uint16_t)(prng_next(prng) >> 48 >> prng_below(prng, 2) * 12));
    put_le32(to + 4, (uint32_t)(prng_next(prng) >> 32 >> prng_below(prng, 4) * 8));
}

/* One script leaves the tree intact, and the others each have one kind of patch. */
void block_rig_seeds(fuzz_seed_fn *add, void *owner)
{
    static const char *const names[OPERATE + 1] = {
        "damaged-value",      "damaged-key",    "damaged-size",
        "removed-row",        "forged-summary", "forged-summary-size",
        "forged-after-size",  "forged-bound",   "forged-block",
        "forged-block-start", "intact",
    };
    constexpr size_t STEPS = 16;
    for (uint8_t kind = 0; kind <= OPERATE; kind++) {
        struct prng prng = prng_seeded(kind);
        uint8_t bytes[1 + STEPS * STEP_BYTES] = { kind };
        for (size_t i = 0; i < STEPS; i++)
            step_draw(&prng, i == 2 || i == 3 ? kind : OPERATE, bytes + 1 + i * STEP_BYTES);
        add(owner, names[kind], slice_of(bytes, sizeof bytes));
    }
}

/* Draws new arguments for some steps, and occasionally another kind. */
size_t block_rig_mutate(struct prng *prng, uint8_t *bytes, size_t size, size_t)
{
    if (size > 0 && prng_below(prng, 2) == 0)
        bytes[0] = (uint8_t)prng_next(prng);
    for (size_t at = 1; at + STEP_BYTES <= size; at += STEP_BYTES) {
        uint64_t choice = prng_below(prng, 16);
        if (choice < 12)
            step_draw(prng, choice == 0 ? (uint8_t)prng_below(prng, KINDS) : bytes[at], bytes + at);
    }
    return size;
}
