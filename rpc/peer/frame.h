/* frame.h: the header of every frame sent between members.
 *
 *   offset size
 *        0    4  magic "HFPF"
 *        4    2  protocol version, PEER_PROTOCOL_VERSION
 *        6    2  zero
 *        8    4  head_bytes: an encoded holdfastpb.PeerMessage
 *       12    4  attachment_bytes: log entries or a command, in the log format
 *       16    8  checksum of bytes 0-15
 *       24    8  checksum of head and attachment, seeded with the header checksum
 *       32    -  head, then attachment
 *
 * Integers are little-endian. The header has its own checksum so that lengths are verified before
 * any memory is allocated for them. A frame with neither head nor attachment is a ping or a ping
 * reply.
 *
 * Thread: any; stateless. */
#ifndef RPC_PEER_FRAME_H
#define RPC_PEER_FRAME_H

#include "base/assert.h"
#include "base/error.h"
#include "base/slice.h"

enum { PEER_FRAME_HEADER_BYTES = 32, PEER_FRAME_HEAD_BYTES_MAX = 1 << 16 };

struct peer_frame {
    uint32_t head_bytes;
    uint32_t attachment_bytes;
    uint64_t body_checksum;
    uint64_t header_checksum;
};

#define PEER_FRAME_ERRORS(X)                                                   \
    X(PEER_FRAME_OK, "ok")                                                     \
    X(PEER_FRAME_E_MAGIC, "not a peer protocol frame")                         \
    X(PEER_FRAME_E_VERSION,                                                    \
      "unknown peer protocol version; do both nodes run compatible releases?") \
    X(PEER_FRAME_E_CHECKSUM, "frame checksum mismatch")                        \
    X(PEER_FRAME_E_BOUNDS, "frame length out of bounds")

enum peer_frame_err { PEER_FRAME_ERRORS(ERROR_CONSTANT) };

const char *peer_frame_strerror(enum peer_frame_err err);

/* Writes the header of a frame whose head and attachment are already in place. */
void peer_frame_finalize(uint8_t *frame, uint32_t head_bytes, uint32_t attachment_bytes);

/* Decodes the PEER_FRAME_HEADER_BYTES at `header`. frame_bytes_max limits the whole frame. */
enum peer_frame_err peer_frame_decode(const uint8_t *header, uint32_t frame_bytes_max,
                                      struct peer_frame *ret_frame) MUST_USE;

/* `body` is the head followed by the attachment. */
bool peer_frame_body_is_intact(const struct peer_frame *frame, struct slice body);

#endif
