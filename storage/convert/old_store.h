/* old_store.h: a store of format 9 (1.0.0-rc.2), opened for reading.
 *
 * The file is neither changed nor locked, so nothing else may write to it. Its `rev` tree has a row
 * for each record (old_rev.h), and its `key` tree has all versions of all keys. The other trees are
 * the same as today's.
 *
 * Owner:  the caller (embedded). Call old_store_close whether or not the open succeeds.
 * Thread: one; blocking. Internal to storage/convert.
 * Errors: store_err. A damaged page may also make LMDB fault (storage/store/fault_handler.h). */
#ifndef STORAGE_CONVERT_OLD_STORE_H
#define STORAGE_CONVERT_OLD_STORE_H

#include "storage/disk/cipher.h"
#include "storage/store/meta.h"

enum old_tree { OLD_TREE_REV, OLD_TREE_KEY, OLD_TREE_COUNT, OLD_TREE_TABLE, OLD_TREE_LOG };
constexpr size_t OLD_TREES = OLD_TREE_LOG + 1;

struct old_store {
    MDB_env *env;
    MDB_txn *txn;
    const void *map; /* nullptr: not known to the fault handler */
    struct arena arena;
    struct store_meta meta;
    MDB_dbi trees[OLD_TREES];
    uint64_t rows[OLD_TREES]; /* as LMDB records them, outside the trees' pages */
    uint64_t in_use_bytes;
    uint64_t fingerprint; /* changes with every commit */
};

/* `cipher` is borrowed, and nullptr for a store in plaintext. A file of up to cache_bytes is read
 * with the kernel's read-ahead. Returns STORE_E_OLDER or STORE_E_VERSION for any other format. */
enum store_err old_store_open(struct old_store *old, const char *file, struct cipher *cipher,
                              uint64_t cache_bytes) MUST_USE;
void old_store_close(struct old_store *old);

/* A pass over the rows of one tree, which verifies their order and their number. */
struct old_scan {
    MDB_cursor *cursor;
    uint64_t rows_left; /* including the current one */
    bool has_row;
    MDB_val key; /* both point into the map */
    MDB_val row;
};

/* Begins at the row whose LMDB key is `at`, which follows rows_before others, or at the first row
 * if `at` is empty. Call old_scan_end whether or not it succeeds. */
enum store_err old_scan_begin(struct old_scan *scan, const struct old_store *old,
                              enum old_tree tree, struct slice at, uint64_t rows_before) MUST_USE;
enum store_err old_scan_next(struct old_scan *scan) MUST_USE;
void old_scan_end(struct old_scan *scan);

#endif
