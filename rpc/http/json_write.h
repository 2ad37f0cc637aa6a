/* json_write.h: converts a message in protobuf's wire format to proto3's JSON, a piece at a time.
 *
 * An answer may have hundreds of megabytes, so it is never decoded into memory as a whole: the
 * writer walks over its bytes, stops anywhere when there is no room, and goes on later.
 *
 * The output is that of etcd's gateway: names as in the .proto file, 64-bit numbers as strings,
 * enums by name, bytes in base64, and no field that has its default value, except in a oneof.
 *
 * Sources: protobuf's "ProtoJSON Format".
 * Owner:   the caller, of the writer and of the message's bytes. Thread: any.
 * Bounds:  messages nest JSON_WRITE_DEPTH_MAX deep; a step writes at most JSON_STEP_BYTES.
 * Types:   as in json_read.h. */
#ifndef RPC_HTTP_JSON_WRITE_H
#define RPC_HTTP_JSON_WRITE_H

#include <protobuf-c/protobuf-c.h>

#include "base/buffer.h"
#include "proto/pb_arena.h"

enum {
    JSON_WRITE_DEPTH_MAX = PB_DEPTH_MAX,
    JSON_NAME_BYTES = 64, /* for the name of a field or an enum, with its punctuation */
    JSON_STEP_BYTES = 2 * JSON_NAME_BYTES + 8,
};

struct json_level {
    const ProtobufCMessageDescriptor *descriptor;
    const uint8_t *end;
    uint32_t list_id; /* of the field whose list is open; 0: none */
    bool list_is_empty;
    bool is_empty; /* no field was written so far */
};

struct json_write {
    const uint8_t *at;
    uint32_t depth; /* open levels; 0: the message is complete */
    bool has_begun;
    bool is_bad; /* the bytes are not a valid message */
    /* A string, bytes or packed numbers, half written: */
    const ProtobufCFieldDescriptor *field; /* NULL: none */
    const uint8_t *field_end;
    struct json_level levels[JSON_WRITE_DEPTH_MAX];
};

/* The message's bytes must not change until it is complete. */
void json_write_begin(struct json_write *w, const ProtobufCMessageDescriptor *descriptor,
                      struct slice message);

/* Appends to `out` until the message is complete or less than JSON_STEP_BYTES of space is left. The
 * step that completes the message leaves space for a few closing characters. */
void json_write(struct json_write *w, struct buffer *out);

static inline bool json_write_is_done(const struct json_write *w)
{
    return w->depth == 0 || w->is_bad;
}

/* Appends the string with its quotes. That takes up to 6 bytes for each byte of the text, and 2
 * more. */
void json_write_string(struct buffer *out, struct slice text);

#endif
