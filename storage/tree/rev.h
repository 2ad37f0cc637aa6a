/* rev.h: the `rev` tree: (revision, sub, chunk) -> the whole record, append-only.
 *
 *   LMDB key:  revision (8, BE) | sub (4, BE) | chunk (4, BE)
 *   chunk 0:   the numbers (record_row.h, 14 to 48 bytes, with the key's bytes) | key | value ...
 *   A row holds at most REV_TREE_CHUNK_BYTES, within one page; key and value go on in chunk 1, ...
 *   In an encrypted store all these bytes are one encrypted piece (storage/disk/cipher.h), with its
 *   size (4) in front. Its place is the LMDB key of chunk 0.
 *
 * Internal to storage/. Thread: that of the transaction. Errors: store_err.
 */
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
    REV_TREE_HEADER_BYTES_MAX = RECORD_ROW_BYTES_MAX, /* in front of key and value */
    REV_TREE_ENCRYPTED_BYTES = 4 + CIPHER_BYTES,      /* what an encrypted record has more */
    REV_TREE_RECORD_BYTES_MAX = 128 << 20, /* of key and value; requests are limited to far less */
};

/* Opens the tree and sets its comparator. Each process does this before any other use of the
 * database. */
enum store_err rev_tree_open(MDB_txn *txn, MDB_dbi *ret_dbi) MUST_USE;

/* Revisions ascend from put to put. Putting the same record again changes nothing.
 * ASSERTs REV_TREE_RECORD_BYTES_MAX. */
enum store_err rev_tree_put(MDB_txn *txn, MDB_dbi dbi, const struct kv_record *record) MUST_USE;

/* Reads the record at mod with key and value, and verifies its checksum. Key and value are views
 * into the map when the record is one plain row, otherwise copies in the arena. STORE_E_CORRUPT
 * also when the record is missing, because the key tree said that it exists. Use one cursor for
 * many records: a record in the same page as the last one is then found without a search from the
 * root. */
enum store_err rev_tree_get(MDB_cursor *cursor, struct kv_revision mod, struct arena *arena,
                            struct kv_record *ret_record) MUST_USE;

/* The same in two steps, for several records: the rows of all of them are found and prefetched
 * before the first is decoded. The row is a view into the map. */
enum store_err rev_tree_find(MDB_cursor *cursor, struct kv_revision mod, struct slice *ret_row)
    MUST_USE;
enum store_err rev_tree_load(MDB_cursor *cursor, struct kv_revision mod, struct slice row,
                             struct arena *arena, struct kv_record *ret_record) MUST_USE;

/* The first record at or after mod, likewise; *ret_found is false at the end. Many in a row are
 * found faster with one cursor. */
enum store_err rev_tree_seek(MDB_cursor *cursor, struct kv_revision mod, struct arena *arena,
                             struct kv_record *ret_record, bool *ret_found) MUST_USE;

/* The same without a cursor.
 * Views into the map end with the transaction's next write. */
enum store_err rev_tree_next(MDB_txn *txn, MDB_dbi dbi, struct kv_revision mod, struct arena *arena,
                             struct kv_record *ret_record, bool *ret_found) MUST_USE;

/* Removes all chunks of the record at mod. A missing one is fine. */
enum store_err rev_tree_remove(MDB_txn *txn, MDB_dbi dbi, struct kv_revision mod) MUST_USE;

#endif
