#include "storage/tree/rev_write.h"

#include <stdlib.h>

#include "base/number.h"
#include "storage/tree/readahead.h"

struct rev_writer {
    struct rev_cursor cursor;
    bool is_building;            /* the ranges in (after, last] have been taken from the tree */
    struct block_position after; /* where the builder's block begins */
    struct block_position last;
    struct kv_revision newest; /* of the records that were put; main 0: none */
    struct rev_builder builder;
};

enum store_err rev_writer_open(MDB_txn *txn, MDB_dbi dbi, size_t block_bytes,
                               struct rev_writer **ret_w)
{
    struct rev_writer *w = malloc(sizeof *w);
    if (w == nullptr)
        return STORE_E_NOMEM;
    w->cursor = (struct rev_cursor){};
    w->is_building = false;
    w->newest = (struct kv_revision){};
    rev_builder_reset(&w->builder, block_bytes);
    enum store_err err = rev_cursor_open(&w->cursor, txn, dbi);
    if (err == STORE_OK)
        *ret_w = w;
    else
        free(w);
    return err;
}

void rev_writer_close(struct rev_writer *w)
{
    if (w != nullptr)
        rev_cursor_close(&w->cursor);
    free(w);
}

/* ---- building blocks ---- */

static enum store_err block_end(struct rev_writer *w, const struct block_position *last)
{
    enum store_err err = rev_builder_write(
        &w->builder, w->cursor.rows, block_position_slice(&w->after), block_position_slice(last));
    w->after = *last;
    rev_builder_reset(&w->builder, w->builder.block_bytes);
    return err;
}

/* A small record stays whole, because it is then read without a copy. */
static enum store_err piece_add(struct rev_writer *w, struct rev_piece piece)
{
    bool stays_whole = piece.offset == 0 && w->builder.count > 0 &&
                       piece.record_bytes <= w->builder.block_bytes / REV_BLOCK_WHOLE_SHARE;
    for (struct slice rest = piece.bytes; rest.size > 0;) {
        size_t space = rev_builder_space(&w->builder, piece.mod);
        if (space == 0 || (stays_whole && space < piece.record_bytes)) {
            const struct block_position last = rev_builder_last(&w->builder);
            enum store_err err = block_end(w, &last);
            if (err != STORE_OK)
                return err;
            continue;
        }
        piece.bytes = slice_of(rest.data, min_u64(space, rest.size));
        rev_builder_add(&w->builder, &piece);
        piece.offset += (uint32_t)piece.bytes.size;
        rest = slice_of(rest.data + piece.bytes.size, rest.size - piece.bytes.size);
    }
    return STORE_OK;
}

/* Moves the live pieces of a range to the builder, and removes the range. Blocks that fill up
 * meanwhile end before the range does, so their keys differ from its own. */
static enum store_err range_take(struct rev_writer *w, const struct block_range *range)
{
    struct block_draft old;
    struct rev_block block;
    block_draft_init(&old, range);
    if (!w->is_building)
        w->after = old.after;
    w->is_building = true;
    w->last = old.last;
    enum store_err err = old.range.live_bytes > 0 ? rev_tree_verify(&old.range) : STORE_OK;
    if (err == STORE_OK)
        err = rev_block_open(&old.range, &block);
    for (uint32_t at = 0; err == STORE_OK; at++) {
        struct rev_piece piece;
        at = rev_block_next_live(&block, at);
        if (at == block.count)
            return block_tree_remove(w->cursor.rows, old.range.last);
        err = rev_block_piece(&block, at, &piece);
        if (err != STORE_OK)
            break;
        readahead_on_bytes(piece.bytes);
        err = piece_add(w, piece);
    }
    return err;
}

enum store_err rev_writer_finish(struct rev_writer *w)
{
    if (!w->is_building)
        return STORE_OK;
    w->is_building = w->cursor.has_block = w->cursor.is_scanning = false;
    if (w->builder.count > 0)
        return block_end(w, &w->last);
    return block_tree_bridge(w->cursor.rows, block_position_slice(&w->after),
                             block_position_slice(&w->last));
}

enum store_err rev_tree_rewrite(MDB_txn *txn, MDB_dbi dbi, size_t block_bytes,
                                struct slice position, uint32_t range_count)
{
    struct rev_writer *w = nullptr;
    enum store_err err = rev_writer_open(txn, dbi, block_bytes, &w);
    for (uint32_t i = 0; i < range_count && err == STORE_OK; i++) {
        struct block_range range;
        err = i == 0 ? block_tree_find(w->cursor.rows, position, &range)
                     : block_tree_next(w->cursor.rows, block_position_slice(&w->last), &range);
        if (err == STORE_OK)
            err = range_take(w, &range);
    }
    if (err == STORE_OK)
        err = rev_writer_finish(w);
    rev_writer_close(w);
    return err;
}

