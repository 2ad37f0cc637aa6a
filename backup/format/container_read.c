#include <openssl/evp.h>
#include <stdlib.h>
#include <zstd.h>

#include "backup/format/age_stream.h"
#include "backup/format/container_format.h"

struct container_reader {
    struct container_source source;
    uint64_t plain_bytes; /* size of the decrypted file */
    /* Only for an encrypted file. */
    struct age_stream *stream;
    uint64_t stream_at; /* offset of the first chunk */
    uint8_t *encrypted; /* a chunk as stored */
    uint8_t *plain;     /* the same chunk, decrypted */
    uint64_t plain_number;
    size_t plain_size; /* 0: none */

    struct slice preamble; /* owned */
    struct slice header;
    struct container_frame *frames;
    uint64_t *offsets; /* of each frame in the decrypted file */
    size_t frame_count;
    uint64_t content_bytes;

    ZSTD_DCtx *zstd;
    uint8_t *compressed;
    uint8_t *content;    /* the cached frame, decompressed */
    size_t cached_frame; /* its number plus 1; 0: none */
};

static enum container_err err_of(enum age_err err)
{
    switch (err) {
    case AGE_OK:
        return CONTAINER_OK;
    case AGE_E_SYNTAX:
    case AGE_E_MAC:
    case AGE_E_DAMAGED:
        return CONTAINER_E_DAMAGED;
    case AGE_E_VERSION:
        return CONTAINER_E_VERSION;
    case AGE_E_NO_KEY:
        return CONTAINER_E_NO_KEY;
    case AGE_E_FAILED:
        break;
    }
    return CONTAINER_E_NOMEM;
}

/* ---- decryption ---- */

static enum container_err source_read(const struct container_reader *r, uint64_t offset,
                                      uint8_t *to, size_t size)
{
    return r->source.read(r->source.owner, offset, to, size) ? CONTAINER_OK : CONTAINER_E_ACCESS;
}

static enum container_err chunk_read(struct container_reader *r, uint64_t number)
{
    if (r->plain_size > 0 && r->plain_number == number)
        return CONTAINER_OK;
    uint64_t at = r->stream_at + number * AGE_SEALED_CHUNK_BYTES;
    uint64_t left = r->source.bytes - at;
    struct age_chunk chunk = { .number = number, .is_last = left <= AGE_SEALED_CHUNK_BYTES };
    size_t size = chunk.is_last ? (size_t)left : AGE_SEALED_CHUNK_BYTES;
    r->plain_size = 0;
    enum container_err err = source_read(r, at, r->encrypted, size);
    if (err == CONTAINER_OK)
        err = err_of(age_chunk_open(r->stream, chunk, slice_of(r->encrypted, size), r->plain));
    if (err != CONTAINER_OK)
        return err;
    r->plain_number = number;
    r->plain_size = size - AGE_TAG_BYTES;
    return CONTAINER_OK;
}

/* The range must be within plain_bytes. */
static enum container_err plain_read(struct container_reader *r, uint64_t offset, uint8_t *to,
                                     size_t size)
{
    if (r->stream == NULL)
        return source_read(r, offset, to, size);
    while (size > 0) {
        enum container_err err = chunk_read(r, offset / AGE_CHUNK_BYTES);
        if (err != CONTAINER_OK)
            return err;
        size_t skipped = (size_t)(offset % AGE_CHUNK_BYTES);
        size_t part = r->plain_size - skipped < size ? r->plain_size - skipped : size;
        memcpy(to, r->plain + skipped, part);
        to += part;
        offset += part;
        size -= part;
    }
    return CONTAINER_OK;
}

/* ---- opening: preamble and index ---- */

