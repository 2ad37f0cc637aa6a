#include "storage/tree/census.h"

#include "storage/tree/rev.h"
#include "storage/tree/row.h"

static enum store_err subtract(struct census *c, uint64_t rows)
{
    if (rows > c->rows_left)
        return STORE_E_CORRUPT;
    c->rows_left -= rows;
    return STORE_OK;
}

enum store_err census_begin(struct census *c, MDB_txn *txn, MDB_dbi rev, int64_t revision)
{
    MDB_stat stat;
    uint64_t newer;
    int rc = mdb_stat(txn, rev, &stat);
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    c->rows_left = stat.ms_entries;
    enum store_err err = rev_tree_count_rows(txn, rev, (struct kv_revision){ .main = revision + 1 },
                                             (struct kv_revision){ INT64_MAX, UINT32_MAX }, &newer);
    return err == STORE_OK ? subtract(c, newer) : err;
}

enum store_err census_add(struct census *c, MDB_txn *txn, MDB_dbi rev, struct kv_revision mod)
{
    uint64_t rows;
    enum store_err err = rev_tree_count_rows(txn, rev, mod, mod, &rows);
    return err == STORE_OK ? subtract(c, rows) : err;
}

enum store_err census_end(const struct census *c)
{
    return c->rows_left == 0 ? STORE_OK : STORE_E_CORRUPT;
}

enum store_err census_of_tree(MDB_txn *txn, MDB_dbi dbi)
{
    MDB_stat stat;
    MDB_cursor *cursor;
    MDB_val key;
    int rc = mdb_stat(txn, dbi, &stat);
    if (rc != MDB_SUCCESS || stat.ms_leaf_pages > CENSUS_TREE_BYTES_MAX / stat.ms_psize)
        return store_err_of_mdb(rc);
    rc = mdb_cursor_open(txn, dbi, &cursor);
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    size_t rows = 0;
    MDB_val row;
    rc = mdb_cursor_get(cursor, &key, &row, MDB_FIRST);
    bool found = rc == MDB_SUCCESS;
    enum store_err err = rc == MDB_NOTFOUND ? STORE_OK : store_err_of_mdb(rc);
    for (; err == STORE_OK && found; rows++)
        err = store_row_step(cursor, NULL, MDB_NEXT, &key, &row, &found);
    mdb_cursor_close(cursor);
    return err == STORE_OK && rows != stat.ms_entries ? STORE_E_CORRUPT : err;
}
