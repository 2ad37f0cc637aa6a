/* Rows of the count tree: boundary selection, the codec, and cursor operations. */
#include "base/assert.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "storage/tree/count_internal.h"
#include "storage/tree/key_internal.h"
#include "storage/tree/row.h"

/* These are part of the format, and were chosen by measurement: visiting a key in a block costs
 * 0.15 µs, a row half of that, and a change of level costs a search. */
enum { BLOCK_BITS = 5, LEVEL_BITS = 4 };

enum {
    ROW_FORMAT = 0,
    ROW_BOUNDARY_LEVEL = 1,
    ROW_ZERO = 2,
    ROW_COUNT = 4,
    ROW_CHECK = 12,
    ROW_FORMAT_VERSION = 1,
    ROW_CHECK_BYTES = 4
};
_Static_assert(ROW_CHECK + ROW_CHECK_BYTES == COUNT_TREE_ROW_BYTES, "count row");

int count_tree_level_of(struct hash_seed seed, struct slice key)
{
    if (key.size == 0 || key.size > COUNT_TREE_BOUNDARY_BYTES_MAX)
        return COUNT_TREE_NONE;
    /* Set one bit to cap the number of zeros at the highest level. */
    uint64_t top = (uint64_t)1 << (BLOCK_BITS + LEVEL_BITS * (COUNT_TREE_LEVELS - 1));
    int zeros = __builtin_ctzll(hash_bytes(seed, key) | top);
    return zeros < BLOCK_BITS ? COUNT_TREE_NONE : (zeros - BLOCK_BITS) / LEVEL_BITS;
}

void count_row_key_encode(int level, struct slice boundary, struct count_row_key *ret_key)
{
    ASSERT(level >= 0 && level < COUNT_TREE_LEVELS);
    ASSERT(boundary.size <= COUNT_TREE_BOUNDARY_BYTES_MAX);
    ret_key->bytes[0] = (uint8_t)level;
    slice_copy(ret_key->bytes + 1, boundary);
    ret_key->size = 1 + boundary.size;
}

static uint32_t row_checksum(struct slice row_key, const uint8_t *row)
{
    uint64_t seed = checksum(row_key, 0);
    return (uint32_t)checksum(slice_of(row, ROW_CHECK), seed);
}

void count_row_encode(const struct count_row *row, struct count_row_key *ret_key,
                      uint8_t ret_row[COUNT_TREE_ROW_BYTES])
{
    count_row_key_encode(row->level, row->boundary, ret_key);
    ret_row[ROW_FORMAT] = ROW_FORMAT_VERSION;
    ret_row[ROW_BOUNDARY_LEVEL] = (uint8_t)row->boundary_level;
    put_le16(ret_row + ROW_ZERO, 0);
    put_le64(ret_row + ROW_COUNT, row->count);
    put_le32(ret_row + ROW_CHECK, row_checksum(slice_of(ret_key->bytes, ret_key->size), ret_row));
}

/* Verifies the checksum first, so that an unknown format means a newer version rather than
 * damage. */
enum store_err count_row_decode(struct slice row_key, struct slice row, struct count_row *ret_row)
{
    if (row_key.size < 1 || row_key.size > COUNT_TREE_ROW_KEY_BYTES_MAX ||
        row.size != COUNT_TREE_ROW_BYTES ||
        get_le32(row.data + ROW_CHECK) != row_checksum(row_key, row.data))
        return STORE_E_CORRUPT;
    if (row.data[ROW_FORMAT] != ROW_FORMAT_VERSION || get_le16(row.data + ROW_ZERO) != 0)
        return STORE_E_VERSION;
    struct count_row decoded = {
        .level = row_key.data[0],
        .boundary = slice_of(row_key.data + 1, row_key.size - 1),
        .boundary_level = row.data[ROW_BOUNDARY_LEVEL],
        .count = get_le64(row.data + ROW_COUNT),
    };
    if (decoded.boundary_level >= COUNT_TREE_LEVELS || decoded.level > decoded.boundary_level)
        return STORE_E_CORRUPT;
    *ret_row = decoded;
    return STORE_OK;
}

