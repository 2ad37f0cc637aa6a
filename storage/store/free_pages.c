#include "storage/store/free_pages.h"

#include <stdlib.h>
#include <string.h>

enum { META_PAGES = 2 };

/* The format is the same in all releases of 0.9; the development branch calls itself 0.9.70 or
 * later. */
bool free_pages_are_readable(void)
{
    int major, minor, patch;
    mdb_version(&major, &minor, &patch);
    return major == 0 && minor == 9 && patch < 70;
}

/* Parses a row of LMDB's free list: a count, then the page numbers. */
static enum store_err row_parse(struct free_pages *pages, const MDB_val *row)
{
    const uint8_t *at = row->mv_data;
    size_t count;
    if (row->mv_size < sizeof count)
        return STORE_E_CORRUPT;
    memcpy(&count, at, sizeof count);
    if (count > row->mv_size / sizeof(size_t) - 1)
        return STORE_E_CORRUPT;
    for (size_t i = 1; i <= count; i++) {
        size_t page;
        memcpy(&page, at + i * sizeof page, sizeof page);
        if (page < META_PAGES || page >= pages->page_count)
            return STORE_E_CORRUPT;
        pages->bits[page / 8] |= (uint8_t)(1 << (page % 8));
    }
    return STORE_OK;
}

/* The free list is LMDB's database 0, keyed by transaction ID. */
static enum store_err rows_parse(struct free_pages *pages, MDB_txn *txn, uint64_t before_txn)
{
    MDB_cursor *cursor;
    int rc = mdb_cursor_open(txn, 0, &cursor);
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    enum store_err err = STORE_OK;
    MDB_val key;
    MDB_val row;
    rc = mdb_cursor_get(cursor, &key, &row, MDB_FIRST);
    while (rc == MDB_SUCCESS && err == STORE_OK) {
        size_t freed_by = SIZE_MAX;
        if (key.mv_size == sizeof freed_by)
            memcpy(&freed_by, key.mv_data, sizeof freed_by);
        if (freed_by >= before_txn)
            break;
        err = row_parse(pages, &row);
        rc = mdb_cursor_get(cursor, &key, &row, MDB_NEXT);
    }
    mdb_cursor_close(cursor);
    if (err == STORE_OK && rc != MDB_SUCCESS && rc != MDB_NOTFOUND)
        err = store_err_of_mdb(rc);
    return err;
}

enum store_err free_pages_read(struct free_pages *pages, MDB_txn *txn, uint64_t before_txn)
{
    MDB_envinfo info; /* of the latest commit, whose file is no smaller than that of `txn` */
    int rc = mdb_env_info(mdb_txn_env(txn), &info);
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    pages->bits = calloc(info.me_last_pgno / 8 + 1, 1);
    if (pages->bits == NULL)
        return STORE_E_NOMEM;
    pages->page_count = info.me_last_pgno + 1;
    return rows_parse(pages, txn, before_txn);
}

void free_pages_done(struct free_pages *pages)
{
    free(pages->bits);
    *pages = (struct free_pages){ 0 };
}
