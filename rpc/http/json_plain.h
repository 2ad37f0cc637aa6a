/* json_plain.h: a fast path for skipping plain characters, since most bytes of a request are in
 * long strings that need no decoding.
 *
 * Thread: any; stateless. */
#ifndef RPC_HTTP_JSON_PLAIN_H
#define RPC_HTTP_JSON_PLAIN_H

#include "base/slice.h"

/* Returns the length of the leading run of ASCII without quotes, backslashes or control characters.
 * Checks 8 bytes at a time: any other byte sets its top bit, and possibly those of later bytes. */
static inline size_t json_plain_size(struct slice text)
{
    const uint64_t each = 0x0101010101010101;
    size_t i = 0;
    for (uint64_t word; i + sizeof word <= text.size; i += sizeof word) {
        memcpy(&word, text.data + i, sizeof word);
        uint64_t odd = word | (word - each * 0x20) | ((word ^ each * '"') - each) |
                       ((word ^ each * '\\') - each);
        if (odd & each * 0x80)
            break;
    }
    while (i < text.size && text.data[i] >= 0x20 && text.data[i] < 0x80 && text.data[i] != '"' &&
           text.data[i] != '\\')
        i++;
    return i;
}

#endif
