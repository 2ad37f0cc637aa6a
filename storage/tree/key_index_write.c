#include "storage/tree/key_index_write.h"

#include "base/number.h"
#include "storage/tree/key_internal.h"
#include "storage/tree/record_row.h"

enum : uint32_t {
    /* A block is rewritten once it has a new row for this many of its bytes, which is about a 32nd
     * of its rows. In the delta, each of them may cost a leaf. */
    BYTES_PER_NEW_ROW = 1024,
    /* If the rows arrive over several flushes, it takes this many times as many. The delta then
     * costs few operations per second, and the rewrites most of the bytes. */
    TRICKLE_FACTOR = 2,
    NEW_ROWS_MIN = 4,
    ROW_BYTES = 32,     /* besides the key */
    RUN_BLOCKS_MAX = 8, /* bounds both the old blocks of a rewrite and its new rows */
};

static struct key_row row_of(const struct kv_record *record)
{
    return (struct key_row){ .key = record->key, .revision = record->mod.main };
}

static bool is_short(struct slice key)
{
    return key.size <= KEY_BLOCK_KEY_BYTES_MAX;
}

static bool is_past(const struct key_row *row, struct slice last)
{
    if (block_range_is_last(&(struct block_range){ .last = last }))
        return false;
    const struct key_row bound = key_row_at(last);
    return key_row_compare(row, &bound) > 0;
}

/* ---- the delta's rows in a range ---- */

struct delta_scan {
    MDB_cursor *rows;
    struct slice last;
    MDB_val key;
    MDB_val row;
    struct key_tree_fields fields;
    bool found; /* the row is in the range; it may be a layer's */
};

/* Takes the result of a move. */
static enum store_err delta_settle(struct delta_scan *d, enum store_err err)
{
    if (err == STORE_OK && d->found)
        err = key_tree_row_key_decode(key_tree_slice(&d->key), &d->fields);
    if (err != STORE_OK || !d->found)
        return err;
    const struct key_row oldest = { .key = d->fields.segment, .revision = d->fields.revision };
    d->found = d->fields.layer == KEY_TREE_ROOT && !is_past(&oldest, d->last);
    return STORE_OK;
}

static enum store_err delta_seek_after(struct delta_scan *d, const struct key_row *row)
{
    struct key_tree_row_key key;
    key_tree_row_key_encode(
        &(struct key_tree_fields){ .segment = row->key, .revision = row->revision - 1 }, &key);
    d->key = key_tree_row_key_val(&key);
    return delta_settle(d, store_row_seek(d->rows, key_tree_verify, &d->key, &d->row, &d->found));
}

static enum store_err delta_next(struct delta_scan *d)
{
    return delta_settle(d, store_row_next(d->rows, key_tree_verify, &d->key, &d->row, &d->found));
}

/* Returns a row that precedes exactly the positions after this one. */
static struct key_row bound_of(struct slice after)
{
    return after.size > 0 ? key_row_at(after) : (struct key_row){ .revision = INT64_MAX };
}

/* ---- planning ---- */

/* Adds the range's rows in the delta to *count, which must be below count_max, up to that. */
static enum store_err delta_count(MDB_cursor *rows, const struct block_range *range,
                                  size_t count_max, size_t *count)
{
    struct delta_scan d = { .rows = rows, .last = range->last };
    const struct key_row after = bound_of(range->after);
    enum store_err err = delta_seek_after(&d, &after);
    for (size_t steps = 4 * count_max; err == STORE_OK && d.found && steps > 0; steps--) {
        *count += d.fields.kind == KEY_TREE_RECORD;
        if (*count == count_max)
            break;
        err = delta_next(&d);
    }
    return err;
}