/* ---- appending ---- */

/* Takes the last range, unless the tree has the record already. */
static enum store_err append_begin(struct rev_writer *w, const struct kv_record *record)
{
    struct kv_record stored;
    struct arena arena;
    bool found;
    arena_init(&arena, 3 * REV_TREE_RECORD_BYTES_MAX);
    enum store_err err =
        rev_cursor_seek(&w->cursor, record->mod, REV_WANT_KEY, &arena, &stored, &found);
    arena_done(&arena);
    if (err != STORE_OK)
        return err;
    if (found)
        return rev_compare(stored.mod, record->mod) == 0 && stored.checksum == record->checksum
                   ? STORE_OK
                   : STORE_E_CORRUPT;
    const struct block_position start = rev_position_of(record->mod, 0);
    return block_range_has(&w->cursor.range, block_position_slice(&start))
               ? range_take(w, &w->cursor.range)
               : STORE_E_CORRUPT;
}

enum store_err rev_writer_put(struct rev_writer *w, const struct kv_record *record,
                              size_t *ret_bytes)
{
    ASSERT(record->mod.main > 0 && rev_compare(record->mod, w->newest) > 0);
    w->newest = record->mod;
    *ret_bytes = 0;
    enum store_err err = w->is_building ? STORE_OK : append_begin(w, record);
    if (err != STORE_OK || !w->is_building)
        return err;
    struct rev_encoded encoded;
    err = rev_record_encode(mdb_cursor_txn(w->cursor.rows), record, &encoded);
    for (size_t i = 0; i < 3 && err == STORE_OK; i++) {
        err = piece_add(w, (struct rev_piece){ .mod = record->mod,
                                               .offset = (uint32_t)*ret_bytes,
                                               .record_bytes = (uint32_t)encoded.size,
                                               .bytes = encoded.parts[i] });
        *ret_bytes += encoded.parts[i].size;
    }
    rev_encoded_done(&encoded);
    return err;
}

/* ---- removing ---- */

/* Clears the bits of those records that have a piece in the range, and advances *done past the ones
 * that end there. *ret_continues is set if the next has begun there. */
static enum store_err pieces_remove(MDB_cursor *rows, struct block_draft *draft,
                                    const struct kv_revision *mods, size_t count, size_t *done,
                                    bool *ret_continues)
{
    struct rev_block block;
    enum store_err err = rev_block_open(&draft->range, &block);
    uint32_t dead_bytes = draft->range.dead_bytes;
    *ret_continues = false;
    for (; err == STORE_OK && *done < count; ++*done) {
        const struct block_position start = rev_position_of(mods[*done], 0);
        if (block_position_compare(block_position_slice(&start), draft->range.last) > 0)
            break;
        uint32_t at;
        struct rev_piece piece = {};
        err = rev_block_seek(&block, mods[*done], &at);
        if (err == STORE_OK && at < block.count)
            err = rev_block_piece(&block, at, &piece);
        if (err != STORE_OK || at == block.count || rev_compare(piece.mod, mods[*done]) != 0)
            continue;
        rev_block_remove(draft, at, &piece);
        *ret_continues = piece.offset + piece.bytes.size < piece.record_bytes;
        if (*ret_continues)
            break;
    }
    return err == STORE_OK && draft->range.dead_bytes != dead_bytes ? block_tree_update(rows, draft)
                                                                    : err;
}

enum store_err rev_tree_remove(MDB_txn *txn, MDB_dbi dbi, const struct kv_revision *mods,
                               size_t count, size_t *ret_count, size_t *ret_ranges)
{
    ASSERT(count > 0);
    MDB_cursor *rows;
    int rc = mdb_cursor_open(txn, dbi, &rows);
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    const struct block_position start = rev_position_of(mods[0], 0);
    struct block_range range;
    struct block_draft draft;
    enum store_err err = block_tree_find(rows, block_position_slice(&start), &range);
    *ret_count = *ret_ranges = 0;
    for (bool continues = true; err == STORE_OK && continues; ++*ret_ranges) {
        block_draft_init(&draft, &range);
        err = pieces_remove(rows, &draft, mods, count, ret_count, &continues);
        count = *ret_count + 1; /* later blocks are visited only for the unfinished record */
        if (err == STORE_OK && continues)
            err = block_tree_next(rows, draft.range.last, &range);
    }
    mdb_cursor_close(rows);
    return err;
}
