#include <sys/stat.h>

#include "base/number.h"
#include "storage/store/reader.h"
#include "storage/store/write.h"

/* LMDB's free list is its database 0, with rows transaction -> {count, page numbers}. */
static uint64_t free_pages_count(MDB_txn *txn)
{
    MDB_cursor *cursor;
    if (mdb_cursor_open(txn, 0, &cursor) != MDB_SUCCESS)
        return 0;
    uint64_t pages = 0;
    MDB_val k;
    MDB_val v;
    int rc = mdb_cursor_get(cursor, &k, &v, MDB_FIRST);
    for (; rc == MDB_SUCCESS; rc = mdb_cursor_get(cursor, &k, &v, MDB_NEXT)) {
        size_t count = 0;
        if (v.mv_size >= sizeof count)
            memcpy(&count, v.mv_data, sizeof count);
        pages += count;
    }
    mdb_cursor_close(cursor);
    return pages;
}

/* Reclaimed pages are holes in the file, and take no disk space. */
static uint64_t disk_bytes(const struct store *s, uint64_t file_bytes, uint64_t in_use_bytes)
{
    enum { BLOCK_BYTES = 512 }; /* the unit of st_blocks */
    int fd;
    struct stat file;
    if (mdb_env_get_fd(s->env, &fd) != MDB_SUCCESS || fstat(fd, &file) != 0)
        return file_bytes;
    uint64_t bytes = (uint64_t)file.st_blocks * BLOCK_BYTES;
    if (bytes < in_use_bytes)
        return in_use_bytes; /* a compressing filesystem */
    return bytes < file_bytes ? bytes : file_bytes;
}

static uint64_t tree_pages_count(MDB_txn *txn, MDB_dbi tree)
{
    MDB_stat stat;
    if (mdb_stat(txn, tree, &stat) != MDB_SUCCESS)
        return 0;
    return stat.ms_branch_pages + stat.ms_leaf_pages + stat.ms_overflow_pages;
}

/* Returns the bytes of a tree's blocks that hold no live row. */
static uint64_t waste_bytes(MDB_txn *txn, MDB_dbi tree)
{
    MDB_stat stat;
    uint64_t live_bytes;
    if (mdb_stat(txn, tree, &stat) != MDB_SUCCESS ||
        block_tree_live_bytes(txn, tree, &live_bytes) != STORE_OK)
        return 0;
    uint64_t bytes = stat.ms_overflow_pages * STORE_PAGE_BYTES;
    return bytes - min_u64(bytes, live_bytes);
}

/* Space that can never be reclaimed does not count as part of the file, because operators and their
 * scripts defragment until it is gone. That includes the slack of each tree's last block. */
struct store_usage store_usage_measure(struct store *s)
{
    MDB_envinfo info;
    MDB_txn *txn;
    if (mdb_env_info(s->env, &info) != MDB_SUCCESS ||
        mdb_txn_begin(s->env, NULL, MDB_RDONLY, &txn) != MDB_SUCCESS)
        return s->usage;
    uint64_t pages = info.me_last_pgno + 1;
    uint64_t free_pages = free_pages_count(txn);
    uint64_t log_pages = tree_pages_count(txn, s->trees.log);
    uint64_t key_pages =
        tree_pages_count(txn, s->trees.key.delta) + tree_pages_count(txn, s->trees.key.blocks);
    uint64_t rev_waste = waste_bytes(txn, s->trees.rev);
    uint64_t key_waste = waste_bytes(txn, s->trees.key.blocks);
    store_reader_abort(txn);
    uint64_t block_bytes = s->block_bytes + BLOCK_TREE_HEADER_BYTES;
    uint64_t slack = min_u64(rev_waste, block_bytes) + min_u64(key_waste, block_bytes);
    uint64_t held_bytes = (pages - min_u64(free_pages, pages)) * STORE_PAGE_BYTES;
    uint64_t log_bytes = log_pages * STORE_PAGE_BYTES;
    uint64_t in_use_bytes = held_bytes - log_bytes - rev_waste - key_waste;
    uint64_t spare_bytes = rev_waste + key_waste - slack;
    if (!s->lacks_holes)
        spare_bytes += disk_bytes(s, pages * STORE_PAGE_BYTES, held_bytes) - held_bytes;
    return (struct store_usage){
        .file_bytes = in_use_bytes + (s->lacks_holes ? 0 : spare_bytes),
        .in_use_bytes = in_use_bytes,
        .spare_bytes = spare_bytes,
        .log_bytes = log_bytes,
        .key_tree_bytes = key_pages * STORE_PAGE_BYTES - key_waste,
    };
}

struct store_usage store_usage(const struct store *s)
{
    return s->usage;
}

const struct histogram *store_commit_times(const struct store *s)
{
    return &s->commit_times;
}
