#include "storage/convert/old_record.h"

#include "base/bytes.h"
#include "base/checksum.h"
#include "storage/tree/compress.h"
#include "storage/tree/record_row.h"
#include "storage/tree/row.h"

constexpr size_t CIPHERTEXT_AT = 4;
constexpr uint8_t FORMAT_COMPRESSED = 5;
constexpr size_t COMPRESSED_AT_HEADER = 9;

static enum store_err blob_decrypt(const struct cipher *cipher, struct kv_revision mod,
                                   struct arena *arena, struct slice *blob)
{
    uint8_t aad[16] = {};
    if (blob->size < CIPHERTEXT_AT + CIPHER_BYTES)
        return STORE_E_CORRUPT;
    struct slice ciphertext = slice_of(blob->data + CIPHERTEXT_AT, blob->size - CIPHERTEXT_AT);
    uint8_t *plain = arena_alloc(arena, ciphertext.size);
    if (!plain)
        return STORE_E_NOMEM;
    put_be64(aad, (uint64_t)mod.main);
    put_be32(aad + 8, mod.sub);
    *blob = slice_of(plain, ciphertext.size - CIPHER_BYTES);
    return cipher_decrypt(cipher, ciphertext, slice_of(aad, sizeof aad), plain) ? STORE_OK
                                                                                : STORE_E_CORRUPT;
}

static enum store_err frame_keep(struct arena *arena, struct kv_record *record)
{
    struct slice frame = record->value;
    struct slice value;
    enum store_err err = compress_restore(frame, record->value_bytes, arena, &value);
    if (err != STORE_OK)
        return err;
    uint8_t *to = arena_alloc(arena, COMPRESSED_AT_FRAME + frame.size);
    if (!to)
        return STORE_E_NOMEM;
    put_le32(to, record->value_bytes);
    put_le64(to + COMPRESSED_AT_CHECKSUM, checksum(value, 0));
    slice_copy(to + COMPRESSED_AT_FRAME, frame);
    record->compressed = slice_of(to, COMPRESSED_AT_FRAME + frame.size);
    record->value = (struct slice){};
    return STORE_OK;
}

enum store_err old_record_decode(MDB_txn *txn, struct kv_revision mod, struct slice blob,
                                 struct arena *arena, struct kv_record *ret_record)
{
    const struct cipher *cipher = store_row_cipher(txn);
    enum store_err err = cipher ? blob_decrypt(cipher, mod, arena, &blob) : STORE_OK;
    if (err != STORE_OK)
        return err;
    bool is_compressed = blob.size > COMPRESSED_AT_HEADER && blob.data[0] == FORMAT_COMPRESSED;
    size_t at = is_compressed ? COMPRESSED_AT_HEADER : 0;
    struct kv_record record = { .mod = mod };
    uint32_t key_bytes;
    size_t header_bytes;
    if (record_row_decode(slice_of(blob.data + at, blob.size - at), &record, &key_bytes,
                          &header_bytes) != STORE_OK ||
        key_bytes > blob.size - at - header_bytes)
        return STORE_E_CORRUPT;
    at += header_bytes;
    record.key = slice_of(blob.data + at, key_bytes);
    record.value = slice_of(blob.data + at + key_bytes, blob.size - at - key_bytes);
    err = is_compressed ? frame_keep(arena, &record) : STORE_OK;
    if (err != STORE_OK)
        return err;
    *ret_record = record;
    kv_record_finalize(ret_record);
    return ret_record->checksum == record.checksum ? STORE_OK : STORE_E_CORRUPT;
}
