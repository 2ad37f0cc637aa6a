#include "backup/format/bech32.h"

#include <ctype.h>

static const char chars[] = "qpzry9x8gf2tvdw0s3jn54khce6mua7l";

enum { SUM_CHARS = 6, KEY_CHARS = (BECH32_KEY_BYTES * 8 + 4) / 5 };

_Static_assert(1 + KEY_CHARS + SUM_CHARS == BECH32_CHARS, "");

static uint32_t sum_step(uint32_t sum, uint8_t value)
{
    static const uint32_t generator[] = { 0x3b6a57b2, 0x26508e6d, 0x1ea119fa, 0x3d4233dd,
                                          0x2a1462b3 };
    uint32_t top = sum >> 25;
    sum = (sum & 0x1ffffff) << 5 ^ value;
    for (int i = 0; i < 5; i++)
        sum ^= top >> i & 1 ? generator[i] : 0;
    return sum;
}

/* Returns the checksum state after the prefix, which is treated as lower case. */
static uint32_t sum_of_prefix(const char *prefix)
{
    uint32_t sum = 1;
    for (const char *at = prefix; *at != '\0'; at++)
        sum = sum_step(sum, (uint8_t)tolower((unsigned char)*at) >> 5);
    sum = sum_step(sum, 0);
    for (const char *at = prefix; *at != '\0'; at++)
        sum = sum_step(sum, (uint8_t)tolower((unsigned char)*at) & 31);
    return sum;
}

void bech32_format(const char *prefix, const uint8_t key[BECH32_KEY_BYTES], char *ret_text)
{
    size_t prefix_bytes = strlen(prefix);
    ASSERT(prefix_bytes + BECH32_CHARS < BECH32_TEXT_BYTES_MAX);
    memcpy(ret_text, prefix, prefix_bytes);
    ret_text[prefix_bytes] = '1';
    char *to = ret_text + prefix_bytes + 1;
    uint32_t sum = sum_of_prefix(prefix);
    for (size_t i = 0; i < KEY_CHARS; i++) {
        size_t bit = i * 5, byte = bit / 8;
        uint32_t pair =
            (uint32_t)key[byte] << 8 | (byte + 1 < BECH32_KEY_BYTES ? key[byte + 1] : 0);
        uint8_t value = pair >> (11 - bit % 8) & 31;
        sum = sum_step(sum, value);
        *to++ = chars[value];
    }
    for (int i = 0; i < SUM_CHARS; i++)
        sum = sum_step(sum, 0);
    for (int i = 0; i < SUM_CHARS; i++)
        *to++ = chars[(sum ^ 1) >> 5 * (5 - i) & 31];
    *to = '\0';
    for (char *at = ret_text; isupper((unsigned char)prefix[0]) && *at != '\0'; at++)
        *at = (char)toupper((unsigned char)*at);
}

bool bech32_parse(const char *prefix, const char *text, uint8_t ret_key[BECH32_KEY_BYTES])
{
    size_t prefix_bytes = strlen(prefix);
    if (strncmp(text, prefix, prefix_bytes) != 0 || strlen(text) != prefix_bytes + BECH32_CHARS)
        return false;
    uint8_t key[BECH32_KEY_BYTES + 1] = { 0 };
    for (size_t i = 0; i < KEY_CHARS; i++) {
        const char *letter =
            memchr(chars, tolower((unsigned char)text[prefix_bytes + 1 + i]), sizeof chars - 1);
        if (letter == NULL)
            return false;
        size_t bit = i * 5, byte = bit / 8;
        uint32_t pair = (uint32_t)(letter - chars) << (11 - bit % 8);
        key[byte] |= (uint8_t)(pair >> 8);
        if (byte + 1 < sizeof key)
            key[byte + 1] |= (uint8_t)pair;
    }
    char again[BECH32_TEXT_BYTES_MAX];
    bech32_format(prefix, key, again);
    if (strcmp(text, again) != 0)
        return false;
    memcpy(ret_key, key, BECH32_KEY_BYTES);
    return true;
}
