#include "storage/convert/old_store.h"

#include <errno.h>
#include <sys/stat.h>

#include "base/checksum.h"
#include "base/number.h"
#include "storage/store/address_space.h"
#include "storage/store/fault_handler.h"
#include "storage/tree/key.h"
#include "storage/tree/readahead.h"
#include "storage/tree/table.h"

constexpr uint64_t MAP_MARGIN_BYTES = (uint64_t)1 << 32;
constexpr size_t LMDB_KEY_BYTES_MAX = 511;
constexpr size_t ROW_BYTES_MAX = 2 * (size_t)TABLE_TREE_ROW_BYTES_MAX; /* no tree has larger ones */

/* ---- opening ---- */

static void on_lmdb_assert(MDB_env *, const char *)
{
    store_fault_handler_on_assert();
}

static int map_register(struct old_store *old)
{
    int fd;
    size_t size;
    MDB_envinfo info;
    int rc = mdb_env_get_fd(old->env, &fd);
    if (rc == MDB_SUCCESS)
        rc = mdb_env_info(old->env, &info);
    if (rc == MDB_SUCCESS && store_fault_handler_find_map(fd, info.me_mapsize, &old->map, &size))
        store_fault_handler_add_map(fd, old->map, size);
    return rc == MDB_SUCCESS ? mdb_env_set_assert(old->env, on_lmdb_assert) : rc;
}

/* The trees' pages are scattered over the file. Read-ahead loads it in large requests, but would
 * read it many times over if it does not fit in memory. */
static int env_open(struct old_store *old, const char *file, struct cipher *cipher,
                    uint64_t cache_bytes)
{
    struct stat st;
    if (stat(file, &st) != 0)
        return errno;
    unsigned flags = MDB_NOSUBDIR | MDB_RDONLY | MDB_NOLOCK | MDB_NOTLS;
    if ((uint64_t)st.st_size > cache_bytes)
        flags |= MDB_NORDAHEAD;
    int rc = mdb_env_create(&old->env);
    if (rc == MDB_SUCCESS)
        rc = mdb_env_set_userctx(old->env, cipher);
    if (rc == MDB_SUCCESS)
        rc = mdb_env_set_maxdbs(old->env, OLD_TREES + 1);
    if (rc == MDB_SUCCESS) /* so that a damaged length leads to a fault within the map */
        rc = mdb_env_set_mapsize(
            old->env, min_u64((uint64_t)st.st_size + MAP_MARGIN_BYTES, store_map_bytes_max()));
    if (rc == MDB_SUCCESS)
        rc = mdb_env_open(old->env, file, flags, 0);
    return rc == MDB_SUCCESS ? map_register(old) : rc;
}

static enum store_err meta_read(struct old_store *old)
{
    MDB_dbi dbi;
    enum store_err err = store_err_of_mdb(mdb_dbi_open(old->txn, "meta", 0, &dbi));
    if (err == STORE_OK)
        err = store_meta_get_convertible(old->txn, dbi, &old->arena, &old->meta);
    return err == STORE_OK && old->meta.format != STORE_FORMAT_CONVERTIBLE ? STORE_E_VERSION : err;
}

static enum store_err tree_open(struct old_store *old, enum old_tree tree, const char *name)
{
    MDB_stat stat;
    unsigned flags = 0;
    int rc = mdb_dbi_open(old->txn, name, 0, &old->trees[tree]);
    if (rc == MDB_SUCCESS)
        rc = mdb_dbi_flags(old->txn, old->trees[tree], &flags);
    if (rc == MDB_SUCCESS)
        rc = mdb_stat(old->txn, old->trees[tree], &stat);
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    old->rows[tree] = stat.ms_entries;
    old->in_use_bytes +=
        (stat.ms_branch_pages + stat.ms_leaf_pages + stat.ms_overflow_pages) * stat.ms_psize;
    old->fingerprint = checksum_u64(stat.ms_entries, old->fingerprint);
    return flags == 0 ? STORE_OK : STORE_E_CORRUPT;
}

