#include <openssl/evp.h>
#include <stdlib.h>
#include <zstd.h>

#include "backup/format/age_stream.h"
#include "backup/format/container_format.h"
#include "base/array.h"
#include "base/assert.h"
#include "base/buffer.h"

enum { ZSTD_LEVEL = 3 };

struct container_writer {
    bool (*write)(void *owner, struct slice bytes);
    void *owner;
    bool is_signed;
    struct signing_key signing_key;
    struct slice preamble; /* owned */
    ZSTD_CCtx *zstd;
    struct buffer content; /* of the frame that is being filled */
    uint8_t *compressed;   /* one frame */
    size_t compressed_max;
    struct container_frame *frames;
    size_t frame_count;
    size_t frame_capacity;
    /* Only for an encrypted file. A chunk is written when the next one starts, because the last
     * chunk must be flagged. */
    struct age_payload_key key;
    struct age_stream *stream;
    struct age_chunk chunk;
    struct buffer plain; /* in plain_storage */
    uint8_t plain_storage[AGE_CHUNK_BYTES];
    uint8_t encrypted[AGE_SEALED_CHUNK_BYTES];
};

/* ---- output ---- */

static enum container_err emit(struct container_writer *w, struct slice bytes)
{
    return w->write(w->owner, bytes) ? CONTAINER_OK : CONTAINER_E_ACCESS;
}

static enum container_err chunk_emit(struct container_writer *w)
{
    if (age_chunk_seal(w->stream, w->chunk, buffer_slice(&w->plain), w->encrypted) != AGE_OK)
        return CONTAINER_E_NOMEM;
    w->chunk.number++;
    size_t size = w->plain.size + AGE_TAG_BYTES;
    buffer_truncate(&w->plain, 0);
    return emit(w, slice_of(w->encrypted, size));
}

static enum container_err put(struct container_writer *w, struct slice bytes)
{
    if (w->stream == NULL)
        return emit(w, bytes);
    while (bytes.size > 0) {
        if (w->plain.size == AGE_CHUNK_BYTES) {
            enum container_err err = chunk_emit(w);
            if (err != CONTAINER_OK)
                return err;
        }
        buffer_fill(&w->plain, &bytes);
    }
    return CONTAINER_OK;
}

/* ---- open and close ---- */

static bool preamble_make(struct container_writer *w, struct slice header)
{
    size_t size = CONTAINER_PREAMBLE_BYTES + header.size;
    uint8_t *preamble = malloc(size);
    if (preamble == NULL)
        return false;
    w->preamble = slice_of(preamble, size);
    return container_preamble_encode(preamble, header, w->is_signed ? &w->signing_key : NULL);
}

static enum container_err encryption_begin(struct container_writer *w,
                                           const struct container_writer_options *options)
{
    const struct age_stanza stanza = { .type = CONTAINER_STANZA_TYPE, .bytes = w->preamble };
    uint8_t *header;
    size_t size;
    if (age_header_make(options->recipients, options->recipient_count, &stanza, &header, &size,
                        &w->key) != AGE_OK)
        return CONTAINER_E_NOMEM;
    enum container_err err = emit(w, slice_of(header, size));
    free(header);
    w->stream = age_stream_open(&w->key);
    return err == CONTAINER_OK && w->stream == NULL ? CONTAINER_E_NOMEM : err;
}

enum container_err container_writer_open(struct container_writer **ret_writer,
                                         const struct container_writer_options *options)
{
    ASSERT(options->recipient_count <= CONTAINER_RECIPIENTS_MAX);
    struct container_writer *w = calloc(1, sizeof *w);
    if (w == NULL)
        return CONTAINER_E_NOMEM;
    w->write = options->write;
    w->owner = options->owner;
    w->is_signed = options->signing_key != NULL;
    if (w->is_signed)
        w->signing_key = *options->signing_key;
    w->zstd = ZSTD_createCCtx();
    w->plain = buffer_fixed(w->plain_storage, sizeof w->plain_storage);
    w->content = buffer_growable(CONTAINER_FRAME_BYTES);
    w->compressed_max = ZSTD_compressBound(CONTAINER_FRAME_BYTES);
    w->compressed = malloc(w->compressed_max);
    bool ok = w->zstd != NULL && buffer_reserve(&w->content, CONTAINER_FRAME_BYTES) &&
              w->compressed != NULL &&
              !ZSTD_isError(ZSTD_CCtx_setParameter(w->zstd, ZSTD_c_compressionLevel, ZSTD_LEVEL)) &&
              !ZSTD_isError(ZSTD_CCtx_setParameter(w->zstd, ZSTD_c_checksumFlag, 1)) &&
              preamble_make(w, options->header);
    enum container_err err = ok ? CONTAINER_OK : CONTAINER_E_NOMEM;
    if (err == CONTAINER_OK && options->recipient_count > 0)
        err = encryption_begin(w, options);
    if (err == CONTAINER_OK)
        err = put(w, w->preamble);
    if (err == CONTAINER_OK)
        *ret_writer = w;
    else
        container_writer_close(w);
    return err;
}

