/* key_internal.h: the rows of the key tree, for its implementation and tests.
 *
 * Row values are little-endian, and end with a checksum of the row's key and the rest:
 *   record: header (record_row.h, 14 to 48 bytes, with sub) | check (4)
 *   run:    format (1: 3) | count (1: 2 to 32) | records, newest first | check (4)
 *   layer:  format (1: 1) | 3 zero | layer ID (8) | check (4)
 * A record in a run:
 *   flags (1: tombstone, 2: lease, 4: previous put) | distance, sub, value bytes (varints) |
 *   without flag 4: mod.main - create revision, version (varints), lease (8, if any) | checksum (8)
 * The distance is from the newer record's revision, or for the first record from the revision in
 * the row's key. Flag 4 means that the record has the newer one's create revision and lease, and
 * the preceding version. It must be set whenever that is true. */
#ifndef STORAGE_TREE_KEY_INTERNAL_H
#define STORAGE_TREE_KEY_INTERNAL_H

#include "base/assert.h"
#include "storage/tree/key.h"

enum {
    KEY_TREE_ROOT = 0, /* ID of the root layer; child layers are numbered from 1 */
    KEY_TREE_RECORD_ROW_BYTES_MAX = 52,
    KEY_TREE_RUN_ROW_BYTES_MAX = 2 + KEY_TREE_RUN_MAX * 57 + 4,
    KEY_TREE_LAYER_ROW_BYTES = 16
};

/* Debian's build of LMDB limits keys to 511 bytes. */
_Static_assert(KEY_TREE_ROW_KEY_BYTES_MAX <= 511, "a row's key fits in LMDB");

enum key_tree_kind { KEY_TREE_RECORD = 0, KEY_TREE_LAYER = 1 };

/* The decoded key of a row. */
struct key_tree_fields {
    uint64_t layer;
    struct slice segment;
    enum key_tree_kind kind;
    int64_t revision; /* of the record, or of a run's oldest record */
};

/* An encoded row key. */
struct key_tree_row_key {
    size_t size;
    uint8_t bytes[KEY_TREE_ROW_KEY_BYTES_MAX];
};

static inline MDB_val key_tree_val(struct slice bytes)
{
    return (MDB_val){ .mv_size = bytes.size, .mv_data = (void *)(uintptr_t)bytes.data };
}

static inline struct slice key_tree_slice(const MDB_val *val)
{
    return slice_of(val->mv_data, val->mv_size);
}

static inline MDB_val key_tree_row_key_val(struct key_tree_row_key *k)
{
    return (MDB_val){ .mv_size = k->size, .mv_data = k->bytes };
}

/* ---- the codec ---- */

/* Requires segment.size <= KEY_TREE_SEGMENT_BYTES. A layer row has a full segment, and its revision
 * is ignored. */
void key_tree_row_key_encode(const struct key_tree_fields *fields,
                             struct key_tree_row_key *ret_key);

/* The segment points into `bytes`. Returns STORE_E_CORRUPT if they are not a valid row key. */
enum store_err key_tree_row_key_decode(struct slice bytes, struct key_tree_fields *ret_fields)
    MUST_USE;

/* A total order on arbitrary bytes. Keys shorter than a suffix come first; the rest sort by layer
 * and segment, shorter first, and then by suffix. */
int key_tree_compare(const MDB_val *a, const MDB_val *b);

/* Returns the row's size. */
size_t key_tree_record_encode(struct slice row_key, const struct kv_record *record,
                              uint8_t ret_row[KEY_TREE_RECORD_ROW_BYTES_MAX]);
/* Decodes a verified row, except for key and mod.main, which come from the row's key. The caller
 * must set mod.main first. */
enum store_err key_tree_record_decode(struct slice row, struct kv_record *record) MUST_USE;

/* The contents of a row: changes to one key, newest first. */
struct key_tree_run {
    uint32_t count;
    struct kv_record records[KEY_TREE_RUN_MAX];
};

/* A run of one is encoded as a record. Returns the row's size. */
size_t key_tree_run_encode(struct slice row_key, const struct kv_record *records, size_t count,
                           uint8_t ret_row[KEY_TREE_RUN_ROW_BYTES_MAX]);
/* Decodes a verified row, except for the keys. `oldest` is the revision in the row's key. */
enum store_err key_tree_run_decode(struct slice row, int64_t oldest, struct key_tree_run *ret_run)
    MUST_USE;

/* In an encrypted store, these encrypt the records' checksums before encoding (cipher_encrypt_u64)
 * and decrypt them after decoding. The first returns the records to encode, which are in `scratch`
 * if they were changed. */
const struct kv_record *key_tree_checksums_encrypt(MDB_txn *txn, const struct kv_record *records,
                                                   size_t count,
                                                   struct kv_record scratch[KEY_TREE_RUN_MAX]);
void key_tree_checksum_decrypt(MDB_txn *txn, struct kv_record *record);

/* Returns the position of the newest record with mod.main <= revision, or count if there is
 * none. */
static inline uint32_t key_tree_run_find(const struct key_tree_run *run, int64_t revision)
{
    uint32_t i = 0;
    while (i < run->count && run->records[i].mod.main > revision)
        i++;
    return i;
}

/* ---- row checksums ---- */

uint32_t key_row_checksum(struct slice row_key, const uint8_t *row, size_t size);
enum store_err key_tree_row_verify(struct slice row_key, struct slice row) MUST_USE;

void key_tree_layer_encode(struct slice row_key, uint64_t layer_id,
                           uint8_t ret_row[KEY_TREE_LAYER_ROW_BYTES]);
enum store_err key_tree_layer_decode(struct slice row_key, struct slice row, uint64_t *ret_layer_id)
    MUST_USE;

/* ---- verified access (row.h) ---- */

/* Finds the first row at or after *row_key, without a cursor. */
enum store_err key_tree_row_find(MDB_txn *txn, MDB_dbi dbi, MDB_val *row_key, MDB_val *ret_row,
                                 bool *ret_found) MUST_USE;

/* Puts a row, and verifies its neighbors and any row that it replaces. The cursor ends at the row
 * before it, whose key is *ret_before, or has size 0 if there is none. */
enum store_err key_tree_row_put(MDB_cursor *cursor, struct key_tree_row_key *key, struct slice row,
                                MDB_val *ret_before) MUST_USE;

/* ---- layers ---- */

/* A layer, and the part of the key that remains in it. */
struct key_tree_position {
    uint64_t layer;
    struct slice rest;
};

static inline struct key_tree_position key_tree_start(struct slice key)
{
    return (struct key_tree_position){ .layer = KEY_TREE_ROOT, .rest = key };
}

/* Returns whether the key ends in this segment, so that its records are in this layer. */
static inline bool key_tree_is_last_segment(const struct key_tree_position *p)
{
    return p->rest.size <= KEY_TREE_SEGMENT_BYTES;
}

/* Builds the key of the row that points to the child layer of the position's full segment. */
void key_tree_layer_row_key(const struct key_tree_position *p, struct key_tree_row_key *ret_key);

/* Descends one layer. If there is none, *ret_found is false and the position is unchanged. */
enum store_err key_tree_descend(MDB_txn *txn, MDB_dbi dbi, struct key_tree_position *p,
                                bool *ret_found) MUST_USE;

/* Decodes and checks a layer row. A child is always created after its parent, so its ID is larger.
 * Damage that the checksum misses therefore cannot cause a cycle. */
enum store_err key_tree_child(struct slice row_key, struct slice row, uint64_t parent,
                              uint64_t *ret_child) MUST_USE;

#endif
