#include "rpc/http/json_read.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/base64.h"
#include "base/buffer.h"
#include "base/utf8.h"
#include "base/varint.h"
#include "proto/pb_arena.h"
#include "rpc/http/json_plain.h"

enum {
    /* A message's length is backpatched into a slot of this size. Protobuf parsers accept a varint
     * that is longer than necessary. */
    LENGTH_BYTES = 5,
    FIELDS_MAX = 64, /* per message: one bit each */
};

/* Reads text whose syntax json_scan has already validated. */
struct reader {
    const uint8_t *begin;
    const uint8_t *at;
    const uint8_t *end;
    struct buffer out;
    uint32_t depth;
    char *error;
};

/* ---- errors ---- */

/* Returns the token at `token`, as written. */
static struct slice raw_token(const struct reader *r, const uint8_t *token)
{
    const uint8_t *at = token + 1;
    if (*token == '"') {
        while (at < r->end && *at != '"') {
            size_t plain = json_plain_size(slice_of(at, (size_t)(r->end - at)));
            at += plain > 0 ? plain : *at == '\\' ? 2 : 1;
        }
        at++;
    } else if (*token != '{' && *token != '[') {
        while (at < r->end && !strchr(" \t\r\n,]}", *at))
            at++;
    }
    return slice_of(token, (size_t)((at < r->end ? at : r->end) - token));
}

/* Sets the error; always returns false. Columns count characters. */
static bool fail(const struct reader *r, const char *kind, const uint8_t *where, const char *format,
                 ...)
{
    unsigned line = 1;
    unsigned column = 1;
    for (const uint8_t *at = r->begin; at < where; at++) {
        column += (*at & 0xc0) != 0x80;
        if (*at == '\n') {
            line++;
            column = 1;
        }
    }
    struct buffer error = buffer_text(r->error, JSON_ERROR_BYTES);
    buffer_add_format(&error, "proto: %s(line %u:%u): ", kind, line, column);
    va_list arguments;
    va_start(arguments, format);
    buffer_add_vformat(&error, format, arguments);
    va_end(arguments);
    return false;
}

static bool fail_token(const struct reader *r, const uint8_t *token)
{
    struct slice raw = raw_token(r, token);
    return fail(r, "syntax error ", token, "unexpected token %.*s", (int)raw.size,
                (const char *)raw.data);
}

static bool fail_full(const struct reader *r)
{
    snprintf(r->error, JSON_ERROR_BYTES, "etcdserver: request is too large");
    return false;
}

/* ---- tokens ---- */

static uint8_t peek(const struct reader *r)
{
    return r->at < r->end ? *r->at : '\0';
}

/* Moves to the next token. Commas and colons are skipped, since json_scan has checked them. */
static uint8_t next(struct reader *r)
{
    while (r->at < r->end && strchr(" \t\r\n,:", *r->at) && *r->at != '\0')
        r->at++;
    return peek(r);
}

static void skip_token(struct reader *r)
{
    struct slice raw = raw_token(r, r->at);
    r->at += raw.size;
}

/* Skips a value of any depth. */
static void skip_value(struct reader *r)
{
    uint32_t depth = 0;
    do {
        uint8_t byte = next(r);
        if (r->at == r->end)
            return;
        depth += byte == '{' || byte == '[';
        if (byte == '}' || byte == ']') {
            depth--;
            r->at++;
        } else {
            skip_token(r);
        }
    } while (depth > 0);
}

static uint32_t hex_4(const uint8_t *digits)
{
    uint32_t number = 0;
    for (int i = 0; i < 4; i++) {
        uint8_t digit = digits[i];
        number = number << 4 | (uint32_t)(digit <= '9' ? digit - '0' : (digit | 0x20) - 'a' + 10);
    }
    return number;
}

