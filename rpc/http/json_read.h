/* json_read.h: converts a proto3 JSON request to the protobuf wire format.
 *
 * It needs only the message's descriptor, and accepts what etcd's gateway accepts: field names as
 * in the .proto file or in camelCase, quoted numbers, enums by name or number, and bytes in either
 * base64 alphabet with or without padding. Unknown fields and enum names are skipped, and null
 * means that the field is absent. The error texts also match etcd's.
 *
 * Sources:  protobuf's "ProtoJSON Format"; google.golang.org/protobuf/encoding/protojson for
 *           errors.
 * Owner:    the caller owns the buffer.
 * Thread:   any.
 * Bounds:   the buffer's capacity. Messages nest up to PB_DEPTH_MAX and values up to
 *           JSON_DEPTH_MAX. Time and space depend on the length of the text, not on its depth.
 * Types:    those of the client API: varint integers, enums, bool, string, bytes and messages. */
#ifndef RPC_HTTP_JSON_READ_H
#define RPC_HTTP_JSON_READ_H

#include <protobuf-c/protobuf-c.h>

#include "base/assert.h"
#include "rpc/http/json_scan.h"

/* A buffer size that is sufficient for any input of text_bytes. */
#define JSON_WIRE_BYTES_MAX(text_bytes) (4 * (size_t)(text_bytes) + 16)

/* Converts the first value in `text` and, like etcd, ignores the rest. Empty input yields an empty
 * message. On failure, returns false with an INVALID_ARGUMENT status text in `error`. */
bool json_read(const ProtobufCMessageDescriptor *descriptor, struct slice text, uint8_t *to,
               size_t capacity, size_t *ret_size, char error[JSON_ERROR_BYTES]) MUST_USE;

#endif