static enum container_err encryption_open(struct container_reader *r, struct slice prefix,
                                          const struct container_keys *keys)
{
    struct age_payload_key key;
    size_t header_bytes;
    enum container_err err = err_of(
        age_header_open(prefix, keys->identities, keys->identity_count, &header_bytes, &key));
    if (err != CONTAINER_OK)
        return err;
    r->stream_at = header_bytes;
    if (!age_plain_size(r->source.bytes - header_bytes, &r->plain_bytes))
        return CONTAINER_E_DAMAGED;
    r->stream = age_stream_open(&key);
    r->encrypted = malloc(AGE_SEALED_CHUNK_BYTES);
    r->plain = malloc(AGE_CHUNK_BYTES);
    return r->stream != NULL && r->encrypted != NULL && r->plain != NULL ? CONTAINER_OK
                                                                         : CONTAINER_E_NOMEM;
}

static bool is_encrypted(struct slice prefix)
{
    return prefix.size >= strlen(AGE_MAGIC) &&
           memcmp(prefix.data, AGE_MAGIC, strlen(AGE_MAGIC)) == 0;
}

/* Compares the plaintext copy of the preamble with the encrypted one, which is authenticated. */
static enum container_err stanza_check(struct slice prefix, struct slice preamble)
{
    uint8_t *stanza;
    size_t size;
    enum container_err err = err_of(age_header_find(prefix, CONTAINER_STANZA_TYPE, &stanza, &size));
    if (err != CONTAINER_OK)
        return err;
    bool ok = slice_equal(slice_of(stanza, size), preamble);
    free(stanza);
    return ok ? CONTAINER_OK : CONTAINER_E_DAMAGED;
}

static enum container_err preamble_open(struct container_reader *r, struct slice prefix,
                                        const struct container_keys *keys,
                                        struct signer *ret_signer)
{
    size_t capacity = CONTAINER_PREAMBLE_BYTES + CONTAINER_HEADER_BYTES_MAX;
    if (capacity > r->plain_bytes)
        capacity = (size_t)r->plain_bytes;
    uint8_t *preamble = malloc(capacity + 1);
    if (preamble == NULL)
        return CONTAINER_E_NOMEM;
    r->preamble = slice_of(preamble, capacity);
    enum container_err err = plain_read(r, 0, preamble, capacity);
    if (err == CONTAINER_OK)
        err = container_preamble_parse(r->preamble, keys->format, &r->header, ret_signer);
    if (err != CONTAINER_OK)
        return err;
    r->preamble.size = CONTAINER_PREAMBLE_BYTES + r->header.size;
    if (r->stream != NULL)
        err = stanza_check(prefix, r->preamble);
    return err == CONTAINER_OK
               ? container_signer_check(ret_signer, keys->signers, keys->signer_count)
               : err;
}

/* Computes the frame offsets, and checks that preamble, frames and index fill the file exactly. */
static enum container_err frames_locate(struct container_reader *r)
{
    uint64_t at = r->preamble.size;
    size_t frame_max = 0, content_max = 0;
    for (size_t i = 0; i < r->frame_count; i++) {
        const struct container_frame *frame = &r->frames[i];
        r->offsets[i] = at;
        at += frame->file_bytes;
        r->content_bytes += frame->content_bytes;
        frame_max = frame->file_bytes > frame_max ? frame->file_bytes : frame_max;
        content_max = frame->content_bytes > content_max ? frame->content_bytes : content_max;
    }
    if (at + container_index_size(r->frame_count) != r->plain_bytes ||
        frame_max > ZSTD_compressBound(CONTAINER_FRAME_BYTES))
        return CONTAINER_E_DAMAGED;
    r->compressed = malloc(frame_max + 1);
    r->content = malloc(content_max + 1);
    return r->compressed != NULL && r->content != NULL ? CONTAINER_OK : CONTAINER_E_NOMEM;
}

