/* utf8.h: UTF-8 as Go decodes it (RFC 3629: no surrogates, no overlong forms). */
#ifndef TOOLS_CTL_CLI_UTF8_H
#define TOOLS_CTL_CLI_UTF8_H

#include "base/slice.h"

/* Returns the size of the first code point, 1..4 bytes. 0: the text does not start with a valid
 * one. `text` must not be empty. */
size_t utf8_decode(struct slice text, uint32_t *ret_point);

/* Returns the number of bytes written, at most 4. 0: not a code point. */
size_t utf8_encode(uint32_t point, uint8_t *ret_bytes);

/* Whether Go's %q prints the code point unescaped: letters, marks, numbers, punctuation, symbols
 * and the ASCII space. */
bool utf8_is_printable(uint32_t point);

#endif
