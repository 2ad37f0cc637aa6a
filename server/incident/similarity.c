#include "server/incident/similarity.h"

#include <math.h>

enum {
    SAMPLE_BYTES = 256,
    CLASS_COSINE_MAX = 800,
    BYTE_COSINE_MAX = 700,
    CONTENT_BYTES_MIN = 8, /* flags and counters change completely all the time */
};

enum byte_class { CONTROL, PUNCTUATION, DIGIT, UPPER, LOWER, HIGH, CLASSES };

struct distribution {
    uint16_t bytes[256];
    uint16_t classes[CLASSES];
    uint8_t present[256]; /* the distinct bytes */
    uint32_t variety;     /* their number */
    uint32_t square;      /* of the length of `bytes` as a vector */
};

static enum byte_class class_of(uint8_t byte)
{
    if (byte >= 'a' && byte <= 'z')
        return LOWER;
    if (byte >= 'A' && byte <= 'Z')
        return UPPER;
    if (byte >= '0' && byte <= '9')
        return DIGIT;
    return byte >= 0x80 ? HIGH : byte < ' ' ? CONTROL : PUNCTUATION;
}

static void distribution_of(struct slice value, struct distribution *d)
{
    size_t stride = (value.size + SAMPLE_BYTES - 1) / SAMPLE_BYTES | 1;
    *d = (struct distribution){ .variety = 0 };
    for (size_t i = 0; i < value.size; i += stride)
        if (d->bytes[value.data[i]]++ == 0)
            d->present[d->variety++] = value.data[i];
    for (uint32_t i = 0; i < d->variety; i++) {
        uint16_t count = d->bytes[d->present[i]];
        d->classes[class_of(d->present[i])] += count;
        d->square += (uint32_t)count * count;
    }
}

static uint32_t cosine_of(uint32_t product, uint32_t square_a, uint32_t square_b)
{
    if (square_a == 0 || square_b == 0)
        return square_a == square_b ? 1000 : 0;
    return (uint32_t)(1000.0 * product / sqrt((double)square_a * square_b));
}

static uint32_t byte_cosine(const struct distribution *a, const struct distribution *b)
{
    uint32_t product = 0;
    for (uint32_t i = 0; i < a->variety; i++)
        product += (uint32_t)a->bytes[a->present[i]] * b->bytes[a->present[i]];
    return cosine_of(product, a->square, b->square);
}

static uint32_t class_cosine(const struct distribution *a, const struct distribution *b)
{
    uint32_t product = 0, square_a = 0, square_b = 0;
    for (size_t i = 0; i < CLASSES; i++) {
        product += (uint32_t)a->classes[i] * b->classes[i];
        square_a += (uint32_t)a->classes[i] * a->classes[i];
        square_b += (uint32_t)b->classes[i] * b->classes[i];
    }
    return cosine_of(product, square_a, square_b);
}

uint32_t similarity_cosine(struct slice old, struct slice new)
{
    struct distribution a, b;
    distribution_of(old, &a);
    distribution_of(new, &b);
    return byte_cosine(&a, &b);
}

bool similarity_is_destroyed(struct slice old, struct slice new)
{
    struct distribution a, b;
    if (old.size == 0 || new.size == 0)
        return old.size > 0;
    if (old.size < CONTENT_BYTES_MIN && new.size < CONTENT_BYTES_MIN)
        return false;
    distribution_of(old, &a);
    distribution_of(new, &b);
    bool is_degenerate = old.size > CONTENT_BYTES_MIN && 2 * b.variety <= a.variety;
    return (is_degenerate || class_cosine(&a, &b) < CLASS_COSINE_MAX) &&
           byte_cosine(&a, &b) < BYTE_COSINE_MAX;
}
