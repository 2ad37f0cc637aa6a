#include "backup/repository/json.h"

#include "cloud.pb-c.h"
#include "rpc/http/json_read.h"

const void *json_unpack(struct arena *ret_arena, const ProtobufCMessageDescriptor *type,
                        struct slice text)
{
    char ignored[JSON_ERROR_BYTES];
    size_t size, capacity = JSON_WIRE_BYTES_MAX(text.size);
    arena_init(ret_arena, 4 * capacity + (1 << 20));
    uint8_t *wire = arena_alloc(ret_arena, capacity);
    if (text.size == 0 || wire == NULL || !json_read(type, text, wire, capacity, &size, ignored))
        return NULL;
    return pb_arena_unpack(ret_arena, type, slice_of(wire, size));
}

const char *json_string_find(struct arena *ret_arena, struct slice text, const char *name)
{
    ProtobufCMessageDescriptor type = holdfastpb__json_string__descriptor;
    ProtobufCFieldDescriptor field = type.fields[0];
    field.name = name;
    type.fields = &field;
    const Holdfastpb__JsonString *m = json_unpack(ret_arena, &type, text);
    return m != nullptr ? m->value : "";
}
