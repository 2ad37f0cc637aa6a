/* entry.h: the envelope around every log entry. The journal, append messages and the log store all
 * use the same encoding.
 *
 *   offset size
 *        0    8  checksum of the header from byte 8 to header_bytes
 *        8    1  format version, 2
 *        9    1  type, enum raft_entry_type; plus 0x80 if the header has a password epoch
 *       10    2  header_bytes: the offset of the payload
 *       12    8  checksum of the payload
 *       20    8  request ID, which identifies the waiting request; 0: none. It is a large random
 *                number, so a varint would be longer
 *       28    -  canonical varints (base/varint.h): payload_bytes; index; term; the leader's wall
 *                clock in Unix ms, for point-in-time recovery, no input to the state; the auth
 *                revision at which the request was authorized; the password epoch, if nonzero
 *        -    -  user name (at most ENTRY_USER_BYTES_MAX bytes), then the payload
 *
 * A typical unauthenticated put has a 42-byte header. Integers are little-endian. The first 12
 * bytes are the same in all future formats, so that a newer format can be distinguished from
 * corruption. The header can be stored and verified without the payload, as repair does.
 * Thread: any; stateless. */
#ifndef PROTO_ENTRY_H
#define PROTO_ENTRY_H

#include "base/assert.h"
#include "base/error.h"
#include "raft/types.h"

enum {
    ENTRY_FORMAT = 2,
    ENTRY_USER_BYTES_MAX = 1024,
    ENTRY_PAYLOAD_BYTES_MAX = 1 << 30,
    /* the longest header has six varints and a full user name */
    ENTRY_HEADER_BYTES_MIN = 33,
    ENTRY_HEADER_BYTES_MAX = 83 + ENTRY_USER_BYTES_MAX,
};

struct entry_header {
    enum raft_entry_type type;
    struct raft_pos pos;
    uint64_t request_id;
    uint64_t wall_ms;
    uint64_t auth_revision;
    uint64_t password_epoch; /* of the user's token (state/keyspace/access.h); 0: no token */
    struct slice user;       /* a view into the encoded bytes after decoding */
    uint32_t payload_bytes;
};

#define ENTRY_ERRORS(X)                                                                   \
    X(ENTRY_OK, "ok")                                                                     \
    X(ENTRY_E_TRUNCATED, "log entry is truncated")                                        \
    X(ENTRY_E_VERSION, "unknown log entry format version; this node may need an upgrade") \
    X(ENTRY_E_TYPE, "unknown log entry type; this node may need an upgrade")              \
    X(ENTRY_E_CHECKSUM, "log entry checksum mismatch")                                    \
    X(ENTRY_E_BOUNDS, "log entry has an invalid length")

enum entry_err { ENTRY_ERRORS(ERROR_CONSTANT) };

const char *entry_strerror(enum entry_err err);

/* Returns the size of the entry that entry_finalize produces: header, user name and payload. All
 * fields of the header must already be set. */
size_t entry_size_bytes(const struct entry_header *header);

/* Returns the offset of the payload in the entry. All fields of the header must already be set. */
size_t entry_payload_offset(const struct entry_header *header);

/* Writes the header and its checksums in front of the payload, which must already be at
 * entry_payload_offset. Asserts the bounds above, so the caller must validate its input. */
void entry_finalize(uint8_t *buffer, const struct entry_header *header);

/* Returns the payload of a previously decoded entry, without verifying it again. */
struct slice entry_payload(struct slice entry);

/* Decodes and verifies the first entry in `in`, which may hold more. On success, *ret_size is the
 * entry's length and *ret_payload points to its payload. A varint that is overlong or runs past the
 * header yields ENTRY_E_BOUNDS. */
enum entry_err entry_decode(struct slice in, struct entry_header *ret_header,
                            struct slice *ret_payload, size_t *ret_size) MUST_USE;

#endif
