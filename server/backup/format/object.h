/* object.h: the form of the archive's objects: a sealed file (sealed.h) whose header, a message of
 * proto/archive.proto, says what it is.
 *
 * `keys` encrypt, decrypt, sign and check signatures, as far as there are such keys; NULL is none.
 *
 * Thread:   any; no state.
 * Bounds:   OBJECT_CONTENT_BYTES_MAX. Memory: the object, its content, and what sealed.h needs.
 * Errors:   as in sealed.h. */
#ifndef SERVER_BACKUP_FORMAT_OBJECT_H
#define SERVER_BACKUP_FORMAT_OBJECT_H

#include "archive.pb-c.h"
#include "server/backup/format/keys.h"

/* A single entry of the log may have half as much. */
#define OBJECT_CONTENT_BYTES_MAX ((uint64_t)2 << 30)

/* The largest stored size of an object with this much content. Framing adds far less than 1/64. */
#define OBJECT_STORED_BYTES(content_bytes) \
    (SEALED_FIRST_BYTES + (content_bytes) + (content_bytes) / 64)

typedef Holdfastpb__ArchiveObject__ObjectCase object_kind;

/* The content is the parts, one after the other. The caller frees *ret_bytes. False: no memory. */
bool object_pack(const struct backup_keys *keys, const Holdfastpb__ArchiveObject *head,
                 const struct slice *parts, size_t part_count, uint8_t **ret_bytes,
                 size_t *ret_size) MUST_USE;

/* Reads the head from the first SEALED_FIRST_BYTES of an object, or all of a shorter one. The
 * caller frees *ret_head. */
enum sealed_err object_head(const struct backup_keys *keys, struct slice first_bytes,
                            object_kind kind, Holdfastpb__ArchiveObject **ret_head) MUST_USE;

/* Reads a whole object, whose content has at most size_max bytes. The caller frees *ret_head and
 * *ret_content, which is not NULL. */
enum sealed_err object_unpack(const struct backup_keys *keys, struct slice bytes, object_kind kind,
                              uint64_t size_max, Holdfastpb__ArchiveObject **ret_head,
                              uint8_t **ret_content, size_t *ret_size) MUST_USE;

void object_head_free(Holdfastpb__ArchiveObject *head);

#endif
