/* varint.h: variable-length unsigned integers (LEB128: 7 bits per byte, least significant first,
 * with the top bit as the continuation flag).
 *
 * Each number has exactly one encoding; overlong ones are rejected. Protobuf allows overlong
 * encodings and therefore has its own reader.
 * Bounds: VARINT_BYTES_MAX per number. Thread: any. */
#ifndef BASE_VARINT_H
#define BASE_VARINT_H

#include <stddef.h>
#include <stdint.h>

enum { VARINT_BYTES_MAX = 10 };

/* Returns the number of bytes that varint_put writes: one per 7 significant bits, and at least one.
 * For up to 64 bits, multiplying by 9/64 is a cheap substitute for dividing by 7. */
static inline size_t varint_size(uint64_t number)
{
    unsigned bits = 64 - (unsigned)__builtin_clzll(number | 1);
    return (bits * 9 + 64) / 64;
}

/* Returns the address after the written bytes. */
static inline uint8_t *varint_put(uint8_t *to, uint64_t number)
{
    while (number >= 0x80) {
        *to++ = (uint8_t)(number | 0x80);
        number >>= 7;
    }
    *to++ = (uint8_t)number;
    return to;
}

/* Decodes the number at `at` and returns the address after it. Returns NULL, leaving *ret_number
 * unchanged, if the number runs past `end`, is overlong or exceeds 64 bits. */
static inline const uint8_t *varint_get(const uint8_t *at, const uint8_t *end, uint64_t *ret_number)
{
    if (at < end && *at < 0x80) { /* most numbers are small */
        *ret_number = *at;
        return at + 1;
    }
    uint64_t number = 0;
    for (unsigned shift = 0; at < end && shift < 64; shift += 7) {
        uint64_t byte = *at++;
        number |= (byte & 0x7f) << shift;
        if (byte < 0x80) {
            if ((byte == 0 && shift > 0) || (shift == 63 && byte > 1))
                return NULL;
            *ret_number = number;
            return at;
        }
    }
    return NULL;
}

#endif
