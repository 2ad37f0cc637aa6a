#include "storage/tree/row.h"

static int key_order(MDB_cursor *cursor, const MDB_val *a, const MDB_val *b)
{
    return mdb_cmp(mdb_cursor_txn(cursor), mdb_cursor_dbi(cursor), a, b);
}

enum store_err store_row_step(MDB_cursor *cursor, store_row_verify_fn *verify, MDB_cursor_op op,
                              MDB_val *key, MDB_val *ret_row, bool *ret_found)
{
    const MDB_val from = *key;
    int rc = mdb_cursor_get(cursor, key, ret_row, op);
    *ret_found = rc == MDB_SUCCESS;
    if (rc != MDB_SUCCESS)
        return rc == MDB_NOTFOUND ? STORE_OK : store_err_of_mdb(rc);
    int order = key_order(cursor, key, &from);
    if (op == MDB_NEXT ? order <= 0 : order >= 0)
        return STORE_E_CORRUPT;
    return verify != NULL ? verify(cursor, key, ret_row) : STORE_OK;
}

/* May also be true within a large page, or one that the transaction has copied. */
static bool is_in_other_leaf(const MDB_val *a, const MDB_val *b)
{
    enum { PAGE_BYTES_MIN = 4096 };
    return ((uintptr_t)a->mv_data ^ (uintptr_t)b->mv_data) >= PAGE_BYTES_MIN;
}

/* A damaged page number in a branch makes two distant leaves look adjacent. A search for the row
 * itself takes another path, on which `op` must lead to the same neighbor (NULL: none). */
static enum store_err link_verify(MDB_cursor *cursor, MDB_val key, MDB_cursor_op op,
                                  const MDB_val *neighbor)
{
    MDB_cursor *other;
    MDB_val row;
    int rc = mdb_cursor_open(mdb_cursor_txn(cursor), mdb_cursor_dbi(cursor), &other);
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    bool agrees = mdb_cursor_get(other, &key, &row, MDB_SET) == MDB_SUCCESS;
    if (agrees) {
        rc = mdb_cursor_get(other, &key, &row, op);
        agrees = neighbor != NULL ? rc == MDB_SUCCESS && key.mv_data == neighbor->mv_data
                                  : rc == MDB_NOTFOUND;
    }
    mdb_cursor_close(other);
    return agrees ? STORE_OK : STORE_E_CORRUPT;
}

enum store_err store_row_next(MDB_cursor *cursor, store_row_verify_fn *verify, MDB_val *key,
                              MDB_val *ret_row, bool *ret_found)
{
    const MDB_val from = *key;
    enum store_err err = store_row_step(cursor, verify, MDB_NEXT, key, ret_row, ret_found);
    return err == STORE_OK && *ret_found && is_in_other_leaf(&from, key)
               ? link_verify(cursor, *key, MDB_PREV, &from)
               : err;
}

enum store_err store_row_seek(MDB_cursor *cursor, store_row_verify_fn *verify, MDB_val *key,
                              MDB_val *ret_row, bool *ret_found)
{
    MDB_val before = *key;
    MDB_val row;
    bool has_before;
    int rc = mdb_cursor_get(cursor, key, ret_row, MDB_SET_RANGE);
    bool found = *ret_found = rc == MDB_SUCCESS;
    if (!found && rc != MDB_NOTFOUND)
        return store_err_of_mdb(rc);
    if (found && key_order(cursor, key, &before) < 0)
        return STORE_E_CORRUPT;
    enum store_err err =
        store_row_step(cursor, verify, found ? MDB_PREV : MDB_LAST, &before, &row, &has_before);
    if (err == STORE_OK && found && has_before)
        err = store_err_of_mdb(mdb_cursor_get(cursor, key, ret_row, MDB_NEXT));
    if (err == STORE_OK && found && verify != NULL)
        err = verify(cursor, key, ret_row);
    if (err != STORE_OK || (found && has_before && !is_in_other_leaf(&before, key)))
        return err;
    if (found)
        err = link_verify(cursor, *key, MDB_PREV, has_before ? &before : NULL);
    return err == STORE_OK && has_before ? link_verify(cursor, before, MDB_NEXT, found ? key : NULL)
                                         : err;
}

enum store_err store_row_put(MDB_cursor *cursor, store_row_verify_fn *verify, MDB_val key,
                             MDB_val *row, unsigned flags)
{
    MDB_val at = key;
    MDB_val at_row;
    bool found;
    enum store_err err = store_row_seek(cursor, verify, &at, &at_row, &found);
    return err == STORE_OK ? store_err_of_mdb(mdb_cursor_put(cursor, &key, row, flags)) : err;
}

enum store_err store_row_append(MDB_txn *txn, MDB_dbi dbi, store_row_verify_fn *verify,
                                struct slice key, size_t size, uint8_t **ret_data)
{
    MDB_val k = { .mv_size = key.size, .mv_data = (void *)(uintptr_t)key.data };
    MDB_val v = { .mv_size = size };
    int rc = mdb_put(txn, dbi, &k, &v, MDB_RESERVE | MDB_APPEND);
    *ret_data = v.mv_data;
    if (rc != MDB_KEYEXIST)
        return store_err_of_mdb(rc);
    MDB_cursor *cursor;
    rc = mdb_cursor_open(txn, dbi, &cursor);
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    v = (MDB_val){ .mv_size = size };
    enum store_err err = store_row_put(cursor, verify, k, &v, MDB_RESERVE);
    mdb_cursor_close(cursor);
    *ret_data = v.mv_data;
    return err;
}
