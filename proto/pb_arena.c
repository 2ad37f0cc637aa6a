#include "proto/pb_arena.h"

#include "proto/pb_pack.h"

/* protobuf-c returns NULL for any failure, so the allocator records whether it was the cause. */
struct decoding {
    struct arena *arena;
    bool is_exhausted;
};

static void *decoding_alloc(void *data, size_t size)
{
    struct decoding *d = data;
    void *p = arena_alloc(d->arena, size);
    d->is_exhausted |= !p;
    return p;
}

/* Nothing to do: the arena frees everything at once. */
static void decoding_free(void *data, void *pointer)
{
    (void)data;
    (void)pointer;
}

enum pb_err pb_arena_decode(struct arena *a, const ProtobufCMessageDescriptor *descriptor,
                            struct slice bytes, uint32_t depth_max, ProtobufCMessage **ret_message)
{
    struct decoding d = { .arena = a };
    ProtobufCAllocator allocator = { decoding_alloc, decoding_free, &d };
    *ret_message = NULL;
    if (pb_depth_is_within(descriptor, bytes, depth_max))
        *ret_message = protobuf_c_message_unpack(descriptor, &allocator, bytes.size, bytes.data);
    if (*ret_message)
        return PB_OK;
    return d.is_exhausted ? PB_E_NOMEM : PB_E_MALFORMED;
}

ProtobufCMessage *pb_arena_unpack(struct arena *a, const ProtobufCMessageDescriptor *descriptor,
                                  struct slice bytes)
{
    ProtobufCMessage *message;
    return pb_arena_decode(a, descriptor, bytes, PB_DEPTH_MAX, &message) == PB_OK ? message : NULL;
}

/* Returns the submessages in a field. An absent one may be NULL. */
static ProtobufCMessage *const *submessages_of(const ProtobufCMessage *message,
                                               const ProtobufCFieldDescriptor *field,
                                               size_t *ret_count)
{
    const void *member = (const char *)message + field->offset;
    const void *quantifier = (const char *)message + field->quantifier_offset;
    if (field->label == PROTOBUF_C_LABEL_REPEATED) {
        *ret_count = *(const size_t *)quantifier;
        return *(ProtobufCMessage * *const *)member;
    }
    bool is_oneof = field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF;
    *ret_count = !is_oneof || *(const uint32_t *)quantifier == field->id;
    return member;
}

bool pb_can_be_repacked(const ProtobufCMessage *message)
{
    for (unsigned i = 0; i < message->n_unknown_fields; i++) {
        if (message->unknown_fields[i].tag == 0)
            return false;
    }
    for (unsigned i = 0; i < message->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &message->descriptor->fields[i];
        if (field->type != PROTOBUF_C_TYPE_MESSAGE)
            continue;
        size_t count;
        ProtobufCMessage *const *inner = submessages_of(message, field, &count);
        for (size_t k = 0; k < count; k++) {
            if (inner[k] && !pb_can_be_repacked(inner[k]))
                return false;
        }
    }
    return true;
}

bool pb_arena_pack(struct arena *a, const ProtobufCMessage *message, struct slice *ret_bytes)
{
    size_t size = protobuf_c_message_get_packed_size(message);
    uint8_t *to = arena_alloc(a, size);
    if (!to)
        return false;
    pb_pack(message, size, to);
    *ret_bytes = slice_of(to, size);
    return true;
}