static enum store_err trees_open(struct old_store *old)
{
    static const char *const names[OLD_TREES] = {
        [OLD_TREE_REV] = "rev",    [OLD_TREE_KEY] = "key", [OLD_TREE_COUNT] = "count",
        [OLD_TREE_TABLE] = "part", [OLD_TREE_LOG] = "log",
    };
    enum store_err err = STORE_OK;
    for (enum old_tree tree = 0; tree < OLD_TREES && err == STORE_OK; tree++)
        err = tree_open(old, tree, names[tree]);
    /* These two have comparators of their own. */
    if (err == STORE_OK)
        err = key_tree_open(old->txn, &old->trees[OLD_TREE_KEY]);
    return err == STORE_OK ? table_tree_open(old->txn, 0, &old->trees[OLD_TREE_TABLE]) : err;
}

/* The seed tells stores apart, and the rest tells apart the states of one. */
static void fingerprint_finish(struct old_store *old)
{
    const struct store_meta *meta = &old->meta;
    const uint64_t numbers[] = { mdb_txn_id(old->txn),      meta->count_seed.k0,
                                 meta->state.applied.index, meta->state.applied.term,
                                 meta->state.cluster_hash,  meta->state.unpublished_index };
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
        old->fingerprint = checksum_u64(numbers[i], old->fingerprint);
}

enum store_err old_store_open(struct old_store *old, const char *file, struct cipher *cipher,
                              uint64_t cache_bytes)
{
    *old = (struct old_store){};
    arena_init(&old->arena, 4 * (size_t)STORE_META_BYTES_MAX);
    int rc = env_open(old, file, cipher, cache_bytes);
    if (rc == MDB_SUCCESS)
        rc = mdb_txn_begin(old->env, nullptr, MDB_RDONLY, &old->txn);
    enum store_err err = rc == MDB_SUCCESS ? meta_read(old) : store_err_of_mdb(rc);
    if (err == STORE_OK)
        err = trees_open(old);
    if (err == STORE_OK)
        fingerprint_finish(old);
    return err;
}

void old_store_close(struct old_store *old)
{
    if (old->txn)
        mdb_txn_abort(old->txn);
    if (old->map)
        store_fault_handler_remove_map(old->map);
    if (old->env)
        mdb_env_close(old->env);
    arena_done(&old->arena);
    *old = (struct old_store){};
}

/* ---- scanning ---- */

/* A damaged page can hide rows, which only their number reveals (storage/tree/census.h). */
static enum store_err row_check(const struct old_scan *scan)
{
    if (!scan->has_row)
        return scan->rows_left == 0 ? STORE_OK : STORE_E_CORRUPT;
    if (scan->rows_left == 0 || scan->key.mv_size == 0 || scan->key.mv_size > LMDB_KEY_BYTES_MAX ||
        scan->row.mv_size > ROW_BYTES_MAX)
        return STORE_E_CORRUPT;
    readahead_on_row(scan->row.mv_data);
    return STORE_OK;
}

enum store_err old_scan_begin(struct old_scan *scan, const struct old_store *old,
                              enum old_tree tree, struct slice at, uint64_t rows_before)
{
    *scan = (struct old_scan){ .rows_left = old->rows[tree] - rows_before,
                               .key = { .mv_size = at.size, .mv_data = (void *)at.data } };
    int rc = mdb_cursor_open(old->txn, old->trees[tree], &scan->cursor);
    if (rc == MDB_SUCCESS)
        rc = mdb_cursor_get(scan->cursor, &scan->key, &scan->row,
                            at.size > 0 ? MDB_SET_KEY : MDB_FIRST);
    scan->has_row = rc == MDB_SUCCESS;
    return rc == MDB_SUCCESS || rc == MDB_NOTFOUND ? row_check(scan) : store_err_of_mdb(rc);
}

enum store_err old_scan_next(struct old_scan *scan)
{
    ASSERT(scan->has_row);
    scan->rows_left--;
    enum store_err err =
        store_row_step(scan->cursor, nullptr, MDB_NEXT, &scan->key, &scan->row, &scan->has_row);
    return err == STORE_OK ? row_check(scan) : err;
}

void old_scan_end(struct old_scan *scan)
{
    if (scan->cursor)
        mdb_cursor_close(scan->cursor);
    scan->cursor = nullptr;
}
