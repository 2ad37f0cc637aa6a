#include "storage/store/reclaim.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    META_PAGES = 2,
    HOLES_MAX = 8192, /* per call: about 100 ms, during which no flush can write */
};

/* ---- finding free pages ---- */

/* Parses a line of mdb_reader_list, which ends with the reader's transaction ID, or "-" if it has
 * none. An unrecognized line counts as a reader of transaction 0, so that nothing is reclaimed. */
static int on_reader(const char *line, void *oldest_txn)
{
    uint64_t *oldest = oldest_txn;
    const char *last = strrchr(line, ' ');
    if (last == NULL || strcmp(last, " -\n") == 0 || strcmp(last, " txnid\n") == 0 ||
        strcmp(last, " readers)\n") == 0)
        return 0;
    char *end;
    uint64_t txn = strtoull(last + 1, &end, 10);
    if (end == last + 1 || *end != '\n')
        txn = 0;
    if (txn < *oldest)
        *oldest = txn;
    return 0;
}

/* Returns the oldest transaction still needed by a reader or by crash recovery. Pages freed by
 * earlier ones may be overwritten. This is LMDB's own rule (mdb_find_oldest). */
static uint64_t oldest_needed(const struct store *s, MDB_txn *txn)
{
    uint64_t oldest = mdb_txn_id(txn) - 1;
    return mdb_reader_list(s->env, on_reader, &oldest) < 0 ? 0 : oldest;
}

/* One bit per page of the file. */
struct free_pages {
    uint8_t *bits;
    uint64_t page_count;
};

static bool is_free(const struct free_pages *pages, uint64_t page)
{
    return pages->bits[page / 8] >> (page % 8) & 1;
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

/* LMDB exposes the free list only to read transactions. */
static enum store_err free_pages_read(struct free_pages *pages, MDB_env *env, uint64_t before_txn)
{
    MDB_txn *txn;
    int rc = mdb_txn_begin(env, NULL, MDB_RDONLY, &txn);
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    enum store_err err = rows_parse(pages, txn, before_txn);
    mdb_txn_abort(txn);
    return err;
}

/* ---- holes ---- */

/* Finds the next run of free pages from *at. Returns its length, or 0 if there is none. */
static uint64_t run_next(const struct free_pages *pages, uint64_t *at)
{
    while (*at < pages->page_count) {
        uint64_t end = *at;
        while (end < pages->page_count && is_free(pages, end))
            end++;
        if (end > *at)
            return end - *at;
        *at = end + 1;
    }
    return 0;
}

/* XFS preallocates as much as the file's own size beyond its end, and keeps that for minutes.
 * Truncating the file to its current size releases it. */
static void preallocation_release(int fd)
{
    struct stat file;
    IGNORE(fstat(fd, &file) != 0 || ftruncate(fd, file.st_size) != 0, "XFS releases it later");
}

/* Punches holes from where the last call stopped to the end of the file. */
static void holes_punch(struct store *s, const struct free_pages *pages, struct store_flush *flush)
{
    int fd;
    if (mdb_env_get_fd(s->env, &fd) != MDB_SUCCESS)
        return;
    preallocation_release(fd);
    uint64_t at = s->reclaim_page;
    s->reclaim_page = 0;
    for (int holes = 0; holes < HOLES_MAX; holes++) {
        uint64_t count = run_next(pages, &at);
        if (count == 0)
            return;
        if (fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)(at * s->page_bytes),
                      (off_t)(count * s->page_bytes)) != 0) {
            flush->reclaim_errno = errno;
            s->lacks_holes = errno == EOPNOTSUPP;
            return;
        }
        at += count;
    }
    s->reclaim_page = at;
    flush->reclaim_pending = true;
}

static enum store_err free_pages_punch(struct store_writer *w, struct store_flush *flush)
{
    struct store *s = w->store;
    MDB_envinfo info;
    int rc = mdb_env_info(s->env, &info);
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    struct free_pages pages = { .page_count = info.me_last_pgno + 1 };
    pages.bits = calloc(pages.page_count / 8 + 1, 1);
    if (pages.bits == NULL) {
        flush->reclaim_errno = ENOMEM;
        return STORE_OK;
    }
    enum store_err err = free_pages_read(&pages, s->env, oldest_needed(s, w->txn));
    if (err == STORE_OK)
        holes_punch(s, &pages, flush);
    free(pages.bits);
    return err;
}

/* The free list is not part of LMDB's interface, and misreading it would destroy live pages. Its
 * format is the same in all releases of 0.9; the development branch calls itself 0.9.70 or later.
 */
static bool free_list_is_known(void)
{
    int major, minor, patch;
    mdb_version(&major, &minor, &patch);
    return major == 0 && minor == 9 && patch < 70;
}

enum store_err store_reclaim(struct store_writer *w, struct store_flush *flush)
{
    if (!free_list_is_known()) {
        flush->reclaim_errno = ENOTSUP;
        return STORE_OK;
    }
    enum store_err err = store_writer_renew(w);
    if (err == STORE_OK)
        err = store_writer_commit(w);
    /* While this write transaction is open, LMDB cannot allocate free pages to another. */
    if (err == STORE_OK)
        err = store_writer_renew(w);
    if (err == STORE_OK)
        err = free_pages_punch(w, flush);
    store_writer_abort(w);
    return err;
}
