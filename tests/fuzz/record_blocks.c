/* Fuzzes the blocks of the rev tree: scans, gets, appends, removals and rewrites (block_rig.h). */
#include "base/bytes.h"
#include "base/checksum.h"
#include "base/number.h"
#include "storage/tree/rev_write.h"
#include "tests/fuzz/block_rig.h"
#include "tests/support/store_rig.h"

enum : uint32_t {
    FIRST_RECORDS = 100,
    RECORDS_MAX = 256,
    BATCH_MAX = 32,
    VALUE_BYTES_MAX = 6000,
    ARENA_BYTES = 1 << 20,
};

static struct {
    size_t count;
    struct kv_record records[RECORDS_MAX];
    bool is_removed[RECORDS_MAX];
} model;

/* Most values are short. Of the others, half can be compressed. */
static struct slice value_draw(struct prng *prng)
{
    static uint8_t values[2][VALUE_BYTES_MAX];
    if (values[0][0] == 0) {
        struct prng fixed = prng_seeded(1);
        for (size_t i = 0; i < VALUE_BYTES_MAX; i++) {
            values[0][i] = (uint8_t)('a' + prng_below(&fixed, 16));
            values[1][i] = (uint8_t)prng_next(&fixed);
        }
    }
    size_t size = prng_below(prng, prng_below(prng, 24) == 0 ? VALUE_BYTES_MAX : 60);
    return slice_of(values[prng_below(prng, 2)], size);
}

/* Rare leaps make a code overflow, which ends a block early. */
static struct kv_revision mod_draw(struct prng *prng)
{
    if (model.count == 0)
        return (struct kv_revision){ .main = 2 };
    struct kv_revision last = model.records[model.count - 1].mod;
    uint64_t leap = prng_below(prng, 32) == 0 ? prng_below(prng, 48) : 0;
    if (prng_below(prng, 3) == 0)
        return (struct kv_revision){ last.main, last.sub + (1U << leap / 2) };
    return (struct kv_revision){ .main = last.main + ((int64_t)1 << leap) };
}

static void append(struct block_rig *rig, size_t count)
{
    struct rev_writer *w = nullptr;
    enum store_err err = rev_writer_open(rig->txn, rig->dbi, rig->block_bytes, &w);
    for (; err == STORE_OK && count > 0 && model.count < RECORDS_MAX; count--) {
        size_t bytes;
        struct kv_revision mod = mod_draw(&rig->prng);
        model.records[model.count] =
            store_rig_record(slice_of_text("key"), value_draw(&rig->prng), mod);
        model.is_removed[model.count] = false;
        err = rev_writer_put(w, &model.records[model.count++], &bytes);
    }
    block_rig_write_ok(rig, err == STORE_OK ? rev_writer_finish(w) : err);
    rev_writer_close(w);
}

static void build(struct block_rig *rig)
{
    model.count = 0;
    ASSERT(rev_tree_open(rig->txn, MDB_CREATE, &rig->dbi) == STORE_OK);
    append(rig, FIRST_RECORDS);
}

static void seal(const struct block_range *range)
{
    enum : size_t { ENTRY_BYTES = 8, CHECK_BYTES = 4 };
    struct rev_block block;
    if (rev_block_open(range, &block) != STORE_OK)
        return;
    uint8_t *group = (uint8_t *)(uintptr_t)block.index;
    for (uint32_t at = 0; at < block.count; at += REV_BLOCK_GROUP_PIECES) {
        size_t size = min_u64(block.count - at, REV_BLOCK_GROUP_PIECES) * ENTRY_BYTES;
        put_le32(group + size,
                 (uint32_t)checksum(slice_of(group, size), block.id + at / REV_BLOCK_GROUP_PIECES));
        ASSERT(rev_block_verify(&block, at) == STORE_OK);
        group += size + CHECK_BYTES;
    }
}

/* ---- operations, which begin at record i of the model ---- */

static bool is_record(const struct kv_record *got, size_t i, enum rev_wanted wanted)
{
    const struct kv_record *want = &model.records[i];
    return i < model.count && !model.is_removed[i] && rev_compare(got->mod, want->mod) == 0 &&
           got->checksum == want->checksum && slice_equal(got->key, want->key) &&
           (wanted != REV_WANT_RECORD || slice_equal(got->value, want->value));
}

