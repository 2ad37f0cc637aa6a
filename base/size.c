#include "base/size.h"

#include <ctype.h>
#include <stdckdint.h>
#include <string.h>
#include <strings.h>

constexpr int64_t DECIMALS_SCALE_MAX = 1'000'000;

static bool unit_parse(const char *text, int64_t *ret_bytes)
{
    static const char letters[] = "KMGT";
    const char *letter = *text ? strchr(letters, toupper((unsigned char)*text)) : nullptr;
    *ret_bytes = 1;
    if (letter) {
        bool is_binary = *++text == 'i';
        text += is_binary;
        for (const char *at = letters; at <= letter; at++)
            *ret_bytes *= is_binary ? 1024 : 1000;
    }
    return *text == '\0' || strcasecmp(text, "B") == 0;
}

bool size_parse(const char *text, uint64_t *ret_bytes)
{
    int64_t whole = 0, decimals = 0, scale = 1, unit;
    if (!isdigit((unsigned char)*text))
        return false;
    for (; isdigit((unsigned char)*text); text++)
        if (ckd_mul(&whole, whole, 10) || ckd_add(&whole, whole, *text - '0'))
            return false;
    if (text[0] == '.' && isdigit((unsigned char)text[1]))
        for (text++; isdigit((unsigned char)*text) && scale < DECIMALS_SCALE_MAX; text++) {
            decimals = decimals * 10 + (*text - '0');
            scale *= 10;
        }
    if (!unit_parse(text + (*text == ' '), &unit) || ckd_mul(&whole, whole, unit) ||
        ckd_add(&whole, whole, decimals * unit / scale))
        return false;
    *ret_bytes = (uint64_t)whole;
    return true;
}
