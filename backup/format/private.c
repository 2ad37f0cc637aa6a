#include "backup/format/private.h"

#include <stdlib.h>

#include "backup/format/age_stream.h"
#include "base/assert.h"
#include "base/buffer.h"
#include "base/bytes.h"

static const struct age_chunk only_chunk = { .is_last = true };

static bool encrypt_to(struct buffer *field, const struct backup_keys *keys, struct slice plain)
{
    struct age_payload_key key;
    uint8_t *header, chunk[PRIVATE_BYTES_MAX + AGE_TAG_BYTES];
    size_t header_bytes;
    if (age_header_make(keys->recipients, keys->recipient_count,
                        &(struct age_stanza){ .type = NULL }, &header, &header_bytes,
                        &key) != AGE_OK)
        return false;
    struct age_stream *stream = age_stream_open(&key);
    bool ok = stream != NULL && age_chunk_seal(stream, only_chunk, plain, chunk) == AGE_OK &&
              buffer_add(field, slice_of(header, header_bytes)) &&
              buffer_add(field, slice_of(chunk, plain.size + AGE_TAG_BYTES));
    age_stream_close(stream);
    free(header);
    return ok;
}

bool private_pack(const struct backup_keys *keys, struct slice plain,
                  ProtobufCBinaryData *ret_field)
{
    ASSERT(plain.size <= PRIVATE_BYTES_MAX);
    struct buffer field = buffer_growable(CONTAINER_HEADER_BYTES_MAX);
    bool ok = keys != NULL && keys->recipient_count > 0 ? encrypt_to(&field, keys, plain)
                                                        : buffer_add(&field, plain);
    if (ok)
        *ret_field = (ProtobufCBinaryData){ .len = field.size, .data = field.data };
    else
        buffer_done(&field);
    return ok;
}

enum container_err private_unpack(const struct backup_keys *keys, ProtobufCBinaryData field,
                                  uint8_t *to, size_t size)
{
    struct age_payload_key key;
    size_t at;
    if (field.len < size)
        return CONTAINER_E_DAMAGED;
    if (field.len == size) { /* encryption always makes it longer */
        memcpy(to, field.data, size);
        return CONTAINER_OK;
    }
    if (keys == NULL || keys->identity_count == 0)
        return CONTAINER_E_NO_KEY;
    enum age_err err = age_header_open(slice_of(field.data, field.len), keys->identities,
                                       keys->identity_count, &at, &key);
    if (err == AGE_E_NO_KEY)
        return CONTAINER_E_NO_KEY;
    if (err == AGE_E_FAILED)
        return CONTAINER_E_NOMEM;
    if (err != AGE_OK || field.len - at != size + AGE_TAG_BYTES)
        return CONTAINER_E_DAMAGED;
    struct age_stream *stream = age_stream_open(&key);
    if (stream == NULL)
        return CONTAINER_E_NOMEM;
    err = age_chunk_open(stream, only_chunk, slice_of(field.data + at, field.len - at), to);
    age_stream_close(stream);
    return err == AGE_OK ? CONTAINER_OK : CONTAINER_E_DAMAGED;
}

bool private_hash_pack(const struct backup_keys *keys, uint64_t hash,
                       ProtobufCBinaryData *ret_field)
{
    uint8_t bytes[sizeof hash];
    put_le64(bytes, hash);
    return private_pack(keys, slice_of(bytes, sizeof bytes), ret_field);
}

enum container_err private_hash_unpack(const struct backup_keys *keys, ProtobufCBinaryData field,
                                       uint64_t *ret_hash)
{
    uint8_t bytes[sizeof *ret_hash];
    enum container_err err = private_unpack(keys, field, bytes, sizeof bytes);
    *ret_hash = err == CONTAINER_OK ? get_le64(bytes) : 0;
    return err == CONTAINER_E_NO_KEY ? CONTAINER_OK : err;
}
