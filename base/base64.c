#include "base/base64.h"

#define ALPHANUMERIC "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"

static const struct {
    const char *digits;
    bool is_padded;
} forms[] = {
    [BASE64_STANDARD] = { ALPHANUMERIC "+/", true },
    [BASE64_UNPADDED] = { ALPHANUMERIC "+/" },
    [BASE64_URL] = { ALPHANUMERIC "-_" },
    [BASE64_URL_PADDED] = { ALPHANUMERIC "-_", true },
    [BASE64_BCRYPT] = { "./" ALPHANUMERIC },
};

constexpr uint8_t NO_DIGIT = 0xff;

static void group_encode(const uint8_t bytes[3], const char *digits, uint8_t to[4])
{
    uint32_t bits = (uint32_t)bytes[0] << 16 | (uint32_t)bytes[1] << 8 | bytes[2];
    to[0] = (uint8_t)digits[bits >> 18];
    to[1] = (uint8_t)digits[bits >> 12 & 63];
    to[2] = (uint8_t)digits[bits >> 6 & 63];
    to[3] = (uint8_t)digits[bits & 63];
}

bool base64_add(struct buffer *out, struct slice bytes, enum base64_form form)
{
    size_t groups = bytes.size / 3, rest = bytes.size % 3;
    size_t last_bytes = rest == 0 ? 0 : forms[form].is_padded ? 4 : rest + 1;
    if (bytes.size == 0)
        return !out->has_overflowed;
    uint8_t *to = buffer_extend(out, 4 * groups + last_bytes);
    if (to == nullptr)
        return false;
    for (size_t i = 0; i < groups; i++)
        group_encode(bytes.data + 3 * i, forms[form].digits, to + 4 * i);
    uint8_t last[3] = { 0 }, text[4];
    memcpy(last, bytes.data + 3 * groups, rest);
    group_encode(last, forms[form].digits, text);
    memset(text + rest + 1, '=', 3 - rest);
    memcpy(to + 4 * groups, text, last_bytes);
    return true;
}

/* Reads all four digits before it writes, so the two may overlap. */
static bool group_decode(const uint8_t text[4], const uint8_t values[256], uint8_t to[3])
{
    uint8_t a = values[text[0]], b = values[text[1]], c = values[text[2]], d = values[text[3]];
    to[0] = (uint8_t)(a << 2 | b >> 4);
    to[1] = (uint8_t)(b << 4 | c >> 2);
    to[2] = (uint8_t)(c << 6 | d);
    return (a | b | c | d) != NO_DIGIT;
}

bool base64_decode(struct slice text, enum base64_form form, uint8_t *to, size_t *ret_size)
{
    const char *digits = forms[form].digits;
    uint8_t values[256];
    memset(values, NO_DIGIT, sizeof values);
    for (uint8_t i = 0; i < 64; i++)
        values[(uint8_t)digits[i]] = i;

    if (forms[form].is_padded && text.size % 4 != 0)
        return false;
    for (int i = 0; i < 2 && forms[form].is_padded && text.size > 0; i++)
        text.size -= text.data[text.size - 1] == '=';
    size_t groups = text.size / 4, rest = text.size % 4;
    for (size_t i = 0; i < groups; i++)
        if (!group_decode(text.data + 4 * i, values, to + 3 * i))
            return false;
    *ret_size = 3 * groups;
    if (rest == 0)
        return true;
    uint8_t last[4], bytes[3];
    memset(last, digits[0], sizeof last);
    memcpy(last, text.data + 4 * groups, rest);
    if (rest == 1 || !group_decode(last, values, bytes))
        return false;
    memcpy(to + 3 * groups, bytes, rest - 1);
    *ret_size += rest - 1;
    return true;
}
