/* Prints messages as Go's encoding/json prints etcd's generated structs, by walking protobuf-c's
 * message descriptors. Field names come from the .proto files; zero-valued fields are omitted. */
#include <inttypes.h>
#include <string.h>

#include "base/assert.h"
#include "tools/ctl/cli/show.h"
#include "tools/ctl/cli/text.h"

struct json {
    FILE *out;
    bool hex_ids;               /* with --hex, for member and cluster IDs */
    ctl_json_filter_fn *filter; /* NULL: print all fields */
};

/* The value of a field of any type. */
union value {
    int32_t i32;
    int64_t i64;
    uint32_t u32;
    uint64_t u64;
    protobuf_c_boolean boolean;
    int enumerated;
    char *text;
    ProtobufCBinaryData bytes;
    ProtobufCMessage *message;
};

static size_t value_size(ProtobufCType type)
{
    switch (type) {
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_SINT64:
    case PROTOBUF_C_TYPE_SFIXED64:
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_FIXED64:
    case PROTOBUF_C_TYPE_DOUBLE:
        return sizeof(uint64_t);
    case PROTOBUF_C_TYPE_BOOL:
        return sizeof(protobuf_c_boolean);
    case PROTOBUF_C_TYPE_STRING:
    case PROTOBUF_C_TYPE_MESSAGE:
        return sizeof(void *);
    case PROTOBUF_C_TYPE_BYTES:
        return sizeof(ProtobufCBinaryData);
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_SINT32:
    case PROTOBUF_C_TYPE_SFIXED32:
    case PROTOBUF_C_TYPE_UINT32:
    case PROTOBUF_C_TYPE_FIXED32:
    case PROTOBUF_C_TYPE_FLOAT:
    case PROTOBUF_C_TYPE_ENUM:
        return sizeof(uint32_t);
    }
    return 0;
}

static union value value_read(const ProtobufCFieldDescriptor *field, const uint8_t *at)
{
    union value value = { .bytes = { 0 } };
    memcpy(&value, at, value_size(field->type));
    return value;
}

static bool value_is_zero(const ProtobufCFieldDescriptor *field, const union value *value)
{
    static const union value zero = { .bytes = { 0 } };
    if (field->type == PROTOBUF_C_TYPE_STRING)
        return value->text == NULL || value->text[0] == '\0';
    if (field->type == PROTOBUF_C_TYPE_BYTES)
        return value->bytes.len == 0;
    return memcmp(value, &zero, value_size(field->type)) == 0;
}

static bool is_id(const char *name)
{
    return strcmp(name, "cluster_id") == 0 || strcmp(name, "member_id") == 0 ||
           strcmp(name, "ID") == 0;
}

static void print_message(const struct json *json, const ProtobufCMessage *message);

static void print_value(const struct json *json, const ProtobufCFieldDescriptor *field,
                        const union value *value)
{
    if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
        print_message(json, value->message);
    } else if (field->type == PROTOBUF_C_TYPE_STRING) {
        text_print_json(json->out, slice_of_text(value->text));
    } else if (field->type == PROTOBUF_C_TYPE_BYTES) {
        fputc('"', json->out);
        text_print_base64(json->out, slice_of_pb(value->bytes));
        fputc('"', json->out);
    } else if (field->type == PROTOBUF_C_TYPE_BOOL) {
        fputs(value->boolean ? "true" : "false", json->out);
    } else if (field->type == PROTOBUF_C_TYPE_UINT64) {
        fprintf(json->out, json->hex_ids && is_id(field->name) ? "\"%" PRIx64 "\"" : "%" PRIu64,
                value->u64);
    } else if (field->type == PROTOBUF_C_TYPE_INT64) {
        fprintf(json->out, "%" PRId64, value->i64);
    } else if (field->type == PROTOBUF_C_TYPE_UINT32) {
        fprintf(json->out, "%" PRIu32, value->u32);
    } else {
        ASSERT(field->type == PROTOBUF_C_TYPE_ENUM); /* etcd's messages use no other types */
        fprintf(json->out, "%d", value->enumerated);
    }
}

static void print_list(const struct json *json, const ProtobufCFieldDescriptor *field,
                       const uint8_t *items, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        union value value = value_read(field, items + i * value_size(field->type));
        fputc(i == 0 ? '[' : ',', json->out);
        print_value(json, field, &value);
    }
    fputc(']', json->out);
}

/* Returns true if the field is the selected member of a oneof, a non-empty list or a nonzero
 * value. */
static bool field_is_set(const ProtobufCFieldDescriptor *field, const uint8_t *message)
{
    union value value = value_read(field, message + field->offset);
    if (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) {
        uint32_t chosen = 0;
        memcpy(&chosen, message + field->quantifier_offset, sizeof chosen);
        return chosen == field->id;
    }
    if (field->label == PROTOBUF_C_LABEL_REPEATED) {
        size_t count = 0;
        memcpy(&count, message + field->quantifier_offset, sizeof count);
        return count > 0;
    }
    return !value_is_zero(field, &value);
}

static void print_fields(const struct json *json, const ProtobufCMessage *message)
{
    const uint8_t *bytes = (const uint8_t *)message;
    const char *separator = "";
    for (unsigned i = 0; i < message->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &message->descriptor->fields[i];
        if (!field_is_set(field, bytes) ||
            (json->filter && !json->filter(message->descriptor, field)))
            continue;
        fprintf(json->out, "%s\"%s\":", separator, field->name);
        separator = ",";
        if (field->label == PROTOBUF_C_LABEL_REPEATED) {
            size_t count = 0;
            const uint8_t *items = NULL;
            memcpy(&count, bytes + field->quantifier_offset, sizeof count);
            memcpy(&items, bytes + field->offset, sizeof items);
            print_list(json, field, items, count);
        } else {
            union value value = value_read(field, bytes + field->offset);
            print_value(json, field, &value);
        }
    }
}

static void print_message(const struct json *json, const ProtobufCMessage *message)
{
    /* Go nests each response of a transaction in a field named after the oneof. */
    bool is_union = message->descriptor == &etcdserverpb__response_op__descriptor;
    fputs(is_union ? "{\"Response\":{" : "{", json->out);
    print_fields(json, message);
    fputs(is_union ? "}}" : "}", json->out);
}

void ctl_json_message(const struct ctl *ctl, const ProtobufCMessage *message)
{
    print_message(&(struct json){ .out = ctl->out }, message);
}

void ctl_json_fields(const struct ctl *ctl, const ProtobufCMessage *message)
{
    print_fields(&(struct json){ .out = ctl->out }, message);
}

void ctl_json_filtered(FILE *out, const ProtobufCMessage *message, ctl_json_filter_fn *filter)
{
    print_message(&(struct json){ .out = out, .filter = filter }, message);
}

void ctl_show_json(const struct ctl *ctl, const void *message)
{
    ctl_json_message(ctl, message);
    fputc('\n', ctl->out);
}

void ctl_show_json_ids(const struct ctl *ctl, const void *message)
{
    print_message(&(struct json){ .out = ctl->out, .hex_ids = ctl->hex }, message);
    fputc('\n', ctl->out);
}
