#include "storage/tree/rev_record.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "storage/tree/compress.h"
#include "storage/tree/row.h"

enum : size_t { AAD_BYTES = 16, SIZE_PREFIX_BYTES = 4 };

/* What precedes the header of a compressed record. */
constexpr uint8_t FORMAT_COMPRESSED = 5;
enum : size_t { AT_FRAME_BYTES = 1, AT_KEY_CHECK = 5, FRAME_PREFIX_BYTES = 9 };
static_assert(REV_RECORD_HEADER_BYTES_MAX == FRAME_PREFIX_BYTES + RECORD_ROW_BYTES_MAX);

static struct slice aad_of(struct kv_revision mod, uint8_t bytes[AAD_BYTES])
{
    put_be64(bytes, (uint64_t)mod.main);
    put_be64(bytes + 8, (uint64_t)mod.sub << 32);
    return slice_of(bytes, AAD_BYTES);
}

/* The record's own checksum cannot be verified without decompressing the value. */
static uint32_t key_check(struct kv_revision mod, struct slice header, struct slice key)
{
    return (uint32_t)checksum(key, checksum(header, checksum_u64((uint64_t)mod.main, mod.sub)));
}

/* ---- encoding ---- */

static bool parts_encrypt(struct cipher *cipher, struct kv_revision mod, struct rev_encoded *e)
{
    uint8_t aad[AAD_BYTES];
    struct slice ciphertext;
    if (!cipher_encrypt_parts(cipher, e->parts, 3, aad_of(mod, aad), &ciphertext))
        return false;
    put_le32(e->header, (uint32_t)ciphertext.size);
    e->parts[0] = slice_of(e->header, SIZE_PREFIX_BYTES);
    e->parts[1] = ciphertext;
    e->parts[2] = slice_of(nullptr, 0);
    return true;
}

enum store_err rev_record_encode(MDB_txn *txn, const struct kv_record *record,
                                 struct rev_encoded *ret_encoded)
{
    ASSERT(kv_record_has_value(record) || record->compressed.size > 0);
    ASSERT(record->key.size <= REV_TREE_RECORD_BYTES_MAX);
    ASSERT(record->value_bytes <= REV_TREE_RECORD_BYTES_MAX - record->key.size);
    struct rev_encoded *e = ret_encoded;
    struct slice frame = {};
    e->frame = nullptr;
    if (record->compressed.size > 0)
        frame = compressed_frame(record->compressed);
    else
        frame.data = e->frame = compress_value(record->value, &frame.size);
    size_t prefix_bytes = frame.data != nullptr ? FRAME_PREFIX_BYTES : 0;
    struct slice header = slice_of(e->header + prefix_bytes, 0);
    header.size = record_row_encode(record, (uint32_t)record->key.size, e->header + prefix_bytes);
    if (frame.data != nullptr) {
        e->header[0] = FORMAT_COMPRESSED;
        put_le32(e->header + AT_FRAME_BYTES, (uint32_t)frame.size);
        put_le32(e->header + AT_KEY_CHECK, key_check(record->mod, header, record->key));
    }
    e->parts[0] = slice_of(e->header, prefix_bytes + header.size);
    e->parts[1] = record->key;
    e->parts[2] = frame.data != nullptr ? frame : record->value;
    struct cipher *cipher = store_row_cipher(txn);
    if (cipher != nullptr && !parts_encrypt(cipher, record->mod, e))
        return STORE_E_NOMEM;
    e->size = e->parts[0].size + e->parts[1].size + e->parts[2].size;
    return STORE_OK;
}

void rev_encoded_done(struct rev_encoded *encoded)
{
    free(encoded->frame);
}

/* ---- decoding ---- */

static bool is_compressed(struct slice bytes)
{
    return bytes.size > FRAME_PREFIX_BYTES && bytes.data[0] == FORMAT_COMPRESSED;
}

/* Decodes the header at offset `at` and locates the key, which must be within `bytes`. */
static bool header_get(struct slice bytes, size_t at, struct kv_record *record,
                       struct slice *ret_header)
{
    uint32_t key_bytes;
    *ret_header = slice_of(bytes.data + at, bytes.size - at);
    if (record_row_decode(*ret_header, record, &key_bytes, &ret_header->size) != STORE_OK)
        return false;
    record->key = slice_of(ret_header->data + ret_header->size, key_bytes);
    return key_bytes <= bytes.size - at - ret_header->size &&
           (uint64_t)key_bytes + record->value_bytes <= REV_TREE_RECORD_BYTES_MAX;
}

static struct slice after_key(struct slice bytes, const struct kv_record *record)
{
    const uint8_t *start = record->key.data + record->key.size;
    return slice_of(start, (size_t)(bytes.data + bytes.size - start));
}

static enum store_err checksum_verify(const struct kv_record *record)
{
    return kv_record_checksum(record) == record->checksum ? STORE_OK : STORE_E_CORRUPT;
}

