#include <openssl/evp.h>
#include <stdlib.h>
#include <zstd.h>

#include "server/backup/format/age_stream.h"
#include "server/backup/format/sealed_format.h"

struct sealed_reader {
    struct sealed_source source;
    uint64_t plain_bytes; /* size of the decrypted file */
    /* Only for an encrypted file. */
    struct age_stream *stream;
    uint64_t stream_at; /* offset of the first chunk */
    uint8_t *sealed;    /* a chunk as stored */
    uint8_t *plain;     /* the same chunk, decrypted */
    uint64_t plain_number;
    size_t plain_size; /* 0: none */

    struct slice head; /* owned */
    struct slice header;
    struct sealed_frame *frames;
    uint64_t *offsets; /* of each frame in the decrypted file */
    size_t frame_count;
    uint64_t content_bytes;

    ZSTD_DCtx *zstd;
    uint8_t *packed;
    uint8_t *content; /* of frame number content_frame - 1; 0: none */
    size_t content_frame;
};

static enum sealed_err err_of(enum age_err err)
{
    switch (err) {
    case AGE_OK:
        return SEALED_OK;
    case AGE_E_SYNTAX:
    case AGE_E_MAC:
    case AGE_E_DAMAGED:
        return SEALED_E_DAMAGED;
    case AGE_E_VERSION:
        return SEALED_E_VERSION;
    case AGE_E_NO_KEY:
        return SEALED_E_NO_KEY;
    case AGE_E_FAILED:
        break;
    }
    return SEALED_E_NOMEM;
}

/* ---- decryption ---- */

static enum sealed_err source_read(const struct sealed_reader *r, uint64_t offset, uint8_t *to,
                                   size_t size)
{
    return r->source.read(r->source.owner, offset, to, size) ? SEALED_OK : SEALED_E_ACCESS;
}

static enum sealed_err chunk_read(struct sealed_reader *r, uint64_t number)
{
    if (r->plain_size > 0 && r->plain_number == number)
        return SEALED_OK;
    uint64_t at = r->stream_at + number * AGE_SEALED_CHUNK_BYTES;
    uint64_t left = r->source.bytes - at;
    struct age_chunk chunk = { .number = number, .is_last = left <= AGE_SEALED_CHUNK_BYTES };
    size_t size = chunk.is_last ? (size_t)left : AGE_SEALED_CHUNK_BYTES;
    r->plain_size = 0;
    enum sealed_err err = source_read(r, at, r->sealed, size);
    if (err == SEALED_OK)
        err = err_of(age_chunk_open(r->stream, chunk, slice_of(r->sealed, size), r->plain));
    if (err != SEALED_OK)
        return err;
    r->plain_number = number;
    r->plain_size = size - AGE_TAG_BYTES;
    return SEALED_OK;
}

/* The range must be within plain_bytes. */
static enum sealed_err plain_read(struct sealed_reader *r, uint64_t offset, uint8_t *to,
                                  size_t size)
{
    if (r->stream == NULL)
        return source_read(r, offset, to, size);
    while (size > 0) {
        enum sealed_err err = chunk_read(r, offset / AGE_CHUNK_BYTES);
        if (err != SEALED_OK)
            return err;
        size_t skipped = (size_t)(offset % AGE_CHUNK_BYTES);
        size_t part = r->plain_size - skipped < size ? r->plain_size - skipped : size;
        memcpy(to, r->plain + skipped, part);
        to += part;
        offset += part;
        size -= part;
    }
    return SEALED_OK;
}

/* ---- opening: head and index ---- */

static enum sealed_err encryption_open(struct sealed_reader *r, struct slice first,
                                       const struct sealed_keys *keys)
{
    struct age_payload_key key;
    size_t header_bytes;
    enum sealed_err err =
        err_of(age_header_open(first, keys->identities, keys->identity_count, &header_bytes, &key));
    if (err != SEALED_OK)
        return err;
    r->stream_at = header_bytes;
    if (!age_plain_size(r->source.bytes - header_bytes, &r->plain_bytes))
        return SEALED_E_DAMAGED;
    r->stream = age_stream_open(&key);
    r->sealed = malloc(AGE_SEALED_CHUNK_BYTES);
    r->plain = malloc(AGE_CHUNK_BYTES);
    return r->stream != NULL && r->sealed != NULL && r->plain != NULL ? SEALED_OK : SEALED_E_NOMEM;
}

static bool is_encrypted(struct slice first)
{
    return first.size >= strlen(AGE_MAGIC) && memcmp(first.data, AGE_MAGIC, strlen(AGE_MAGIC)) == 0;
}

