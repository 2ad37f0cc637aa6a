/* rev_record.h: the bytes of a whole record, as the rev tree stores them.
 *
 *   plain:       header (record_row.h, 14 to 48 bytes, with the key size) | key | value
 *   compressed:  5 (1) | frame size (4, LE) | key check (4, LE) | header | key | the value as a
 * zstd frame (compress.h). The key check covers the revision, the header and the key. In an
 * encrypted store, these bytes form one ciphertext (storage/disk/cipher.h), preceded by its size
 * (4, LE). The associated data is the revision (8, BE), the sub-revision (4, BE) and 4 zeros.
 *
 * Internal to storage/. Thread: that of the transaction, which supplies the cipher.
 * Errors: store_err. Damage and a newer format look alike here; the meta row distinguishes them. */
#ifndef STORAGE_TREE_REV_RECORD_H
#define STORAGE_TREE_REV_RECORD_H

#include <lmdb.h>

#include "base/arena.h"
#include "storage/disk/cipher.h"
#include "storage/memory/record.h"
#include "storage/tree/err.h"
#include "storage/tree/record_row.h"

enum {
    REV_TREE_RECORD_BYTES_MAX = 128 << 20, /* of key and value; requests are limited to far less */
    REV_RECORD_HEADER_BYTES_MAX = 9 + RECORD_ROW_BYTES_MAX,
    REV_RECORD_OVERHEAD_BYTES_MAX = REV_RECORD_HEADER_BYTES_MAX + 4 + CIPHER_BYTES,
};

/* How much of a record to decode. These differ only if its value is compressed. */
enum rev_wanted : uint8_t {
    REV_WANT_RECORD,
    REV_WANT_KEY,    /* the value is left empty; value_bytes still has its size */
    REV_WANT_STORED, /* the value is verified, and then returned only in its compressed form */
};

/* The concatenated parts are the record's bytes. They may point into the struct, the record, and
 * the cipher's buffer, which its next use overwrites. */
struct rev_encoded {
    struct slice parts[3];
    size_t size;
    uint8_t header[REV_RECORD_HEADER_BYTES_MAX];
    uint8_t *frame;
};

/* Compresses the value if it has no frame yet. Call rev_encoded_done even after an error. */
enum store_err rev_record_encode(MDB_txn *txn, const struct kv_record *record,
                                 struct rev_encoded *ret_encoded) MUST_USE;
void rev_encoded_done(struct rev_encoded *encoded);

/* Returns whether the record that begins with `prefix` is plain. Its key and value then point into
 * the bytes that were decoded, and otherwise into the arena. */
bool rev_record_is_plain(MDB_txn *txn, struct slice prefix);

/* Returns whether `prefix` is enough to decode the record with REV_WANT_KEY. */
bool rev_record_has_key(MDB_txn *txn, struct slice prefix);

/* Decodes and verifies the record at mod. */
enum store_err rev_record_decode(MDB_txn *txn, struct kv_revision mod, struct slice bytes,
                                 enum rev_wanted wanted, struct arena *arena,
                                 struct kv_record *ret_record) MUST_USE;

#endif
