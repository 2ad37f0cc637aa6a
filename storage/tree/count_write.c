/* Updates the count tree for created and deleted keys, in key order.
 *
 * For each level, the block containing the last key is kept in memory with all changes so far. It
 * is written when a key past it arrives, so many changes to one block cost one write. After each
 * change, the rows describe a keyspace in which keys up to that point are updated and later ones
 * are not. When a new boundary splits a block, the keys after it are counted in the previous state
 * of the key tree. That takes one scan, however often the block is split. */
#include "base/assert.h"
#include "storage/tree/count_internal.h"
#include "storage/tree/row.h"

static void boundary_set(struct count_boundary *b, struct slice bytes)
{
    b->size = bytes.size;
    slice_copy(b->bytes, bytes);
}

static struct slice boundary_slice(const struct count_boundary *b)
{
    return slice_of(b->bytes, b->size);
}

enum store_err count_tree_writer_begin(struct count_tree_writer *w, MDB_txn *txn, MDB_dbi dbi,
                                       struct hash_seed seed, struct key_index_cursor *old_keys)
{
    memset(w, 0, sizeof *w);
    w->txn = txn;
    w->dbi = dbi;
    w->seed = seed;
    w->old_keys = old_keys;
    return store_err_of_mdb(mdb_cursor_open(txn, dbi, &w->rows));
}

/* ---- blocks ---- */

static enum store_err block_write(struct count_tree_writer *w, int level)
{
    struct count_block *block = &w->blocks[level];
    if (!block->is_open || !block->is_changed)
        return STORE_OK;
    block->is_changed = false;
    struct count_row row = { .level = level,
                             .boundary = boundary_slice(&block->start),
                             .boundary_level = block->boundary_level,
                             .count = block->count };
    struct count_row_key key;
    uint8_t bytes[COUNT_TREE_ROW_BYTES];
    count_row_encode(&row, &key, bytes);
    MDB_val k = count_row_key_val(&key);
    MDB_val v = { .mv_size = sizeof bytes, .mv_data = bytes };
    return store_row_put(w->rows, count_tree_verify, k, &v, 0);
}

/* Loads the block that contains the key, or with is_before the block that ends at it. */
static enum store_err block_load(struct count_tree_writer *w, int level, struct slice key,
                                 bool is_before)
{
    struct count_block *block = &w->blocks[level];
    struct count_row row;
    struct count_row next;
    block->is_open = false;
    enum store_err err = count_row_floor(w->rows, level, key, is_before, &row);
    if (err == STORE_OK) {
        boundary_set(&block->start, row.boundary);
        block->boundary_level = row.boundary_level;
        block->count = row.count;
        err = count_row_next(w->rows, &row, &next, &block->has_next);
    }
    if (err != STORE_OK)
        return err;
    if (block->has_next)
        boundary_set(&block->next, next.boundary);
    block->is_changed = false;
    block->is_open = true;
    return STORE_OK;
}

static bool block_covers(const struct count_block *block, struct slice key)
{
    return block->is_open &&
           (!block->has_next || slice_compare(key, boundary_slice(&block->next)) < 0);
}

/* A block is normally unchanged when it is loaded, so its count is the previous total. A writer's
 * first block is the exception, because the previous writer may have changed it up to that key. */
static void walk_reset(struct count_tree_writer *w)
{
    const struct count_block *block = &w->blocks[0];
    w->walk.from = block->start;
    w->walk.total = block->count;
    w->walk.total_is_known = w->has_loaded;
    w->walk.visited = 0;
    w->walk.has_begun = false;
    w->has_loaded = true;
}

static enum store_err block_seek(struct count_tree_writer *w, int level, struct slice key)
{
    if (block_covers(&w->blocks[level], key))
        return STORE_OK;
    enum store_err err = block_write(w, level);
    if (err == STORE_OK)
        err = block_load(w, level, key, false);
    if (err == STORE_OK && level == 0)
        walk_reset(w);
    return err;
}

static bool count_adjust(uint64_t *count, int delta)
{
    return delta > 0 ? !__builtin_add_overflow(*count, 1, count)
                     : !__builtin_sub_overflow(*count, 1, count);
}

/* ---- creating a boundary ---- */

/* Advances past the live keys before `key`, but at most `count_max`, because many tombstones may
 * follow the last one. */
static enum store_err walk_to(struct count_tree_writer *w, struct slice key, uint64_t count_max)
{
    struct count_walk *walk = &w->walk;
    enum store_err err = STORE_OK;
    if (!walk->has_begun)
        err = key_index_cursor_seek(w->old_keys, boundary_slice(&walk->from), &walk->record,
                                    &walk->found);
    walk->has_begun = true;
    while (err == STORE_OK && walk->found && walk->visited < count_max &&
           slice_compare(walk->record.key, key) < 0) {
        walk->visited += !walk->record.tombstone;
        err = key_index_cursor_next(w->old_keys, &walk->record, &walk->found);
    }
    return err;
}

/* Counts the previously live keys up to the end of the block. */
static enum store_err walk_find_total(struct count_tree_writer *w)
{
    struct count_walk *walk = &w->walk;
    const struct count_block *block = &w->blocks[0];
    enum store_err err = key_index_cursor_seek(w->old_keys, boundary_slice(&walk->from),
                                               &walk->record, &walk->found);
    walk->total = 0;
    while (err == STORE_OK && walk->found && block_covers(block, walk->record.key)) {
        walk->total += !walk->record.tombstone;
        err = key_index_cursor_next(w->old_keys, &walk->record, &walk->found);
    }
    walk->total_is_known = true;
    return err;
}