static enum container_err index_open(struct container_reader *r, const struct signer *signer)
{
    uint8_t end[CONTAINER_INDEX_END_BYTES];
    if (r->plain_bytes < r->preamble.size + container_index_size(0))
        return CONTAINER_E_DAMAGED;
    enum container_err err = plain_read(r, r->plain_bytes - sizeof end, end, sizeof end);
    if (err == CONTAINER_OK)
        err = container_index_end_decode(end, &r->frame_count);
    if (err != CONTAINER_OK)
        return err;
    size_t size = container_index_size(r->frame_count);
    if (size > r->plain_bytes - r->preamble.size)
        return CONTAINER_E_DAMAGED;
    uint8_t *index = malloc(size);
    r->frames = calloc(r->frame_count + 1, sizeof *r->frames);
    r->offsets = calloc(r->frame_count + 1, sizeof *r->offsets);
    if (index == NULL || r->frames == NULL || r->offsets == NULL)
        err = CONTAINER_E_NOMEM;
    else
        err = plain_read(r, r->plain_bytes - size, index, size);
    if (err == CONTAINER_OK)
        err = container_index_decode(slice_of(index, size), r->preamble, signer, r->frames,
                                     r->frame_count);
    free(index);
    return err == CONTAINER_OK ? frames_locate(r) : err;
}

static enum container_err open_all(struct container_reader *r, const struct container_keys *keys)
{
    uint8_t *bytes = malloc(CONTAINER_PREFIX_BYTES);
    if (bytes == NULL)
        return CONTAINER_E_NOMEM;
    size_t size =
        r->source.bytes < CONTAINER_PREFIX_BYTES ? (size_t)r->source.bytes : CONTAINER_PREFIX_BYTES;
    struct slice prefix = slice_of(bytes, size);
    struct signer signer;
    enum container_err err = source_read(r, 0, bytes, size);
    r->plain_bytes = r->source.bytes;
    if (err == CONTAINER_OK && is_encrypted(prefix))
        err = encryption_open(r, prefix, keys);
    if (err == CONTAINER_OK)
        err = preamble_open(r, prefix, keys, &signer);
    if (err == CONTAINER_OK)
        err = index_open(r, &signer);
    free(bytes);
    return err;
}

enum container_err container_reader_open(struct container_reader **ret_reader,
                                         const struct container_source *source,
                                         const struct container_keys *keys)
{
    struct container_reader *r = calloc(1, sizeof *r);
    if (r == NULL)
        return CONTAINER_E_NOMEM;
    r->source = *source;
    r->zstd = ZSTD_createDCtx();
    enum container_err err = r->zstd == NULL ? CONTAINER_E_NOMEM : open_all(r, keys);
    if (err == CONTAINER_OK)
        *ret_reader = r;
    else
        container_reader_close(r);
    return err;
}

void container_reader_close(struct container_reader *r)
{
    if (r == NULL)
        return;
    age_stream_close(r->stream);
    ZSTD_freeDCtx(r->zstd);
    free(r->encrypted);
    free(r->plain);
    free((void *)(uintptr_t)r->preamble.data);
    free(r->frames);
    free(r->offsets);
    free(r->compressed);
    free(r->content);
    free(r);
}

struct slice container_header(const struct container_reader *r)
{
    return r->header;
}

uint64_t container_content_bytes(const struct container_reader *r)
{
    return r->content_bytes;
}

/* ---- content ---- */

static enum container_err frame_read(struct container_reader *r, size_t i)
{
    if (r->cached_frame == i + 1)
        return CONTAINER_OK;
    r->cached_frame = 0;
    const struct container_frame *frame = &r->frames[i];
    uint8_t hash[SIGNATURE_HASH_BYTES];
    enum container_err err = plain_read(r, r->offsets[i], r->compressed, frame->file_bytes);
    if (err != CONTAINER_OK)
        return err;
    if (EVP_Digest(r->compressed, frame->file_bytes, hash, NULL, EVP_sha256(), NULL) != 1)
        return CONTAINER_E_NOMEM;
    if (memcmp(hash, frame->hash, sizeof hash) != 0 ||
        ZSTD_decompressDCtx(r->zstd, r->content, frame->content_bytes, r->compressed,
                            frame->file_bytes) != frame->content_bytes)
        return CONTAINER_E_DAMAGED;
    r->cached_frame = i + 1;
    return CONTAINER_OK;
}

