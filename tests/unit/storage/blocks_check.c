#include "tests/unit/storage/blocks_check.h"

#include "base/bytes.h"
#include "storage/tree/key_block_format.h"
#include "storage/tree/rev.h"

static void zeros_check(const uint8_t *from, const uint8_t *end)
{
    ASSERT(from != nullptr && from <= end);
    ASSERT(from == end || (*from == 0 && memcmp(from, from + 1, (size_t)(end - from) - 1) == 0));
}

static void position_check(const struct block_range *range, struct block_position position)
{
    ASSERT(block_range_has(range, block_position_slice(&position)));
}

static uint64_t record_block_check(const struct block_range *range)
{
    constexpr size_t ENTRY_BYTES = 8;
    struct rev_block block;
    struct rev_piece piece = {};
    uint64_t bytes[2] = {}; /* dead, live */
    uint64_t count = 0;
    ASSERT(rev_tree_verify(range) == STORE_OK && rev_block_open(range, &block) == STORE_OK);
    for (uint32_t at = 0; at < block.count; at++) {
        bool is_live = rev_block_next_live(&block, at) == at;
        ASSERT(rev_block_piece(&block, at, &piece) == STORE_OK);
        position_check(range, rev_position_of(piece.mod, piece.offset));
        bytes[is_live] += ENTRY_BYTES + piece.bytes.size;
        count += is_live && piece.offset == 0;
    }
    ASSERT(bytes[0] == range->dead_bytes && bytes[1] == range->live_bytes);
    zeros_check(piece.bytes.data + piece.bytes.size, range->block.data + range->block.size);
    return count;
}

static void key_slack_check(const struct key_block_reader *r)
{
    const uint8_t *end = r->block.data + r->block.size;
    const uint8_t *page = end - (size_t)r->page_count * r->page_bytes;
    const uint8_t *last_fence_end =
        r->block.data + (size_t)(r->page_count - 1) * KEY_BLOCK_END_BYTES;
    zeros_check(r->block.data + get_le16(last_fence_end), page);
    for (; page < end; page += r->page_bytes) {
        size_t fill = 0;
        for (size_t i = 0; i < KEY_BLOCK_PAGE_GROUPS; i++) {
            size_t group_end = get_le16(page + i * KEY_BLOCK_END_BYTES);
            fill = group_end > fill ? group_end : fill;
        }
        zeros_check(page + fill, page + r->page_bytes);
    }
}

static uint64_t key_block_rows_check(const struct block_range *range)
{
    struct key_block_reader r;
    uint64_t live_bytes = 0;
    uint64_t count = 0;
    ASSERT(key_block_verify(range) == STORE_OK && key_block_open(&r, range) == STORE_OK);
    key_slack_check(&r);
    for (bool found;; count++) {
        ASSERT(key_block_next(&r, &found) == STORE_OK);
        if (!found)
            break;
        position_check(range, key_position_of(r.row.key, r.row.revision));
        live_bytes += r.row_bytes;
    }
    ASSERT(live_bytes == range->live_bytes);
    return count;
}

/* `block_check` returns the number of live rows. */
static struct blocks_stats tree_check(MDB_txn *txn, MDB_dbi dbi,
                                      uint64_t (*block_check)(const struct block_range *))
{
    struct blocks_stats stats = {};
    struct block_range range;
    MDB_cursor *cursor;
    ASSERT(mdb_cursor_open(txn, dbi, &cursor) == MDB_SUCCESS);
    ASSERT(block_tree_find(cursor, slice_of(nullptr, 0), &range) == STORE_OK);
    ASSERT(range.after.size == 0);
    for (;;) {
        stats.range_count++;
        stats.block_count += range.block.size > 0;
        stats.row_count += range.block.size > 0 ? block_check(&range) : 0;
        stats.live_bytes += range.live_bytes;
        stats.dead_bytes += range.dead_bytes;
        if (block_range_is_last(&range))
            break;
        ASSERT(range.block.size > 0);
        ASSERT(block_tree_next(cursor, range.last, &range) == STORE_OK);
    }
    mdb_cursor_close(cursor);
    MDB_stat stat;
    uint64_t total;
    ASSERT(block_tree_live_bytes(txn, dbi, &total) == STORE_OK && total == stats.live_bytes);
    ASSERT(mdb_stat(txn, dbi, &stat) == MDB_SUCCESS);
    ASSERT(stat.ms_entries == 1 + (size_t)stats.range_count + stats.block_count);
    return stats;
}

struct blocks_stats blocks_check_records(MDB_txn *txn, MDB_dbi dbi)
{
    return tree_check(txn, dbi, record_block_check);
}

struct blocks_stats blocks_check_keys(MDB_txn *txn, MDB_dbi dbi)
{
    return tree_check(txn, dbi, key_block_rows_check);
}
