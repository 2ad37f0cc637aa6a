#include "storage/convert/old_rev.h"

#include "base/bytes.h"
#include "storage/tree/rev_record.h"
#include "storage/tree/row.h"

constexpr size_t KEY_AT_SUB = 8;
constexpr size_t KEY_AT_CHUNK = 12;
constexpr size_t KEY_BYTES = 16;

constexpr size_t CIPHERTEXT_AT = 4; /* after its size */
constexpr uint8_t FORMAT_COMPRESSED = 5;
constexpr size_t COMPRESSED_AT_FRAME_BYTES = 1;
constexpr size_t COMPRESSED_AT_HEADER = 9;

/* Takes the record's size from its first chunk, which has the whole header. */
static bool record_measure(const struct old_scan *scan, uint64_t *ret_bytes)
{
    struct slice row = slice_of(scan->row.mv_data, scan->row.mv_size);
    if (store_row_cipher(mdb_cursor_txn(scan->cursor))) {
        *ret_bytes = row.size < CIPHERTEXT_AT ? 0 : CIPHERTEXT_AT + get_le32(row.data);
        return *ret_bytes > 0;
    }
    bool is_compressed = row.size > COMPRESSED_AT_HEADER && row.data[0] == FORMAT_COMPRESSED;
    size_t at = is_compressed ? COMPRESSED_AT_HEADER : 0;
    struct kv_record record = {};
    uint32_t key_bytes;
    size_t header_bytes;
    record.mod.main = (int64_t)get_be64(scan->key.mv_data);
    if (record_row_decode(slice_of(row.data + at, row.size - at), &record, &key_bytes,
                          &header_bytes) != STORE_OK)
        return false;
    *ret_bytes =
        at + header_bytes + key_bytes +
        (is_compressed ? get_le32(row.data + COMPRESSED_AT_FRAME_BYTES) : record.value_bytes);
    return true;
}

static bool is_at_chunk(const struct old_scan *scan, const uint8_t *first_key, uint32_t chunk)
{
    const uint8_t *key = scan->key.mv_data;
    return scan->has_row && scan->key.mv_size == KEY_BYTES &&
           memcmp(key, first_key, KEY_AT_CHUNK) == 0 && get_be32(key + KEY_AT_CHUNK) == chunk;
}

enum store_err old_rev_read(struct old_scan *scan, struct buffer *joined, struct arena *arena,
                            struct kv_record *ret_record)
{
    const uint8_t *key = scan->key.mv_data;
    uint64_t size;
    if (!is_at_chunk(scan, key, 0) || !record_measure(scan, &size))
        return STORE_E_CORRUPT;
    buffer_truncate(joined, 0);
    for (uint32_t chunk = 0; is_at_chunk(scan, key, chunk); chunk++) {
        if (joined->size < size &&
            !buffer_add(joined, slice_of(scan->row.mv_data, scan->row.mv_size)))
            return STORE_E_NOMEM;
        enum store_err err = old_scan_next(scan);
        if (err != STORE_OK)
            return err;
    }
    const struct kv_revision mod = { (int64_t)get_be64(key), get_be32(key + KEY_AT_SUB) };
    if (joined->size != size || mod.main <= 0)
        return STORE_E_CORRUPT;
    return rev_record_decode(mdb_cursor_txn(scan->cursor), mod, buffer_slice(joined),
                             REV_WANT_STORED, arena, ret_record);
}