/* Compares the plaintext copy of the head with the encrypted one, which cannot be tampered with. */
static enum sealed_err note_check(struct slice first, struct slice head)
{
    uint8_t *note;
    size_t size;
    enum sealed_err err = err_of(age_header_note(first, SEALED_NOTE_TYPE, &note, &size));
    if (err != SEALED_OK)
        return err;
    bool ok = slice_equal(slice_of(note, size), head);
    free(note);
    return ok ? SEALED_OK : SEALED_E_DAMAGED;
}

static enum sealed_err head_open(struct sealed_reader *r, struct slice first,
                                 const struct sealed_keys *keys, struct signer *ret_signer)
{
    size_t capacity = SEALED_HEAD_BYTES + SEALED_HEADER_BYTES_MAX;
    if (capacity > r->plain_bytes)
        capacity = (size_t)r->plain_bytes;
    uint8_t *head = malloc(capacity + 1);
    if (head == NULL)
        return SEALED_E_NOMEM;
    r->head = slice_of(head, capacity);
    enum sealed_err err = plain_read(r, 0, head, capacity);
    if (err == SEALED_OK)
        err = sealed_head_decode(r->head, &r->header, ret_signer);
    if (err != SEALED_OK)
        return err;
    r->head.size = SEALED_HEAD_BYTES + r->header.size;
    if (r->stream != NULL)
        err = note_check(first, r->head);
    return err == SEALED_OK ? sealed_signer_check(ret_signer, keys->signers, keys->signer_count)
                            : err;
}

/* Computes the frame offsets, and checks that head, frames and index fill the file exactly. */
static enum sealed_err frames_locate(struct sealed_reader *r)
{
    uint64_t at = r->head.size;
    size_t packed_max = 0, content_max = 0;
    for (size_t i = 0; i < r->frame_count; i++) {
        const struct sealed_frame *frame = &r->frames[i];
        r->offsets[i] = at;
        at += frame->file_bytes;
        r->content_bytes += frame->content_bytes;
        packed_max = frame->file_bytes > packed_max ? frame->file_bytes : packed_max;
        content_max = frame->content_bytes > content_max ? frame->content_bytes : content_max;
    }
    if (at + sealed_index_size(r->frame_count) != r->plain_bytes ||
        packed_max > ZSTD_compressBound(SEALED_FRAME_BYTES))
        return SEALED_E_DAMAGED;
    r->packed = malloc(packed_max + 1);
    r->content = malloc(content_max + 1);
    return r->packed != NULL && r->content != NULL ? SEALED_OK : SEALED_E_NOMEM;
}

static enum sealed_err index_open(struct sealed_reader *r, const struct signer *signer)
{
    uint8_t end[SEALED_INDEX_END_BYTES];
    if (r->plain_bytes < r->head.size + sealed_index_size(0))
        return SEALED_E_DAMAGED;
    enum sealed_err err = plain_read(r, r->plain_bytes - sizeof end, end, sizeof end);
    if (err == SEALED_OK)
        err = sealed_index_end_decode(end, &r->frame_count);
    if (err != SEALED_OK)
        return err;
    size_t size = sealed_index_size(r->frame_count);
    if (size > r->plain_bytes - r->head.size)
        return SEALED_E_DAMAGED;
    uint8_t *index = malloc(size);
    r->frames = calloc(r->frame_count + 1, sizeof *r->frames);
    r->offsets = calloc(r->frame_count + 1, sizeof *r->offsets);
    if (index == NULL || r->frames == NULL || r->offsets == NULL)
        err = SEALED_E_NOMEM;
    else
        err = plain_read(r, r->plain_bytes - size, index, size);
    if (err == SEALED_OK)
        err =
            sealed_index_decode(slice_of(index, size), r->head, signer, r->frames, r->frame_count);
    free(index);
    return err == SEALED_OK ? frames_locate(r) : err;
}

static enum sealed_err open_all(struct sealed_reader *r, const struct sealed_keys *keys)
{
    uint8_t *bytes = malloc(SEALED_FIRST_BYTES);
    if (bytes == NULL)
        return SEALED_E_NOMEM;
    size_t size =
        r->source.bytes < SEALED_FIRST_BYTES ? (size_t)r->source.bytes : SEALED_FIRST_BYTES;
    struct slice first = slice_of(bytes, size);
    struct signer signer;
    enum sealed_err err = source_read(r, 0, bytes, size);
    r->plain_bytes = r->source.bytes;
    if (err == SEALED_OK && is_encrypted(first))
        err = encryption_open(r, first, keys);
    if (err == SEALED_OK)
        err = head_open(r, first, keys, &signer);
    if (err == SEALED_OK)
        err = index_open(r, &signer);
    free(bytes);
    return err;
}

