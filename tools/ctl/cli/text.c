#include "tools/ctl/cli/text.h"

#include <locale.h>
#include <wctype.h>

#include "base/assert.h"
#include "base/base64.h"
#include "base/escape.h"
#include "base/number.h"
#include "base/utf8.h"

void text_print(FILE *out, struct slice bytes)
{
    if (bytes.size > 0)
        IGNORE(fwrite(bytes.data, 1, bytes.size, out) != bytes.size, "checked at exit");
}

/* Prints what `escape` makes of the first character, which it consumes. */
static void escaped_print(FILE *out, void (*escape)(struct buffer *, struct slice *),
                          struct slice *bytes)
{
    char storage[ESCAPE_CHARACTER_BYTES_MAX + 1];
    struct buffer text = buffer_text(storage, sizeof storage);
    escape(&text, bytes);
    fputs(storage, out);
}

void text_print_safe(FILE *out, struct slice bytes)
{
    (escape_is_plain(bytes) ? text_print : text_print_quoted)(out, bytes);
}

void text_print_lines(FILE *out, const char *text)
{
    struct buffer escaped = buffer_growable(BUFFER_UNCAPPED); /* proportional to the text */
    while (*text != '\0') {
        size_t size = strcspn(text, "\n\t"), ends = strspn(text + size, "\n\t");
        escape_terminal(&escaped, slice_of(text, size));
        buffer_add(&escaped, slice_of(text + size, ends));
        text += size + ends;
    }
    text_print(out, buffer_slice(&escaped));
    buffer_done(&escaped);
}

void text_print_shell(FILE *out, struct slice bytes)
{
    struct buffer word = buffer_growable(BUFFER_UNCAPPED); /* proportional to the bytes */
    escape_shell(&word, bytes);
    if (!word.has_overflowed)
        text_print(out, buffer_slice(&word));
    buffer_done(&word);
}

/* Returns true for code points that the C library considers printable but Go does not: formatting
 * characters, private use, and every space except the ASCII one. */
static bool is_invisible(uint32_t point)
{
    static const struct {
        uint32_t first, last;
    } ranges[] = {
        { 0x00a0, 0x00a0 },   { 0x00ad, 0x00ad },   { 0x0600, 0x0605 },   { 0x061c, 0x061c },
        { 0x06dd, 0x06dd },   { 0x070f, 0x070f },   { 0x0890, 0x0891 },   { 0x08e2, 0x08e2 },
        { 0x1680, 0x1680 },   { 0x180e, 0x180e },   { 0x2000, 0x200f },   { 0x2028, 0x202f },
        { 0x205f, 0x206f },   { 0x3000, 0x3000 },   { 0xe000, 0xf8ff },   { 0xfeff, 0xfeff },
        { 0xfff9, 0xfffb },   { 0x110bd, 0x110bd }, { 0x110cd, 0x110cd }, { 0x13430, 0x1343f },
        { 0x1bca0, 0x1bca3 }, { 0x1d173, 0x1d17a }, { 0xe0000, 0xe007f }, { 0xf0000, 0x10ffff },
    };
    for (size_t i = 0; i < sizeof ranges / sizeof ranges[0]; i++) {
        if (point >= ranges[i].first && point <= ranges[i].last)
            return true;
    }
    return false;
}

/* Returns true if Go's %q prints the code point unescaped: letters, marks, numbers, punctuation,
 * symbols and the ASCII space. */
static bool is_printable(uint32_t point)
{
    static locale_t utf8; /* created once, never freed */
    if (point < 0x80)
        return point >= 0x20 && point < 0x7f;
    if (utf8 == NULL)
        utf8 = newlocale(LC_CTYPE_MASK, "C.UTF-8", NULL);
    return utf8 != NULL && iswprint_l((wint_t)point, utf8) && !is_invisible(point);
}

void text_print_quoted(FILE *out, struct slice bytes)
{
    fputc('"', out);
    while (bytes.size > 0) {
        uint32_t point = 0;
        size_t size = utf8_decode(bytes, &point);
        if (size == 0 || !is_printable(point)) {
            escaped_print(out, escape_character, &bytes);
            continue;
        }
        fputs(point == '"' || point == '\\' ? "\\" : "", out);
        text_print(out, slice_of(bytes.data, size));
        bytes = slice_of(bytes.data + size, bytes.size - size);
    }
    fputc('"', out);
}

