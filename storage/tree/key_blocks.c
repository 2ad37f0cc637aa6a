#include "storage/tree/key_blocks.h"

#include "storage/tree/key_internal.h"
#include "storage/tree/record_row.h"

enum store_err key_blocks_open(struct key_blocks *c, MDB_txn *txn, MDB_dbi dbi)
{
    c->is_bound = c->rows == nullptr;
    c->has_range &= !c->is_bound && c->draft != nullptr && mdb_txn_id(txn) == c->txn_id;
    c->is_changed = c->found = false;
    c->txn = txn;
    c->txn_id = mdb_txn_id(txn);
    return c->is_bound ? store_err_of_mdb(mdb_cursor_open(txn, dbi, &c->rows)) : STORE_OK;
}

void key_blocks_close(struct key_blocks *c)
{
    if (c->rows != nullptr)
        mdb_cursor_close(c->rows);
    c->rows = nullptr;
}

enum store_err key_blocks_save(struct key_blocks *c)
{
    if (!c->is_changed)
        return STORE_OK;
    c->is_changed = false;
    return block_tree_update(c->rows, c->draft);
}

typedef enum store_err range_move_fn(MDB_cursor *cursor, struct slice position,
                                     struct block_range *ret_range);

static enum store_err range_enter(struct key_blocks *c, range_move_fn *move, struct slice position)
{
    c->has_range = false;
    enum store_err err =
        c->is_bound ? key_blocks_save(c) : store_err_of_mdb(mdb_cursor_renew(c->txn, c->rows));
    c->is_bound = err == STORE_OK;
    if (err == STORE_OK)
        err = move(c->rows, position, &c->range);
    if (err != STORE_OK)
        return err;
    if (c->draft != nullptr) {
        block_draft_init(c->draft, &c->range);
        c->range = c->draft->range;
    }
    err = key_block_open(&c->reader, &c->range);
    c->has_range = err == STORE_OK;
    return err;
}

/* Takes the result of a move within a block, and goes on to later blocks if it found nothing. */
static enum store_err row_settle(struct key_blocks *c, enum store_err err)
{
    while (err == STORE_OK && !c->found && !block_range_is_last(&c->range)) {
        err = range_enter(c, block_tree_next, c->range.last);
        if (err == STORE_OK && c->range.live_bytes > 0)
            err = key_block_next(&c->reader, &c->found);
    }
    return err;
}

enum store_err key_blocks_seek(struct key_blocks *c, struct slice key, int64_t revision)
{
    struct block_position position;
    key_position_set(&position, key, revision);
    const struct key_row target = { .key = key, .revision = revision };
    enum store_err err = STORE_OK;
    c->found = false;
    if (!c->has_range || !block_range_has(&c->range, block_position_slice(&position)))
        err = range_enter(c, block_tree_find, block_position_slice(&position));
    return err == STORE_OK ? row_settle(c, key_block_seek(&c->reader, &target, &c->found)) : err;
}

enum store_err key_blocks_next(struct key_blocks *c)
{
    return row_settle(c, key_block_next(&c->reader, &c->found));
}

static uint32_t rows_passed(const struct key_blocks *c)
{
    return c->reader.next_group * KEY_BLOCK_GROUP_ROWS + c->reader.next_row;
}

enum store_err key_blocks_skip(struct key_blocks *c, struct slice key, int64_t revision)
{
    const struct block_position last = block_position_copy(c->range.last);
    uint32_t passed = rows_passed(c);
    enum store_err err = key_blocks_seek(c, key, revision);
    if (err != STORE_OK || !c->found)
        return err;
    int order = block_position_compare(c->range.last, block_position_slice(&last));
    return order > 0 || (order == 0 && rows_passed(c) > passed) ? STORE_OK : STORE_E_CORRUPT;
}

enum store_err key_blocks_record(const struct key_blocks *c, struct kv_record *ret_record)
{
    const struct key_row *row = &c->reader.row;
    size_t size;
    ret_record->key = row->key;
    ret_record->value = slice_of(nullptr, 0);
    ret_record->mod.main = row->revision;
    if (record_row_decode(row->header, ret_record, &ret_record->mod.sub, &size) != STORE_OK ||
        size != row->header.size)
        return STORE_E_CORRUPT;
    key_tree_checksum_decrypt(c->txn, ret_record);
    return STORE_OK;
}

void key_blocks_remove(struct key_blocks *c)
{
    key_block_remove(&c->reader, c->draft);
    c->is_changed = true;
}
