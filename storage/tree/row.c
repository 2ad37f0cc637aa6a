#include "storage/tree/row.h"

enum store_err store_row_append(MDB_txn *txn, MDB_dbi dbi, struct slice key, size_t size,
                                uint8_t **ret_data)
{
    MDB_val k = { .mv_size = key.size, .mv_data = (void *)(uintptr_t)key.data };
    MDB_val v = { .mv_size = size };
    int rc = mdb_put(txn, dbi, &k, &v, MDB_RESERVE | MDB_APPEND);
    if (rc == MDB_KEYEXIST) {
        v = (MDB_val){ .mv_size = size };
        rc = mdb_put(txn, dbi, &k, &v, MDB_RESERVE);
    }
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    *ret_data = v.mv_data;
    return STORE_OK;
}
