#include "storage/store/write.h"

#include <errno.h>

#include "base/file_system.h"
#include "base/number.h"
#include "storage/disk/cipher.h"
#include "storage/store/lmdb_write.h"
#include "storage/tree/rev_write.h"

enum {
    /* Reserved for the meta row, its branch pages and LMDB's free list. */
    COMMIT_PAGES = 8,
    /* A disk with less free space than this counts as full. The margin allows for a journal segment
     * that also did not fit and has been removed since. */
    DISK_FULL_BYTES = 64 << 20,
};

enum store_err store_writer_renew(struct store_writer *w)
{
    w->dirty_bytes = COMMIT_PAGES * STORE_PAGE_BYTES;
    return store_err_of_mdb(mdb_txn_begin(w->store->env, NULL, 0, &w->txn));
}

enum store_err store_writer_begin(struct store_writer *w, struct store *s)
{
    w->store = s;
    w->txn = NULL;
    w->delta.cursor = NULL;
    w->revs = NULL;
    w->publish = s->published;
    w->added_weight = 0;
    if (s->cipher != NULL)
        cipher_new_nonce(s->cipher);
    return store_writer_renew(w);
}

/* LMDB reports a short write as EIO (mdb_page_flush), usually because the disk is full. EINVAL
 * means an impossible offset, which comes from a damaged free list that LMDB does not validate. */
static enum store_err err_of_commit(const struct store_writer *w, int rc)
{
    if (rc == EINVAL)
        return STORE_E_CORRUPT;
    int fd;
    if (rc != EIO || mdb_env_get_fd(w->store->env, &fd) != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    int64_t free_bytes = file_system_free_bytes_of(fd);
    return free_bytes >= 0 && free_bytes < DISK_FULL_BYTES ? STORE_E_NOSPACE : store_err_of_mdb(rc);
}

int store_txn_commit(const struct store *s, MDB_txn *txn)
{
    int fd;
    int rc = mdb_txn_commit(txn);
    if (rc == MDB_SUCCESS)
        rc = mdb_env_get_fd(s->env, &fd);
    return rc != MDB_SUCCESS || file_system_of(fd).honours_dsync ? rc : mdb_env_sync(s->env, 1);
}

static void step_done(void *owner)
{
    struct store *s = owner;
    store_pace_write(&s->pace, s->io);
}

static int commit_in_steps(struct store_writer *w)
{
    struct store *s = w->store;
    uint64_t began_us = s->io->ops->now_us(s->io);
    uint64_t paused_us = s->pace.paused_us;
    lmdb_write_steps_begin(step_done, s);
    int rc = store_txn_commit(s, w->txn);
    lmdb_write_steps_end();
    uint64_t took_us = s->io->ops->now_us(s->io) - began_us;
    paused_us = s->pace.paused_us - paused_us;
    histogram_add(&s->next_commit_times, took_us > paused_us ? took_us - paused_us : 0);
    return rc;
}

enum store_err store_writer_commit(struct store_writer *w)
{
    const struct store_meta meta = {
        .cluster_id = w->store->cluster_id,
        .next_layer_id = w->store->next_layer_id,
        .count_seed = w->store->count_seed,
        .state = w->publish,
    };
    enum store_err err = store_revs_end(w);
    if (err == STORE_OK)
        err = store_meta_put(w->txn, w->store->trees.meta, &meta);
    if (err != STORE_OK)
        return err;
    key_tree_writer_close(&w->delta);
    int rc = commit_in_steps(w);
    w->txn = NULL; /* a commit frees the transaction even if it fails */
    return err_of_commit(w, rc);
}

void store_writer_abort(struct store_writer *w)
{
    key_tree_writer_close(&w->delta);
    rev_writer_close(w->revs);
    w->revs = NULL;
    if (w->txn != NULL)
        mdb_txn_abort(w->txn);
    w->txn = NULL;
}

/* Commits first if `bytes` more do not fit in the open transaction. A single row always fits. */
enum store_err store_writer_reserve(struct store_writer *w, uint64_t bytes)
{
    bool is_empty = w->dirty_bytes == COMMIT_PAGES * STORE_PAGE_BYTES;
    if (!is_empty && w->dirty_bytes + bytes > w->store->dirty_bytes_max) {
        enum store_err err = store_writer_commit(w);
        if (err == STORE_OK)
            err = store_writer_renew(w);
        if (err != STORE_OK)
            return err;
    }
    w->dirty_bytes += bytes;
    return STORE_OK;
}

uint64_t store_row_dirty_bytes(size_t row_bytes)
{
    /* LMDB moves a row to an overflow page unless two such rows, with headers, fit in a leaf. */
    enum { ROW_COST_BYTES = 64, HEADERS_BYTES = 148 };
    if (row_bytes + HEADERS_BYTES > STORE_PAGE_BYTES / 2)
        return STORE_PAGE_BYTES + ROW_COST_BYTES;
    return row_bytes + row_bytes / 2 + ROW_COST_BYTES; /* pages are never completely full */
}

bool store_cleanup_is_overdue(const struct store_writer *w)
{
    return w->store->io->ops->now_us(w->store->io) >= w->cleanup_end_us;
}

/* Allows for the index, and for blocks that end early or are smaller than a page. */
static uint64_t block_dirty_bytes(const struct store *s, size_t record_bytes)
{
    enum { ENTRY_BYTES = 10 };
    uint64_t bytes = record_bytes + record_bytes / 16 + ENTRY_BYTES;
    return bytes * max_u64(STORE_PAGE_BYTES / s->block_bytes, 1);
}

enum store_err store_revs_end(struct store_writer *w)
{
    enum store_err err = w->revs != NULL ? rev_writer_finish(w->revs) : STORE_OK;
    rev_writer_close(w->revs);
    w->revs = NULL;
    return err;
}

/* The compressed size is known only afterwards, so the excess of the reservation is returned. The
 * last block is written even if it is not full. */
enum store_err store_rev_write(struct store_writer *w, const struct kv_record *record)
{
    const struct store *s = w->store;
    size_t bytes = REV_RECORD_OVERHEAD_BYTES_MAX + record->key.size + record->value_bytes;
    uint64_t reserved = bytes + 2 * s->block_bytes;
    enum store_err err = store_writer_reserve(w, reserved);
    bool begins = w->revs == NULL;
    if (err == STORE_OK && begins)
        err = rev_writer_open(w->txn, s->trees.rev, s->block_bytes, &w->revs);
    if (err == STORE_OK)
        err = rev_writer_put(w->revs, record, &bytes);
    if (err == STORE_OK)
        w->dirty_bytes = w->dirty_bytes - reserved + (begins ? 2 * s->block_bytes : 0) +
                         block_dirty_bytes(s, bytes);
    return err;
}
