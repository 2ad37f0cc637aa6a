#include "storage/store/copy.h"

#include <stdlib.h>

#include "storage/store/address_space.h"
#include "storage/store/write.h"
#include "storage/tree/rev.h"
#include "storage/tree/table.h"

static enum store_err tree_verify(MDB_txn *txn, MDB_dbi dbi)
{
    MDB_stat stat;
    MDB_cursor *cursor;
    int rc = mdb_stat(txn, dbi, &stat);
    if (rc == MDB_SUCCESS)
        rc = mdb_cursor_open(txn, dbi, &cursor);
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    size_t count = 0;
    MDB_val key, value, previous = { 0 };
    while ((rc = mdb_cursor_get(cursor, &key, &value, MDB_NEXT)) == MDB_SUCCESS &&
           (count == 0 || mdb_cmp(txn, dbi, &previous, &key) < 0)) {
        previous = key;
        count++;
    }
    mdb_cursor_close(cursor);
    return rc == MDB_NOTFOUND && count == stat.ms_entries ? STORE_OK : STORE_E_CORRUPT;
}

/* A store does not record that it is encrypted, but all of its records then look damaged. */
static bool is_encrypted(struct store *s, MDB_txn *txn)
{
    struct arena arena;
    struct kv_record record;
    bool found;
    arena_init(&arena, 2 * REV_TREE_RECORD_BYTES_MAX);
    enum store_err err =
        rev_tree_next(txn, s->trees.rev, (struct kv_revision){ 0 }, &arena, &record, &found);
    arena_done(&arena);
    return err == STORE_E_CORRUPT;
}

static enum store_err trees_read(struct store *s, MDB_txn *txn)
{
    struct store_meta meta;
    enum store_err err = store_err_of_mdb(mdb_dbi_open(txn, "meta", 0, &s->trees.meta));
    if (err == STORE_OK)
        err = store_meta_get(txn, s->trees.meta, &s->open_arena, &meta);
    if (err != STORE_OK)
        return err;
    s->published = meta.state;
    err = store_err_of_mdb(mdb_dbi_open(txn, "log", 0, &s->trees.log));
    if (err == STORE_OK)
        err = rev_tree_open(txn, 0, &s->trees.rev);
    if (err == STORE_OK)
        err = table_tree_open(txn, 0, &s->trees.table);
    if (err == STORE_OK)
        err = tree_verify(txn, s->trees.rev);
    return err == STORE_OK ? tree_verify(txn, s->trees.table) : err;
}

static enum store_err state_read(struct store *s, bool *ret_is_encrypted)
{
    MDB_txn *txn;
    int rc = mdb_txn_begin(s->env, NULL, MDB_RDONLY, &txn);
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    enum store_err err = trees_read(s, txn);
    *ret_is_encrypted = err == STORE_OK && is_encrypted(s, txn);
    if (err == STORE_OK && !*ret_is_encrypted)
        return store_err_of_mdb(mdb_txn_commit(txn)); /* keeps the tree handles */
    mdb_txn_abort(txn);
    return *ret_is_encrypted ? STORE_E_CORRUPT : err;
}

/* The meta row's page may have been reused for a later meta row, which the trees then lag. */
static enum store_err last_entry_verify(struct store *s)
{
    struct raft_entry entry;
    struct block *block;
    size_t count;
    if (s->published.applied.index == s->published.log_start.index)
        return STORE_OK;
    enum store_err err =
        store_log_read(s, s->published.applied.index, 1, &entry, 1, &count, &block);
    if (err == STORE_OK)
        block_unref(block);
    return err == STORE_E_GONE ? STORE_E_CORRUPT : err;
}

enum store_err store_copy_open(struct store **ret_s, struct io *io, const char *file,
                               bool *ret_is_encrypted)
{
    *ret_is_encrypted = false;
    struct store *s = calloc(1, sizeof *s);
    if (s == NULL)
        return STORE_E_NOMEM;
    s->io = io;
    list_init(&s->pins);
    arena_init(&s->open_arena, 4 * STORE_META_BYTES_MAX);
    int rc = mdb_env_create(&s->env);
    if (rc == MDB_SUCCESS)
        rc = mdb_env_set_maxdbs(s->env, STORE_TREES);
    if (rc == MDB_SUCCESS)
        rc = mdb_env_set_mapsize(s->env, store_map_bytes_max());
    if (rc == MDB_SUCCESS)
        rc = mdb_env_open(s->env, file, MDB_NOSUBDIR | MDB_RDONLY | MDB_NOLOCK | MDB_NOTLS, 0);
    enum store_err err = rc == MDB_SUCCESS ? state_read(s, ret_is_encrypted) : store_err_of_mdb(rc);
    if (err == STORE_OK)
        err = last_entry_verify(s);
    if (err == STORE_OK)
        *ret_s = s;
    else
        store_close(s);
    return err;
}
