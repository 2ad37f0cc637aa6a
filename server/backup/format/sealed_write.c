#include <openssl/evp.h>
#include <stdlib.h>
#include <zstd.h>

#include "base/array.h"
#include "base/assert.h"
#include "base/buffer.h"
#include "server/backup/format/age_stream.h"
#include "server/backup/format/sealed_format.h"

enum { ZSTD_LEVEL = 3 };

struct sealed_writer {
    bool (*write)(void *owner, struct slice bytes);
    void *owner;
    bool is_signed;
    struct signing_key signing_key;
    struct slice head; /* owned */
    ZSTD_CCtx *zstd;
    struct buffer content; /* of the frame that is being filled */
    uint8_t *packed;       /* a compressed frame */
    size_t packed_capacity;
    struct sealed_frame *frames;
    size_t frame_count;
    size_t frame_capacity;
    /* Only for an encrypted file. A chunk is written when the next one starts, because the last
     * chunk must be flagged. */
    struct age_stream *stream;
    struct age_chunk chunk;
    struct buffer plain; /* in plain_storage */
    uint8_t plain_storage[AGE_CHUNK_BYTES];
    uint8_t sealed[AGE_SEALED_CHUNK_BYTES];
};

/* ---- output ---- */

static enum sealed_err emit(struct sealed_writer *w, struct slice bytes)
{
    return w->write(w->owner, bytes) ? SEALED_OK : SEALED_E_ACCESS;
}

static enum sealed_err chunk_emit(struct sealed_writer *w)
{
    if (age_chunk_seal(w->stream, w->chunk, buffer_slice(&w->plain), w->sealed) != AGE_OK)
        return SEALED_E_NOMEM;
    w->chunk.number++;
    size_t size = w->plain.size + AGE_TAG_BYTES;
    buffer_truncate(&w->plain, 0);
    return emit(w, slice_of(w->sealed, size));
}

static enum sealed_err put(struct sealed_writer *w, struct slice bytes)
{
    if (w->stream == NULL)
        return emit(w, bytes);
    while (bytes.size > 0) {
        if (w->plain.size == AGE_CHUNK_BYTES) {
            enum sealed_err err = chunk_emit(w);
            if (err != SEALED_OK)
                return err;
        }
        buffer_fill(&w->plain, &bytes);
    }
    return SEALED_OK;
}

/* ---- open and close ---- */

static bool head_make(struct sealed_writer *w, struct slice header)
{
    size_t size = SEALED_HEAD_BYTES + header.size;
    uint8_t *head = malloc(size);
    if (head == NULL)
        return false;
    w->head = slice_of(head, size);
    return sealed_head_encode(head, header, w->is_signed ? &w->signing_key : NULL);
}

static enum sealed_err encryption_begin(struct sealed_writer *w,
                                        const struct sealed_writer_options *options)
{
    const struct age_note note = { .type = SEALED_NOTE_TYPE, .bytes = w->head };
    struct age_payload_key key;
    uint8_t *header;
    size_t size;
    if (age_header_make(options->recipients, options->recipient_count, &note, &header, &size,
                        &key) != AGE_OK)
        return SEALED_E_NOMEM;
    enum sealed_err err = emit(w, slice_of(header, size));
    free(header);
    w->stream = age_stream_open(&key);
    return err == SEALED_OK && w->stream == NULL ? SEALED_E_NOMEM : err;
}

