#include "backup/format/age_stream.h"

#include <openssl/evp.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/bytes.h"

/* The nonce is the chunk number in 11 bytes, followed by the last-chunk flag. */
enum { NONCE_BYTES = 12, AT_NUMBER = 3, AT_LAST = 11 };

struct age_stream {
    EVP_CIPHER_CTX *context;
    struct age_payload_key key;
};

struct age_stream *age_stream_open(const struct age_payload_key *key)
{
    struct age_stream *stream = calloc(1, sizeof *stream);
    if (stream == NULL)
        return NULL;
    stream->key = *key;
    stream->context = EVP_CIPHER_CTX_new();
    if (stream->context != NULL)
        return stream;
    free(stream);
    return NULL;
}

void age_stream_close(struct age_stream *stream)
{
    if (stream == NULL)
        return;
    EVP_CIPHER_CTX_free(stream->context);
    explicit_bzero(&stream->key, sizeof stream->key);
    free(stream);
}

static bool begin(struct age_stream *stream, struct age_chunk chunk, bool encrypts)
{
    uint8_t nonce[NONCE_BYTES] = { 0 };
    put_be64(nonce + AT_NUMBER, chunk.number);
    nonce[AT_LAST] = chunk.is_last;
    return EVP_CipherInit_ex(stream->context, EVP_chacha20_poly1305(), NULL, stream->key.key, nonce,
                             encrypts) == 1;
}

enum age_err age_chunk_seal(struct age_stream *stream, struct age_chunk chunk, struct slice plain,
                            uint8_t *to)
{
    ASSERT(plain.size <= AGE_CHUNK_BYTES);
    ASSERT(chunk.is_last || plain.size == AGE_CHUNK_BYTES);
    int size = 0, rest = 0;
    EVP_CIPHER_CTX *context = stream->context;
    bool ok =
        begin(stream, chunk, true) &&
        EVP_EncryptUpdate(context, to, &size, plain.data, (int)plain.size) == 1 &&
        EVP_EncryptFinal_ex(context, to + size, &rest) == 1 &&
        EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_GET_TAG, AGE_TAG_BYTES, to + plain.size) == 1;
    return ok ? AGE_OK : AGE_E_FAILED;
}

enum age_err age_chunk_open(struct age_stream *stream, struct age_chunk chunk, struct slice sealed,
                            uint8_t *to)
{
    if (sealed.size < AGE_TAG_BYTES || sealed.size > AGE_SEALED_CHUNK_BYTES ||
        (sealed.size == AGE_TAG_BYTES && chunk.number > 0))
        return AGE_E_DAMAGED;
    int size = 0, rest = 0;
    size_t plain_bytes = sealed.size - AGE_TAG_BYTES;
    uint8_t tag[AGE_TAG_BYTES];
    memcpy(tag, sealed.data + plain_bytes, sizeof tag);
    EVP_CIPHER_CTX *context = stream->context;
    if (!begin(stream, chunk, false) ||
        EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_SET_TAG, AGE_TAG_BYTES, tag) != 1 ||
        EVP_DecryptUpdate(context, to, &size, sealed.data, (int)plain_bytes) != 1)
        return AGE_E_FAILED;
    return EVP_DecryptFinal_ex(context, to + size, &rest) == 1 ? AGE_OK : AGE_E_DAMAGED;
}

uint64_t age_sealed_size(uint64_t plain_bytes)
{
    uint64_t chunks = plain_bytes == 0 ? 1 : (plain_bytes - 1) / AGE_CHUNK_BYTES + 1;
    return plain_bytes + chunks * AGE_TAG_BYTES;
}

bool age_plain_size(uint64_t sealed_bytes, uint64_t *ret_plain_bytes)
{
    uint64_t chunks = sealed_bytes / AGE_SEALED_CHUNK_BYTES;
    uint64_t rest = sealed_bytes % AGE_SEALED_CHUNK_BYTES;
    bool is_empty = chunks == 0 && rest == AGE_TAG_BYTES;
    if (sealed_bytes == 0 || (rest > 0 && rest <= AGE_TAG_BYTES && !is_empty))
        return false;
    *ret_plain_bytes = sealed_bytes - (chunks + (rest > 0)) * AGE_TAG_BYTES;
    return true;
}