/* Callers resume a scan with a new cursor, so even a forged tree must not lead backwards. */
static void scan(const struct block_rig *rig, struct rev_cursor *c, struct arena *arena, size_t i,
                 uint32_t options)
{
    enum rev_wanted wanted = (enum rev_wanted)(options / 2 % 3);
    struct kv_revision mod = model.records[i].mod;
    for (bool found = true; found; i++) {
        struct kv_record got;
        arena_reset(arena);
        c->has_block &= options % 2 == 0;
        c->is_scanning &= options % 2 == 0;
        if (!block_rig_read_ok(rig, rev_cursor_seek(c, mod, wanted, arena, &got, &found)))
            return;
        while (i < model.count && model.is_removed[i])
            i++;
        ASSERT(rig->is_forged || (found ? is_record(&got, i, wanted) : i == model.count));
        ASSERT(!found || rev_compare(got.mod, mod) >= 0);
        if (found)
            mod = (struct kv_revision){ got.mod.main, got.mod.sub + 1 };
    }
}

static void get(const struct block_rig *rig, struct rev_cursor *c, struct arena *arena, size_t i)
{
    for (size_t end = min_u64(i + BATCH_MAX, model.count); i < end; i++) {
        struct kv_record got;
        arena_reset(arena);
        enum store_err err = rev_cursor_get(c, model.records[i].mod, arena, &got);
        if (err == STORE_OK)
            ASSERT(rig->is_forged || is_record(&got, i, REV_WANT_RECORD));
        else if (!model.is_removed[i])
            block_rig_read_ok(rig, err);
    }
}

static void records_read(const struct block_rig *rig, size_t i, bool scans, uint32_t options)
{
    struct rev_cursor c = {};
    struct arena arena;
    arena_init(&arena, ARENA_BYTES);
    ASSERT(rev_cursor_open(&c, rig->txn, rig->dbi) == STORE_OK);
    if (scans)
        scan(rig, &c, &arena, i, options);
    else
        get(rig, &c, &arena, i);
    rev_cursor_close(&c);
    arena_done(&arena);
}

/* `kept` has a bit for each record that stays. */
static void records_remove(struct block_rig *rig, size_t i, uint32_t kept)
{
    struct kv_revision mods[BATCH_MAX];
    size_t count = 0;
    for (size_t end = min_u64(i + BATCH_MAX, model.count); i < end; i++, kept >>= 1) {
        if (kept % 2 == 0) {
            mods[count++] = model.records[i].mod;
            model.is_removed[i] = true;
        }
    }
    for (size_t at = 0, done, ranges; at < count; at += done) {
        if (!block_rig_write_ok(
                rig, rev_tree_remove(rig->txn, rig->dbi, mods + at, count - at, &done, &ranges)))
            return;
        ASSERT(done > 0 && done <= count - at);
    }
}

static void rewrite(struct block_rig *rig, size_t i, uint32_t count_max)
{
    const struct block_position start = rev_position_of(model.records[i].mod, 0);
    uint32_t count = block_rig_walk(rig, block_position_slice(&start), count_max, nullptr);
    if (count > 0)
        block_rig_write_ok(rig, rev_tree_rewrite(rig->txn, rig->dbi, rig->block_bytes,
                                                 block_position_slice(&start), count));
}

static void operate(struct block_rig *rig, struct block_step step)
{
    enum { SCAN, GET, APPEND, REMOVE, REWRITE, VERIFY, OPERATIONS };
    size_t i = step.at % model.count;
    switch (step.which % OPERATIONS) {
    case APPEND:
        append(rig, step.value % BATCH_MAX);
        break;
    case REMOVE:
        records_remove(rig, i, step.value);
        break;
    case REWRITE:
        rewrite(rig, i, 1 + step.value % 8);
        break;
    case VERIFY:
        block_rig_walk(rig, (struct slice){}, UINT32_MAX, rev_tree_verify);
        break;
    default:
        records_read(rig, i, step.which % OPERATIONS == SCAN, step.value);
    }
}

static void run(struct slice input)
{
    block_rig_run(&(struct block_subject){ build, seal, operate }, input);
}

const struct fuzz_target fuzz_record_blocks = { "record_blocks", 1000, run, block_rig_seeds,
                                                block_rig_mutate };