/* Reads an escape after its backslash. Returns false for an unpaired surrogate. */
static bool read_escape(struct reader *r)
{
    static const char codes[] = "bfnrt";
    static const char bytes[] = "\b\f\n\r\t";
    uint8_t code = *r->at++;
    if (code != 'u') {
        const char *known = strchr(codes, code);
        buffer_add_byte(&r->out, known ? (uint8_t)bytes[known - codes] : code);
        return true;
    }
    uint32_t rune = hex_4(r->at);
    r->at += 4;
    if (rune >= 0xd800 && rune < 0xe000) {
        bool pair = rune < 0xdc00 && r->end - r->at > 6 && r->at[0] == '\\' && r->at[1] == 'u';
        uint32_t low = pair ? hex_4(r->at + 2) : 0;
        if (low < 0xdc00 || low >= 0xe000)
            return false;
        rune = 0x10000 + ((rune - 0xd800) << 10) + (low - 0xdc00);
        r->at += 6;
    }
    uint8_t encoded[4];
    buffer_add(&r->out, slice_of(encoded, utf8_encode(rune, encoded)));
    return true;
}

/* Decodes the string at r->at and appends it to the output. */
static bool append_string(struct reader *r)
{
    const uint8_t *token = r->at;
    r->at++;
    while (peek(r) != '"') {
        struct slice left = slice_of(r->at, (size_t)(r->end - r->at));
        size_t plain = json_plain_size(left);
        size_t size = plain > 0 ? plain : utf8_size(left);
        if (size == 0)
            return fail(r, "syntax error ", token, "invalid UTF-8 in string");
        if (*r->at != '\\') {
            buffer_add(&r->out, slice_of(r->at, size));
            r->at += size;
            continue;
        }
        const uint8_t *escape = r->at++;
        if (!read_escape(r))
            return fail(r, "syntax error ", token, "invalid escape code \"%.6s\" in string",
                        (const char *)escape);
    }
    r->at++;
    return !r->out.has_overflowed || fail_full(r);
}

/* Decodes the string at r->at into the output's free space. The result is NUL-terminated and valid
 * until the next append. */
static bool read_string(struct reader *r, struct slice *ret_text)
{
    size_t start = r->out.size;
    if (!append_string(r))
        return false;
    *ret_text = slice_of(r->out.data + start, r->out.size - start);
    if (!buffer_add_byte(&r->out, '\0'))
        return fail_full(r);
    buffer_truncate(&r->out, start);
    return true;
}

/* ---- values ---- */

struct number {
    bool negative;
    uint64_t magnitude;
};

/* Parses an integer, which JSON may write as 12, 12.0 or 1.2e1. Returns false if the number is not
 * an integer or does not fit in 64 bits. */
static bool parse_number(struct slice text, struct number *ret_number)
{
    const uint8_t *at = text.data;
    const uint8_t *end = text.data + text.size;
    struct number number = { .negative = at < end && *at == '-' };
    at += number.negative;
    const uint8_t *digits = at;
    const uint8_t *point = NULL;
    while (at < end && ((*at >= '0' && *at <= '9') || (*at == '.' && !point))) {
        if (*at == '.')
            point = at;
        at++;
    }
    const uint8_t *digits_end = at;
    long exponent = 0;
    if (at < end && at > digits && (*at | 0x20) == 'e') {
        bool minus = ++at < end && *at == '-';
        at += at < end && (*at == '-' || *at == '+');
        for (; at < end && *at >= '0' && *at <= '9'; at++)
            exponent = exponent < 10000 ? exponent * 10 + (*at - '0') : exponent;
        exponent = minus ? -exponent : exponent;
    }
    if (at != end || digits_end == digits || point == digits || point == digits_end - 1)
        return false;
    /* The number of digits before the decimal point. All later digits must be 0. */
    long whole = (point ? point : digits_end) - digits + exponent;
    for (at = digits; at < digits_end; at++) {
        uint64_t digit = (uint64_t)(*at - '0');
        if (*at == '.')
            continue;
        if (whole-- <= 0 && digit > 0)
            return false;
        if (whole >= 0 && (__builtin_mul_overflow(number.magnitude, 10, &number.magnitude) ||
                           __builtin_add_overflow(number.magnitude, digit, &number.magnitude)))
            return false;
    }
    for (; whole > 0 && number.magnitude > 0; whole--) {
        if (__builtin_mul_overflow(number.magnitude, 10, &number.magnitude))
            return false;
    }
    *ret_number = number;
    return true;
}

