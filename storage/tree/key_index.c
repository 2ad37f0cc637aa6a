#include "storage/tree/key_index.h"

#include <stdlib.h>

#include "base/number.h"
#include "storage/tree/key_blocks.h"

static_assert((size_t)KEY_BLOCK_KEY_BYTES_MAX == (size_t)KEY_TREE_SEGMENT_BYTES,
              "blocks take exactly the keys of the delta's root layer");

enum store_err key_index_open(MDB_txn *txn, unsigned flags, struct key_index *ret_index)
{
    enum store_err err = key_tree_open(txn, &ret_index->delta);
    return err == STORE_OK ? block_tree_open(txn, "index", flags, &ret_index->blocks) : err;
}

enum store_err key_index_find(struct key_blocks *blocks, MDB_dbi delta, struct slice key,
                              int64_t revision, struct kv_record *ret_record, bool *ret_found)
{
    enum store_err err = key_tree_get(blocks->txn, delta, key, revision, ret_record, ret_found);
    if (err != STORE_OK || key.size > KEY_BLOCK_KEY_BYTES_MAX)
        return err;
    err = key_blocks_seek(blocks, key, revision);
    if (err != STORE_OK || !key_blocks_is_at(blocks, key) ||
        (*ret_found && ret_record->mod.main >= blocks->reader.row.revision))
        return err;
    err = key_blocks_record(blocks, ret_record);
    ret_record->key = key;
    *ret_found = true;
    return err;
}

enum store_err key_index_get(MDB_txn *txn, struct key_index index, struct slice key,
                             int64_t revision, struct kv_record *ret_record, bool *ret_found)
{
    struct key_blocks blocks = {};
    enum store_err err = key_blocks_open(&blocks, txn, index.blocks);
    if (err == STORE_OK)
        err = key_index_find(&blocks, index.delta, key, revision, ret_record, ret_found);
    key_blocks_close(&blocks);
    return err;
}

/* ---- scans ----
 *
 * Each source is at its next record. Those that gave the last result advance only in the next call,
 * so that its key stays valid. */

struct key_index_cursor {
    int64_t revision;
    bool every_version;
    bool shows_newer_keys;
    struct key_tree_cursor *delta;
    struct kv_record delta_record;
    bool delta_found;
    bool delta_was_used;
    struct key_blocks blocks;
    struct block_draft range;
    bool blocks_were_used;
    bool is_past_key; /* the blocks' record stands for `key`, whose rows were all too new */
    size_t key_bytes;
    uint8_t key[KEY_BLOCK_KEY_BYTES_MAX];
};

static void scan_reset(struct key_index_cursor *c, int64_t revision, bool every_version)
{
    c->revision = revision;
    c->every_version = every_version;
    c->shows_newer_keys = c->is_past_key = false;
    c->delta_found = c->delta_was_used = c->blocks_were_used = false;
}

enum store_err key_index_cursor_open(MDB_txn *txn, struct key_index index, int64_t revision,
                                     bool every_version, struct key_index_cursor **ret_cursor)
{
    struct key_index_cursor *c = calloc(1, sizeof *c);
    if (c == nullptr)
        return STORE_E_NOMEM;
    c->blocks.draft = &c->range;
    scan_reset(c, revision, every_version);
    enum store_err err = key_tree_cursor_open(txn, index.delta, revision, every_version, &c->delta);
    if (err == STORE_OK)
        err = key_blocks_open(&c->blocks, txn, index.blocks);
    if (err == STORE_OK)
        *ret_cursor = c;
    else
        key_index_cursor_close(c);
    return err;
}

enum store_err key_index_cursor_renew(struct key_index_cursor *c, MDB_txn *txn, int64_t revision,
                                      bool every_version)
{
    scan_reset(c, revision, every_version);
    enum store_err err = key_tree_cursor_renew(c->delta, txn, revision, every_version);
    return err == STORE_OK ? key_blocks_open(&c->blocks, txn, mdb_cursor_dbi(c->blocks.rows)) : err;
}

void key_index_cursor_show_newer_keys(struct key_index_cursor *c)
{
    c->shows_newer_keys = true;
    key_tree_cursor_show_newer_keys(c->delta);
}

