#include "storage/tree/block_tree.h"

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/number.h"
#include "storage/tree/key_internal.h"

enum : uint8_t { TAG_ROW = 0, TAG_END = 255 };
enum row_kind : uint8_t { KIND_SUMMARY, KIND_BLOCK, KIND_BEYOND };

enum : size_t {
    POSITION_BYTES_MIN = 1 + KEY_TREE_SUFFIX_BYTES,
    POSITION_BYTES_MAX = POSITION_BYTES_MIN + BLOCK_TREE_HEAD_BYTES_MAX,
    CHECK_BYTES = 4,
    AT_ID = 4,
    AT_BLOCK_BYTES = 12,
    AT_LIVE_BYTES = 16,
    AT_DEAD_BYTES = 20,
    AT_AFTER_BYTES = 24,
    AT_AFTER = 26,
    TOTAL_ROW_BYTES = CHECK_BYTES + 8,
};

static const uint8_t total_key[1];
static const uint8_t first_position[POSITION_BYTES_MIN];
static const uint8_t end_position[POSITION_BYTES_MIN] = { TAG_END };

/* ---- positions ---- */

struct slice block_position_put(uint8_t *to, struct slice head, uint64_t number)
{
    ASSERT(head.size <= BLOCK_TREE_HEAD_BYTES_MAX);
    size_t size = POSITION_BYTES_MIN + head.size;
    to[0] = TAG_ROW;
    slice_copy(to + 1, head);
    put_be64(to + 1 + head.size, number);
    to[size - 1] = KIND_SUMMARY;
    return slice_of(to, size);
}

struct block_position block_position_of(struct slice head, uint64_t number)
{
    struct block_position p;
    p.size = block_position_put(p.bytes, head, number).size;
    return p;
}

struct block_position block_position_copy(struct slice position)
{
    ASSERT(position.size <= POSITION_BYTES_MAX);
    struct block_position p;
    p.size = position.size;
    slice_copy(p.bytes, position);
    return p;
}

static int row_key_compare(const MDB_val *a, const MDB_val *b)
{
    return a->mv_size == b->mv_size && a->mv_size > 0 ? memcmp(a->mv_data, b->mv_data, a->mv_size)
                                                      : key_tree_compare(a, b);
}

int block_position_compare(struct slice a, struct slice b)
{
    const MDB_val x = key_tree_val(a);
    const MDB_val y = key_tree_val(b);
    return row_key_compare(&x, &y);
}

static struct block_position row_key(struct slice position, enum row_kind kind)
{
    ASSERT(position.size > 0);
    struct block_position key = block_position_copy(position);
    key.bytes[key.size - 1] = kind;
    return key;
}

/* ---- ranges ---- */

bool block_range_is_last(const struct block_range *range)
{
    return range->last.data[0] == TAG_END;
}

bool block_range_has(const struct block_range *range, struct slice position)
{
    return block_position_compare(range->after, position) < 0 &&
           block_position_compare(position, range->last) <= 0;
}

void block_draft_init(struct block_draft *draft, const struct block_range *range)
{
    draft->after.size = range->after.size;
    draft->last.size = range->last.size;
    slice_copy(draft->after.bytes, range->after);
    slice_copy(draft->last.bytes, range->last);
    slice_copy(draft->summary, range->summary);
    draft->range = *range;
    draft->range.after.data = draft->after.bytes;
    draft->range.last.data = draft->last.bytes;
    draft->range.summary.data = draft->summary;
}

void block_draft_on_removed(struct block_draft *draft, size_t bytes)
{
    uint32_t moved = (uint32_t)min_u64(bytes, draft->range.live_bytes);
    draft->range.live_bytes -= moved;
    draft->range.dead_bytes += moved;
}

/* ---- reading ---- */

