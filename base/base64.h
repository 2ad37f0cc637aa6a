/* base64.h: the base64 encodings of RFC 4648, and bcrypt's.
 *
 * Thread: any; no state. Nothing is allocated, except by a growable buffer. */
#ifndef BASE_BASE64_H
#define BASE_BASE64_H

#include "base/buffer.h"

enum base64_form : uint8_t {
    BASE64_STANDARD,
    BASE64_UNPADDED,
    BASE64_URL, /* with - and _, and without padding, as in a JWT */
    BASE64_URL_PADDED,
    BASE64_BCRYPT,
};

/* The length of the text for so many bytes, with padding and without a NUL. */
#define BASE64_BYTES(size) (((size) + 2) / 3 * 4)

/* Appends the text for the bytes. Returns false if the buffer overflows. */
bool base64_add(struct buffer *out, struct slice bytes, enum base64_form form);

/* Returns false unless the text has that form, without any white space. The unused bits of the last
 * digit are ignored. `to` needs space for three quarters of the text, and may be the text itself.
 */
bool base64_decode(struct slice text, enum base64_form form, uint8_t *to, size_t *ret_size)
    MUST_USE;

#endif