static enum store_err ranges_plan(MDB_cursor *blocks, MDB_cursor *delta, size_t block_bytes,
                                  const struct kv_record *records, size_t count,
                                  struct key_index_plan *plan)
{
    const size_t due_count = max_u64(block_bytes / BYTES_PER_NEW_ROW, NEW_ROWS_MIN);
    const struct block_position first = key_position_of(records->key, records->mod.main);
    struct block_range range;
    enum store_err err = block_tree_find(blocks, block_position_slice(&first), &range);
    for (uint64_t bytes = 0; err == STORE_OK;) {
        size_t end = plan->count;
        size_t new_count = 0;
        for (; end < count && bytes < RUN_BLOCKS_MAX * block_bytes; end++) {
            const struct key_row row = row_of(&records[end]);
            if (end > 0 && is_past(&row, range.last))
                break;
            new_count += is_short(row.key);
            bytes += is_short(row.key) ? ROW_BYTES + row.key.size : 0;
        }
        bool is_due = new_count >= due_count;
        if (!is_due && new_count > 0) {
            err = delta_count(delta, &range, TRICKLE_FACTOR * due_count, &new_count);
            is_due = new_count == TRICKLE_FACTOR * due_count;
        }
        if (is_due || plan->range_count == 0)
            plan->count = end;
        if (err != STORE_OK || !is_due)
            break;
        plan->dirty_bytes = (++plan->range_count + 1) * block_bytes + bytes;
        if (plan->range_count == RUN_BLOCKS_MAX || block_range_is_last(&range))
            break;
        err = block_tree_next(blocks, range.last, &range);
    }
    return err;
}

struct cursors {
    MDB_cursor *blocks;
    MDB_cursor *delta;
};

static enum store_err cursors_open(MDB_txn *txn, struct key_index index, struct cursors *ret)
{
    int rc = mdb_cursor_open(txn, index.blocks, &ret->blocks);
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    rc = mdb_cursor_open(txn, index.delta, &ret->delta);
    if (rc != MDB_SUCCESS)
        mdb_cursor_close(ret->blocks);
    return store_err_of_mdb(rc);
}

static void cursors_close(const struct cursors *c)
{
    mdb_cursor_close(c->blocks);
    mdb_cursor_close(c->delta);
}

enum store_err key_index_plan(MDB_txn *txn, struct key_index index, size_t block_bytes,
                              const struct kv_record *records, size_t count,
                              struct key_index_plan *ret_plan)
{
    ASSERT(count > 0);
    struct cursors c;
    *ret_plan = (struct key_index_plan){};
    enum store_err err = cursors_open(txn, index, &c);
    if (err != STORE_OK)
        return err;
    err = ranges_plan(c.blocks, c.delta, block_bytes, records, count, ret_plan);
    cursors_close(&c);
    return err;
}

/* ---- rewriting ---- */

/* Merges three ordered sources into a builder: the delta, new records, and a block's rows. */
struct rewrite {
    MDB_txn *txn;
    struct key_builder builder;
    const struct kv_record *records; /* those that are left */
    size_t count;
    struct key_block_reader block;
    bool block_found;
};

/* The record's checksum must be in its stored form. */
static enum store_err record_add(struct rewrite *w, const struct kv_record *record)
{
    uint8_t header[RECORD_ROW_BYTES_MAX];
    struct key_row row = row_of(record);
    row.header = slice_of(header, record_row_encode(record, record->mod.sub, header));
    return key_builder_add(&w->builder, &row);
}

static enum store_err new_record_add(struct rewrite *w)
{
    struct kv_record encrypted[KEY_TREE_RUN_MAX];
    const struct kv_record *record = w->records++;
    w->count--;
    return is_short(record->key)
               ? record_add(w, key_tree_checksums_encrypt(w->txn, record, 1, encrypted))
               : STORE_OK;
}

/* Adds the block's rows and the new records up to `end`, inclusive. Null stands for the end of the
 * tree. */
static enum store_err rows_add_until(struct rewrite *w, const struct key_row *end)
{
    enum store_err err = STORE_OK;
    while (err == STORE_OK && (w->block_found || w->count > 0)) {
        const struct key_row record = w->count > 0 ? row_of(w->records) : (struct key_row){};
        bool is_new =
            w->count > 0 && (!w->block_found || key_row_compare(&record, &w->block.row) <= 0);
        if (end != nullptr && key_row_compare(is_new ? &record : &w->block.row, end) > 0)
            break;
        err = is_new ? new_record_add(w) : key_builder_add(&w->builder, &w->block.row);
        if (err == STORE_OK && !is_new)
            err = key_block_next(&w->block, &w->block_found);
    }
    return err;
}

/* Moves the delta's current row to the builder, and advances. A run that an interrupted flush has
 * left may reach into the previous range, and then stays. */
