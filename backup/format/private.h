/* private.h: a header field that only the backup's recipients can read.
 *
 * Headers are not encrypted, so nothing that depends on the content of keys or values may appear
 * there. That includes hashes, against which guesses can be tested. An object that is read by its
 * header alone keeps such data in a private field: a small, uncompressed age file, which the
 * header's signature covers. Without recipients, the field is plaintext.
 *
 * Thread:   any; no state.
 * Bounds:   the plaintext has a fixed size of at most PRIVATE_BYTES_MAX (ASSERT).
 * Errors:   as in container.h. */
#ifndef BACKUP_FORMAT_PRIVATE_H
#define BACKUP_FORMAT_PRIVATE_H

#include <protobuf-c/protobuf-c.h>

#include "backup/format/keys.h"

enum { PRIVATE_BYTES_MAX = 256 };

/* The caller frees ret_field->data. Returns false if out of memory. */
bool private_pack(const struct backup_keys *keys, struct slice plain,
                  ProtobufCBinaryData *ret_field) MUST_USE;

/* Writes exactly `size` bytes. Returns CONTAINER_E_NO_KEY if the keys cannot decrypt the field, as
 * is the case on members. */
enum container_err private_unpack(const struct backup_keys *keys, ProtobufCBinaryData field,
                                  uint8_t *to, size_t size) MUST_USE;

/* Likewise for a state hash. A reader that cannot decrypt it gets 0, which means "unknown". */
bool private_hash_pack(const struct backup_keys *keys, uint64_t hash,
                       ProtobufCBinaryData *ret_field) MUST_USE;
enum container_err private_hash_unpack(const struct backup_keys *keys, ProtobufCBinaryData field,
                                       uint64_t *ret_hash) MUST_USE;

#endif
