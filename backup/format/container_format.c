#include "backup/format/container_format.h"

#include <openssl/evp.h>

#include "backup/format/age_header.h"
#include "base/assert.h"
#include "base/bytes.h"
#include "base/checksum.h"

enum { SKIPPABLE = 0x184D2A50, CONTAINER_FORMAT = 3, MAGIC_BYTES = 8 };

enum {
    AT_SIZE = 4,
    AT_CHECKSUM = 8,
    AT_MAGIC = 16,
    AT_FORMAT = 24,
    AT_HEADER_BYTES = 28,
    AT_SIGNER = 32,
    AT_SIGNATURE = 64,
    AT_HEADER = CONTAINER_PREAMBLE_BYTES,
};

/* Offsets in the index trailer. */
enum { END_AT_HASH = 0, END_AT_SIGNATURE = 32, END_AT_FRAMES = 96, END_AT_MAGIC = 100 };

static const char preamble_magic[] = "HFSEALED";
static const char index_magic[] = "HFIN";

_Static_assert(CONTAINER_PREFIX_BYTES >
                   (CONTAINER_PREAMBLE_BYTES + CONTAINER_HEADER_BYTES_MAX) / 48 * 65 +
                       128 * CONTAINER_RECIPIENTS_MAX + 256,
               "the header of an encrypted file must fit in CONTAINER_PREFIX_BYTES");

DEFINE_STRERROR(container_strerror, enum container_err, CONTAINER_ERRORS)

bool container_explain(const char *name, enum container_err err, struct error *error)
{
    static const enum error_cause causes[CONTAINER_E_NOMEM + 1] = {
        [CONTAINER_E_VERSION] = CAUSE_NEWER,   [CONTAINER_E_OLDER] = CAUSE_OLDER,
        [CONTAINER_E_NO_KEY] = CAUSE_NO_KEY,   [CONTAINER_E_SIGNER] = CAUSE_SIGNER,
        [CONTAINER_E_UNSIGNED] = CAUSE_SIGNER,
    };
    error_set(error, "%s: %s", name, container_strerror(err));
    return error_because(error, causes[err]);
}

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
static enum container_err signed_check(const struct signer *signer, enum signature_use use,
                                       const uint8_t hash[SIGNATURE_HASH_BYTES],
                                       const uint8_t signature[SIGNATURE_BYTES])
{
    bool ok = is_zero(signer->key, sizeof signer->key)
                  ? is_zero(signature, SIGNATURE_BYTES)
                  : signature_check(signer, use, hash, signature);
    return ok ? CONTAINER_OK : CONTAINER_E_DAMAGED;
}

enum container_err container_signer_check(const struct signer *signer, const struct signer *signers,
                                          size_t signer_count)
{
    for (size_t i = 0; i < signer_count; i++) {
        if (memcmp(signer->key, signers[i].key, sizeof signer->key) == 0)
            return CONTAINER_OK;
    }
    if (signer_count == 0)
        return CONTAINER_OK;
    return is_zero(signer->key, sizeof signer->key) ? CONTAINER_E_UNSIGNED : CONTAINER_E_SIGNER;
}

/* ---- preamble ---- */

bool container_preamble_encode(uint8_t *to, struct slice header, const struct signing_key *key)
{
    ASSERT(header.size <= CONTAINER_HEADER_BYTES_MAX);
    size_t size = CONTAINER_PREAMBLE_BYTES + header.size;
    struct signer signer = { 0 };
    uint8_t hash[SIGNATURE_HASH_BYTES];
    memset(to, 0, CONTAINER_PREAMBLE_BYTES);
    put_le32(to, SKIPPABLE);
    put_le32(to + AT_SIZE, (uint32_t)(size - AT_CHECKSUM));
    memcpy(to + AT_MAGIC, preamble_magic, MAGIC_BYTES);
    put_le32(to + AT_FORMAT, CONTAINER_FORMAT);
    put_le32(to + AT_HEADER_BYTES, (uint32_t)header.size);
    slice_copy(to + AT_HEADER, header);
    if (key != NULL) {
        if (!signing_key_signer(key, &signer) || !hash_two(header, slice_of(NULL, 0), hash) ||
            !signature_make(key, SIGNATURE_OF_HEADER, hash, to + AT_SIGNATURE))
            return false;
        memcpy(to + AT_SIGNER, signer.key, sizeof signer.key);
    }
    put_le64(to + AT_CHECKSUM, checksum(slice_of(to + AT_MAGIC, size - AT_MAGIC), 0));
    return true;
}

enum container_err container_preamble_parse(struct slice bytes, uint32_t format,
                                            struct slice *ret_header, struct signer *ret_signer)
{
    if (bytes.size < CONTAINER_PREAMBLE_BYTES || get_le32(bytes.data) != SKIPPABLE ||
        memcmp(bytes.data + AT_MAGIC, preamble_magic, MAGIC_BYTES) != 0)
        return CONTAINER_E_MISMATCH;
    uint32_t header_bytes = get_le32(bytes.data + AT_HEADER_BYTES);
    size_t size = get_le32(bytes.data + AT_SIZE) + (size_t)AT_CHECKSUM;
    if (size > bytes.size || size < AT_HEADER ||
        get_le64(bytes.data + AT_CHECKSUM) !=
            checksum(slice_of(bytes.data + AT_MAGIC, size - AT_MAGIC), 0))
        return CONTAINER_E_DAMAGED;
    uint32_t found = get_le32(bytes.data + AT_FORMAT);
    if (found != (format != 0 ? format : CONTAINER_FORMAT))
        return found < CONTAINER_FORMAT ? CONTAINER_E_OLDER : CONTAINER_E_VERSION;
    if (header_bytes > CONTAINER_HEADER_BYTES_MAX || header_bytes != size - AT_HEADER)
        return CONTAINER_E_DAMAGED;
    *ret_header = slice_of(bytes.data + AT_HEADER, header_bytes);
    memcpy(ret_signer->key, bytes.data + AT_SIGNER, sizeof ret_signer->key);
    return CONTAINER_OK;
}

