#include "server/backup/format/sealed_format.h"

#include <openssl/evp.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "base/checksum.h"

enum { SKIPPABLE = 0x184D2A50, SEALED_FORMAT = 2, MAGIC_BYTES = 8 };

enum {
    AT_SIZE = 4,
    AT_SUM = 8,
    AT_MAGIC = 16,
    AT_FORMAT = 24,
    AT_HEADER_BYTES = 28,
    AT_SIGNER = 32,
    AT_SIGNATURE = 64,
    AT_HEADER = SEALED_HEAD_BYTES,
};

/* Offsets in the index trailer. */
enum { END_AT_HASH = 0, END_AT_SIGNATURE = 32, END_AT_FRAMES = 96, END_AT_MAGIC = 100 };

static const char head_magic[] = "HFSEALED";
static const char index_magic[] = "HFIN";

_Static_assert(SEALED_FIRST_BYTES > (SEALED_HEAD_BYTES + SEALED_HEADER_BYTES_MAX) / 48 * 65 +
                                        128 * SEALED_RECIPIENTS_MAX + 256,
               "the header of an encrypted file must fit in SEALED_FIRST_BYTES");

DEFINE_STRERROR(sealed_strerror, enum sealed_err, SEALED_ERRORS)

static bool is_zero(const uint8_t *bytes, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        if (bytes[i] != 0)
            return false;
    }
    return true;
}

static bool hash_two(struct slice first, struct slice second,
                     uint8_t ret_hash[SIGNATURE_HASH_BYTES])
{
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    bool ok = context != NULL && EVP_DigestInit_ex(context, EVP_sha256(), NULL) == 1 &&
              EVP_DigestUpdate(context, first.data, first.size) == 1 &&
              EVP_DigestUpdate(context, second.data, second.size) == 1 &&
              EVP_DigestFinal_ex(context, ret_hash, NULL) == 1;
    EVP_MD_CTX_free(context);
    return ok;
}

/* Without a signer there must be no signature either. */
static enum sealed_err signed_check(const struct signer *signer, enum signature_use use,
                                    const uint8_t hash[SIGNATURE_HASH_BYTES],
                                    const uint8_t signature[SIGNATURE_BYTES])
{
    bool ok = is_zero(signer->key, sizeof signer->key)
                  ? is_zero(signature, SIGNATURE_BYTES)
                  : signature_check(signer, use, hash, signature);
    return ok ? SEALED_OK : SEALED_E_DAMAGED;
}

enum sealed_err sealed_signer_check(const struct signer *signer, const struct signer *signers,
                                    size_t signer_count)
{
    for (size_t i = 0; i < signer_count; i++) {
        if (memcmp(signer->key, signers[i].key, sizeof signer->key) == 0)
            return SEALED_OK;
    }
    return signer_count == 0 ? SEALED_OK : SEALED_E_SIGNER;
}

/* ---- head ---- */

bool sealed_head_encode(uint8_t *to, struct slice header, const struct signing_key *key)
{
    ASSERT(header.size <= SEALED_HEADER_BYTES_MAX);
    size_t size = SEALED_HEAD_BYTES + header.size;
    struct signer signer = { 0 };
    uint8_t hash[SIGNATURE_HASH_BYTES];
    memset(to, 0, SEALED_HEAD_BYTES);
    put_le32(to, SKIPPABLE);
    put_le32(to + AT_SIZE, (uint32_t)(size - AT_SUM));
    memcpy(to + AT_MAGIC, head_magic, MAGIC_BYTES);
    put_le32(to + AT_FORMAT, SEALED_FORMAT);
    put_le32(to + AT_HEADER_BYTES, (uint32_t)header.size);
    slice_copy(to + AT_HEADER, header);
    if (key != NULL) {
        if (!signing_key_signer(key, &signer) || !hash_two(header, slice_of(NULL, 0), hash) ||
            !signature_make(key, SIGNATURE_OF_HEADER, hash, to + AT_SIGNATURE))
            return false;
        memcpy(to + AT_SIGNER, signer.key, sizeof signer.key);
    }
    put_le64(to + AT_SUM, checksum(slice_of(to + AT_MAGIC, size - AT_MAGIC), 0));
    return true;
}

