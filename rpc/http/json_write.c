#include "rpc/http/json_write.h"

#include <inttypes.h>

#include "base/base64.h"
#include "base/bytes.h"
#include "base/escape.h"
#include "base/varint.h"

void json_write_begin(struct json_write *w, const ProtobufCMessageDescriptor *descriptor,
                      struct slice message)
{
    w->at = message.data;
    w->depth = 1;
    w->has_begun = false;
    w->is_bad = false;
    w->field = NULL;
    w->levels[0] = (struct json_level){ .descriptor = descriptor,
                                        .end = message.data + message.size,
                                        .is_empty = true };
}

static struct json_level *top(struct json_write *w)
{
    return &w->levels[w->depth - 1];
}

/* ---- numbers ---- */

static void put_number(struct buffer *out, const ProtobufCFieldDescriptor *field, uint64_t number)
{
    const ProtobufCEnumValue *value = NULL;
    if (field->type == PROTOBUF_C_TYPE_ENUM)
        value = protobuf_c_enum_descriptor_get_value(field->descriptor, (int)number);
    if (value)
        buffer_add_format(out, "\"%s\"", value->name);
    else if (field->type == PROTOBUF_C_TYPE_INT64)
        buffer_add_format(out, "\"%" PRId64 "\"", (int64_t)number);
    else if (field->type == PROTOBUF_C_TYPE_UINT64 || field->type == PROTOBUF_C_TYPE_FIXED64)
        buffer_add_format(out, "\"%" PRIu64 "\"", number);
    else if (field->type == PROTOBUF_C_TYPE_UINT32)
        buffer_add_format(out, "%" PRIu32, (uint32_t)number);
    else if (field->type == PROTOBUF_C_TYPE_BOOL)
        buffer_add_text(out, number ? "true" : "false");
    else
        buffer_add_format(out, "%" PRId32, (int32_t)number);
}

/* ---- fields ---- */

static bool is_number(const ProtobufCFieldDescriptor *field)
{
    return field->type != PROTOBUF_C_TYPE_MESSAGE && field->type != PROTOBUF_C_TYPE_STRING &&
           field->type != PROTOBUF_C_TYPE_BYTES;
}

static void element_begin(struct json_level *level, struct buffer *out)
{
    if (level->list_id != 0 && !level->list_is_empty)
        buffer_add_byte(out, ',');
    level->list_is_empty = false;
}

/* Writes everything that comes before the field's value. */
static void field_begin(struct json_level *level, const ProtobufCFieldDescriptor *field,
                        struct buffer *out)
{
    if (level->list_id == field->id)
        return;
    if (level->list_id != 0)
        buffer_add_byte(out, ']');
    if (!level->is_empty)
        buffer_add_byte(out, ',');
    bool is_list = field->label == PROTOBUF_C_LABEL_REPEATED;
    buffer_add_format(out, "\"%s\":%s", field->name, is_list ? "[" : "");
    level->is_empty = false;
    level->list_id = is_list ? field->id : 0;
    level->list_is_empty = true;
}

static void level_end(struct json_write *w, struct buffer *out)
{
    if (top(w)->list_id != 0)
        buffer_add_byte(out, ']');
    buffer_add_byte(out, '}');
    w->depth--;
}

static void message_begin(struct json_write *w, const ProtobufCFieldDescriptor *field, size_t size,
                          struct buffer *out)
{
    if (w->depth == JSON_WRITE_DEPTH_MAX) {
        w->is_bad = true;
        return;
    }
    buffer_add_byte(out, '{');
    w->levels[w->depth++] = (struct json_level){ .descriptor = field->descriptor,
                                                 .end = w->at + size,
                                                 .is_empty = true };
}