static bool number_fits(const struct number *n, ProtobufCType type)
{
    bool zero = n->magnitude == 0;
    switch ((int)type) {
    case PROTOBUF_C_TYPE_UINT32:
        return n->magnitude <= UINT32_MAX && (!n->negative || zero);
    case PROTOBUF_C_TYPE_UINT64:
        return !n->negative || zero;
    case PROTOBUF_C_TYPE_INT64:
        return n->magnitude <= (uint64_t)INT64_MAX + n->negative;
    default: /* INT32, ENUM */
        return n->magnitude <= (uint64_t)INT32_MAX + n->negative;
    }
}

/* Decodes in place. Returns false if the text is not base64. As in Go, newlines are skipped, and
 * padding is required if the length is a multiple of 4 and rejected otherwise. */
static bool decode_base64(uint8_t *text, size_t *size)
{
    bool is_padded = *size % 4 == 0;
    enum base64_form form = is_padded ? BASE64_STANDARD : BASE64_UNPADDED;
    if (memchr(text, '-', *size) || memchr(text, '_', *size))
        form = is_padded ? BASE64_URL_PADDED : BASE64_URL;
    size_t kept = *size;
    if (memchr(text, '\r', *size) || memchr(text, '\n', *size)) {
        kept = 0;
        for (size_t i = 0; i < *size; i++)
            if (text[i] != '\r' && text[i] != '\n')
                text[kept++] = text[i];
    }
    return base64_decode(slice_of(text, kept), form, text, size);
}

static bool put(struct reader *r, uint64_t number)
{
    uint8_t *to = buffer_extend(&r->out, varint_size(number));
    if (!to)
        return fail_full(r);
    varint_put(to, number);
    return true;
}

static bool put_tag(struct reader *r, const ProtobufCFieldDescriptor *field)
{
    bool has_length = field->type == PROTOBUF_C_TYPE_STRING ||
                      field->type == PROTOBUF_C_TYPE_BYTES ||
                      field->type == PROTOBUF_C_TYPE_MESSAGE;
    return put(r, (uint64_t)field->id << 3 | (has_length ? 2 : 0));
}

/* Reserves space for the length of the bytes that follow. */
static bool length_begin(struct reader *r, size_t *ret_at)
{
    *ret_at = r->out.size;
    return buffer_extend(&r->out, LENGTH_BYTES) || fail_full(r);
}

static void length_end(struct reader *r, size_t at)
{
    uint64_t length = r->out.size - at - LENGTH_BYTES;
    for (size_t i = 0; i < LENGTH_BYTES; i++) {
        r->out.data[at + i] = (uint8_t)((length & 0x7f) | (i < LENGTH_BYTES - 1 ? 0x80 : 0));
        length >>= 7;
    }
}

static bool read_text_or_bytes(struct reader *r, const ProtobufCFieldDescriptor *field, bool *ok)
{
    size_t at;
    *ok = peek(r) == '"';
    if (!*ok)
        return true;
    if (!put_tag(r, field) || !length_begin(r, &at) || !append_string(r))
        return false;
    size_t start = at + LENGTH_BYTES;
    size_t size = r->out.size - start;
    if (field->type == PROTOBUF_C_TYPE_BYTES)
        *ok = decode_base64(r->out.data + start, &size);
    buffer_truncate(&r->out, start + size);
    length_end(r, at);
    return true;
}