enum container_err container_read(struct container_reader *r, uint64_t offset, uint8_t *to,
                                  size_t size, size_t *ret_size)
{
    size_t done = 0;
    while (done < size && offset < r->content_bytes) {
        size_t i = (size_t)(offset / CONTAINER_FRAME_BYTES);
        enum container_err err = frame_read(r, i);
        if (err != CONTAINER_OK)
            return err;
        size_t skipped = (size_t)(offset % CONTAINER_FRAME_BYTES);
        size_t part = r->frames[i].content_bytes - skipped;
        if (part > size - done)
            part = size - done;
        memcpy(to + done, r->content + skipped, part);
        done += part;
        offset += part;
    }
    *ret_size = done;
    return CONTAINER_OK;
}

/* ---- reading only the header ---- */

/* *ret_header points into `prefix` or *ret_stanza. The caller frees *ret_stanza even after an
 * error. */
static enum container_err header_find(struct slice prefix, uint8_t **ret_stanza,
                                      struct slice *ret_header, struct signer *ret_signer)
{
    size_t stanza_bytes = 0;
    enum container_err err = CONTAINER_OK;
    *ret_stanza = NULL;
    if (is_encrypted(prefix)) {
        err = err_of(age_header_find(prefix, CONTAINER_STANZA_TYPE, ret_stanza, &stanza_bytes));
        prefix = slice_of(*ret_stanza, stanza_bytes);
    }
    return err == CONTAINER_OK ? container_preamble_decode(prefix, ret_header, ret_signer) : err;
}

bool container_is_signed(struct slice prefix)
{
    static const struct signer no_signer = { 0 };
    uint8_t *stanza;
    struct slice header;
    struct signer signer;
    enum container_err err = header_find(prefix, &stanza, &header, &signer);
    free(stanza);
    return err == CONTAINER_OK && memcmp(&signer, &no_signer, sizeof signer) != 0;
}

enum container_err container_header_read(struct slice prefix, const struct signer *signers,
                                         size_t signer_count, uint8_t **ret_header,
                                         size_t *ret_size)
{
    uint8_t *stanza;
    struct slice header = { 0 };
    struct signer signer;
    enum container_err err = header_find(prefix, &stanza, &header, &signer);
    if (err == CONTAINER_OK)
        err = container_signer_check(&signer, signers, signer_count);
    uint8_t *copy = err == CONTAINER_OK ? malloc(header.size + 1) : NULL;
    if (copy != NULL) {
        memcpy(copy, header.data, header.size);
        *ret_header = copy;
        *ret_size = header.size;
    } else if (err == CONTAINER_OK) {
        err = CONTAINER_E_NOMEM;
    }
    free(stanza);
    return err;
}

/* ---- verifying without a decryption key ---- */

enum container_err container_authenticate(struct slice file)
{
    uint8_t *stanza, hash[SIGNATURE_HASH_BYTES];
    size_t size;
    struct slice header;
    struct signer signer;
    enum container_err err = header_find(file, &stanza, &header, &signer);
    free(stanza);
    if (err == CONTAINER_OK)
        err = container_ciphertext_hash(file, hash);
    if (err != CONTAINER_OK)
        return err;
    enum age_err found = age_header_find(file, CONTAINER_SIGNATURE_STANZA_TYPE, &stanza, &size);
    if (found != AGE_OK)
        return found == AGE_E_SYNTAX ? CONTAINER_E_NO_KEY : err_of(found);
    bool ok =
        size == SIGNATURE_BYTES && signature_check(&signer, SIGNATURE_OF_CIPHERTEXT, hash, stanza);
    free(stanza);
    return ok ? CONTAINER_OK : CONTAINER_E_DAMAGED;
}
