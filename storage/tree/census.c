#include "storage/tree/census.h"

#include "storage/tree/row.h"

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