/* Reads a number, enum name or boolean. Clears *ok if the value does not fit the field. */
static bool read_scalar(struct reader *r, const ProtobufCFieldDescriptor *field, bool *ok)
{
    struct slice text = raw_token(r, r->at);
    bool quoted = peek(r) == '"';
    if (quoted && !read_string(r, &text))
        return false;
    if (!quoted)
        r->at += text.size;
    struct number number = { 0 };
    if (field->type == PROTOBUF_C_TYPE_BOOL) {
        number.magnitude = !quoted && text.data[0] == 't';
        *ok = number.magnitude == 1 || (!quoted && text.data[0] == 'f');
    } else if (field->type == PROTOBUF_C_TYPE_ENUM && quoted) {
        const ProtobufCEnumValue *value = protobuf_c_enum_descriptor_get_value_by_name(
            field->descriptor, (const char *)text.data);
        *ok = true;
        if (!value || strlen(value->name) != text.size)
            return true; /* an enum name from a newer client */
        number.magnitude = (uint64_t)value->value;
    } else {
        *ok = parse_number(text, &number) && number_fits(&number, field->type);
    }
    if (!*ok)
        return true;
    return put_tag(r, field) && put(r, number.negative ? 0 - number.magnitude : number.magnitude);
}

static bool read_message(struct reader *r, const ProtobufCMessageDescriptor *descriptor);

static bool read_submessage(struct reader *r, const ProtobufCFieldDescriptor *field)
{
    size_t at;
    if (!put_tag(r, field) || !length_begin(r, &at) || !read_message(r, field->descriptor))
        return false;
    length_end(r, at);
    return true;
}

/* ---- names ---- */

enum { NAME_BYTES_MAX = 64 };

/* Returns a letter of the field's camelCase name, in which the letter after a _ is capitalized. */
static char camel_letter(const char *name, size_t i)
{
    bool capital = i > 0 && name[i - 1] == '_' && name[i] >= 'a' && name[i] <= 'z';
    return capital ? (char)(name[i] - 'a' + 'A') : name[i];
}

static struct slice camel_case(const char *name, char to[NAME_BYTES_MAX])
{
    struct buffer out = buffer_fixed(to, NAME_BYTES_MAX);
    for (size_t i = 0; name[i]; i++) {
        if (name[i] != '_')
            buffer_add_byte(&out, (uint8_t)camel_letter(name, i));
    }
    return buffer_slice(&out);
}

/* Stops at the first mismatch, because a request may contain half a million unknown fields, each of
 * which is compared with every known one. */
static bool camel_case_is(const char *name, struct slice other)
{
    size_t size = 0;
    for (size_t i = 0; name[i]; i++) {
        if (name[i] == '_')
            continue;
        if (size == other.size || other.data[size] != (uint8_t)camel_letter(name, i))
            return false;
        size++;
    }
    return size == other.size;
}

static bool name_is(const ProtobufCFieldDescriptor *field, struct slice name)
{
    return slice_equal(slice_of_text(field->name), name) || camel_case_is(field->name, name);
}

static const char *kind_name(ProtobufCType type)
{
    switch ((int)type) {
    case PROTOBUF_C_TYPE_INT32:
        return "int32";
    case PROTOBUF_C_TYPE_INT64:
        return "int64";
    case PROTOBUF_C_TYPE_UINT32:
        return "uint32";
    case PROTOBUF_C_TYPE_UINT64:
        return "uint64";
    case PROTOBUF_C_TYPE_BOOL:
        return "bool";
    case PROTOBUF_C_TYPE_ENUM:
        return "enum";
    case PROTOBUF_C_TYPE_STRING:
        return "string";
    case PROTOBUF_C_TYPE_BYTES:
        return "bytes";
    default:
        return "unknown";
    }
}

/* ---- messages ---- */

static bool read_element(struct reader *r, const ProtobufCFieldDescriptor *field)
{
    const uint8_t *token = r->at;
    bool ok = false;
    bool no_error = true;
    switch ((int)field->type) {
    case PROTOBUF_C_TYPE_MESSAGE:
        return read_submessage(r, field);
    case PROTOBUF_C_TYPE_STRING:
    case PROTOBUF_C_TYPE_BYTES:
        no_error = read_text_or_bytes(r, field, &ok);
        break;
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_UINT32:
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_BOOL:
    case PROTOBUF_C_TYPE_ENUM:
        no_error = read_scalar(r, field, &ok);
        break;
    default:
        break;
    }
    if (!no_error || ok)
        return no_error;
    char to[NAME_BYTES_MAX];
    struct slice name = camel_case(field->name, to);
    struct slice raw = raw_token(r, token);
    return fail(r, "", token, "invalid value for %s field %.*s: %.*s", kind_name(field->type),
                (int)name.size, (const char *)name.data, (int)raw.size, (const char *)raw.data);
}