static uint32_t row_check(const MDB_val *key, const MDB_val *row)
{
    const uint8_t *bytes = row->mv_data;
    /* A long input is hashed faster without a seed. */
    uint64_t sum = checksum(slice_of(bytes + CHECK_BYTES, row->mv_size - CHECK_BYTES), 0);
    return (uint32_t)checksum(key_tree_slice(key), sum);
}

/* Every search has a result, so a missing row is damage. */
static enum store_err row_get(MDB_cursor *cursor, MDB_cursor_op op, MDB_val *key, MDB_val *ret_row)
{
    int rc = mdb_cursor_get(cursor, key, ret_row, op);
    return rc == MDB_NOTFOUND ? STORE_E_CORRUPT : store_err_of_mdb(rc);
}

static bool is_row_position(struct slice bytes)
{
    return bytes.size >= POSITION_BYTES_MIN && bytes.size <= POSITION_BYTES_MAX &&
           bytes.data[0] == TAG_ROW && bytes.data[bytes.size - 1] == KIND_SUMMARY;
}

/* The owners decode these positions. */
static bool has_valid_bounds(const struct block_range *range)
{
    return (range->after.size == 0 || is_row_position(range->after)) &&
           (is_row_position(range->last) ||
            slice_equal(range->last, slice_of(end_position, sizeof end_position)));
}

/* Reads a summary, but not its block. */
static enum store_err summary_get(MDB_cursor *cursor, MDB_cursor_op op, struct slice position,
                                  struct block_range *ret_range)
{
    MDB_val key = key_tree_val(position);
    MDB_val row;
    enum store_err err = row_get(cursor, op, &key, &row);
    if (err != STORE_OK)
        return err;
    const uint8_t *bytes = row.mv_data;
    if (key.mv_size < POSITION_BYTES_MIN || key.mv_size > POSITION_BYTES_MAX ||
        row.mv_size < AT_AFTER ||
        row.mv_size > AT_AFTER + POSITION_BYTES_MAX + BLOCK_TREE_SUMMARY_BYTES_MAX ||
        get_le32(bytes) != row_check(&key, &row))
        return STORE_E_CORRUPT;
    size_t end = AT_AFTER + get_le16(bytes + AT_AFTER_BYTES);
    if (end > min_u64(row.mv_size, AT_AFTER + POSITION_BYTES_MAX) ||
        row.mv_size - end > BLOCK_TREE_SUMMARY_BYTES_MAX)
        return STORE_E_CORRUPT;
    *ret_range = (struct block_range){
        .after = slice_of(bytes + AT_AFTER, end - AT_AFTER),
        .last = key_tree_slice(&key),
        .id = get_le64(bytes + AT_ID),
        .live_bytes = get_le32(bytes + AT_LIVE_BYTES),
        .dead_bytes = get_le32(bytes + AT_DEAD_BYTES),
        .summary = slice_of(bytes + end, row.mv_size - end),
        .block = slice_of(nullptr, get_le32(bytes + AT_BLOCK_BYTES)),
    };
    return has_valid_bounds(ret_range) ? STORE_OK : STORE_E_CORRUPT;
}

static enum store_err range_get(MDB_cursor *cursor, struct slice position,
                                struct block_range *ret_range)
{
    enum store_err err = summary_get(cursor, MDB_SET_RANGE, position, ret_range);
    if (err != STORE_OK || ret_range->block.size == 0)
        return err;
    MDB_val key;
    MDB_val row;
    err = row_get(cursor, MDB_NEXT, &key, &row);
    if (err != STORE_OK)
        return err;
    const struct slice last = ret_range->last;
    const uint8_t *bytes = key.mv_data;
    if (row.mv_size != ret_range->block.size || row.mv_size > BLOCK_TREE_BYTES_MAX ||
        key.mv_size != last.size || bytes[last.size - 1] != KIND_BLOCK ||
        memcmp(bytes, last.data, last.size - 1) != 0)
        return STORE_E_CORRUPT;
    ret_range->block.data = row.mv_data;
    return STORE_OK;
}