/* ---- the tree ---- */

enum store_err count_tree_open(MDB_txn *txn, unsigned flags, MDB_dbi *ret_dbi)
{
    return store_err_of_mdb(mdb_dbi_open(txn, "count", flags, ret_dbi));
}

enum store_err count_tree_reset(MDB_txn *txn, MDB_dbi dbi)
{
    int code = mdb_drop(txn, dbi, 0);
    for (int level = 0; code == 0 && level < COUNT_TREE_LEVELS; level++) {
        struct count_row row = { .level = level, .boundary_level = COUNT_TREE_LEVELS - 1 };
        struct count_row_key key;
        uint8_t bytes[COUNT_TREE_ROW_BYTES];
        count_row_encode(&row, &key, bytes);
        MDB_val k = count_row_key_val(&key);
        MDB_val v = { .mv_size = sizeof bytes, .mv_data = bytes };
        code = mdb_put(txn, dbi, &k, &v, 0);
    }
    return store_err_of_mdb(code);
}

/* ---- cursor operations ---- */

enum store_err count_tree_verify(MDB_cursor *cursor, const MDB_val *key, const MDB_val *row)
{
    (void)cursor;
    struct count_row decoded;
    return count_row_decode(key_tree_slice(key), key_tree_slice(row), &decoded);
}

/* Clears *ret_found if the row belongs to another level. */
static enum store_err row_load(const MDB_val *k, const MDB_val *v, int level,
                               struct count_row *ret_row, bool *ret_found)
{
    struct count_row row;
    enum store_err err = count_row_decode(key_tree_slice(k), key_tree_slice(v), &row);
    *ret_found = err == STORE_OK && row.level == level;
    if (*ret_found)
        *ret_row = row;
    return err;
}

enum store_err count_row_seek(MDB_cursor *rows, int level, struct slice boundary,
                              struct count_row *ret_row, bool *ret_found)
{
    struct count_row_key key;
    count_row_key_encode(level, boundary, &key);
    MDB_val k = count_row_key_val(&key);
    MDB_val v;
    enum store_err err = store_row_seek(rows, count_tree_verify, &k, &v, ret_found);
    return err == STORE_OK && *ret_found ? row_load(&k, &v, level, ret_row, ret_found) : err;
}

/* Truncates a key that is too long to be a boundary. The prefix is in the same block, possibly as
 * its boundary. */
static struct slice prefix_of(struct slice key, bool *is_before)
{
    if (key.size <= COUNT_TREE_BOUNDARY_BYTES_MAX)
        return key;
    *is_before = false;
    return slice_of(key.data, COUNT_TREE_BOUNDARY_BYTES_MAX);
}

enum store_err count_row_floor(MDB_cursor *rows, int level, struct slice key, bool is_before,
                               struct count_row *ret_row)
{
    struct slice prefix = prefix_of(key, &is_before);
    struct count_row_key encoded;
    count_row_key_encode(level, prefix, &encoded);
    MDB_val k = count_row_key_val(&encoded);
    MDB_val v;
    bool found;
    enum store_err err = store_row_seek(rows, count_tree_verify, &k, &v, &found);
    if (err != STORE_OK)
        return err;
    if (!found || is_before ||
        !slice_equal(key_tree_slice(&k), slice_of(encoded.bytes, encoded.size)))
        err = store_err_of_mdb(mdb_cursor_get(rows, &k, &v, found ? MDB_PREV : MDB_LAST));
    if (err == STORE_OK)
        err = row_load(&k, &v, level, ret_row, &found);
    return err == STORE_OK && !found ? STORE_E_CORRUPT : err;
}

enum store_err count_row_next(MDB_cursor *rows, const struct count_row *row,
                              struct count_row *ret_next, bool *ret_found)
{
    MDB_val k = key_tree_val(slice_of(row->boundary.data - 1, row->boundary.size + 1));
    MDB_val v;
    enum store_err err = store_row_next(rows, NULL, &k, &v, ret_found);
    return err == STORE_OK && *ret_found ? row_load(&k, &v, row->level, ret_next, ret_found) : err;
}
