/* number.h: parses integers and formats sizes like Go and etcdctl.
 *
 * Thread:   any.
 * Errors:   the parsers return false, set *ret_why to a static string with Go's wording, and leave
 *           *ret_value unchanged. */
#ifndef BASE_NUMBER_H
#define BASE_NUMBER_H

#include <stdbool.h>
#include <stdint.h>

enum { NUMBER_SIZE_TEXT_BYTES = 16 };

/* Like Go's strconv.ParseInt and ParseUint: the whole string must be the number, without white
 * space. Base 0 accepts the prefixes 0x and 0. */
bool number_parse_int(const char *text, int base, int64_t *ret_value, const char **ret_why);
bool number_parse_uint(const char *text, int base, uint64_t *ret_value, const char **ret_why);

/* Formats a size in SI units, with at least two significant digits: 20 kB, 1.5 GB. */
void number_format_size(char ret_text[NUMBER_SIZE_TEXT_BYTES], uint64_t bytes);

#endif
