/* rev.h: the `rev` tree: (revision, sub, chunk) -> the whole record, append-only.
 *
 *   LMDB key:  revision (8, BE) | sub (4, BE) | chunk (4, BE)
 *   chunk 0:   header (record_row.h, 14 to 48 bytes, with the key size) | key | value ...
 *   or:        5 (1) | frame size (4, LE) | key check (4, LE) | header | key | the value as a zstd
 *              frame (compress.h). The key check covers the revision, the header and the key.
 * A row holds from 1 to REV_TREE_CHUNK_BYTES bytes, to fit in a page, and chunk 0 at least the
 * header; key and value continue in later chunks. In an encrypted store, all these bytes form one
 * ciphertext (storage/disk/cipher.h), preceded by its size (4), with the LMDB key of chunk 0 as
 * associated data.
 *
 * Internal to storage/. Thread: that of the transaction. Errors: store_err. */
#ifndef STORAGE_TREE_REV_H
#define STORAGE_TREE_REV_H

#include <lmdb.h>

#include "base/arena.h"
#include "storage/disk/cipher.h"
#include "storage/memory/record.h"
#include "storage/tree/err.h"
#include "storage/tree/record_row.h"

enum {
    REV_TREE_CHUNK_BYTES = 4080,
    REV_TREE_HEADER_BYTES_MAX = 9 + RECORD_ROW_BYTES_MAX, /* precedes key and value */
    REV_TREE_ENCRYPTED_BYTES = 4 + CIPHER_BYTES,          /* overhead of encryption */
    REV_TREE_RECORD_BYTES_MAX = 128 << 20, /* of key and value; requests are limited to far less */
};

/* Opens the tree and sets its comparator. Each process must call this before using the database. */
enum store_err rev_tree_open(MDB_txn *txn, MDB_dbi *ret_dbi) MUST_USE;

/* Appends a record of at most REV_TREE_RECORD_BYTES_MAX (asserted). Revisions must ascend. Putting
 * the same record again has no effect. *ret_bytes is the total size of its rows. */
enum store_err rev_tree_put(MDB_txn *txn, MDB_dbi dbi, const struct kv_record *record,
                            size_t *ret_bytes) MUST_USE;

/* Reads the record at mod, and verifies its checksum. Key and value point into the map if the
 * record is a single plain row, and into the arena otherwise. A missing record is
 * STORE_E_CORRUPT, because the key tree refers to it. Reuse one cursor for many records, so that
 * one on the same page as the last needs no search from the root. */
enum store_err rev_tree_get(MDB_cursor *cursor, struct kv_revision mod, struct arena *arena,
                            struct kv_record *ret_record) MUST_USE;

/* rev_tree_get in two steps, so that several rows can be found and prefetched before the first is
 * decoded. The row points into the map. */
enum store_err rev_tree_find(MDB_cursor *cursor, struct kv_revision mod, struct slice *ret_row)
    MUST_USE;
enum store_err rev_tree_load(MDB_cursor *cursor, struct kv_revision mod, struct slice row,
                             struct arena *arena, struct kv_record *ret_record) MUST_USE;

/* Loads the pages of 1 to PRELOAD_RANGES_MAX records from disk in parallel (preload.h). */
void rev_tree_preload(MDB_txn *txn, const void *map, const struct kv_revision *mods, size_t count);

/* Reads the first record at or after mod, like rev_tree_get. *ret_found is false at the end. The
 * record before it is verified too, except for the one at mod.sub - 1, which a scan has just read.
 */
enum store_err rev_tree_seek(MDB_cursor *cursor, struct kv_revision mod, struct arena *arena,
                             struct kv_record *ret_record, bool *ret_found) MUST_USE;

/* Like rev_tree_seek, without a cursor. Pointers into the map are valid until the transaction's
 * next write. */
enum store_err rev_tree_next(MDB_txn *txn, MDB_dbi dbi, struct kv_revision mod, struct arena *arena,
                             struct kv_record *ret_record, bool *ret_found) MUST_USE;

/* Like rev_tree_next, but a compressed value is verified and then returned only in that form. */
enum store_err rev_tree_next_stored(MDB_txn *txn, MDB_dbi dbi, struct kv_revision mod,
                                    struct arena *arena, struct kv_record *ret_record,
                                    bool *ret_found) MUST_USE;

/* Like rev_tree_seek and rev_tree_next, but a compressed value is left empty if the rest of the
 * record can be verified without it. value_bytes still has its size. */
enum store_err rev_tree_seek_key(MDB_cursor *cursor, struct kv_revision mod, struct arena *arena,
                                 struct kv_record *ret_record, bool *ret_found) MUST_USE;
enum store_err rev_tree_next_key(MDB_txn *txn, MDB_dbi dbi, struct kv_revision mod,
                                 struct arena *arena, struct kv_record *ret_record, bool *ret_found)
    MUST_USE;

/* Counts the rows of the records from `first` to `last`, inclusive. */
enum store_err rev_tree_count_rows(MDB_txn *txn, MDB_dbi dbi, struct kv_revision first,
                                   struct kv_revision last, uint64_t *ret_count) MUST_USE;

struct pack_key;

/* Returns the LMDB key of the record's first row. */
void rev_tree_row_key(struct kv_revision mod, struct pack_key *ret_key);

/* Removes all chunks of the record at mod, if it exists. */
enum store_err rev_tree_remove(MDB_txn *txn, MDB_dbi dbi, struct kv_revision mod) MUST_USE;

#endif