static bool read_list(struct reader *r, const ProtobufCFieldDescriptor *field)
{
    if (peek(r) != '[')
        return fail_token(r, r->at);
    r->at++;
    while (next(r) != ']') {
        if (!read_element(r, field))
            return false;
    }
    r->at++;
    return true;
}

/* The fields of a message that have appeared, and those that had a non-null value. */
struct seen {
    uint64_t named;
    uint64_t set;
};

static bool oneof_is_set(const ProtobufCMessageDescriptor *descriptor, uint64_t set,
                         const ProtobufCFieldDescriptor *field)
{
    if (!(field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF))
        return false;
    for (unsigned i = 0; i < descriptor->n_fields && i < FIELDS_MAX; i++) {
        const ProtobufCFieldDescriptor *other = &descriptor->fields[i];
        if ((set >> i & 1) && (other->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) &&
            other->quantifier_offset == field->quantifier_offset)
            return true;
    }
    return false;
}

static bool read_field(struct reader *r, const ProtobufCMessageDescriptor *descriptor,
                       struct seen *seen)
{
    const uint8_t *key = r->at;
    struct slice name;
    if (!read_string(r, &name))
        return false;
    unsigned i = 0;
    while (i < descriptor->n_fields && !name_is(&descriptor->fields[i], name))
        i++;
    next(r);
    if (i == descriptor->n_fields || i >= FIELDS_MAX) {
        skip_value(r);
        return true;
    }
    const ProtobufCFieldDescriptor *field = &descriptor->fields[i];
    struct slice raw = raw_token(r, key);
    if (seen->named >> i & 1)
        return fail(r, "", key, "duplicate field %.*s", (int)raw.size, (const char *)raw.data);
    seen->named |= (uint64_t)1 << i;
    if (peek(r) == 'n') {
        skip_token(r);
        return true;
    }
    if (oneof_is_set(descriptor, seen->set, field))
        return fail(r, "", key, "error parsing %.*s, oneof is already set", (int)raw.size,
                    (const char *)raw.data);
    seen->set |= (uint64_t)1 << i;
    return field->label == PROTOBUF_C_LABEL_REPEATED ? read_list(r, field) : read_element(r, field);
}

static bool read_message(struct reader *r, const ProtobufCMessageDescriptor *descriptor)
{
    struct seen seen = { 0 };
    if (r->depth == PB_DEPTH_MAX) {
        snprintf(r->error, JSON_ERROR_BYTES, "proto: exceeded max recursion depth");
        return false;
    }
    if (peek(r) != '{')
        return fail_token(r, r->at);
    r->at++;
    r->depth++;
    while (next(r) != '}') {
        if (!read_field(r, descriptor, &seen))
            return false;
    }
    r->depth--;
    r->at++;
    return true;
}

bool json_read(const ProtobufCMessageDescriptor *descriptor, struct slice text, uint8_t *to,
               size_t capacity, size_t *ret_size, char error[JSON_ERROR_BYTES])
{
    struct json_scan scan;
    if (text.size == 0)
        text = slice_of("", 0); /* the pointer is used below, so it must not be NULL */
    struct slice rest = text;
    json_scan_begin(&scan);
    enum json_scan_result result = json_scan(&scan, &rest);
    if (result == JSON_SCAN_MORE)
        result = json_scan_finish(&scan);
    if (result == JSON_SCAN_BAD) {
        memcpy(error, scan.error, JSON_ERROR_BYTES);
        return false;
    }
    struct reader r = { .begin = text.data,
                        .at = text.data,
                        .end = text.data + (text.size - rest.size),
                        .out = buffer_fixed(to, capacity),
                        .error = error };
    if (result == JSON_SCAN_END) {
        next(&r);
        r.begin = r.at;
        if (!read_message(&r, descriptor))
            return false;
    }
    *ret_size = r.out.size;
    return true;
}
