#include "proto/pb_pack.h"

#include <string.h>

#include "base/assert.h"
#include "base/varint.h"
#include "command.pb-c.h"

/* In a smaller message, protobuf-c's moves cost less than avoiding them. */
enum { PREPEND_BYTES_MIN = 512 };

/* These types have only submessages, and bool and int64 fields with implicit presence. */
static bool can_nest(const ProtobufCMessageDescriptor *type)
{
    return type == &etcdserverpb__txn_response__descriptor ||
           type == &etcdserverpb__response_op__descriptor ||
           type == &etcdserverpb__txn_request__descriptor ||
           type == &etcdserverpb__request_op__descriptor ||
           type == &etcdserverpb__range_response__descriptor ||
           type == &etcdserverpb__put_response__descriptor ||
           type == &etcdserverpb__delete_range_response__descriptor ||
           type == &holdfastpb__replay__descriptor || type == &holdfastpb__command__descriptor;
}

/* Each of the following functions writes just before `end` and returns the start of its output. */

static uint8_t *message_prepend(uint8_t *end, const ProtobufCMessage *message);

static uint8_t *varint_prepend(uint8_t *end, uint64_t number)
{
    uint8_t *begin = end - varint_size(number);
    varint_put(begin, number);
    return begin;
}

static uint8_t *tag_prepend(uint8_t *end, uint32_t id, ProtobufCWireType type)
{
    return varint_prepend(end, (uint64_t)id << 3 | type);
}

static uint8_t *submessage_prepend(uint8_t *end, uint32_t id, const ProtobufCMessage *message)
{
    uint8_t *begin = message ? message_prepend(end, message) : end;
    begin = varint_prepend(begin, (uint64_t)(end - begin));
    return tag_prepend(begin, id, PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED);
}

static uint8_t *number_prepend(uint8_t *end, const ProtobufCFieldDescriptor *field,
                               const void *member)
{
    bool is_bool = field->type == PROTOBUF_C_TYPE_BOOL;
    ASSERT(field->label == PROTOBUF_C_LABEL_NONE && !(field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF));
    ASSERT(is_bool || field->type == PROTOBUF_C_TYPE_INT64);
    int64_t number = is_bool ? *(const protobuf_c_boolean *)member != 0 : *(const int64_t *)member;
    if (number == 0)
        return end;
    end = varint_prepend(end, (uint64_t)number);
    return tag_prepend(end, field->id, PROTOBUF_C_WIRE_TYPE_VARINT);
}

static uint8_t *field_prepend(uint8_t *end, const ProtobufCMessage *message,
                              const ProtobufCFieldDescriptor *field)
{
    const void *member = (const char *)message + field->offset;
    const void *quantifier = (const char *)message + field->quantifier_offset;
    if (field->type != PROTOBUF_C_TYPE_MESSAGE)
        return number_prepend(end, field, member);
    if (field->label == PROTOBUF_C_LABEL_REPEATED) {
        ProtobufCMessage *const *list = *(ProtobufCMessage * *const *)member;
        for (size_t i = *(const size_t *)quantifier; i > 0; i--)
            end = submessage_prepend(end, field->id, list[i - 1]);
        return end;
    }
    if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) && *(const uint32_t *)quantifier != field->id)
        return end;
    const ProtobufCMessage *inner = *(ProtobufCMessage *const *)member;
    return inner ? submessage_prepend(end, field->id, inner) : end;
}

static uint8_t *message_prepend(uint8_t *end, const ProtobufCMessage *message)
{
    if (!can_nest(message->descriptor)) {
        end -= protobuf_c_message_get_packed_size(message);
        protobuf_c_message_pack(message, end);
        return end;
    }
    for (unsigned i = message->n_unknown_fields; i > 0; i--) {
        const ProtobufCMessageUnknownField *unknown = &message->unknown_fields[i - 1];
        end -= unknown->len;
        memcpy(end, unknown->data, unknown->len);
        end = tag_prepend(end, unknown->tag, unknown->wire_type);
    }
    for (unsigned i = message->descriptor->n_fields; i > 0; i--)
        end = field_prepend(end, message, &message->descriptor->fields[i - 1]);
    return end;
}

void pb_pack(const ProtobufCMessage *message, size_t size, uint8_t *to)
{
    if (size < PREPEND_BYTES_MIN || !can_nest(message->descriptor)) {
        protobuf_c_message_pack(message, to);
        return;
    }
    const uint8_t *begin = message_prepend(to + size, message);
    ASSERT(begin == to);
}
