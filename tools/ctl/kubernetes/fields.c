#include "tools/ctl/kubernetes/fields.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#include "base/buffer.h"
#include "base/varint.h"
#include "tools/ctl/kubernetes/schema.h"

struct walk {
    field_fn *visit;
    void *owner;
    struct buffer path;
};

static void skip(struct slice *bytes, size_t size)
{
    *bytes = slice_of(bytes->data + size, bytes->size - size);
}

static void emit(struct walk *w, struct slice text, enum field_type type)
{
    w->visit(w->owner, buffer_slice(&w->path), text, type);
}

/* Brackets a name with punctuation, so that the key "metadata.uid" cannot pose as that path. */
static void path_add_name(struct walk *w, struct slice name)
{
    bool is_plain = name.size > 0;
    for (size_t i = 0; i < name.size && is_plain; i++)
        is_plain = isalnum(name.data[i]) || name.data[i] == '-' || name.data[i] == '_';
    buffer_add_text(&w->path, !is_plain ? "[\"" : w->path.size > 0 ? "." : "");
    buffer_add(&w->path, name);
    buffer_add_text(&w->path, is_plain ? "" : "\"]");
}

/* ---- protobuf ---- */

enum { WIRE_VARINT = 0, WIRE_FIXED64 = 1, WIRE_BYTES = 2, WIRE_FIXED32 = 5 };

struct wire_field {
    uint64_t number;
    bool is_varint;
    uint64_t varint;
    struct slice bytes;
};

static bool varint_take(struct slice *bytes, uint64_t *ret_number)
{
    if (bytes->size == 0)
        return false;
    const uint8_t *end = varint_get(bytes->data, bytes->data + bytes->size, ret_number);
    if (end != NULL)
        skip(bytes, (size_t)(end - bytes->data));
    return end != NULL;
}

static bool wire_take(struct slice *message, struct wire_field *ret_field)
{
    uint64_t tag, size;
    if (!varint_take(message, &tag) || tag >> 3 == 0)
        return false;
    *ret_field = (struct wire_field){ .number = tag >> 3, .is_varint = (tag & 7) == WIRE_VARINT };
    if (ret_field->is_varint)
        return varint_take(message, &ret_field->varint);
    if ((tag & 7) == WIRE_FIXED64 || (tag & 7) == WIRE_FIXED32)
        size = (tag & 7) == WIRE_FIXED64 ? 8 : 4;
    else if ((tag & 7) != WIRE_BYTES || !varint_take(message, &size))
        return false;
    if (size > message->size)
        return false;
    ret_field->bytes = slice_of(message->data, (size_t)size);
    skip(message, (size_t)size);
    return true;
}

/* Checks one level. A field that is absent is returned as empty. */
static bool wire_find(struct slice message, uint64_t number, struct wire_field *ret_field)
{
    *ret_field = (struct wire_field){ 0 };
    for (struct wire_field field; message.size > 0;) {
        if (!wire_take(&message, &field))
            return false;
        if (field.number == number)
            *ret_field = field;
    }
    return true;
}

/* Short text often parses as a message, but a message nearly always has a control character. */
static bool looks_like_message(struct slice bytes)
{
    struct wire_field unused;
    for (size_t i = 0; i < bytes.size; i++)
        if (bytes.data[i] < ' ')
            return wire_find(bytes, 0, &unused);
    return false;
}

