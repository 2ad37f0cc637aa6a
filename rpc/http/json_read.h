/* json_read.h: converts a request in proto3's JSON to a message in protobuf's wire format.
 *
 * Only the message's descriptor is needed. It accepts what etcd's gateway accepts: names of fields
 * as in the .proto file or in camelCase, numbers also as strings, enums by name or number, bytes in
 * base64 of either alphabet with or without padding. Unknown fields and unknown names of enums are
 * skipped, and null means that the field is absent. Texts of errors are etcd's too.
 *
 * Sources: protobuf's "ProtoJSON Format"; google.golang.org/protobuf/encoding/protojson for errors.
 * Owner:   the caller, of the buffer. Thread: any.
 * Bounds:  the buffer's capacity; messages nest PB_DEPTH_MAX deep, values JSON_DEPTH_MAX. Time and
 *          space grow with the text, not with its depth.
 * Types:   those of the client API: whole numbers as varints, enums, bool, string, bytes, messages.
 */
#ifndef RPC_HTTP_JSON_READ_H
#define RPC_HTTP_JSON_READ_H

#include <protobuf-c/protobuf-c.h>

#include "base/assert.h"
#include "rpc/http/json_scan.h"

/* The size of a buffer that holds the result for any text of text_bytes. */
#define JSON_WIRE_BYTES_MAX(text_bytes) (4 * (size_t)(text_bytes) + 16)

/* Converts the first value in `text`; like etcd, it ignores the rest. No value at all is the empty
 * message. False: error says why, for a status of INVALID_ARGUMENT. */
bool json_read(const ProtobufCMessageDescriptor *descriptor, struct slice text, uint8_t *to,
               size_t capacity, size_t *ret_size, char error[JSON_ERROR_BYTES]) MUST_USE;

#endif