enum container_err container_preamble_decode(struct slice bytes, struct slice *ret_header,
                                             struct signer *ret_signer)
{
    uint8_t hash[SIGNATURE_HASH_BYTES];
    enum container_err err = container_preamble_parse(bytes, 0, ret_header, ret_signer);
    if (err != CONTAINER_OK)
        return err;
    if (!hash_two(*ret_header, slice_of(NULL, 0), hash))
        return CONTAINER_E_NOMEM;
    return signed_check(ret_signer, SIGNATURE_OF_HEADER, hash, bytes.data + AT_SIGNATURE);
}

/* ---- index ---- */

size_t container_index_size(size_t frame_count)
{
    return CONTAINER_INDEX_BEGIN_BYTES + frame_count * CONTAINER_ENTRY_BYTES +
           CONTAINER_INDEX_END_BYTES;
}

bool container_index_encode(uint8_t *to, struct slice preamble,
                            const struct container_frame *frames, size_t frame_count,
                            const struct signing_key *key)
{
    uint8_t *entries = to + CONTAINER_INDEX_BEGIN_BYTES, *entry = entries;
    put_le32(to, SKIPPABLE);
    put_le32(to + AT_SIZE,
             (uint32_t)(container_index_size(frame_count) - CONTAINER_INDEX_BEGIN_BYTES));
    for (size_t i = 0; i < frame_count; i++, entry += CONTAINER_ENTRY_BYTES) {
        put_le32(entry, frames[i].file_bytes);
        put_le32(entry + 4, frames[i].content_bytes);
        memcpy(entry + 8, frames[i].hash, sizeof frames[i].hash);
    }
    uint8_t *end = entry;
    memset(end, 0, CONTAINER_INDEX_END_BYTES);
    put_le32(end + END_AT_FRAMES, (uint32_t)frame_count);
    memcpy(end + END_AT_MAGIC, index_magic, sizeof index_magic - 1);
    return hash_two(preamble, slice_of(entries, frame_count * CONTAINER_ENTRY_BYTES),
                    end + END_AT_HASH) &&
           (key == NULL ||
            signature_make(key, SIGNATURE_OF_CONTENT, end + END_AT_HASH, end + END_AT_SIGNATURE));
}

enum container_err container_index_end_decode(const uint8_t end[CONTAINER_INDEX_END_BYTES],
                                              size_t *ret_frame_count)
{
    uint32_t frame_count = get_le32(end + END_AT_FRAMES);
    if (memcmp(end + END_AT_MAGIC, index_magic, sizeof index_magic - 1) != 0 ||
        frame_count > CONTAINER_FRAMES_MAX)
        return CONTAINER_E_DAMAGED;
    *ret_frame_count = frame_count;
    return CONTAINER_OK;
}

enum container_err container_index_decode(struct slice index, struct slice preamble,
                                          const struct signer *signer,
                                          struct container_frame *ret_frames, size_t frame_count)
{
    ASSERT(index.size == container_index_size(frame_count));
    uint8_t hash[SIGNATURE_HASH_BYTES];
    const uint8_t *entries = index.data + CONTAINER_INDEX_BEGIN_BYTES;
    const uint8_t *end = entries + frame_count * CONTAINER_ENTRY_BYTES;
    if (!hash_two(preamble, slice_of(entries, (size_t)(end - entries)), hash))
        return CONTAINER_E_NOMEM;
    if (get_le32(index.data) != SKIPPABLE ||
        get_le32(index.data + AT_SIZE) != index.size - CONTAINER_INDEX_BEGIN_BYTES ||
        memcmp(hash, end + END_AT_HASH, sizeof hash) != 0)
        return CONTAINER_E_DAMAGED;
    for (size_t i = 0; i < frame_count; i++, entries += CONTAINER_ENTRY_BYTES) {
        struct container_frame *frame = &ret_frames[i];
        frame->file_bytes = get_le32(entries);
        frame->content_bytes = get_le32(entries + 4);
        memcpy(frame->hash, entries + 8, sizeof frame->hash);
        /* Every frame but the last is full, so an offset determines its frame. */
        bool is_full = frame->content_bytes == CONTAINER_FRAME_BYTES;
        if (!is_full && (i + 1 < frame_count || frame->content_bytes == 0 ||
                         frame->content_bytes > CONTAINER_FRAME_BYTES))
            return CONTAINER_E_DAMAGED;
    }
    return signed_check(signer, SIGNATURE_OF_CONTENT, hash, end + END_AT_SIGNATURE);
}

/* ---- the ciphertext ---- */

enum container_err container_ciphertext_hash(struct slice file,
                                             uint8_t ret_hash[SIGNATURE_HASH_BYTES])
{
    struct slice stanzas, payload;
    if (age_header_split(file, CONTAINER_SIGNATURE_STANZA_TYPE, &stanzas, &payload) != AGE_OK)
        return CONTAINER_E_DAMAGED;
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    bool ok = context != NULL && EVP_DigestInit_ex(context, EVP_sha256(), NULL) == 1 &&
              EVP_DigestUpdate(context, stanzas.data, stanzas.size) == 1 &&
              EVP_DigestUpdate(context, payload.data, payload.size) == 1 &&
              EVP_DigestFinal_ex(context, ret_hash, NULL) == 1;
    EVP_MD_CTX_free(context);
    return ok ? CONTAINER_OK : CONTAINER_E_NOMEM;
}
