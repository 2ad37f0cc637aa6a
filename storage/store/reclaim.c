#include "storage/store/reclaim.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "storage/store/free_pages.h"
#include "storage/tree/page_size.h"

enum { HOLES_MAX = 8192 }; /* per call: about 100 ms, during which no flush can write */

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

/* ---- holes ---- */

/* Finds the next run of free pages from *at that fills whole pages of the kernel. A hole in part of
 * one would only be written as zeros. Returns its length, or 0 if there is none. */
static uint64_t run_next(const struct free_pages *pages, uint64_t *at)
{
    uint64_t unit = (uint64_t)getpagesize() / STORE_PAGE_BYTES;
    while (*at < pages->page_count) {
        uint64_t end = *at;
        while (free_pages_has(pages, end))
            end++;
        end -= end % unit;
        if (end > *at)
            return end - *at;
        *at += unit;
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
        if (fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                      (off_t)(at * STORE_PAGE_BYTES), (off_t)(count * STORE_PAGE_BYTES)) != 0) {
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
    uint64_t before_txn = oldest_needed(s, w->txn);
    MDB_txn *reader;
    int rc = mdb_txn_begin(s->env, NULL, MDB_RDONLY, &reader);
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    struct free_pages pages = { 0 };
    enum store_err err = free_pages_read(&pages, reader, before_txn);
    mdb_txn_abort(reader);
    if (err == STORE_OK)
        holes_punch(s, &pages, flush);
    free_pages_done(&pages);
    if (err != STORE_E_NOMEM)
        return err;
    flush->reclaim_errno = ENOMEM;
    return STORE_OK;
}

enum store_err store_reclaim(struct store_writer *w, struct store_flush *flush)
{
    if (!free_pages_are_readable()) { /* misreading the list would destroy live pages */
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