/* Counts the previously live keys from the new boundary to the next one on level 0. */
static enum store_err keys_after(struct count_tree_writer *w, struct slice key, uint64_t *ret_count)
{
    struct count_walk *walk = &w->walk;
    enum store_err err = STORE_OK;
    *ret_count = 0;
    if (w->old_keys == NULL)
        return STORE_OK;
    if (!walk->total_is_known)
        err = walk_find_total(w);
    if (err == STORE_OK && walk->visited < walk->total)
        err = walk_to(w, key, walk->total);
    *ret_count = walk->total - walk->visited;
    return err;
}

/* Counts the live keys after the new boundary, up to the next one on this level, by adding up the
 * blocks of the level below. The first of those is in memory, and includes the new boundary. */
static enum store_err blocks_after(struct count_tree_writer *w, int level, uint64_t *ret_count)
{
    const struct count_block *first = &w->blocks[level - 1];
    const struct count_block *block = &w->blocks[level];
    uint64_t count = first->count;
    struct count_row row;
    bool found = first->has_next;
    enum store_err err = STORE_OK;
    if (found)
        err = count_row_seek(w->rows, level - 1, boundary_slice(&first->next), &row, &found);
    while (err == STORE_OK && found && block_covers(block, row.boundary)) {
        if (__builtin_add_overflow(count, row.count, &count))
            return STORE_E_CORRUPT;
        err = count_row_next(w->rows, &row, &row, &found);
    }
    *ret_count = count - 1;
    return err;
}

static enum store_err block_split(struct count_tree_writer *w, int level, struct slice key,
                                  int boundary_level)
{
    struct count_block *block = &w->blocks[level];
    if (slice_equal(boundary_slice(&block->start), key))
        return STORE_E_CORRUPT; /* the key was already live */
    uint64_t after;
    enum store_err err = level == 0 ? keys_after(w, key, &after) : blocks_after(w, level, &after);
    if (err != STORE_OK)
        return err;
    if (__builtin_sub_overflow(block->count, after, &block->count))
        return STORE_E_CORRUPT;
    block->is_changed = true;
    err = block_write(w, level);
    boundary_set(&block->start, key);
    block->boundary_level = boundary_level;
    block->count = after + 1;
    block->is_changed = true;
    return err;
}

/* ---- deleting a boundary ---- */

static enum store_err block_merge(struct count_tree_writer *w, int level, struct slice key)
{
    struct count_block *block = &w->blocks[level];
    if (!slice_equal(boundary_slice(&block->start), key))
        return STORE_E_CORRUPT;
    uint64_t count = block->count;
    if (!count_adjust(&count, -1))
        return STORE_E_CORRUPT;
    struct count_row_key row_key;
    count_row_key_encode(level, key, &row_key);
    MDB_val k = count_row_key_val(&row_key);
    int code = mdb_del(w->txn, w->dbi, &k, NULL);
    if (code != 0)
        return code == MDB_NOTFOUND ? STORE_E_CORRUPT : store_err_of_mdb(code);
    enum store_err err = block_load(w, level, key, true);
    if (err != STORE_OK)
        return err;
    block->is_changed = true;
    return __builtin_add_overflow(block->count, count, &block->count) ? STORE_E_CORRUPT : STORE_OK;
}

/* ---- changes ---- */

enum store_err count_tree_change(struct count_tree_writer *w, struct slice key, int delta)
{
    ASSERT(delta == 1 || delta == -1);
    int boundary_level = count_tree_level_of(w->seed, key);
    for (int level = 0; level < COUNT_TREE_LEVELS; level++) {
        struct count_block *block = &w->blocks[level];
        enum store_err err = block_seek(w, level, key);
        if (err != STORE_OK)
            return err;
        if (level > boundary_level) {
            block->is_changed = true;
            err = count_adjust(&block->count, delta) ? STORE_OK : STORE_E_CORRUPT;
        } else {
            err =
                delta > 0 ? block_split(w, level, key, boundary_level) : block_merge(w, level, key);
        }
        if (err != STORE_OK)
            return err;
    }
    return STORE_OK;
}

enum store_err count_tree_writer_end(struct count_tree_writer *w, bool discard)
{
    if (w->rows == NULL)
        return STORE_OK;
    enum store_err err = STORE_OK;
    for (int level = 0; level < COUNT_TREE_LEVELS && err == STORE_OK && !discard; level++)
        err = block_write(w, level);
    mdb_cursor_close(w->rows);
    w->rows = NULL;
    return err;
}

enum store_err count_tree_dirty_bytes(MDB_txn *txn, MDB_dbi dbi, uint64_t changes,
                                      uint64_t *ret_bytes)
{
    /* Growth of the tree per change: about one change in 32 adds one or more rows. */
    enum { GROWTH_BYTES = 32 };
    MDB_stat stat;
    int code = mdb_stat(txn, dbi, &stat);
    if (code != 0)
        return store_err_of_mdb(code);
    uint64_t page_bytes = stat.ms_psize;
    uint64_t pages = stat.ms_leaf_pages + stat.ms_branch_pages;
    uint64_t whole = pages * page_bytes + changes * GROWTH_BYTES;
    /* Each change dirties a level 0 leaf, and one in a few dozen reaches a new leaf on the levels
     * above. This includes branch pages. */
    uint64_t single = changes * (page_bytes + page_bytes / 4);
    /* Add one page per level for splits, regardless of the number of changes. */
    *ret_bytes = (single < whole ? single : whole) + COUNT_TREE_LEVELS * page_bytes;
    return STORE_OK;
}