/* Writes as much of the current string, bytes or packed field as fits. */
static void field_continue(struct json_write *w, struct buffer *out)
{
    enum { UNIT_BYTES_MAX = 8 }; /* one character or base64 group, plus the closing quote */
    const ProtobufCFieldDescriptor *field = w->field;
    struct slice left = slice_of(w->at, (size_t)(w->field_end - w->at));
    if (is_number(field)) {
        uint64_t number = 0;
        w->at = varint_get(w->at, w->field_end, &number);
        w->is_bad = !w->at;
        w->field = w->at == w->field_end ? NULL : field;
        element_begin(top(w), out);
        put_number(out, field, number);
        return;
    }
    while (left.size > 0 && buffer_space(out) >= UNIT_BYTES_MAX) {
        if (field->type == PROTOBUF_C_TYPE_STRING) {
            escape_json_character(out, &left);
            continue;
        }
        size_t fitting = (buffer_space(out) - 1) / 4 * 3;
        size_t size = left.size < fitting ? left.size : fitting;
        base64_add(out, slice_of(left.data, size), BASE64_STANDARD);
        left = slice_of(left.data + size, left.size - size);
    }
    w->at = left.data;
    if (left.size == 0) {
        buffer_add_byte(out, '"');
        w->field = NULL;
    }
}

/* Default values are omitted, except in a oneof, where presence shows which field is set. */
static bool is_omitted(const ProtobufCFieldDescriptor *field, uint64_t number_or_size,
                       bool has_size)
{
    if (number_or_size != 0 || field->type == PROTOBUF_C_TYPE_MESSAGE)
        return false;
    if (field->label == PROTOBUF_C_LABEL_REPEATED)
        return has_size && is_number(field); /* an empty packed field */
    return !(field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF);
}

enum { VARINT = 0, FIXED64 = 1, LENGTH_DELIMITED = 2 };

/* Reads what follows a tag. Returns the position after it, or NULL if it is invalid. */
static const uint8_t *number_get(const uint8_t *at, const uint8_t *end, uint64_t tag,
                                 uint64_t *ret_number)
{
    if ((tag & 7) == VARINT || (tag & 7) == LENGTH_DELIMITED)
        return varint_get(at, end, ret_number);
    if ((tag & 7) != FIXED64 || end - at < 8)
        return NULL;
    *ret_number = get_le64(at);
    return at + 8;
}

static void next_field(struct json_write *w, struct buffer *out)
{
    struct json_level *level = top(w);
    uint64_t tag = 0;
    uint64_t number = 0; /* or the size of the bytes that follow */
    w->at = varint_get(w->at, level->end, &tag);
    const uint8_t *after = w->at ? number_get(w->at, level->end, tag, &number) : NULL;
    bool has_size = (tag & 7) == LENGTH_DELIMITED;
    if (!after || (has_size && number > (uint64_t)(level->end - after))) {
        w->is_bad = true;
        return;
    }
    w->at = after;
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field(level->descriptor, (unsigned)(tag >> 3));
    bool fits = field && (is_number(field) ? !has_size || field->label == PROTOBUF_C_LABEL_REPEATED
                                           : has_size);
    if (!fits || is_omitted(field, number, has_size)) {
        w->at += has_size ? number : 0;
        return;
    }
    field_begin(level, field, out);
    bool is_packed = has_size && is_number(field);
    if (!is_packed)
        element_begin(level, out);
    if (!has_size) {
        put_number(out, field, number);
    } else if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
        message_begin(w, field, (size_t)number, out);
    } else {
        if (!is_packed)
            buffer_add_byte(out, '"');
        w->field = field;
        w->field_end = w->at + number;
    }
}

void json_write(struct json_write *w, struct buffer *out)
{
    while (!json_write_is_done(w) && buffer_space(out) >= JSON_STEP_BYTES) {
        if (!w->has_begun) {
            w->has_begun = true;
            buffer_add_byte(out, '{');
        } else if (w->field) {
            field_continue(w, out);
        } else if (w->at == top(w)->end) {
            level_end(w, out);
        } else {
            next_field(w, out);
        }
    }
}