enum sealed_err sealed_writer_open(struct sealed_writer **ret_writer,
                                   const struct sealed_writer_options *options)
{
    ASSERT(options->recipient_count <= SEALED_RECIPIENTS_MAX);
    struct sealed_writer *w = calloc(1, sizeof *w);
    if (w == NULL)
        return SEALED_E_NOMEM;
    w->write = options->write;
    w->owner = options->owner;
    w->is_signed = options->signing_key != NULL;
    if (w->is_signed)
        w->signing_key = *options->signing_key;
    w->zstd = ZSTD_createCCtx();
    w->plain = buffer_fixed(w->plain_storage, sizeof w->plain_storage);
    w->content = buffer_growable(SEALED_FRAME_BYTES);
    w->packed_capacity = ZSTD_compressBound(SEALED_FRAME_BYTES);
    w->packed = malloc(w->packed_capacity);
    bool ok = w->zstd != NULL && buffer_reserve(&w->content, SEALED_FRAME_BYTES) &&
              w->packed != NULL &&
              !ZSTD_isError(ZSTD_CCtx_setParameter(w->zstd, ZSTD_c_compressionLevel, ZSTD_LEVEL)) &&
              !ZSTD_isError(ZSTD_CCtx_setParameter(w->zstd, ZSTD_c_checksumFlag, 1)) &&
              head_make(w, options->header);
    enum sealed_err err = ok ? SEALED_OK : SEALED_E_NOMEM;
    if (err == SEALED_OK && options->recipient_count > 0)
        err = encryption_begin(w, options);
    if (err == SEALED_OK)
        err = put(w, w->head);
    if (err == SEALED_OK)
        *ret_writer = w;
    else
        sealed_writer_close(w);
    return err;
}

void sealed_writer_close(struct sealed_writer *w)
{
    if (w == NULL)
        return;
    ZSTD_freeCCtx(w->zstd);
    age_stream_close(w->stream);
    free((void *)(uintptr_t)w->head.data);
    buffer_done(&w->content);
    free(w->packed);
    free(w->frames);
    explicit_bzero(&w->signing_key, sizeof w->signing_key);
    free(w);
}

/* ---- content ---- */

static struct sealed_frame *frame_add(struct sealed_writer *w)
{
    if (!ARRAY_RESERVE(w->frames, w->frame_capacity, w->frame_count + 1))
        return NULL;
    return &w->frames[w->frame_count++];
}

static enum sealed_err frame_put(struct sealed_writer *w)
{
    if (w->frame_count == SEALED_FRAMES_MAX)
        return SEALED_E_TOO_LARGE;
    struct sealed_frame *frame = frame_add(w);
    size_t size = frame == NULL ? 0
                                : ZSTD_compress2(w->zstd, w->packed, w->packed_capacity,
                                                 w->content.data, w->content.size);
    if (frame == NULL || ZSTD_isError(size) ||
        EVP_Digest(w->packed, size, frame->hash, NULL, EVP_sha256(), NULL) != 1)
        return SEALED_E_NOMEM;
    frame->file_bytes = (uint32_t)size;
    frame->content_bytes = (uint32_t)w->content.size;
    buffer_truncate(&w->content, 0);
    return put(w, slice_of(w->packed, size));
}

enum sealed_err sealed_write(struct sealed_writer *w, struct slice content)
{
    while (content.size > 0) {
        buffer_fill(&w->content, &content);
        if (w->content.size == SEALED_FRAME_BYTES) {
            enum sealed_err err = frame_put(w);
            if (err != SEALED_OK)
                return err;
        }
    }
    return SEALED_OK;
}

static enum sealed_err index_put(struct sealed_writer *w)
{
    size_t size = sealed_index_size(w->frame_count);
    uint8_t *index = malloc(size);
    enum sealed_err err = SEALED_E_NOMEM;
    if (index != NULL && sealed_index_encode(index, w->head, w->frames, w->frame_count,
                                             w->is_signed ? &w->signing_key : NULL))
        err = put(w, slice_of(index, size));
    free(index);
    return err;
}

enum sealed_err sealed_writer_end(struct sealed_writer *w)
{
    enum sealed_err err = w->content.size > 0 ? frame_put(w) : SEALED_OK;
    if (err == SEALED_OK)
        err = index_put(w);
    if (err != SEALED_OK || w->stream == NULL)
        return err;
    w->chunk.is_last = true;
    return chunk_emit(w);
}