enum store_err block_tree_find(MDB_cursor *cursor, struct slice position,
                               struct block_range *ret_range)
{
    if (position.size == 0)
        position = slice_of(first_position, sizeof first_position);
    enum store_err err = range_get(cursor, position, ret_range);
    return err == STORE_OK && !block_range_has(ret_range, position) ? STORE_E_CORRUPT : err;
}

enum store_err block_tree_next(MDB_cursor *cursor, struct slice last, struct block_range *ret_range)
{
    const struct block_position beyond = row_key(last, KIND_BEYOND);
    enum store_err err = range_get(cursor, block_position_slice(&beyond), ret_range);
    if (err != STORE_OK)
        return err;
    bool follows =
        slice_equal(ret_range->after, last) && block_position_compare(last, ret_range->last) < 0;
    return follows ? STORE_OK : STORE_E_CORRUPT;
}

enum store_err block_tree_live_bytes(MDB_txn *txn, MDB_dbi dbi, uint64_t *ret_bytes)
{
    MDB_val key = key_tree_val(slice_of(total_key, sizeof total_key));
    MDB_val row;
    int rc = mdb_get(txn, dbi, &key, &row);
    if (rc != MDB_SUCCESS)
        return rc == MDB_NOTFOUND ? STORE_E_CORRUPT : store_err_of_mdb(rc);
    if (row.mv_size != TOTAL_ROW_BYTES || get_le32(row.mv_data) != row_check(&key, &row))
        return STORE_E_CORRUPT;
    *ret_bytes = get_le64((const uint8_t *)row.mv_data + CHECK_BYTES);
    return STORE_OK;
}

/* ---- writing ---- */

static enum store_err total_put(MDB_txn *txn, MDB_dbi dbi, uint64_t live_bytes)
{
    uint8_t bytes[TOTAL_ROW_BYTES];
    MDB_val key = key_tree_val(slice_of(total_key, sizeof total_key));
    MDB_val row = key_tree_val(slice_of(bytes, sizeof bytes));
    put_le64(bytes + CHECK_BYTES, live_bytes);
    put_le32(bytes, row_check(&key, &row));
    return store_err_of_mdb(mdb_put(txn, dbi, &key, &row, 0));
}

static enum store_err total_change(MDB_cursor *cursor, uint32_t from, uint32_t to)
{
    MDB_txn *txn = mdb_cursor_txn(cursor);
    MDB_dbi dbi = mdb_cursor_dbi(cursor);
    uint64_t total = 0;
    enum store_err err = block_tree_live_bytes(txn, dbi, &total);
    return err == STORE_OK ? total_put(txn, dbi, total - from + to) : err;
}

static enum store_err summary_put(MDB_txn *txn, MDB_dbi dbi, const struct block_range *range)
{
    ASSERT(range->summary.size <= BLOCK_TREE_SUMMARY_BYTES_MAX);
    MDB_val key = key_tree_val(range->last);
    MDB_val row = { .mv_size = AT_AFTER + range->after.size + range->summary.size };
    int rc = mdb_put(txn, dbi, &key, &row, MDB_RESERVE);
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    uint8_t *bytes = row.mv_data;
    put_le64(bytes + AT_ID, range->id);
    put_le32(bytes + AT_BLOCK_BYTES, (uint32_t)range->block.size);
    put_le32(bytes + AT_LIVE_BYTES, range->live_bytes);
    put_le32(bytes + AT_DEAD_BYTES, range->dead_bytes);
    put_le16(bytes + AT_AFTER_BYTES, (uint16_t)range->after.size);
    slice_copy(bytes + AT_AFTER, range->after);
    slice_copy(bytes + AT_AFTER + range->after.size, range->summary);
    put_le32(bytes, row_check(&key, &row));
    return STORE_OK;
}

