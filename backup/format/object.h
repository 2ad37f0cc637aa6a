/* object.h: the format of archive objects: a container (container.h) whose header is a message from
 * proto/archive.proto that describes the content.
 *
 * `keys` encrypt, decrypt, sign and verify, depending on which keys are present. It may be NULL.
 *
 * Thread:   any; no state.
 * Bounds:   OBJECT_CONTENT_BYTES_MAX. Memory: the object, its content, and what container.h needs.
 * Errors:   as in container.h. */
#ifndef BACKUP_FORMAT_OBJECT_H
#define BACKUP_FORMAT_OBJECT_H

#include "archive.pb-c.h"
#include "backup/format/keys.h"

/* A single log entry can be half this size. */
#define OBJECT_CONTENT_BYTES_MAX ((uint64_t)2 << 30)

/* The largest stored size of an object with this much content. Framing adds far less than 1/64. */
#define OBJECT_STORED_BYTES(content_bytes) \
    (CONTAINER_PREFIX_BYTES + (content_bytes) + (content_bytes) / 64)

typedef Holdfastpb__ArchiveObject__ObjectCase object_kind;

/* The content is the concatenation of `parts`. The caller frees *ret_bytes. Returns false if out of
 * memory. */
bool object_pack(const struct backup_keys *keys, const Holdfastpb__ArchiveObject *head,
                 const struct slice *parts, size_t part_count, uint8_t **ret_bytes,
                 size_t *ret_size) MUST_USE;

/* Reads the header from the first CONTAINER_PREFIX_BYTES of an object, or all of a shorter one. The
 * caller frees *ret_head. */
enum container_err object_header(const struct backup_keys *keys, struct slice prefix,
                                 object_kind kind, Holdfastpb__ArchiveObject **ret_head) MUST_USE;

/* Reads a whole object, whose content has at most size_max bytes. The caller frees *ret_head and
 * *ret_content, which is not NULL. */
enum container_err object_unpack(const struct backup_keys *keys, struct slice bytes,
                                 object_kind kind, uint64_t size_max,
                                 Holdfastpb__ArchiveObject **ret_head, uint8_t **ret_content,
                                 size_t *ret_size) MUST_USE;

void object_header_free(Holdfastpb__ArchiveObject *head);

#endif
