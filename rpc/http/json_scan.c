#include "rpc/http/json_scan.h"

#include <stdio.h>

#include "base/number.h"
#include "rpc/http/json_plain.h"

/* Each state names what the next byte may be. */
enum state {
    VALUE,
    VALUE_OR_END, /* after [ */
    KEY_OR_END,   /* after { */
    KEY,
    COLON,
    COMMA_OR_END, /* after a value in an object or array */
    STRING,
    ESCAPE,
    HEX_4, /* in \u1234: the number of digits remaining */
    HEX_3,
    HEX_2,
    HEX_1,
    MINUS,
    ZERO,
    DIGITS,
    POINT,
    DECIMALS,
    EXPONENT,
    EXPONENT_SIGN,
    EXPONENT_DIGITS,
    LITERAL,
    END,
};

void json_scan_begin(struct json_scan *s)
{
    s->state = VALUE;
    s->depth = 0;
    s->steps = 0;
    s->in_key = false;
    s->error[0] = '\0';
}

static bool is_space(uint8_t byte)
{
    return byte == ' ' || byte == '\t' || byte == '\r' || byte == '\n';
}

static bool is_digit(uint8_t byte)
{
    return byte >= '0' && byte <= '9';
}

/* Quotes the byte as Go quotes a character, treating bytes from 0x80 up as Latin-1. */
static void quote(uint8_t byte, char text[8])
{
    if (byte == '\'' || byte == '\\')
        snprintf(text, 8, "\\%c", byte);
    else if (byte >= 0x20 && byte < 0x7f)
        snprintf(text, 8, "%c", byte);
    else if (byte >= 0xa1 && byte != 0xad)
        snprintf(text, 8, "%c%c", 0xc0 | byte >> 6, 0x80 | (byte & 0x3f));
    else if (byte >= 0x80)
        snprintf(text, 8, "\\u%04x", byte);
    else if (is_space(byte))
        snprintf(text, 8, "\\%c", byte == '\n' ? 'n' : byte == '\r' ? 'r' : 't');
    else
        snprintf(text, 8, "\\x%02x", byte);
}

static enum json_scan_result bad(struct json_scan *s, uint8_t byte, const char *where)
{
    char quoted[8];
    quote(byte, quoted);
    snprintf(s->error, sizeof s->error, "invalid character '%s' %s", quoted, where);
    return JSON_SCAN_BAD;
}

static bool in_object(const struct json_scan *s)
{
    uint32_t level = s->depth - 1;
    return s->is_object[level / 64] >> (level % 64) & 1;
}

/* Handles the end of a value. */
static enum json_scan_result close_value(struct json_scan *s)
{
    s->state = s->depth == 0 ? END : COMMA_OR_END;
    return s->depth == 0 ? JSON_SCAN_END : JSON_SCAN_MORE;
}

static enum json_scan_result open_level(struct json_scan *s, bool is_object)
{
    uint32_t level = s->depth;
    if (level == JSON_DEPTH_MAX) {
        snprintf(s->error, sizeof s->error, "exceeded max depth");
        return JSON_SCAN_BAD;
    }
    uint64_t bit = (uint64_t)1 << (level % 64);
    s->is_object[level / 64] =
        is_object ? s->is_object[level / 64] | bit : s->is_object[level / 64] & ~bit;
    s->depth++;
    s->state = is_object ? KEY_OR_END : VALUE_OR_END;
    return JSON_SCAN_MORE;
}

static enum json_scan_result close_level(struct json_scan *s)
{
    s->depth--;
    return close_value(s);
}

static enum json_scan_result on_value(struct json_scan *s, uint8_t byte)
{
    switch (byte) {
    case '{':
        return open_level(s, true);
    case '[':
        return open_level(s, false);
    case '"':
        s->state = STRING;
        return JSON_SCAN_MORE;
    case '-':
        s->state = MINUS;
        return JSON_SCAN_MORE;
    case '0':
        s->state = ZERO;
        return JSON_SCAN_MORE;
    case 't':
    case 'f':
    case 'n':
        s->literal = byte == 't' ? "true" : byte == 'f' ? "false" : "null";
        s->literal_at = 1;
        s->state = LITERAL;
        return JSON_SCAN_MORE;
    default:
        if (!is_digit(byte))
            return bad(s, byte, "looking for beginning of value");
        s->state = DIGITS;
        return JSON_SCAN_MORE;
    }
}

static enum json_scan_result on_comma_or_end(struct json_scan *s, uint8_t byte)
{
    bool object = in_object(s);
    if (byte == (object ? '}' : ']'))
        return close_level(s);
    if (byte != ',')
        return bad(s, byte, object ? "after object key:value pair" : "after array element");
    s->state = object ? KEY : VALUE;
    return JSON_SCAN_MORE;
}

