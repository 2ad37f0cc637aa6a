#include "server/backup/format/object.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/buffer.h"

/* ---- writing ---- */

static bool on_write(void *owner, struct slice bytes)
{
    return buffer_add(owner, bytes);
}

static bool content_write(const struct sealed_writer_options *options, const struct slice *parts,
                          size_t part_count)
{
    struct sealed_writer *writer;
    if (sealed_writer_open(&writer, options) != SEALED_OK)
        return false;
    bool ok = true;
    for (size_t i = 0; i < part_count && ok; i++)
        ok = sealed_write(writer, parts[i]) == SEALED_OK;
    ok = ok && sealed_writer_end(writer) == SEALED_OK;
    sealed_writer_close(writer);
    return ok;
}

bool object_pack(const struct backup_keys *keys, const Holdfastpb__ArchiveObject *head,
                 const struct slice *parts, size_t part_count, uint8_t **ret_bytes,
                 size_t *ret_size)
{
    uint8_t header[SEALED_HEADER_BYTES_MAX];
    struct buffer file = buffer_growable(BUFFER_UNCAPPED); /* about the size of `parts` */
    ASSERT(holdfastpb__archive_object__get_packed_size(head) <= sizeof header);
    const struct sealed_writer_options options = {
        .header = slice_of(header, holdfastpb__archive_object__pack(head, header)),
        .recipients = keys != NULL ? keys->recipients : NULL,
        .recipient_count = keys != NULL ? keys->recipient_count : 0,
        .signing_key = keys != NULL && keys->can_sign ? &keys->signing_key : NULL,
        .write = on_write,
        .owner = &file,
    };
    if (!content_write(&options, parts, part_count)) {
        buffer_done(&file);
        return false;
    }
    *ret_bytes = file.data;
    *ret_size = file.size;
    return true;
}

/* ---- reading ---- */

void object_head_free(Holdfastpb__ArchiveObject *head)
{
    holdfastpb__archive_object__free_unpacked(head, NULL);
}

static enum sealed_err head_unpack(struct slice header, object_kind kind,
                                   Holdfastpb__ArchiveObject **ret_head)
{
    Holdfastpb__ArchiveObject *head =
        holdfastpb__archive_object__unpack(NULL, header.size, header.data);
    if (head == NULL)
        return SEALED_E_DAMAGED;
    if (head->object_case != kind) {
        object_head_free(head);
        return SEALED_E_FOREIGN;
    }
    *ret_head = head;
    return SEALED_OK;
}

enum sealed_err object_head(const struct backup_keys *keys, struct slice first_bytes,
                            object_kind kind, Holdfastpb__ArchiveObject **ret_head)
{
    uint8_t *header;
    size_t size;
    enum sealed_err err = sealed_header_read(first_bytes, keys != NULL ? keys->signers : NULL,
                                             keys != NULL ? keys->signer_count : 0, &header, &size);
    if (err != SEALED_OK)
        return err;
    err = head_unpack(slice_of(header, size), kind, ret_head);
    free(header);
    return err;
}

static bool on_read(void *owner, uint64_t offset, uint8_t *to, size_t size)
{
    const struct slice *bytes = owner;
    if (offset > bytes->size || size > bytes->size - offset)
        return false;
    memcpy(to, bytes->data + offset, size);
    return true;
}

static enum sealed_err content_read(struct sealed_reader *reader, uint64_t size_max,
                                    uint8_t **ret_content, size_t *ret_size)
{
    uint64_t size = sealed_content_bytes(reader);
    if (size > size_max)
        return SEALED_E_TOO_LARGE;
    uint8_t *content = malloc(size > 0 ? size : 1);
    if (content == NULL)
        return SEALED_E_NOMEM;
    enum sealed_err err = sealed_read(reader, 0, content, size, ret_size);
    if (err == SEALED_OK)
        *ret_content = content;
    else
        free(content);
    return err;
}

enum sealed_err object_unpack(const struct backup_keys *keys, struct slice bytes, object_kind kind,
                              uint64_t size_max, Holdfastpb__ArchiveObject **ret_head,
                              uint8_t **ret_content, size_t *ret_size)
{
    const struct sealed_source source = { .bytes = bytes.size, .read = on_read, .owner = &bytes };
    const struct sealed_keys accepted = { .identities = keys != NULL ? keys->identities : NULL,
                                          .identity_count = keys != NULL ? keys->identity_count : 0,
                                          .signers = keys != NULL ? keys->signers : NULL,
                                          .signer_count = keys != NULL ? keys->signer_count : 0 };
    struct sealed_reader *reader;
    enum sealed_err err = sealed_reader_open(&reader, &source, &accepted);
    if (err != SEALED_OK)
        return err;
    err = head_unpack(sealed_header(reader), kind, ret_head);
    if (err == SEALED_OK) {
        err = content_read(reader, size_max, ret_content, ret_size);
        if (err != SEALED_OK)
            object_head_free(*ret_head);
    }
    sealed_reader_close(reader);
    return err;
}