enum sealed_err sealed_reader_open(struct sealed_reader **ret_reader,
                                   const struct sealed_source *source,
                                   const struct sealed_keys *keys)
{
    struct sealed_reader *r = calloc(1, sizeof *r);
    if (r == NULL)
        return SEALED_E_NOMEM;
    r->source = *source;
    r->zstd = ZSTD_createDCtx();
    enum sealed_err err = r->zstd == NULL ? SEALED_E_NOMEM : open_all(r, keys);
    if (err == SEALED_OK)
        *ret_reader = r;
    else
        sealed_reader_close(r);
    return err;
}

void sealed_reader_close(struct sealed_reader *r)
{
    if (r == NULL)
        return;
    age_stream_close(r->stream);
    ZSTD_freeDCtx(r->zstd);
    free(r->sealed);
    free(r->plain);
    free((void *)(uintptr_t)r->head.data);
    free(r->frames);
    free(r->offsets);
    free(r->packed);
    free(r->content);
    free(r);
}

struct slice sealed_header(const struct sealed_reader *r)
{
    return r->header;
}

uint64_t sealed_content_bytes(const struct sealed_reader *r)
{
    return r->content_bytes;
}

/* ---- content ---- */

static enum sealed_err frame_read(struct sealed_reader *r, size_t i)
{
    if (r->content_frame == i + 1)
        return SEALED_OK;
    r->content_frame = 0;
    const struct sealed_frame *frame = &r->frames[i];
    uint8_t hash[SIGNATURE_HASH_BYTES];
    enum sealed_err err = plain_read(r, r->offsets[i], r->packed, frame->file_bytes);
    if (err != SEALED_OK)
        return err;
    if (EVP_Digest(r->packed, frame->file_bytes, hash, NULL, EVP_sha256(), NULL) != 1)
        return SEALED_E_NOMEM;
    if (memcmp(hash, frame->hash, sizeof hash) != 0 ||
        ZSTD_decompressDCtx(r->zstd, r->content, frame->content_bytes, r->packed,
                            frame->file_bytes) != frame->content_bytes)
        return SEALED_E_DAMAGED;
    r->content_frame = i + 1;
    return SEALED_OK;
}

enum sealed_err sealed_read(struct sealed_reader *r, uint64_t offset, uint8_t *to, size_t size,
                            size_t *ret_size)
{
    size_t done = 0;
    while (done < size && offset < r->content_bytes) {
        size_t i = (size_t)(offset / SEALED_FRAME_BYTES);
        enum sealed_err err = frame_read(r, i);
        if (err != SEALED_OK)
            return err;
        size_t skipped = (size_t)(offset % SEALED_FRAME_BYTES);
        size_t part = r->frames[i].content_bytes - skipped;
        if (part > size - done)
            part = size - done;
        memcpy(to + done, r->content + skipped, part);
        done += part;
        offset += part;
    }
    *ret_size = done;
    return SEALED_OK;
}

/* ---- reading only the header ---- */

/* *ret_header points into `first` or *ret_note. The caller frees *ret_note even after an error. */
static enum sealed_err header_find(struct slice first, uint8_t **ret_note, struct slice *ret_header,
                                   struct signer *ret_signer)
{
    size_t note_bytes = 0;
    enum sealed_err err = SEALED_OK;
    *ret_note = NULL;
    if (is_encrypted(first)) {
        err = err_of(age_header_note(first, SEALED_NOTE_TYPE, ret_note, &note_bytes));
        first = slice_of(*ret_note, note_bytes);
    }
    return err == SEALED_OK ? sealed_head_decode(first, ret_header, ret_signer) : err;
}

bool sealed_is_signed(struct slice first)
{
    static const struct signer no_signer = { 0 };
    uint8_t *note;
    struct slice header;
    struct signer signer;
    enum sealed_err err = header_find(first, &note, &header, &signer);
    free(note);
    return err == SEALED_OK && memcmp(&signer, &no_signer, sizeof signer) != 0;
}

enum sealed_err sealed_header_read(struct slice first, const struct signer *signers,
                                   size_t signer_count, uint8_t **ret_header, size_t *ret_size)
{
    uint8_t *note;
    struct slice header = { 0 };
    struct signer signer;
    enum sealed_err err = header_find(first, &note, &header, &signer);
    if (err == SEALED_OK)
        err = sealed_signer_check(&signer, signers, signer_count);
    uint8_t *copy = err == SEALED_OK ? malloc(header.size + 1) : NULL;
    if (copy != NULL) {
        memcpy(copy, header.data, header.size);
        *ret_header = copy;
        *ret_size = header.size;
    } else if (err == SEALED_OK) {
        err = SEALED_E_NOMEM;
    }
    free(note);
    return err;
}