static bool time_walk(struct walk *w, struct slice message)
{
    struct wire_field seconds;
    struct tm parts;
    char text[64];
    if (!wire_find(message, 1, &seconds))
        return false;
    time_t since_epoch = (time_t)seconds.varint;
    if (gmtime_r(&since_epoch, &parts) == NULL)
        return false;
    emit(w, slice_of(text, strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", &parts)),
         FIELD_LITERAL);
    return true;
}

static bool map_entry_walk(struct walk *w, struct slice entry, enum schema_type type)
{
    struct wire_field key, value;
    if (!wire_find(entry, 1, &key) || !wire_find(entry, 2, &value) ||
        (type == SCHEMA_QUANTITY_MAP && !wire_find(value.bytes, 1, &value)))
        return false;
    path_add_name(w, key.bytes);
    emit(w, value.bytes, FIELD_STRING);
    return true;
}

static bool message_walk(struct walk *w, struct slice message, const struct schema_field *schema,
                         unsigned depth);

static bool field_walk(struct walk *w, const struct wire_field *field,
                       const struct schema_field *known, unsigned depth)
{
    enum schema_type type = known != NULL ? known->type : SCHEMA_ANY;
    if (field->is_varint) {
        char text[24];
        snprintf(text, sizeof text, "%" PRId64, (int64_t)field->varint);
        emit(w,
             slice_of_text(type != SCHEMA_BOOL ? text
                           : field->varint     ? "true"
                                               : "false"),
             known == NULL && field->varint == 0 ? FIELD_BLANK : FIELD_LITERAL);
        return type == SCHEMA_ANY || type == SCHEMA_BOOL;
    }
    if (field->bytes.size == 0) {
        /* An empty message can matter: in a NetworkPolicy, an empty rule allows everything. */
        if (known == NULL)
            emit(w, slice_of_text("(empty)"), FIELD_BLANK);
        else if (type == SCHEMA_MESSAGE || type == SCHEMA_ANY)
            emit(w, slice_of_text("{}"), FIELD_LITERAL);
        else if (known->is_list)
            emit(w, field->bytes, FIELD_STRING);
        return true;
    }
    if (type == SCHEMA_TIME)
        return time_walk(w, field->bytes);
    if (type == SCHEMA_MAP || type == SCHEMA_QUANTITY_MAP)
        return map_entry_walk(w, field->bytes, type);
    if (type == SCHEMA_MESSAGE) /* the schema has no cycles */
        return message_walk(w, field->bytes, known->message, depth + 1);
    if (type == SCHEMA_ANY && depth < FIELDS_PROTOBUF_DEPTH_MAX && looks_like_message(field->bytes))
        return message_walk(w, field->bytes, NULL, depth + 1);
    emit(w, field->bytes, FIELD_STRING);
    return true;
}

static bool message_walk(struct walk *w, struct slice message, const struct schema_field *schema,
                         unsigned depth)
{
    size_t path_size = w->path.size, index = 0;
    for (uint64_t previous = 0; message.size > 0;) {
        struct wire_field field;
        if (!wire_take(&message, &field))
            return false;
        const struct schema_field *known = schema_find(schema, field.number);
        index = field.number == previous ? index + 1 : 0; /* a list is written in one run */
        previous = field.number;
        if (known != NULL)
            path_add_name(w, slice_of_text(known->name));
        else
            buffer_add_format(&w->path, "%s%" PRIu64, path_size > 0 ? "." : "", field.number);
        if (known != NULL ? known->is_list : index > 0)
            buffer_add_format(&w->path, "[%zu]", index);
        if (!field_walk(w, &field, known, depth))
            return false;
        buffer_truncate(&w->path, path_size);
    }
    return true;
}

/* The envelope is apimachinery's runtime.Unknown. */
static bool protobuf_walk(struct walk *w, struct slice envelope)
{
    struct wire_field type, version, kind, object;
    if (!wire_find(envelope, 1, &type) || !wire_find(envelope, 2, &object) ||
        !wire_find(type.bytes, 1, &version) || !wire_find(type.bytes, 2, &kind))
        return false;
    w->visit(w->owner, slice_of_text("apiVersion"), version.bytes, FIELD_STRING);
    w->visit(w->owner, slice_of_text("kind"), kind.bytes, FIELD_STRING);
    return message_walk(w, object.bytes, schema_of_kind(kind.bytes), 0);
}

/* ---- JSON ---- */

/* Skips white space, and then `c` if it is next. */
static bool json_take(struct slice *text, char c)
{
    while (text->size > 0 && isspace(text->data[0]))
        skip(text, 1);
    if (text->size == 0 || text->data[0] != c)
        return false;
    skip(text, 1);
    return true;
}

/* Starts after the opening quote. */
static bool json_take_string(struct slice *text, struct slice *ret_string)
{
    size_t size = 0;
    while (size < text->size && text->data[size] != '"')
        size += text->data[size] == '\\' ? 2 : 1;
    if (size >= text->size)
        return false;
    *ret_string = slice_of(text->data, size);
    skip(text, size + 1);
    return true;
}

static bool json_scalar_walk(struct walk *w, struct slice *text)
{
    struct slice scalar = slice_of(text->data, 0);
    if (json_take(text, '"')) {
        if (!json_take_string(text, &scalar))
            return false;
        emit(w, scalar, FIELD_STRING);
        return true;
    }
    for (scalar.data = text->data;
         text->size > 0 && (isalnum(text->data[0]) || memchr("+-.", text->data[0], 3));
         skip(text, 1))
        scalar.size++;
    emit(w, scalar, slice_is_text(scalar, "null") ? FIELD_BLANK : FIELD_LITERAL);
    return scalar.size > 0;
}

static bool json_walk(struct walk *w, struct slice *text, unsigned depth)
{
    bool is_object = json_take(text, '{');
    if (!is_object && !json_take(text, '['))
        return json_scalar_walk(w, text);
    char end = is_object ? '}' : ']';
    if (json_take(text, end)) {
        emit(w, slice_of_text(is_object ? "{}" : "[]"), FIELD_LITERAL);
        return true;
    }
    size_t path_size = w->path.size, index = 0;
    do {
        struct slice name;
        if (!is_object)
            buffer_add_format(&w->path, "[%zu]", index++);
        else if (json_take(text, '"') && json_take_string(text, &name) && json_take(text, ':'))
            path_add_name(w, name);
        else
            return false;
        if (depth == FIELDS_JSON_DEPTH_MAX || !json_walk(w, text, depth + 1))
            return false;
        buffer_truncate(&w->path, path_size);
    } while (json_take(text, ','));
    return json_take(text, end);
}

bool fields_visit(struct slice value, field_fn *visit, void *owner)
{
    char path[FIELDS_PATH_BYTES + 1];
    struct walk w = { .visit = visit, .owner = owner, .path = buffer_text(path, sizeof path) };
    if (slice_has_prefix(value, FIELDS_PROTOBUF_MAGIC)) {
        skip(&value, FIELDS_PROTOBUF_MAGIC.size);
        return protobuf_walk(&w, value);
    }
    return slice_has_prefix(value, slice_of_text("{")) && json_walk(&w, &value, 0) &&
           slice_trim(value).size == 0;
}
