#include "server/incident/similarity.h"

#include <ctype.h>
#include <math.h>

#include "base/number.h"
#include "base/utf8.h"

enum { SAMPLE_BYTES = 256 };

/* Skips the beginning of a long value, which may be a header. */
static struct slice sample_of(struct slice value)
{
    if (value.size <= SAMPLE_BYTES)
        return value;
    return slice_of(value.data + (value.size - SAMPLE_BYTES) / 2, SAMPLE_BYTES);
}

/* Adds the bytes to the histogram, and returns its squared length. */
static uint32_t histogram_fill(struct slice sample, uint16_t histogram[256])
{
    uint32_t square = 0;
    for (size_t i = 0; i < sample.size; i++)
        square += 2u * histogram[sample.data[i]]++ + 1;
    return square;
}

uint32_t similarity_cosine(struct slice old, struct slice new)
{
    uint16_t a[256] = { 0 }, b[256] = { 0 };
    uint32_t product = 0;
    new = sample_of(new);
    uint32_t square_a = histogram_fill(sample_of(old), a), square_b = histogram_fill(new, b);
    for (size_t i = 0; i < new.size; i++)
        product += a[new.data[i]];
    if (square_a == 0 || square_b == 0)
        return square_a == square_b ? 1000 : 0;
    return (uint32_t)(1000.0 * product / sqrt((double)square_a * square_b));
}

enum noise { STRUCTURED, RANDOM_TEXT, RANDOM_BYTES };

/* Two bytes of prose or JSON are equal about once in 15, as in hexadecimal, but once in 64 in
 * base64. Some 40% of random bytes are invalid as UTF-8. */
static enum noise noise_of(struct slice value)
{
    uint16_t histogram[256] = { 0 };
    struct slice s = sample_of(value);
    size_t invalid = 0, digits = 0, encoded = 0, pairs = s.size * (s.size - 1);
    size_t equal_pairs = histogram_fill(s, histogram) - s.size;
    if (s.size < 4 || 8 * equal_pairs > pairs)
        return STRUCTURED;
    for (size_t i = 0, size; i < s.size; i += max_u64(size, 1)) {
        size = utf8_size(slice_of(s.data + i, s.size - i));
        invalid += size == 0;
        digits += isdigit(s.data[i]) != 0;
        encoded += isalnum(s.data[i]) || memchr("+/=", s.data[i], 3);
    }
    if (6 * invalid >= s.size && 30 * equal_pairs <= max_u64(pairs, 60))
        return RANDOM_BYTES;
    bool is_encoded = s.size >= 16 && encoded == s.size && digits < s.size;
    return is_encoded || (s.size >= 48 && 45 * equal_pairs < pairs) ? RANDOM_TEXT : STRUCTURED;
}

bool similarity_is_destroyed(struct slice old, struct slice new)
{
    if (old.size == 0 || new.size == 0)
        return old.size > 0;
    enum noise noise = noise_of(new);
    return noise != STRUCTURED && noise > noise_of(old);
}