void container_writer_close(struct container_writer *w)
{
    if (w == NULL)
        return;
    ZSTD_freeCCtx(w->zstd);
    age_stream_close(w->stream);
    free((void *)(uintptr_t)w->preamble.data);
    buffer_done(&w->content);
    free(w->compressed);
    free(w->frames);
    explicit_bzero(&w->signing_key, sizeof w->signing_key);
    explicit_bzero(&w->key, sizeof w->key);
    free(w);
}

/* ---- content ---- */

static struct container_frame *frame_add(struct container_writer *w)
{
    if (!ARRAY_RESERVE(w->frames, w->frame_capacity, w->frame_count + 1))
        return NULL;
    return &w->frames[w->frame_count++];
}

static enum container_err frame_put(struct container_writer *w)
{
    if (w->frame_count == CONTAINER_FRAMES_MAX)
        return CONTAINER_E_TOO_LARGE;
    struct container_frame *frame = frame_add(w);
    size_t size = frame == NULL ? 0
                                : ZSTD_compress2(w->zstd, w->compressed, w->compressed_max,
                                                 w->content.data, w->content.size);
    if (frame == NULL || ZSTD_isError(size) ||
        EVP_Digest(w->compressed, size, frame->hash, NULL, EVP_sha256(), NULL) != 1)
        return CONTAINER_E_NOMEM;
    frame->file_bytes = (uint32_t)size;
    frame->content_bytes = (uint32_t)w->content.size;
    buffer_truncate(&w->content, 0);
    return put(w, slice_of(w->compressed, size));
}

enum container_err container_write(struct container_writer *w, struct slice content)
{
    while (content.size > 0) {
        buffer_fill(&w->content, &content);
        if (w->content.size == CONTAINER_FRAME_BYTES) {
            enum container_err err = frame_put(w);
            if (err != CONTAINER_OK)
                return err;
        }
    }
    return CONTAINER_OK;
}

static enum container_err index_put(struct container_writer *w)
{
    size_t size = container_index_size(w->frame_count);
    uint8_t *index = malloc(size);
    enum container_err err = CONTAINER_E_NOMEM;
    if (index != NULL && container_index_encode(index, w->preamble, w->frames, w->frame_count,
                                                w->is_signed ? &w->signing_key : NULL))
        err = put(w, slice_of(index, size));
    free(index);
    return err;
}

enum container_err container_writer_end(struct container_writer *w)
{
    enum container_err err = w->content.size > 0 ? frame_put(w) : CONTAINER_OK;
    if (err == CONTAINER_OK)
        err = index_put(w);
    if (err != CONTAINER_OK || w->stream == NULL)
        return err;
    w->chunk.is_last = true;
    return chunk_emit(w);
}

enum container_err container_writer_sign_ciphertext(const struct container_writer *w,
                                                    struct buffer *file)
{
    uint8_t hash[SIGNATURE_HASH_BYTES], signature[SIGNATURE_BYTES];
    if (w->stream == NULL || !w->is_signed || w->frame_count == 0)
        return CONTAINER_OK;
    if (container_ciphertext_hash(buffer_slice(file), hash) != CONTAINER_OK ||
        !signature_make(&w->signing_key, SIGNATURE_OF_CIPHERTEXT, hash, signature))
        return CONTAINER_E_NOMEM;
    const struct age_stanza stanza = { .type = CONTAINER_SIGNATURE_STANZA_TYPE,
                                       .bytes = slice_of(signature, sizeof signature) };
    return age_header_append(file, &stanza, &w->key) == AGE_OK ? CONTAINER_OK : CONTAINER_E_NOMEM;
}
