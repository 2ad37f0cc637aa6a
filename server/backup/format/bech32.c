#include "server/backup/format/bech32.h"

#include <ctype.h>

static const char letters[] = "qpzry9x8gf2tvdw0s3jn54khce6mua7l";

enum { SUM_LETTERS = 6, KEY_LETTERS = (BECH32_KEY_BYTES * 8 + 4) / 5 };

_Static_assert(1 + KEY_LETTERS + SUM_LETTERS == BECH32_LETTERS, "");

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
static uint32_t sum_of_word(const char *word)
{
    uint32_t sum = 1;
    for (const char *at = word; *at != '\0'; at++)
        sum = sum_step(sum, (uint8_t)tolower((unsigned char)*at) >> 5);
    sum = sum_step(sum, 0);
    for (const char *at = word; *at != '\0'; at++)
        sum = sum_step(sum, (uint8_t)tolower((unsigned char)*at) & 31);
    return sum;
}

void bech32_format(const char *word, const uint8_t key[BECH32_KEY_BYTES], char *ret_text)
{
    size_t word_bytes = strlen(word);
    ASSERT(word_bytes + BECH32_LETTERS < BECH32_TEXT_BYTES_MAX);
    memcpy(ret_text, word, word_bytes);
    ret_text[word_bytes] = '1';
    char *to = ret_text + word_bytes + 1;
    uint32_t sum = sum_of_word(word);
    for (size_t i = 0; i < KEY_LETTERS; i++) {
        size_t bit = i * 5, byte = bit / 8;
        uint32_t pair =
            (uint32_t)key[byte] << 8 | (byte + 1 < BECH32_KEY_BYTES ? key[byte + 1] : 0);
        uint8_t value = pair >> (11 - bit % 8) & 31;
        sum = sum_step(sum, value);
        *to++ = letters[value];
    }
    for (int i = 0; i < SUM_LETTERS; i++)
        sum = sum_step(sum, 0);
    for (int i = 0; i < SUM_LETTERS; i++)
        *to++ = letters[(sum ^ 1) >> 5 * (5 - i) & 31];
    *to = '\0';
    for (char *at = ret_text; isupper((unsigned char)word[0]) && *at != '\0'; at++)
        *at = (char)toupper((unsigned char)*at);
}

bool bech32_parse(const char *word, const char *text, uint8_t ret_key[BECH32_KEY_BYTES])
{
    size_t word_bytes = strlen(word);
    if (strncmp(text, word, word_bytes) != 0 || strlen(text) != word_bytes + BECH32_LETTERS)
        return false;
    uint8_t key[BECH32_KEY_BYTES + 1] = { 0 };
    for (size_t i = 0; i < KEY_LETTERS; i++) {
        const char *letter =
            memchr(letters, tolower((unsigned char)text[word_bytes + 1 + i]), sizeof letters - 1);
        if (letter == NULL)
            return false;
        size_t bit = i * 5, byte = bit / 8;
        uint32_t pair = (uint32_t)(letter - letters) << (11 - bit % 8);
        key[byte] |= (uint8_t)(pair >> 8);
        if (byte + 1 < sizeof key)
            key[byte + 1] |= (uint8_t)pair;
    }
    char again[BECH32_TEXT_BYTES_MAX];
    bech32_format(word, key, again);
    if (strcmp(text, again) != 0)
        return false;
    memcpy(ret_key, key, BECH32_KEY_BYTES);
    return true;
}
