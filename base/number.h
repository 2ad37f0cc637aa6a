/* number.h: compares and parses integers, and formats sizes like Go and etcdctl.
 *
 * Thread:   any.
 * Errors:   the parsers return false, set *ret_why to a static string with Go's wording, and leave
 *           *ret_value unchanged. */
#ifndef BASE_NUMBER_H
#define BASE_NUMBER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { NUMBER_SIZE_TEXT_BYTES = 16 };

/* Like Go's strconv.ParseInt and ParseUint: the whole string must be the number, without white
 * space. Base 0 accepts the prefixes 0x and 0. */
bool number_parse_int(const char *text, int base, int64_t *ret_value, const char **ret_why);
bool number_parse_uint(const char *text, int base, uint64_t *ret_value, const char **ret_why);

/* Formats a size in SI units, with at least two significant digits: 20 kB, 1.5 GB. */
void number_format_size(char ret_text[NUMBER_SIZE_TEXT_BYTES], uint64_t bytes);

/* Returns the value of a hexadecimal digit in either case, or -1. */
static inline int number_hex_digit(int c)
{
    if (c >= '0' && c <= '9')
        return c - '0';
    c |= 0x20;
    return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

/* Decodes 2 * size lowercase hexadecimal digits. On failure, `to` may be partly written. */
bool number_parse_hex(const uint8_t *digits, size_t size, uint8_t *to);

static inline uint64_t min_u64(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static inline uint64_t max_u64(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* -1, 0 or 1, for numbers of any one type. Evaluates its arguments twice. */
#define NUMBER_ORDER(a, b) (((a) > (b)) - ((a) < (b)))

#endif
