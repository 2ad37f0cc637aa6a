#include "backup/format/object.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/buffer.h"

/* ---- writing ---- */

static bool on_write(void *owner, struct slice bytes)
{
    return buffer_add(owner, bytes);
}

static bool content_write(const struct container_writer_options *options, const struct slice *parts,
                          size_t part_count)
{
    struct container_writer *writer;
    if (container_writer_open(&writer, options) != CONTAINER_OK)
        return false;
    bool ok = true;
    for (size_t i = 0; i < part_count && ok; i++)
        ok = container_write(writer, parts[i]) == CONTAINER_OK;
    ok = ok && container_writer_end(writer) == CONTAINER_OK &&
         container_writer_sign_ciphertext(writer, options->owner) == CONTAINER_OK;
    container_writer_close(writer);
    return ok;
}

bool object_pack(const struct backup_keys *keys, const Holdfastpb__ArchiveObject *head,
                 const struct slice *parts, size_t part_count, uint8_t **ret_bytes,
                 size_t *ret_size)
{
    uint8_t header[CONTAINER_HEADER_BYTES_MAX];
    struct buffer file = buffer_growable(BUFFER_UNCAPPED); /* about the size of `parts` */
    ASSERT(holdfastpb__archive_object__get_packed_size(head) <= sizeof header);
    const struct container_writer_options options = {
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

void object_header_free(Holdfastpb__ArchiveObject *head)
{
    holdfastpb__archive_object__free_unpacked(head, NULL);
}

static enum container_err header_unpack(struct slice header, object_kind kind,
                                        Holdfastpb__ArchiveObject **ret_head)
{
    Holdfastpb__ArchiveObject *head =
        holdfastpb__archive_object__unpack(NULL, header.size, header.data);
    if (head == NULL)
        return CONTAINER_E_DAMAGED;
    if (head->object_case != kind) {
        object_header_free(head);
        return CONTAINER_E_MISMATCH;
    }
    *ret_head = head;
    return CONTAINER_OK;
}

enum container_err object_header(const struct backup_keys *keys, struct slice prefix,
                                 object_kind kind, Holdfastpb__ArchiveObject **ret_head)
{
    uint8_t *header;
    size_t size;
    enum container_err err =
        container_header_read(prefix, keys != NULL ? keys->signers : NULL,
                              keys != NULL ? keys->signer_count : 0, &header, &size);
    if (err != CONTAINER_OK)
        return err;
    err = header_unpack(slice_of(header, size), kind, ret_head);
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

static enum container_err content_read(struct container_reader *reader, uint64_t size_max,
                                       uint8_t **ret_content, size_t *ret_size)
{
    uint64_t size = container_content_bytes(reader);
    if (size > size_max)
        return CONTAINER_E_TOO_LARGE;
    uint8_t *content = malloc(size > 0 ? size : 1);
    if (content == NULL)
        return CONTAINER_E_NOMEM;
    enum container_err err = container_read(reader, 0, content, size, ret_size);
    if (err == CONTAINER_OK)
        *ret_content = content;
    else
        free(content);
    return err;
}

enum container_err object_unpack(const struct backup_keys *keys, struct slice bytes,
                                 object_kind kind, uint64_t size_max,
                                 Holdfastpb__ArchiveObject **ret_head, uint8_t **ret_content,
                                 size_t *ret_size)
{
    const struct container_source source = { .bytes = bytes.size,
                                             .read = on_read,
                                             .owner = &bytes };
    const struct container_keys accepted = { .identities = keys != NULL ? keys->identities : NULL,
                                             .identity_count =
                                                 keys != NULL ? keys->identity_count : 0,
                                             .signers = keys != NULL ? keys->signers : NULL,
                                             .signer_count =
                                                 keys != NULL ? keys->signer_count : 0 };
    struct container_reader *reader;
    enum container_err err = container_reader_open(&reader, &source, &accepted);
    if (err != CONTAINER_OK)
        return err;
    err = header_unpack(container_header(reader), kind, ret_head);
    if (err == CONTAINER_OK) {
        err = content_read(reader, size_max, ret_content, ret_size);
        if (err != CONTAINER_OK)
            object_header_free(*ret_head);
    }
    container_reader_close(reader);
    return err;
}
