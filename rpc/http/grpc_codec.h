/* grpc_codec.h: encodes and decodes the small wire formats of gRPC over HTTP/2.
 *
 * Sources:  the gRPC project's PROTOCOL-HTTP2 document; RFC 7541 for header fields.
 * Thread:   any. The functions are pure, do not allocate, and accept arbitrary input (I9). */
#ifndef RPC_HTTP_GRPC_CODEC_H
#define RPC_HTTP_GRPC_CODEC_H

#include "base/slice.h"

enum {
    GRPC_PREFIX_BYTES = 5,             /* one byte of flags, four of length */
    GRPC_STATUS_TEXT_BYTES_MAX = 4096, /* percent-encoded; longer text is truncated */
    GRPC_TRAILER_BYTES_MAX = GRPC_STATUS_TEXT_BYTES_MAX + 64,
};

/* Parses "grpc-timeout": one to eight digits and a unit (H, M, S, m, u or n). Rounds up to
 * milliseconds, so a positive timeout never becomes zero. Returns false if it is malformed. */
bool grpc_timeout_parse(struct slice text, uint64_t *ret_ms);

/* Encodes "grpc-message": printable ASCII except '%' is copied, and any other byte becomes %XX.
 * Output is truncated to `capacity` without splitting an escape. Returns the size. */
size_t grpc_percent_encode(struct slice text, uint8_t *to, size_t capacity);

/* Accepts "application/grpc", optionally followed by "+proto" or parameters. */
bool grpc_content_type_is_grpc(struct slice value);

/* Splits "/package.Service/Method". Returns false if the path has another form. */
bool grpc_path_split(struct slice path, struct slice *ret_service, struct slice *ret_method);

void grpc_prefix_put(uint8_t to[GRPC_PREFIX_BYTES], uint32_t message_bytes);

/* A message prefix, which may arrive in fragments. */
struct grpc_prefix {
    uint8_t bytes[GRPC_PREFIX_BYTES];
    uint8_t count;
};

/* Consumes the missing bytes from *bytes. Returns true once the prefix is complete. */
bool grpc_prefix_take(struct grpc_prefix *p, struct slice *bytes);
uint8_t grpc_prefix_flags(const struct grpc_prefix *p);
uint32_t grpc_prefix_message_bytes(const struct grpc_prefix *p);

/* Writes the header block for a call's trailers, and returns its size. It holds grpc-status and,
 * unless empty, grpc-message, which must already be percent-encoded and at most
 * GRPC_STATUS_TEXT_BYTES_MAX long. The fields are literals without indexing (RFC 7541 §6.2.2),
 * which neither use nor change the HPACK state, so the block may be written at any time. */
size_t grpc_trailer_encode(uint32_t status, struct slice message,
                           uint8_t to[GRPC_TRAILER_BYTES_MAX]);

#endif
