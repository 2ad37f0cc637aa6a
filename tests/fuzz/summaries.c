/* Fuzzes the summaries of a tree of blocks, whose blocks are opaque here (block_rig.h). */
#include "base/bytes.h"
#include "tests/fuzz/block_rig.h"

enum : uint32_t { RANGES = 40, STRIDE = 4, LIVE_BYTES = 1000, BLOCK_BYTES = 64 };

/* Range i ends at position (i + 1) * STRIDE, and is followed by one without a block. */
static struct {
    bool is_removed;
    uint32_t live_bytes;
} model[RANGES];

/* Long heads make the tree deep. */
static struct block_position position_at(uint32_t at)
{
    uint8_t head[BLOCK_TREE_HEAD_BYTES_MAX] = {};
    put_be32(head, at);
    return block_position_of(slice_of(head, at % 3 == 0 ? sizeof head : 4), at);
}

static void build(struct block_rig *rig)
{
    MDB_cursor *cursor;
    struct block_range range;
    struct block_position after = {};
    ASSERT(block_tree_open(rig->txn, "blocks", MDB_CREATE, &rig->dbi) == STORE_OK);
    ASSERT(mdb_cursor_open(rig->txn, rig->dbi, &cursor) == MDB_SUCCESS);
    ASSERT(block_tree_find(cursor, (struct slice){}, &range) == STORE_OK);
    const struct block_position end = block_position_copy(range.last);
    ASSERT(block_tree_remove(cursor, block_position_slice(&end)) == STORE_OK);
    for (uint8_t i = 0; i < RANGES; i++) {
        const struct block_position last = position_at((i + 1U) * STRIDE);
        uint8_t *block;
        range = (struct block_range){ .after = block_position_slice(&after),
                                      .last = block_position_slice(&last),
                                      .live_bytes = LIVE_BYTES,
                                      .summary = slice_of(&i, 1),
                                      .block.size = BLOCK_BYTES };
        ASSERT(block_tree_add(cursor, &range, &block) == STORE_OK);
        model[i] = (typeof(*model)){ .live_bytes = LIVE_BYTES };
        after = last;
    }
    ASSERT(block_tree_bridge(cursor, block_position_slice(&after), block_position_slice(&end)) ==
           STORE_OK);
    mdb_cursor_close(cursor);
}

/* Returns the range that has the position, or RANGES for the last. */
static uint32_t model_find(uint32_t at)
{
    uint32_t i = 0;
    while (i < RANGES && (model[i].is_removed || (i + 1) * STRIDE < at))
        i++;
    return i;
}

static void total_check(const struct block_rig *rig)
{
    uint64_t total;
    if (!block_rig_read_ok(rig, block_tree_live_bytes(rig->txn, rig->dbi, &total)))
        return;
    for (uint32_t i = 0; i < RANGES; i++)
        total -= model[i].is_removed ? 0 : model[i].live_bytes;
    ASSERT(total == 0 || rig->is_forged);
}

static void range_change(struct block_rig *rig, MDB_cursor *cursor, const struct block_range *range,
                         uint32_t i, bool removes)
{
    struct block_draft draft;
    block_draft_init(&draft, range);
    if (removes) {
        model[i].is_removed = true;
        if (block_rig_write_ok(rig, block_tree_remove(cursor, draft.range.last)))
            block_rig_write_ok(rig, block_tree_bridge(cursor, draft.range.after, draft.range.last));
    } else {
        model[i].live_bytes--;
        block_draft_on_removed(&draft, 1);
        block_rig_write_ok(rig, block_tree_update(cursor, &draft));
    }
}

static void operate(struct block_rig *rig, struct block_step step)
{
    uint32_t at = step.at % ((RANGES + 1) * STRIDE);
    uint32_t i = model_find(at);
    const struct block_position position = position_at(at);
    uint32_t count = block_rig_walk(rig, block_position_slice(&position), UINT32_MAX, nullptr);
    uint32_t expected = 1;
    for (uint32_t later = i; later < RANGES; later++)
        expected += !model[later].is_removed;
    ASSERT(count == 0 || count == expected || rig->is_forged);
    total_check(rig);
    MDB_cursor *cursor;
    struct block_range range;
    ASSERT(mdb_cursor_open(rig->txn, rig->dbi, &cursor) == MDB_SUCCESS);
    if (block_rig_read_ok(rig, block_tree_find(cursor, block_position_slice(&position), &range))) {
        if (!rig->is_forged && i == RANGES)
            ASSERT(block_range_is_last(&range) && range.block.size == 0);
        else if (!rig->is_forged)
            ASSERT(range.summary.data[0] == i && range.live_bytes == model[i].live_bytes &&
                   range.block.size == BLOCK_BYTES);
        if (i < RANGES)
            range_change(rig, cursor, &range, i, step.which % 2 == 0);
    }
    mdb_cursor_close(cursor);
}

static void run(struct slice input)
{
    block_rig_run(&(struct block_subject){ build, nullptr, operate }, input);
}

const struct fuzz_target fuzz_summaries = { "summaries", 1500, run, block_rig_seeds,
                                            block_rig_mutate };