/* Handles a byte between values. */
static enum json_scan_result on_structure(struct json_scan *s, uint8_t byte)
{
    if (is_space(byte))
        return JSON_SCAN_MORE;
    switch (s->state) {
    case VALUE_OR_END:
        return byte == ']' ? close_level(s) : on_value(s, byte);
    case KEY_OR_END:
    case KEY:
        if (byte == '}' && s->state == KEY_OR_END)
            return close_level(s);
        if (byte != '"')
            return bad(s, byte, "looking for beginning of object key string");
        s->state = STRING;
        s->in_key = true;
        return JSON_SCAN_MORE;
    case COLON:
        if (byte != ':')
            return bad(s, byte, "after object key");
        s->state = VALUE;
        return JSON_SCAN_MORE;
    case COMMA_OR_END:
        return on_comma_or_end(s, byte);
    default:
        return on_value(s, byte);
    }
}

static enum json_scan_result on_string(struct json_scan *s, uint8_t byte)
{
    if (s->state == ESCAPE) {
        if (byte == '\0' || !strchr("\"\\/bfnrtu", byte))
            return bad(s, byte, "in string escape code");
        s->state = byte == 'u' ? HEX_4 : STRING;
    } else if (s->state != STRING) {
        if (number_hex_digit(byte) < 0)
            return bad(s, byte, "in \\u hexadecimal character escape");
        s->state = s->state == HEX_1 ? STRING : s->state + 1;
    } else if (byte == '\\') {
        s->state = ESCAPE;
    } else if (byte < 0x20) {
        return bad(s, byte, "in string literal");
    } else if (byte == '"') {
        if (!s->in_key)
            return close_value(s);
        s->in_key = false;
        s->state = COLON;
    }
    return JSON_SCAN_MORE;
}

static enum json_scan_result on_literal(struct json_scan *s, uint8_t byte)
{
    char expected = s->literal[s->literal_at];
    if (byte != (uint8_t)expected) {
        char where[64];
        snprintf(where, sizeof where, "in literal %s (expecting '%c')", s->literal, expected);
        return bad(s, byte, where);
    }
    s->literal_at++;
    return s->literal[s->literal_at] == '\0' ? close_value(s) : JSON_SCAN_MORE;
}

/* Handles a byte of a number. Clears *ret_taken if the number ended before this byte. */
static enum json_scan_result on_number(struct json_scan *s, uint8_t byte, bool *ret_taken)
{
    int state = s->state;
    bool digit = is_digit(byte);
    if (state == MINUS && digit)
        s->state = byte == '0' ? ZERO : DIGITS;
    else if (state == MINUS)
        return bad(s, byte, "in numeric literal");
    else if ((state == POINT || state == DECIMALS) && digit)
        s->state = DECIMALS;
    else if (state == POINT)
        return bad(s, byte, "after decimal point in numeric literal");
    else if (state >= EXPONENT && digit)
        s->state = EXPONENT_DIGITS;
    else if (state == EXPONENT && (byte == '+' || byte == '-'))
        s->state = EXPONENT_SIGN;
    else if (state == EXPONENT || state == EXPONENT_SIGN)
        return bad(s, byte, "in exponent of numeric literal");
    else if ((state == ZERO || state == DIGITS) && byte == '.')
        s->state = POINT;
    else if (state <= DECIMALS && (byte == 'e' || byte == 'E'))
        s->state = EXPONENT;
    else if (state != DIGITS || !digit) {
        *ret_taken = false;
        return close_value(s);
    }
    return JSON_SCAN_MORE;
}

static enum json_scan_result on_byte(struct json_scan *s, uint8_t byte, bool *ret_taken)
{
    if (s->state <= COMMA_OR_END)
        return on_structure(s, byte);
    if (s->state <= HEX_1)
        return on_string(s, byte);
    if (s->state == LITERAL)
        return on_literal(s, byte);
    return on_number(s, byte, ret_taken);
}

enum json_scan_result json_scan(struct json_scan *s, struct slice *bytes)
{
    enum json_scan_result result = s->state == END ? JSON_SCAN_END : JSON_SCAN_MORE;
    while (result == JSON_SCAN_MORE && bytes->size > 0) {
        bool taken = true;
        size_t plain = s->state == STRING ? json_plain_size(*bytes) : 0;
        if (plain > 0) {
            *bytes = slice_of(bytes->data + plain, bytes->size - plain);
            continue;
        }
        if (++s->steps > JSON_STEPS_MAX) {
            snprintf(s->error, sizeof s->error, "etcdserver: request is too large");
            return JSON_SCAN_BAD;
        }
        result = on_byte(s, bytes->data[0], &taken);
        if (taken && result != JSON_SCAN_BAD)
            *bytes = slice_of(bytes->data + 1, bytes->size - 1);
    }
    return result;
}

enum json_scan_result json_scan_finish(struct json_scan *s)
{
    bool taken;
    if (s->state == END)
        return JSON_SCAN_END;
    if (s->state == VALUE && s->depth == 0)
        return JSON_SCAN_MORE;
    if (s->depth == 0 && s->state >= MINUS && s->state < LITERAL &&
        on_number(s, ' ', &taken) == JSON_SCAN_END)
        return JSON_SCAN_END;
    snprintf(s->error, sizeof s->error, "unexpected EOF");
    return JSON_SCAN_BAD;
}