enum store_err block_tree_open(MDB_txn *txn, const char *name, unsigned flags, MDB_dbi *ret_dbi)
{
    int rc = mdb_dbi_open(txn, name, flags, ret_dbi);
    if (rc == MDB_SUCCESS)
        rc = mdb_set_compare(txn, *ret_dbi, row_key_compare);
    if (rc != MDB_SUCCESS || (flags & MDB_CREATE) == 0)
        return rc == MDB_NOTFOUND ? STORE_E_CORRUPT : store_err_of_mdb(rc);
    const struct block_range all = { .last = slice_of(end_position, sizeof end_position) };
    enum store_err err = total_put(txn, *ret_dbi, 0);
    return err == STORE_OK ? summary_put(txn, *ret_dbi, &all) : err;
}

enum store_err block_tree_update(MDB_cursor *cursor, const struct block_draft *draft)
{
    struct block_range old;
    enum store_err err = summary_get(cursor, MDB_SET_KEY, draft->range.last, &old);
    if (err == STORE_OK)
        err = summary_put(mdb_cursor_txn(cursor), mdb_cursor_dbi(cursor), &draft->range);
    return err == STORE_OK ? total_change(cursor, old.live_bytes, draft->range.live_bytes) : err;
}

static enum store_err row_remove(MDB_cursor *cursor, struct slice last, enum row_kind kind)
{
    const struct block_position position = row_key(last, kind);
    MDB_val key = key_tree_val(block_position_slice(&position));
    int rc = mdb_del(mdb_cursor_txn(cursor), mdb_cursor_dbi(cursor), &key, nullptr);
    return rc == MDB_NOTFOUND ? STORE_E_CORRUPT : store_err_of_mdb(rc);
}

enum store_err block_tree_remove(MDB_cursor *cursor, struct slice last)
{
    struct block_range old;
    enum store_err err = summary_get(cursor, MDB_SET_KEY, last, &old);
    if (err == STORE_OK && old.block.size > 0)
        err = row_remove(cursor, last, KIND_BLOCK);
    if (err == STORE_OK)
        err = row_remove(cursor, last, KIND_SUMMARY);
    return err == STORE_OK ? total_change(cursor, old.live_bytes, 0) : err;
}

/* LMDB does not clear a reserved value, so the slack would carry freed memory to the disk. */
enum store_err block_tree_add(MDB_cursor *cursor, struct block_range *range, uint8_t **ret_block)
{
    MDB_txn *txn = mdb_cursor_txn(cursor);
    MDB_dbi dbi = mdb_cursor_dbi(cursor);
    range->id = checksum(range->last, mdb_txn_id(txn));
    enum store_err err = total_change(cursor, 0, range->live_bytes);
    if (err == STORE_OK)
        err = summary_put(txn, dbi, range);
    if (err != STORE_OK)
        return err;
    const struct block_position position = row_key(range->last, KIND_BLOCK);
    MDB_val key = key_tree_val(block_position_slice(&position));
    MDB_val row = { .mv_size = range->block.size };
    int rc = mdb_put(txn, dbi, &key, &row, MDB_RESERVE | MDB_NOOVERWRITE);
    if (rc != MDB_SUCCESS)
        return rc == MDB_KEYEXIST ? STORE_E_CORRUPT : store_err_of_mdb(rc);
    *ret_block = memset(row.mv_data, 0, row.mv_size);
    return STORE_OK;
}

/* The next range takes over the positions. Only the last can be without a block. */
enum store_err block_tree_bridge(MDB_cursor *cursor, struct slice after, struct slice last)
{
    struct block_range range = { .after = after, .last = last };
    if (block_range_is_last(&range))
        return summary_put(mdb_cursor_txn(cursor), mdb_cursor_dbi(cursor), &range);
    enum store_err err = block_tree_next(cursor, last, &range);
    if (err != STORE_OK)
        return err;
    struct block_draft draft;
    range.after = after;
    block_draft_init(&draft, &range);
    return block_tree_update(cursor, &draft);
}