void key_index_cursor_end_at(struct key_index_cursor *c, const struct key_interval *keys)
{
    key_tree_cursor_end_at(c->delta, keys);
}

uint64_t key_index_cursor_take_layers(struct key_index_cursor *c)
{
    return key_tree_cursor_take_layers(c->delta);
}

void key_index_cursor_close(struct key_index_cursor *c)
{
    if (c == nullptr)
        return;
    key_tree_cursor_close(c->delta);
    key_blocks_close(&c->blocks);
    free(c);
}

static struct slice key_left(const struct key_index_cursor *c)
{
    return slice_of(c->key, c->key_bytes);
}

/* Leaves the current row, for the first of its key at or below the revision, or for the next key.
 */
static enum store_err versions_skip(struct key_index_cursor *c, int64_t revision)
{
    const struct key_row *row = &c->blocks.reader.row;
    c->key_bytes = row->key.size;
    slice_copy(c->key, row->key);
    for (uint32_t i = 0; i < KEY_BLOCK_GROUP_ROWS; i++) {
        enum store_err err = key_blocks_next(&c->blocks);
        if (err != STORE_OK || !key_blocks_is_at(&c->blocks, key_left(c)) ||
            row->revision <= revision)
            return err;
    }
    return key_blocks_skip(&c->blocks, key_left(c), revision);
}

/* Takes the result of a move in the blocks, and skips the rows that are too new. */
static enum store_err blocks_settle(struct key_index_cursor *c, enum store_err err)
{
    c->is_past_key = false;
    while (err == STORE_OK && !c->is_past_key && c->blocks.found &&
           c->blocks.reader.row.revision > c->revision) {
        err = versions_skip(c, c->revision);
        c->is_past_key = c->shows_newer_keys && !key_blocks_is_at(&c->blocks, key_left(c));
    }
    return err;
}

/* No row has revision 0. */
static enum store_err blocks_advance(struct key_index_cursor *c)
{
    if (c->is_past_key)
        return blocks_settle(c, STORE_OK);
    return blocks_settle(c, c->every_version ? key_blocks_next(&c->blocks) : versions_skip(c, 0));
}

static enum store_err first_take(struct key_index_cursor *c, struct kv_record *ret_record,
                                 bool *ret_found)
{
    c->blocks_were_used = c->is_past_key || c->blocks.found;
    c->delta_was_used = c->delta_found;
    *ret_found = c->blocks_were_used || c->delta_found;
    bool is_from_delta = c->delta_found;
    if (c->blocks_were_used && c->delta_found) {
        const struct key_row *row = &c->blocks.reader.row;
        int64_t revision = c->is_past_key ? 0 : row->revision;
        int by_key = slice_compare(c->delta_record.key, c->is_past_key ? key_left(c) : row->key);
        int order = by_key != 0 ? by_key : NUMBER_ORDER(revision, c->delta_record.mod.main);
        int used = c->every_version ? order : by_key;
        is_from_delta = order <= 0;
        c->delta_was_used = used <= 0;
        c->blocks_were_used = used >= 0;
    }
    if (is_from_delta)
        *ret_record = c->delta_record;
    else if (c->is_past_key)
        *ret_record = (struct kv_record){ .key = key_left(c), .tombstone = true };
    else if (*ret_found)
        return key_blocks_record(&c->blocks, ret_record);
    return STORE_OK;
}

enum store_err key_index_cursor_seek(struct key_index_cursor *c, struct slice key,
                                     struct kv_record *ret_record, bool *ret_found)
{
    enum store_err err = key_tree_cursor_seek(c->delta, key, &c->delta_record, &c->delta_found);
    if (err == STORE_OK)
        err = blocks_settle(c, key_blocks_seek(&c->blocks, key, c->revision));
    return err == STORE_OK ? first_take(c, ret_record, ret_found) : err;
}

enum store_err key_index_cursor_next(struct key_index_cursor *c, struct kv_record *ret_record,
                                     bool *ret_found)
{
    enum store_err err = STORE_OK;
    if (c->delta_was_used)
        err = key_tree_cursor_next(c->delta, &c->delta_record, &c->delta_found);
    if (err == STORE_OK && c->blocks_were_used)
        err = blocks_advance(c);
    return err == STORE_OK ? first_take(c, ret_record, ret_found) : err;
}
