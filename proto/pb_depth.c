/* Apart from pb_arena.c, so that libholdfast can link it without the messages of the log. */
#include "proto/pb_arena.h"

static bool has_submessages(const ProtobufCMessageDescriptor *descriptor)
{
    for (unsigned i = 0; i < descriptor->n_fields; i++) {
        if (descriptor->fields[i].type == PROTOBUF_C_TYPE_MESSAGE)
            return true;
    }
    return false;
}

/* Advances *at past a varint. Returns false if it runs past `end` or exceeds bytes_max bytes. */
static bool varint_take(const uint8_t **at, const uint8_t *end, unsigned bytes_max,
                        uint64_t *ret_number)
{
    uint64_t number = 0;
    for (unsigned i = 0; i < bytes_max && *at < end; i++) {
        uint8_t byte = *(*at)++;
        number |= (uint64_t)(byte & 0x7f) << (7 * i);
        if (byte < 0x80) {
            *ret_number = number;
            return true;
        }
    }
    return false;
}

/* Reads one field's number and contents. It accepts nothing that protobuf-c rejects, so a message
 * that passes has exactly the nesting seen here. */
static bool field_take(const uint8_t **at, const uint8_t *end, uint32_t *ret_number,
                       struct slice *ret_bytes)
{
    enum { VARINT = 0, FIXED64 = 1, LENGTH_DELIMITED = 2, FIXED32 = 5 };
    uint64_t tag;
    uint64_t size = 0;
    if (!varint_take(at, end, 5, &tag))
        return false;
    *ret_number = (uint32_t)(tag >> 3);
    *ret_bytes = slice_of(NULL, 0);
    switch (tag & 7) {
    case VARINT:
        return varint_take(at, end, 10, &size);
    case FIXED64:
        size = 8;
        break;
    case FIXED32:
        size = 4;
        break;
    case LENGTH_DELIMITED:
        if (!varint_take(at, end, 5, &size))
            return false;
        break;
    default: /* groups, which protobuf-c does not support either */
        return false;
    }
    if (size > (uint64_t)(end - *at))
        return false;
    if ((tag & 7) == LENGTH_DELIMITED)
        *ret_bytes = slice_of(*at, (size_t)size);
    *at += size;
    return true;
}

bool pb_depth_is_within(const ProtobufCMessageDescriptor *descriptor, struct slice bytes,
                        uint32_t depth_max)
{
    struct {
        const ProtobufCMessageDescriptor *descriptor;
        const uint8_t *end;
    } levels[PB_LOG_DEPTH_MAX];
    ASSERT(depth_max > 0 && depth_max <= PB_LOG_DEPTH_MAX);
    if (bytes.size == 0 || !has_submessages(descriptor))
        return true;
    uint32_t depth = 0; /* of the current message; the outermost one is at 1 */
    levels[0].descriptor = descriptor;
    levels[0].end = bytes.data + bytes.size;
    for (const uint8_t *at = bytes.data;;) {
        while (at == levels[depth].end) {
            if (depth-- == 0)
                return true;
        }
        uint32_t number;
        struct slice field;
        if (!field_take(&at, levels[depth].end, &number, &field))
            return false;
        const ProtobufCFieldDescriptor *known =
            protobuf_c_message_descriptor_get_field(levels[depth].descriptor, number);
        if (!field.data || !known || known->type != PROTOBUF_C_TYPE_MESSAGE)
            continue;
        if (depth + 2 > depth_max)
            return false;
        if (!has_submessages(known->descriptor))
            continue;
        levels[++depth].descriptor = known->descriptor;
        levels[depth].end = at;
        at = field.data;
    }
}

bool pb_strings_have_nul(const ProtobufCMessageDescriptor *descriptor, struct slice bytes)
{
    const uint8_t *at = bytes.data;
    uint32_t number;
    struct slice field;
    while (bytes.size > 0 && field_take(&at, bytes.data + bytes.size, &number, &field)) {
        const ProtobufCFieldDescriptor *known =
            protobuf_c_message_descriptor_get_field(descriptor, number);
        if (known && known->type == PROTOBUF_C_TYPE_STRING && field.size > 0 &&
            memchr(field.data, '\0', field.size))
            return true;
    }
    return false;
}
