#include "storage/store/peek.h"

#include <errno.h>

#include "storage/store/address_space.h"
#include "storage/store/meta.h"
#include "storage/tree/err.h"
#include "storage/tree/table.h"

enum { TREES_MAX = 16 };

static enum store_err read_row(MDB_txn *txn, struct arena *arena, struct store_peek *peek)
{
    MDB_dbi dbi;
    struct kv_record row;
    bool is_found = false;
    enum store_err err = table_tree_open(txn, 0, &dbi);
    if (err == STORE_OK)
        err = table_tree_get(txn, dbi, peek->row_key, (int64_t)peek->state.applied.index, arena,
                             &row, &is_found);
    peek->row = (struct slice){ 0 };
    if (err == STORE_OK && is_found && !arena_copy(arena, row.value, &peek->row))
        return STORE_E_NOMEM;
    return err;
}

static enum store_err read_state(MDB_env *env, struct arena *arena, struct store_peek *peek)
{
    MDB_txn *txn;
    MDB_dbi dbi;
    struct store_meta meta;
    int rc = mdb_txn_begin(env, NULL, MDB_RDONLY, &txn);
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    rc = mdb_dbi_open(txn, "meta", 0, &dbi);
    enum store_err err = rc == MDB_SUCCESS ? store_meta_get_convertible(txn, dbi, arena, &meta)
                                           : store_err_of_mdb(rc);
    if (err == STORE_OK)
        peek->state = meta.state;
    if (err == STORE_OK && peek->row_key.size > 0)
        err = read_row(txn, arena, peek);
    mdb_txn_abort(txn);
    return err;
}

enum store_err store_peek(const char *path, struct arena *arena, struct store_peek *peek)
{
    MDB_env *env;
    int rc = mdb_env_create(&env);
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    rc = mdb_env_set_maxdbs(env, TREES_MAX);
    if (rc == MDB_SUCCESS)
        rc = mdb_env_set_mapsize(env, store_map_bytes_max());
    if (rc == MDB_SUCCESS)
        rc = mdb_env_set_userctx(env, peek->cipher);
    if (rc == MDB_SUCCESS)
        rc = mdb_env_open(env, path, MDB_NOSUBDIR | MDB_RDONLY | MDB_NOLOCK | MDB_NORDAHEAD, 0600);
    enum store_err err = rc == ENOENT || rc == ENOTDIR ? STORE_E_GONE
                         : rc == MDB_SUCCESS           ? read_state(env, arena, peek)
                                                       : store_err_of_mdb(rc);
    mdb_env_close(env);
    return err;
}