void text_print_json(FILE *out, struct slice bytes)
{
    fputc('"', out);
    while (bytes.size > 0) {
        uint8_t first = bytes.data[0];
        if (first == '<' || first == '>' || first == '&') {
            fprintf(out, "\\u%04x", first);
            bytes = slice_of(bytes.data + 1, bytes.size - 1);
        } else {
            escaped_print(out, escape_json_character, &bytes);
        }
    }
    fputc('"', out);
}

void text_print_base64(FILE *out, struct slice bytes)
{
    constexpr size_t PIECE_BYTES = 3 << 10;
    char text[BASE64_BYTES(PIECE_BYTES)];
    for (size_t at = 0; at < bytes.size; at += PIECE_BYTES) {
        struct buffer piece = buffer_fixed(text, sizeof text);
        base64_add(&piece, slice_of(bytes.data + at, min_u64(PIECE_BYTES, bytes.size - at)),
                   BASE64_STANDARD);
        fwrite(text, 1, piece.size, out);
    }
}

void text_print_hex(FILE *out, struct slice bytes)
{
    for (size_t i = 0; i < bytes.size; i++)
        fprintf(out, "\\x%02x", bytes.data[i]);
}

/* Parses exactly `count` digits in `base`. Returns false if there are fewer. */
static bool unquote_digits(struct slice text, size_t count, uint32_t base, uint32_t *ret_value)
{
    uint32_t value = 0;
    if (text.size < count)
        return false;
    for (size_t i = 0; i < count; i++) {
        uint8_t c = text.data[i];
        uint32_t digit = base;
        if (c >= '0' && c <= '9')
            digit = c - (uint32_t)'0';
        else if ((c | 0x20) >= 'a' && (c | 0x20) <= 'f')
            digit = (c | 0x20u) - 'a' + 10;
        if (digit >= base)
            return false;
        value = value * base + digit;
    }
    *ret_value = value;
    return true;
}

/* Decodes the escape after a backslash. Returns the number of bytes consumed, or 0 if it is
 * invalid. */
static size_t unquote_escape(struct slice text, uint8_t *ret_bytes, size_t *ret_size)
{
    static const char letters[] = "abfnrtv\\\"";
    static const char meanings[] = "\a\b\f\n\r\t\v\\\"";
    uint8_t c = text.data[0];
    const char *letter = c == 0 ? NULL : strchr(letters, c);
    if (letter != NULL) {
        ret_bytes[0] = (uint8_t)meanings[letter - letters];
        *ret_size = 1;
        return 1;
    }
    struct slice rest = slice_of(text.data + 1, text.size - 1);
    uint32_t value = 0;
    *ret_size = 1;
    if (c == 'x' && unquote_digits(rest, 2, 16, &value)) {
        ret_bytes[0] = (uint8_t)value;
        return 3;
    }
    if (c >= '0' && c <= '7' && unquote_digits(text, 3, 8, &value) && value <= 0xff) {
        ret_bytes[0] = (uint8_t)value;
        return 3;
    }
    size_t digits = c == 'u' ? 4 : c == 'U' ? 8 : 0;
    if (digits == 0 || !unquote_digits(rest, digits, 16, &value))
        return 0;
    *ret_size = utf8_encode(value, ret_bytes);
    return *ret_size == 0 ? 0 : digits + 1;
}

size_t text_unquote(struct slice text, uint8_t *ret_bytes, size_t *ret_size)
{
    if (text.size < 2 || (text.data[0] != '"' && text.data[0] != '`'))
        return 0;
    uint8_t quote = text.data[0];
    size_t length = 0;
    for (size_t i = 1; i < text.size;) {
        uint8_t c = text.data[i];
        if (c == quote) {
            *ret_size = length;
            return i + 1;
        }
        i++;
        if (quote == '`' || c != '\\') {
            ret_bytes[length++] = c;
            continue;
        }
        size_t size = 0;
        size_t read = i == text.size ? 0
                                     : unquote_escape(slice_of(text.data + i, text.size - i),
                                                      ret_bytes + length, &size);
        if (read == 0)
            return 0;
        i += read;
        length += size;
    }
    return 0;
}