static enum store_err plain_decode(struct slice bytes, struct kv_record *record)
{
    struct slice header;
    if (!header_get(bytes, 0, record, &header))
        return STORE_E_CORRUPT;
    record->value = after_key(bytes, record);
    return kv_record_has_value(record) ? checksum_verify(record) : STORE_E_CORRUPT;
}

/* Verifies the record by its decompressed value, but keeps only the frame. */
static enum store_err frame_keep(struct slice frame, struct arena *arena, struct kv_record *record)
{
    struct slice value;
    struct arena scratch;
    arena_init(&scratch, 2 * REV_TREE_RECORD_BYTES_MAX);
    enum store_err err = compress_restore(frame, record->value_bytes, &scratch, &value);
    uint64_t value_checksum = err == STORE_OK ? checksum(value, 0) : 0;
    arena_done(&scratch);
    if (err != STORE_OK)
        return err;
    uint8_t *to = arena_alloc(arena, COMPRESSED_AT_FRAME + frame.size);
    if (to == nullptr)
        return STORE_E_NOMEM;
    put_le32(to, record->value_bytes);
    put_le64(to + COMPRESSED_AT_CHECKSUM, value_checksum);
    slice_copy(to + COMPRESSED_AT_FRAME, frame);
    record->compressed = slice_of(to, COMPRESSED_AT_FRAME + frame.size);
    uint64_t stored_checksum = record->checksum;
    kv_record_finalize(record);
    return record->checksum == stored_checksum ? STORE_OK : STORE_E_CORRUPT;
}

static enum store_err compressed_decode(struct slice bytes, enum rev_wanted wanted,
                                        struct arena *arena, struct kv_record *record)
{
    struct slice header;
    size_t frame_bytes = get_le32(bytes.data + AT_FRAME_BYTES);
    if (!header_get(bytes, FRAME_PREFIX_BYTES, record, &header) ||
        frame_bytes >= record->value_bytes ||
        key_check(record->mod, header, record->key) != get_le32(bytes.data + AT_KEY_CHECK))
        return STORE_E_CORRUPT;
    struct slice frame = after_key(bytes, record);
    if (!arena_copy(arena, record->key, &record->key))
        return STORE_E_NOMEM;
    if (wanted == REV_WANT_KEY)
        return STORE_OK;
    if (frame.size != frame_bytes)
        return STORE_E_CORRUPT;
    if (wanted == REV_WANT_STORED)
        return frame_keep(frame, arena, record);
    enum store_err err = compress_restore(frame, record->value_bytes, arena, &record->value);
    return err == STORE_OK ? checksum_verify(record) : err;
}

static enum store_err bytes_decrypt(const struct cipher *cipher, struct kv_revision mod,
                                    struct arena *arena, struct slice *bytes)
{
    if (bytes->size <= SIZE_PREFIX_BYTES + CIPHER_BYTES ||
        get_le32(bytes->data) != bytes->size - SIZE_PREFIX_BYTES)
        return STORE_E_CORRUPT;
    uint8_t aad[AAD_BYTES];
    struct slice ciphertext =
        slice_of(bytes->data + SIZE_PREFIX_BYTES, bytes->size - SIZE_PREFIX_BYTES);
    uint8_t *plain = arena_alloc(arena, ciphertext.size - CIPHER_BYTES);
    if (plain == nullptr)
        return STORE_E_NOMEM;
    *bytes = slice_of(plain, ciphertext.size - CIPHER_BYTES);
    return cipher_decrypt(cipher, ciphertext, aad_of(mod, aad), plain) ? STORE_OK : STORE_E_CORRUPT;
}

bool rev_record_is_plain(MDB_txn *txn, struct slice prefix)
{
    return store_row_cipher(txn) == nullptr && prefix.data[0] != FORMAT_COMPRESSED;
}

bool rev_record_has_key(MDB_txn *txn, struct slice prefix)
{
    struct kv_record record = {};
    struct slice header;
    return store_row_cipher(txn) == nullptr && is_compressed(prefix) &&
           header_get(prefix, FRAME_PREFIX_BYTES, &record, &header);
}

enum store_err rev_record_decode(MDB_txn *txn, struct kv_revision mod, struct slice bytes,
                                 enum rev_wanted wanted, struct arena *arena,
                                 struct kv_record *ret_record)
{
    struct kv_record record = { .mod = mod };
    const struct cipher *cipher = store_row_cipher(txn);
    enum store_err err = cipher != nullptr ? bytes_decrypt(cipher, mod, arena, &bytes) : STORE_OK;
    if (err == STORE_OK)
        err = is_compressed(bytes) ? compressed_decode(bytes, wanted, arena, &record)
                                   : plain_decode(bytes, &record);
    if (err == STORE_OK)
        *ret_record = record;
    return err;
}