static enum store_err run_take(struct rewrite *w, struct delta_scan *d, const struct key_row *after)
{
    struct key_tree_run run;
    enum store_err err = key_tree_run_decode(key_tree_slice(&d->row), d->fields.revision, &run);
    if (err != STORE_OK)
        return err;
    uint8_t key[KEY_BLOCK_KEY_BYTES_MAX];
    slice_copy(key, d->fields.segment);
    struct key_row row = { .key = slice_of(key, d->fields.segment.size),
                           .revision = run.records[0].mod.main };
    if (key_row_compare(&row, after) <= 0)
        return delta_next(d);
    for (uint32_t i = 0; i < run.count && err == STORE_OK; i++) {
        run.records[i].key = row.key;
        row.revision = run.records[i].mod.main;
        err = rows_add_until(w, &row);
        if (err == STORE_OK)
            err = record_add(w, &run.records[i]);
    }
    if (err == STORE_OK)
        err = store_err_of_mdb(mdb_cursor_del(d->rows, 0));
    return err == STORE_OK ? delta_seek_after(d, &row) : err;
}

/* Moves all rows of the range to the builder, and removes it. */
static enum store_err range_take(struct rewrite *w, const struct cursors *c,
                                 const struct block_range *range)
{
    const struct key_row after = bound_of(range->after);
    struct delta_scan d = { .rows = c->delta, .last = range->last };
    enum store_err err = key_block_open(&w->block, range);
    if (err == STORE_OK)
        err = key_block_next(&w->block, &w->block_found);
    if (err == STORE_OK)
        err = delta_seek_after(&d, &after);
    while (err == STORE_OK && d.found)
        err = d.fields.kind == KEY_TREE_RECORD ? run_take(w, &d, &after) : delta_next(&d);
    const struct key_row last = key_row_at(range->last);
    if (err == STORE_OK)
        err = rows_add_until(w, block_range_is_last(range) ? nullptr : &last);
    if (err == STORE_OK && w->block_found)
        err = STORE_E_CORRUPT;
    return err == STORE_OK ? block_tree_remove(c->blocks, range->last) : err;
}

enum store_err key_index_rewrite(MDB_txn *txn, struct key_index index, size_t block_bytes,
                                 struct slice position, uint32_t range_count,
                                 const struct kv_record *records, size_t count)
{
    ASSERT(range_count > 0);
    struct cursors c;
    enum store_err err = cursors_open(txn, index, &c);
    if (err != STORE_OK)
        return err;
    struct rewrite w = { .txn = txn, .records = records, .count = count };
    struct block_position after = {};
    struct block_draft old;
    key_builder_init(&w.builder, block_bytes);
    for (uint32_t i = 0; i < range_count && err == STORE_OK; i++) {
        struct block_range range;
        err = i == 0 ? block_tree_find(c.blocks, position, &range)
                     : block_tree_next(c.blocks, old.range.last, &range);
        if (err != STORE_OK)
            break;
        block_draft_init(&old, &range);
        if (i == 0)
            after = old.after;
        err = range_take(&w, &c, &old.range);
    }
    for (size_t i = 0; i < w.count && err == STORE_OK; i++)
        ASSERT(!is_short(w.records[i].key));
    if (err == STORE_OK)
        err = key_builder_write(&w.builder, c.blocks, block_position_slice(&after), old.range.last);
    key_builder_done(&w.builder);
    cursors_close(&c);
    return err;
}

/* ---- pruning ---- */

enum store_err key_index_pruner_begin(struct key_index_pruner *p, MDB_txn *txn,
                                      struct key_index index)
{
    p->delta = index.delta;
    p->blocks = (struct key_blocks){ .draft = &p->draft };
    p->delta_count = 0;
    return key_blocks_open(&p->blocks, txn, index.blocks);
}

static enum store_err on_pruned(void *owner, const struct kv_record *)
{
    struct key_index_pruner *p = owner;
    p->delta_count++;
    return STORE_OK;
}

enum store_err key_index_prune(struct key_index_pruner *p, struct slice key, int64_t newest)
{
    enum store_err err = key_tree_prune(p->blocks.txn, p->delta, key, newest, true, on_pruned, p);
    if (err != STORE_OK || !is_short(key))
        return err;
    err = key_blocks_seek(&p->blocks, key, newest);
    while (err == STORE_OK && key_blocks_is_at(&p->blocks, key)) {
        key_blocks_remove(&p->blocks);
        err = key_blocks_next(&p->blocks);
    }
    return err;
}

enum store_err key_index_pruner_end(struct key_index_pruner *p, enum store_err err)
{
    if (err == STORE_OK)
        err = key_blocks_save(&p->blocks);
    key_blocks_close(&p->blocks);
    return err;
}
