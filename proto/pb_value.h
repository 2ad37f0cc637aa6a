/* pb_value.h: converts between our types and those of protobuf-c, without copying.
 *
 * protobuf-c's fields are not const, but packing only reads them, so const is cast away here.
 * Lifetime: that of the argument's bytes. Thread: any. */
#ifndef PROTO_PB_VALUE_H
#define PROTO_PB_VALUE_H

#include <protobuf-c/protobuf-c.h>

#include "base/slice.h"

static inline struct slice slice_of_pb(ProtobufCBinaryData bytes)
{
    return slice_of(bytes.data, bytes.len);
}

static inline ProtobufCBinaryData pb_of_slice(struct slice bytes)
{
    return (ProtobufCBinaryData){ .len = bytes.size, .data = (uint8_t *)(uintptr_t)bytes.data };
}

static inline ProtobufCBinaryData pb_of_text(const char *text)
{
    return pb_of_slice(slice_of_text(text));
}

static inline char *pb_string(const char *text)
{
    return (char *)(uintptr_t)text;
}

/* Begins the initializer of a holdfastpb message: { PB_OF(lease_rpc), .id = 1 }. */
#define PB_OF(name) .base = PROTOBUF_C_MESSAGE_INIT(&holdfastpb__##name##__descriptor)

/* A command of the log (command.proto): PB_COMMAND(TXN, txn, &request). */
#define PB_COMMAND(kind, field, request)                                                       \
    ((Holdfastpb__Command){ .base = PROTOBUF_C_MESSAGE_INIT(&holdfastpb__command__descriptor), \
                            .command_case = HOLDFASTPB__COMMAND__COMMAND_##kind,               \
                            .field = (request) })

#endif
