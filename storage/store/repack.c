/* Repacking is an endless pass over the trees of small rows, which rewrites the ranges whose leaves
 * are sparse (tree/pack.h). It advances only by the rows that it is owed. Each row that is removed
 * adds a few to that debt, so a pass completes before more than a small share of the rows has gone,
 * and a store without deletions is never scanned. The position lives only in memory. */
#include "storage/store/write.h"

enum {
    ROWS_PER_REMOVAL = 8,
    RANGE_PAGES_MAX = 256,
    /* Costs against the flush's budget, which is in rows of a compaction. */
    COST_READ = 1,
    COST_WRITE = 16,
};

/* A range is rewritten if that frees this percentage of its pages. Rows are inserted all over the
 * trees, which would split full leaves again, so the background pass leaves them more slack. */
enum { TREE_COUNT = 3, THOROUGH_GAIN_PERCENT = 10, GAIN_PERCENT = 40 };

static MDB_dbi tree_at(const struct store *s, uint32_t position)
{
    const MDB_dbi trees[TREE_COUNT] = { s->trees.key.delta, s->trees.table, s->trees.count };
    return trees[position];
}

void store_repack_on_removed(struct store *s, uint64_t row_count)
{
    s->repack.rows_owed += row_count * ROWS_PER_REMOVAL;
}

void store_repack_all(struct store *s)
{
    s->repack = (struct store_repack){ .rows_owed = UINT64_MAX / 2, .is_thorough = true };
}

static enum store_err debt_limit(struct store *s, MDB_txn *reader)
{
    uint64_t row_count = 0;
    for (uint32_t i = 0; i < TREE_COUNT; i++) {
        MDB_stat stat;
        int rc = mdb_stat(reader, tree_at(s, i), &stat);
        if (rc != MDB_SUCCESS)
            return store_err_of_mdb(rc);
        row_count += stat.ms_entries;
    }
    if (s->repack.rows_owed > row_count)
        s->repack.rows_owed = row_count;
    return STORE_OK;
}

static enum store_err range_rewrite(struct store_writer *w, MDB_cursor *cursor,
                                    const struct pack_range *range)
{
    enum store_err err = w->txn != NULL ? STORE_OK : store_writer_renew(w);
    if (err == STORE_OK)
        err = store_writer_reserve(w, range->packed_pages * STORE_LEAF_DIRTY_BYTES);
    return err == STORE_OK ? pack_rewrite(cursor, w->txn, range) : err;
}

/* Handles the next range, and adds what that took to *cost. */
static enum store_err step(struct store_writer *w, MDB_txn *reader, uint64_t *cost)
{
    struct store *s = w->store;
    struct store_repack *r = &s->repack;
    uint64_t gain_percent = r->is_thorough ? THOROUGH_GAIN_PERCENT : GAIN_PERCENT;
    uint64_t pages_max = s->dirty_bytes_max / STORE_PAGE_BYTES / 2;
    struct pack_range range;
    MDB_cursor *cursor;
    int rc = mdb_cursor_open(reader, tree_at(s, r->tree), &cursor);
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    enum store_err err =
        pack_measure(cursor, s->map, &r->next,
                     pages_max < RANGE_PAGES_MAX ? pages_max : RANGE_PAGES_MAX, &range);
    /* The range's first and last leaves are shared, so one page is no gain. */
    if (err == STORE_OK && 100 * (range.packed_pages + 1) < (100 - gain_percent) * range.pages) {
        err = range_rewrite(w, cursor, &range);
        *cost += COST_WRITE * range.packed_pages;
    }
    mdb_cursor_close(cursor);
    *cost += COST_READ * range.pages + 1;
    r->rows_owed -= range.row_count < r->rows_owed ? range.row_count : r->rows_owed;
    r->next = range.next;
    if (range.next.size == 0)
        r->tree = (r->tree + 1) % TREE_COUNT;
    return err;
}

/* Pages are counted in a read transaction, which stays valid because no row changes. */
enum store_err store_repack(struct store_writer *w, uint64_t cost_max)
{
    struct store *s = w->store;
    if (s->repack.rows_owed == 0)
        return STORE_OK;
    MDB_txn *reader;
    int rc = mdb_txn_begin(s->env, NULL, MDB_RDONLY, &reader);
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    enum store_err err = debt_limit(s, reader);
    for (uint64_t cost = 0; err == STORE_OK && s->repack.rows_owed > 0 && cost <= cost_max;) {
        err = step(w, reader, &cost);
        if (store_cleanup_is_overdue(w))
            break;
    }
    mdb_txn_abort(reader);
    s->repack.is_thorough &= s->repack.rows_owed > 0;
    return err == STORE_OK && w->txn != NULL ? store_writer_commit(w) : err;
}