enum sealed_err sealed_head_decode(struct slice bytes, struct slice *ret_header,
                                   struct signer *ret_signer)
{
    uint8_t hash[SIGNATURE_HASH_BYTES];
    if (bytes.size < SEALED_HEAD_BYTES || get_le32(bytes.data) != SKIPPABLE ||
        memcmp(bytes.data + AT_MAGIC, head_magic, MAGIC_BYTES) != 0)
        return SEALED_E_FOREIGN;
    uint32_t header_bytes = get_le32(bytes.data + AT_HEADER_BYTES);
    size_t size = get_le32(bytes.data + AT_SIZE) + (size_t)AT_SUM;
    if (size > bytes.size || size < AT_HEADER ||
        get_le64(bytes.data + AT_SUM) !=
            checksum(slice_of(bytes.data + AT_MAGIC, size - AT_MAGIC), 0))
        return SEALED_E_DAMAGED;
    if (get_le32(bytes.data + AT_FORMAT) != SEALED_FORMAT)
        return SEALED_E_VERSION;
    if (header_bytes > SEALED_HEADER_BYTES_MAX || header_bytes != size - AT_HEADER)
        return SEALED_E_DAMAGED;
    struct slice header = slice_of(bytes.data + AT_HEADER, header_bytes);
    struct signer signer;
    memcpy(signer.key, bytes.data + AT_SIGNER, sizeof signer.key);
    if (!hash_two(header, slice_of(NULL, 0), hash))
        return SEALED_E_NOMEM;
    enum sealed_err err =
        signed_check(&signer, SIGNATURE_OF_HEADER, hash, bytes.data + AT_SIGNATURE);
    if (err != SEALED_OK)
        return err;
    *ret_header = header;
    *ret_signer = signer;
    return SEALED_OK;
}

/* ---- index ---- */

size_t sealed_index_size(size_t frame_count)
{
    return SEALED_INDEX_BEGIN_BYTES + frame_count * SEALED_ENTRY_BYTES + SEALED_INDEX_END_BYTES;
}

bool sealed_index_encode(uint8_t *to, struct slice head, const struct sealed_frame *frames,
                         size_t frame_count, const struct signing_key *key)
{
    uint8_t *entries = to + SEALED_INDEX_BEGIN_BYTES, *entry = entries;
    put_le32(to, SKIPPABLE);
    put_le32(to + AT_SIZE, (uint32_t)(sealed_index_size(frame_count) - SEALED_INDEX_BEGIN_BYTES));
    for (size_t i = 0; i < frame_count; i++, entry += SEALED_ENTRY_BYTES) {
        put_le32(entry, frames[i].file_bytes);
        put_le32(entry + 4, frames[i].content_bytes);
        memcpy(entry + 8, frames[i].hash, sizeof frames[i].hash);
    }
    uint8_t *end = entry;
    memset(end, 0, SEALED_INDEX_END_BYTES);
    put_le32(end + END_AT_FRAMES, (uint32_t)frame_count);
    memcpy(end + END_AT_MAGIC, index_magic, sizeof index_magic - 1);
    return hash_two(head, slice_of(entries, frame_count * SEALED_ENTRY_BYTES), end + END_AT_HASH) &&
           (key == NULL ||
            signature_make(key, SIGNATURE_OF_CONTENT, end + END_AT_HASH, end + END_AT_SIGNATURE));
}

enum sealed_err sealed_index_end_decode(const uint8_t end[SEALED_INDEX_END_BYTES],
                                        size_t *ret_frame_count)
{
    uint32_t frame_count = get_le32(end + END_AT_FRAMES);
    if (memcmp(end + END_AT_MAGIC, index_magic, sizeof index_magic - 1) != 0 ||
        frame_count > SEALED_FRAMES_MAX)
        return SEALED_E_DAMAGED;
    *ret_frame_count = frame_count;
    return SEALED_OK;
}

enum sealed_err sealed_index_decode(struct slice index, struct slice head,
                                    const struct signer *signer, struct sealed_frame *ret_frames,
                                    size_t frame_count)
{
    ASSERT(index.size == sealed_index_size(frame_count));
    uint8_t hash[SIGNATURE_HASH_BYTES];
    const uint8_t *entries = index.data + SEALED_INDEX_BEGIN_BYTES;
    const uint8_t *end = entries + frame_count * SEALED_ENTRY_BYTES;
    if (!hash_two(head, slice_of(entries, (size_t)(end - entries)), hash))
        return SEALED_E_NOMEM;
    if (get_le32(index.data) != SKIPPABLE ||
        get_le32(index.data + AT_SIZE) != index.size - SEALED_INDEX_BEGIN_BYTES ||
        memcmp(hash, end + END_AT_HASH, sizeof hash) != 0)
        return SEALED_E_DAMAGED;
    for (size_t i = 0; i < frame_count; i++, entries += SEALED_ENTRY_BYTES) {
        struct sealed_frame *frame = &ret_frames[i];
        frame->file_bytes = get_le32(entries);
        frame->content_bytes = get_le32(entries + 4);
        memcpy(frame->hash, entries + 8, sizeof frame->hash);
        /* Every frame but the last is full, so an offset determines its frame. */
        bool is_full = frame->content_bytes == SEALED_FRAME_BYTES;
        if (!is_full && (i + 1 < frame_count || frame->content_bytes == 0 ||
                         frame->content_bytes > SEALED_FRAME_BYTES))
            return SEALED_E_DAMAGED;
    }
    return signed_check(signer, SIGNATURE_OF_CONTENT, hash, end + END_AT_SIGNATURE);
}
